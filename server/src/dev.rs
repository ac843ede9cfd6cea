//! `quorate dev`: a cluster in one process, optionally with faults.

use std::{
    convert::Infallible,
    io::{self, IsTerminal as _},
    ops::RangeInclusive,
    time::Duration,
};

use crate::logging;
use quorate_config::LogLevel;
use quorate_runtime::clock;
use quorate_server::local::LocalCluster;
use quorate_tools::{Result, StopSignals, cli::DevCommand, say};
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use tokio::signal::unix::{SignalKind, signal};

use crate::{NOT_OPTIMIZED, process::raise_file_limit};

/// Time before each fault, and its duration.
const CALM_MS: RangeInclusive<u64> = 2_000..=6_000;
const FAULT_MS: RangeInclusive<u64> = 500..=8_000;

/// How often to look for members that have failed.
const CHECK_INTERVAL: Duration = Duration::from_millis(200);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Fault {
    Kill,
    Stop,
    Isolate,
}

pub(crate) async fn run(command: DevCommand) -> Result {
    let level = if command.verbose {
        LogLevel::Info
    } else {
        LogLevel::Error
    };
    logging::init(level, None, io::stderr().is_terminal(), None, io::stderr);
    raise_file_limit();
    let (mut stop_signals, mut hangup) = (StopSignals::new()?, signal(SignalKind::hangup())?);
    tokio::select! {
        biased;
        _ = stop_signals.next() => Ok(()),
        _ = hangup.recv() => Ok(()),
        Err(error) = serve(&command) => Err(error),
    }
}

async fn serve(command: &DevCommand) -> Result<Infallible> {
    let mut settings = LocalCluster::builder()
        .refuse_web_pages()
        .members(command.members)
        .port(command.port.unwrap_or(0));
    if let Some(path) = &command.data_dir {
        settings = settings.directory(path);
    }
    let mut cluster = command
        .flags
        .iter()
        .fold(settings, |it, flag| it.flag(flag))
        .start()
        .await?;
    let endpoints = cluster.endpoints();
    let fate = if command.data_dir.is_some() {
        "keeps"
    } else {
        "removes"
    };
    say(format!("export ETCDCTL_ENDPOINTS={}", endpoints.join(",")));
    if let Some(url) = cluster.console() {
        say(format!("# The console is at {url}"));
    }
    say(format!(
        "# Ctrl-C stops the cluster, and {fate} its data in {:?}.",
        cluster.directory()
    ));
    if cfg!(debug_assertions) {
        say(format!("# {NOT_OPTIMIZED}"));
    }
    if let Some(seed) = command.faults {
        return disturb(&mut cluster, seed).await;
    }
    loop {
        cluster.check()?;
        clock::sleep(CHECK_INTERVAL).await;
    }
}

/// Injects one fault at a time.
async fn disturb(cluster: &mut LocalCluster, seed: u64) -> Result<Infallible> {
    let (mut random, began, endpoints) = (
        ChaCha8Rng::seed_from_u64(seed),
        clock::now(),
        cluster.endpoints(),
    );
    let tell = |text: String| say(format!("# {:6.1} s  {text}", began.elapsed().as_secs_f64()));
    let faults: &[Fault] = match endpoints.len() {
        1 => &[Fault::Kill, Fault::Stop],
        _ => &[Fault::Kill, Fault::Stop, Fault::Isolate],
    };
    loop {
        let [calm, time] =
            [CALM_MS, FAULT_MS].map(|ms| Duration::from_millis(random.random_range(ms)));
        let (fault, member) = (
            faults[random.random_range(..faults.len())],
            random.random_range(..endpoints.len()),
        );
        clock::sleep(calm).await;
        let role = if cluster.leader().await? == member {
            "the leader"
        } else {
            "a follower"
        };
        let announce = |verb| {
            tell(format!(
                "{verb} m{member} for {:.1} s ({role}, {})",
                time.as_secs_f64(),
                endpoints[member]
            ))
        };
        match fault {
            Fault::Kill => {
                announce("killing");
                cluster.kill(member);
            }
            Fault::Stop => {
                announce("stopping");
                cluster.stop(member).await;
            }
            Fault::Isolate => {
                announce("isolating");
                cluster.isolate(member);
            }
        }
        clock::sleep(time).await;
        match fault {
            Fault::Kill | Fault::Stop => cluster.restart(member).await?,
            Fault::Isolate => cluster.reconnect(member),
        }
        tell(format!(
            "m{member} is back; m{} leads",
            cluster.leader().await?
        ));
    }
}
