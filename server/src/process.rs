//! The server process: runtime, signals and exit code.

use std::{
    backtrace::{Backtrace, BacktraceStatus},
    env,
    future::pending,
    io,
    net::Ipv4Addr,
    panic,
    path::Path,
    process,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    thread,
    time::Duration,
};

use quorate_auth::audit::AuditLog;
use quorate_config::Config;
use quorate_member::{Hooks, RunningMember, StartError, Starting, Tuning};
use quorate_net::ConnectionLimit;
use quorate_runtime::{
    clock,
    disk::{DirectoryError, RealDisk},
    task,
};
use quorate_storage::ValueOptions;
use quorate_tools::{
    StopSignals,
    cli::GatewayCommand,
    generations, placement,
    tcp_proxy::{ProxyError, TcpProxy},
};
use rustix::process::{Resource, getrlimit, setrlimit};
use tokio::signal::unix::{Signal, SignalKind, signal};

use crate::{allocator, log_outputs::Writer, service_manager};

/// Exit code after a fatal error.
const EXIT_FATAL: i32 = 1;

/// Time to wait for the lock of the data directory before logging a warning. A killed process keeps
/// the lock for a moment, until the system has released its memory.
const LOCK_WARNING_DELAY: Duration = Duration::from_secs(1);
const LOCK_RETRY_INTERVAL: Duration = Duration::from_millis(10);

/// Number of open files that clients cannot use: for the log, checkpoints, certificates, threads and
/// other members. The same as in etcd.
const FILES_RESERVED: u64 = 150;

/// That includes the files of this many workers. Each further one has [`FILES_OF_A_WORKER`].
const RESERVED_WORKERS: u64 = 2;
const FILES_OF_A_WORKER: u64 = 4;

/// Value files stay open. They get this many of the reserved files, and this part of the limit above
/// [`FILES_OF_A_SMALL_LIMIT`] (1/4).
const VALUE_FILES_MIN: u64 = 32;
const VALUE_FILES_DIVISOR: u64 = 4;
const FILES_OF_A_SMALL_LIMIT: u64 = 512;

/// For tests: `THRESHOLD,FILE_BYTES` replaces these [`ValueOptions`].
const VALUE_LIMITS_VARIABLE: &str = "QUORATE_TEST_VALUE_LIMITS";

/// macOS refuses a soft limit for open files that is as unlimited as its hard one. This is its
/// `OPEN_MAX`.
const FILES_OF_MACOS: u64 = 10_240;

/// The table of descriptors has room for this many from the start, at 8 bytes each.
const FILES_PREPARED: u64 = 65_536;

/// Whether the member has stopped. Threads that are left may then miss its runtime, which is no failure.
static HAS_ENDED: AtomicBool = AtomicBool::new(false);

/// How long a member runs.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Until {
    /// Until SIGTERM or SIGINT.
    Signal,
    /// Only until it has joined its cluster and is ready for clients.
    Joined,
}

/// Raises the soft limit for open files to the hard limit, because each connection needs one. The
/// soft limit is usually 1024, for the sake of programs that use `select`. Returns the new limit;
/// `None` means that there is none.
pub(crate) fn raise_file_limit() -> Option<u64> {
    let mut limit = getrlimit(Resource::Nofile);
    limit.current = match cfg!(target_os = "macos") {
        true => limit.current.max(limit.maximum.or(Some(FILES_OF_MACOS))),
        false => limit.maximum,
    };
    if let Err(error) = setrlimit(Resource::Nofile, limit) {
        tracing::debug!(%error, "cannot raise the limit of open files");
    }
    getrlimit(Resource::Nofile).current
}

/// Once a process has threads, Linux blocks the one that enlarges the table of descriptors for milliseconds. That
/// would be the thread that accepts connections, which also runs Raft.
fn prepare_file_table(file_limit: Option<u64>) {
    let count = FILES_PREPARED.min(file_limit.unwrap_or(u64::MAX));
    if let Ok(last) = count.saturating_sub(1).try_into() {
        // If this fails, the table grows on demand.
        let _ = rustix::io::fcntl_dupfd_cloexec(io::stderr(), last);
    }
}

/// Returns how many clients may be connected with this limit of open files.
fn client_connections(
    file_limit: Option<u64>,
    config: &Config,
) -> Result<ConnectionLimit, StartError> {
    let Some(limit) = file_limit else {
        return Ok(ConnectionLimit::default());
    };
    let further_workers = (config.workers.get() as u64).saturating_sub(RESERVED_WORKERS);
    let needed = FILES_RESERVED + further_workers * FILES_OF_A_WORKER;
    match limit.checked_sub(needed + further_value_files(limit)) {
        None | Some(0) => Err(StartError::FileLimit { limit, needed }),
        Some(rest) => Ok(ConnectionLimit::new(
            usize::try_from(rest).unwrap_or(usize::MAX),
        )),
    }
}

fn further_value_files(file_limit: u64) -> u64 {
    file_limit.saturating_sub(FILES_OF_A_SMALL_LIMIT) / VALUE_FILES_DIVISOR
}

fn value_options() -> io::Result<ValueOptions> {
    let file_limit = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    let files_max = VALUE_FILES_MIN + further_value_files(file_limit);
    let options = ValueOptions {
        files_max: usize::try_from(files_max).unwrap_or(usize::MAX),
        ..ValueOptions::default()
    };
    let Some(text) = env::var_os(VALUE_LIMITS_VARIABLE) else {
        return Ok(options);
    };
    let parse = |(threshold, file_bytes): (&str, &str)| {
        Some(ValueOptions {
            threshold: threshold.parse().ok()?,
            file_bytes: file_bytes.parse().ok()?,
            ..options
        })
    };
    let parsed = text
        .to_str()
        .and_then(|it| it.split_once(','))
        .and_then(parse);
    let expected = || {
        format!("{VALUE_LIMITS_VARIABLE} must be THRESHOLD,FILE_BYTES; unset it outside of tests")
    };
    parsed.ok_or_else(|| io::Error::other(expected()))
}

/// Prevents that memory is swapped out. Applies to pages from their first use, because the allocator
/// reserves much more than it uses.
#[cfg(target_os = "linux")]
fn lock_memory() -> Result<(), StartError> {
    use rustix::mm::{MlockAllFlags, mlockall};

    let pages = MlockAllFlags::CURRENT | MlockAllFlags::FUTURE | MlockAllFlags::ONFAULT;
    mlockall(pages).map_err(|error| StartError::LockMemory(error.into()))
}

/// As in etcd, the flag has no effect on other systems.
#[cfg(not(target_os = "linux"))]
fn lock_memory() -> Result<(), StartError> {
    tracing::warn!(
        code = "flag-warning",
        "--memory-mlock has no effect: it needs Linux"
    );
    Ok(())
}

/// Makes the checks of a start that concern the limits of this process. With `--memory-mlock`, its memory stays locked.
pub(crate) fn check_limits(config: &Config) -> Result<(), StartError> {
    client_connections(raise_file_limit(), config)?;
    match config.locks_memory {
        true => lock_memory(),
        false => Ok(()),
    }
}

/// Logs all panics, and exits after one in a background task, so that a service manager restarts the
/// member. One in a request ends only that request.
fn handle_panics() {
    panic::set_hook(Box::new(|panic| {
        let backtrace = Backtrace::capture();
        let is_captured = backtrace.status() == BacktraceStatus::Captured;
        tracing::error!(
            code = "panic",
            thread = thread::current().name(),
            at = panic.location().map(display),
            reason = panic.payload_as_str(),
            backtrace = is_captured.then(|| display(&backtrace)),
            "panic; this is a bug, please report it"
        );
    }));
    task::on_panic(|| {
        if !HAS_ENDED.load(Relaxed) {
            exit_immediately("a background task has panicked; exiting".to_owned());
        }
    });
}

/// Runs the server, and then shuts it down gracefully. Returns what has ended it.
///
/// # Errors
/// The member cannot be started, or was removed from its cluster.
pub(crate) fn run(
    config: &Config,
    audit_file: Option<Writer>,
    until: Until,
) -> Result<Until, StartError> {
    handle_panics();
    let file_limit = raise_file_limit();
    prepare_file_table(file_limit);
    let client_connections = client_connections(file_limit, config)?;
    if config.locks_memory {
        lock_memory()?;
    }
    task::spawn_thread("purge", allocator::purge).map_err(StartError::System)?;
    let runtime = task::main_thread().map_err(StartError::System)?;
    let audit_log =
        audit_file.map(|file| AuditLog::start(file, quorate_auth::audit::QUEUE_BYTES_MAX));
    let audit_log = audit_log.transpose().map_err(StartError::System)?;
    let ended = runtime.block_on(run_member(
        config,
        client_connections,
        audit_log.clone(),
        until,
    ));
    if let Some(log) = audit_log {
        runtime.block_on(log.close());
    }
    HAS_ENDED.store(true, Relaxed);
    // Lookups of host names cannot be canceled. Waiting for them could take many seconds.
    runtime.shutdown_background();
    ended
}

/// Runs the proxy of `quorate gateway` until SIGTERM or SIGINT.
///
/// # Errors
/// The proxy cannot be started.
pub(crate) fn run_gateway(command: &GatewayCommand) -> Result<(), ProxyError> {
    handle_panics();
    raise_file_limit();
    let runtime = task::main_thread().map_err(ProxyError::System)?;
    let ended = runtime.block_on(async {
        let mut stop_signals = StopSignals::new().map_err(ProxyError::System)?;
        let proxy = TcpProxy::bind(command).await?;
        service_manager::notify_ready();
        tokio::select! {
            biased;
            name = stop_signals.next() => tracing::info!(signal = name, "stopped"),
            never = proxy.run() => match never {},
        }
        Ok(())
    });
    runtime.shutdown_background();
    ended
}

async fn run_member(
    given: &Config,
    client_connections: ConnectionLimit,
    audit_log: Option<AuditLog>,
    until: Until,
) -> Result<Until, StartError> {
    let mut stop_signals = StopSignals::new().map_err(StartError::System)?;
    let mut hangup = signal(SignalKind::hangup()).map_err(StartError::System)?;
    let tuning = Tuning {
        client_connections,
        values: value_options().map_err(StartError::System)?,
        release_memory: Some(allocator::release_unused),
        ..Tuning::production().map_err(StartError::System)?
    };
    let hooks = Hooks {
        observer: None,
        traffic: None,
        audit: None,
        audit_log,
        on_fatal: Arc::new(exit_immediately),
    };
    let config = &generations::with_own_paths(given);
    let backup = config.backup.as_ref();
    let location = given.backup.as_ref().map(|it| {
        quorate_stores::create(&it.location)?;
        quorate_stores::locate(&it.location)
    });
    let location = location.transpose().map_err(StartError::BackupStore)?;
    // This may have to wait for another process or for other members.
    let start = start(given, config, tuning, hooks);
    let server = tokio::select! {
        biased;
        name = stop_signals.next() => {
            tracing::info!(signal = name, "stopped during startup");
            return Ok(Until::Signal);
        }
        started = start => started.map_err(|it| it.with_advice_for_copies(&config.data_dir))?,
    };
    placement::mark_as_used(&config.data_dir);
    if let Some((backup, location)) = backup.zip(location) {
        // The folder of a generation shows that it has begun, so a restore that is given up must leave none.
        quorate_stores::create(&backup.location).map_err(StartError::BackupStore)?;
        let generation = given
            .generation
            .as_ref()
            .map_or(1, |it| it.generation.number);
        server
            .schedule_backups(backup, location, generation)
            .map_err(StartError::System)?;
    }
    let mut ended = Ok(Until::Signal);
    tokio::select! {
        biased;
        reason = server.removed() => ended = Err(reason.into()),
        () = server.ready(), if until == Until::Joined => ended = Ok(until),
        name = serve(config, &server, &mut stop_signals, &mut hangup) => {
            tracing::info!(signal = name, "stopping");
        }
    }
    stop(server, &mut stop_signals).await;
    ended
}

/// A further signal ends the shutdown at once.
async fn stop(server: RunningMember, stop_signals: &mut StopSignals) {
    tokio::select! {
        biased;
        () = server.stop() => tracing::info!("stopped"),
        // No acknowledged data is lost.
        name = stop_signals.next() => tracing::warn!(
            code = "forced-exit",
            signal = name,
            "exiting without graceful shutdown"
        ),
    }
}

/// `config` has the paths of the generation in the `given` flags.
async fn start(
    given: &Config,
    config: &Config,
    tuning: Tuning,
    hooks: Hooks,
) -> Result<RunningMember, StartError> {
    placement::check_not_nested(config)?;
    placement::check_launcher(&config.data_dir)?;
    let Some(generation) = &given.generation else {
        if let Some(reason) = generations::superseded(&config.data_dir) {
            return Err(StartError::Generation(format!(
                "{reason}; give that generation"
            )));
        }
        // An earlier process may still have the ports as long as it has the directory.
        let disk = Arc::new(open_disk(&config.data_dir).await?);
        return quorate_member::start(config, disk, tuning, hooks).await;
    };
    let mut starting = Starting::bind(config, tuning, hooks).await?;
    generations::enter(given, generation, &mut starting).await?;
    starting
        .finish(Arc::new(open_disk(&config.data_dir).await?))
        .await
}

/// Waits for a signal that stops the member. SIGHUP reloads the certificates.
async fn serve(
    config: &Config,
    server: &RunningMember,
    stop_signals: &mut StopSignals,
    hangup: &mut Signal,
) -> &'static str {
    tokio::select! {
        biased;
        name = stop_signals.next() => return name,
        () = server.ready() => {}
    }
    report_ready(server);
    report_console(config, server);
    service_manager::notify_ready();
    let reload = async {
        while hangup.recv().await.is_some() {
            server.check_certificates();
        }
        pending().await
    };
    tokio::select! {
        biased;
        name = stop_signals.next() => name,
        never = reload => match never {},
        never = service_manager::feed_watchdog() => match never {},
    }
}

fn report_ready(server: &RunningMember) {
    let node = server.node();
    tracing::info!(
        member_id = format!("{:x}", node.member_id()),
        cluster_id = format!("{:x}", node.cluster_id()),
        client_addrs = ?server.client_addrs(),
        "ready to serve client requests"
    );
}

fn report_console(config: &Config, server: &RunningMember) {
    if !config.wants_console {
        return;
    }
    if !config.has_gateway {
        return tracing::info!(
            "the console is off, because it needs --enable-grpc-gateway; use `quorate console`"
        );
    }
    let mut ports = config.clients.listen.iter().zip(server.client_addrs());
    let Some((listen, mut addr)) = ports.find_map(|(listen, addr)| Some((listen, addr.tcp()?)))
    else {
        return;
    };
    if addr.ip().is_unspecified() {
        addr.set_ip(Ipv4Addr::LOCALHOST.into());
    }
    let scheme = if listen.accepts_plain {
        "http"
    } else {
        "https"
    };
    tracing::info!(
        "the console is at {scheme}://{addr}{}",
        quorate_console::PATH
    );
}

/// Opens the data directory. Waits if another process uses it.
async fn open_disk(data_dir: &Path) -> Result<RealDisk, DirectoryError> {
    let warning_at = clock::now() + LOCK_WARNING_DELAY;
    let mut has_warned = false;
    loop {
        match RealDisk::open(data_dir) {
            Err(locked @ DirectoryError::Locked(_)) => {
                if !has_warned && clock::now() >= warning_at {
                    tracing::warn!(code = "data-dir-locked", "{locked}; waiting for the lock");
                    has_warned = true;
                }
                clock::sleep(LOCK_RETRY_INTERVAL).await;
            }
            opened => return opened,
        }
    }
}

/// Exits immediately, without running destructors or flushing data. After a failed write, nothing
/// more may be acknowledged.
fn exit_immediately(reason: String) {
    tracing::error!(code = "fatal", "{reason}");
    process::exit(EXIT_FATAL);
}
