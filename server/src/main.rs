//! The `quorate` binary: parses the command line, initializes logging and runs the server.

mod allocator;
mod backup_store;
mod log_outputs;
mod process;
mod tcp_proxy;
mod tools;

use std::{
    collections::BTreeMap,
    env,
    ffi::OsStr,
    fmt, fs,
    io::{self, IsTerminal as _, Write as _},
    process::ExitCode,
};

use clap::Parser;
use quorate_server::{
    cli::{self, GatewayCommand, Invocation, MemberCommand, Sources},
    config::Config,
    logging::{self, LogLevel},
    version,
};
use quorate_tls::cert::CertCommand;

use log_outputs::LogOutputs;

const NO_GRPC_PROXY: &str = "there is no grpc-proxy; etcd's works with Quorate, too: etcd grpc-proxy \
                             start --endpoints=ADDRESSES";

fn main() -> ExitCode {
    let command = env::args_os().nth(1);
    match command.as_deref().and_then(OsStr::to_str) {
        Some("cert") => return create_certificates(),
        Some("gateway") => return gateway(),
        Some("backup") => return run_tool(tools::backup::run),
        Some("migrate") => return run_tool(tools::migrate::run),
        Some("restore") => return run_tool(tools::restore::run),
        Some("grpc-proxy") => return refuse(&NO_GRPC_PROXY, ExitCode::FAILURE),
        Some("completions") => return completions(),
        Some("man") => return print(&cli::manual()),
        _ => {}
    }
    let arguments = match MemberCommand::parse(env::args_os()) {
        Ok(MemberCommand::Run(arguments)) => arguments,
        Ok(MemberCommand::Compare(directories)) => {
            return match process::compare(&directories) {
                Ok(text) => print(&text),
                Err(error) => refuse(&error, ExitCode::FAILURE),
            };
        }
        Err(usage) => return refuse(&usage, ExitCode::from(2)),
    };
    let environment = environment();
    let sources = Sources {
        environment: &environment,
        read_file: &|path| fs::read_to_string(path),
    };
    if command.as_deref() == Some("config".as_ref()) {
        return configuration(&sources);
    }
    let (options, warnings) = match cli::parse(arguments, &sources) {
        Ok(Invocation::Run { options, warnings }) => (options, warnings),
        Ok(Invocation::Print(text)) => return print(&text),
        Err(error) => return refuse(&error, error.exit_code()),
    };
    let (log_level, log_format) = (options.log_level, options.log_format);
    let outputs = LogOutputs::new(&options);
    let config = match Config::new(*options) {
        Ok(config) => config,
        Err(error) => return refuse(&error, ExitCode::FAILURE),
    };
    match outputs.and_then(|outputs| Ok((outputs.is_terminal(), outputs.open()?))) {
        Ok((is_terminal, writer)) => logging::init(log_level, log_format, is_terminal, writer),
        Err(error) => return refuse(&error, ExitCode::FAILURE),
    }
    log_start(&config, &warnings);
    match process::run(&config) {
        Ok(()) => ExitCode::SUCCESS,
        // A service manager must not start it again.
        Err(error) if error.is_removal() => {
            tracing::error!("{error}");
            ExitCode::SUCCESS
        }
        Err(error) => {
            tracing::error!("{error}");
            ExitCode::FAILURE
        }
    }
}

fn log_start(config: &Config, warnings: &[String]) {
    for warning in warnings.iter().chain(&config.warnings) {
        tracing::warn!("{warning}");
    }
    if config.progress.is_raised {
        let interval = config.progress.interval;
        tracing::warn!(
            ?interval,
            "adjusting watch progress notify interval to minimum period"
        );
    }
    tracing::info!(
        version = version::QUORATE_VERSION,
        etcd_version = version::ETCD_VERSION,
        name = config.name,
        data_dir = %config.data_dir.display(),
        "starting"
    );
}

fn create_certificates() -> ExitCode {
    match CertCommand::parse_from(env::args_os().skip(1)).run() {
        Ok(text) => print(&text),
        Err(error) => refuse(&error, ExitCode::FAILURE),
    }
}

/// Runs `quorate gateway`.
fn gateway() -> ExitCode {
    let command = GatewayCommand::parse_from(env::args_os().skip(1));
    let is_terminal = io::stderr().is_terminal();
    logging::init(LogLevel::Info, None, is_terminal, io::stderr);
    match process::run_gateway(&command) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => refuse(&error, ExitCode::FAILURE),
    }
}

/// Parses the arguments of a subcommand, and runs it.
fn run_tool<A: Parser>(tool: impl AsyncFnOnce(A) -> tools::Result) -> ExitCode {
    match tools::run(tool(A::parse_from(env::args_os().skip(1)))) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => refuse(&error, ExitCode::FAILURE),
    }
}

fn completions() -> ExitCode {
    let shell = env::args_os().nth(2).unwrap_or_default();
    match cli::completions(&shell.to_string_lossy()) {
        Some(script) => print(&script),
        None => refuse(
            &"usage: quorate completions bash|fish|zsh",
            ExitCode::from(2),
        ),
    }
}

/// Runs `quorate config show` or `quorate config check`.
fn configuration(sources: &Sources<'_>) -> ExitCode {
    let flags: Vec<_> = env::args_os().skip(3).collect();
    let usage = "usage: quorate config show|check [FLAGS]; see quorate --help for the flags";
    if flags.iter().any(|flag| flag == "--help" || flag == "-h") {
        return print(&format!("{usage}\n"));
    }
    match env::args_os().nth(2).as_deref().and_then(OsStr::to_str) {
        Some("show") => match cli::show(flags, sources) {
            Ok(text) => print(&text),
            Err(error) => refuse(&error, error.exit_code()),
        },
        Some("check") => {
            let config = |options| Config::new(options).map_err(|error| error.to_string());
            match cli::check(flags, sources).and_then(config) {
                Ok(_) => print("the configuration is valid\n"),
                Err(errors) => refuse(&errors, ExitCode::FAILURE),
            }
        }
        _ => refuse(&usage, ExitCode::from(2)),
    }
}

/// Returns the environment variables, without those that are not valid Unicode.
fn environment() -> BTreeMap<String, String> {
    env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
        .collect()
}

/// Prints to stdout. Errors are ignored, for example a closed pipe after `--help`.
fn print(text: &str) -> ExitCode {
    let _ = io::stdout().write_all(text.as_bytes());
    ExitCode::SUCCESS
}

/// Prints an error as a single line. Used before logging is initialized.
fn refuse(error: &impl fmt::Display, code: ExitCode) -> ExitCode {
    let _ = writeln!(io::stderr(), "quorate: {error}");
    code
}
