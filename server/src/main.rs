//! The `quorate` binary: parses the command line, initializes logging and runs the server.

mod allocator;
mod chart_advice;
mod dev;
mod log_outputs;
mod logging;
mod process;
mod service_manager;

use std::{
    env,
    ffi::OsString,
    fmt,
    io::{self, IsTerminal as _, Write as _},
    iter,
    process::ExitCode,
};

use quorate_config::{
    Config, LogLevel,
    cli::{self, Invocation, Sources},
    version,
};
use quorate_member::{RootPassword, StartError};
use quorate_tools::{
    self as tools,
    cli::{
        ConfigCommand, DoctorCommand, MemberCommand, Subcommand, completions, help, manual,
        short_help,
    },
    commands::{self, Candidate},
    output::{self, print},
};

use log_outputs::LogOutputs;
use process::Until;

const NO_GRPC_PROXY: &str = "there is no grpc-proxy; etcd's works with Quorate, too: etcd grpc-proxy \
                             start --endpoints=ADDRESSES";

const NOT_OPTIMIZED: &str =
    "This build is not optimized. For measurements and real data, build with --release.";

/// The status of a member that a forced member has removed. The unit of the package lists it in `RestartPreventExitStatus`.
const EXIT_LEFT_BEHIND: u8 = 3;

fn main() -> ExitCode {
    let arguments: Vec<_> = env::args_os().collect();
    let code = match Subcommand::select(&arguments) {
        Ok(None) => run_member(arguments.into_iter().skip(1), Until::Signal),
        Ok(Some(subcommand)) => run_subcommand(subcommand),
        Err(error) if error.use_stderr() => error.exit(),
        Err(help) => {
            output::note(help.print());
            ExitCode::SUCCESS
        }
    };
    exit(output::check().map(|()| code))
}

fn run_subcommand(subcommand: Subcommand) -> ExitCode {
    match subcommand {
        Subcommand::Backup(command) => finish(commands::backup(command)),
        Subcommand::Cert(command) => finish(command.run().map(print)),
        Subcommand::Completions { shell, .. } => success(completions(shell)),
        Subcommand::Config(command) => configuration(command),
        Subcommand::Console(command) => finish(commands::console(*command)),
        Subcommand::Dev(command) => finish(tools::run(dev::run(command))),
        Subcommand::Doctor(command) => doctor(*command),
        Subcommand::Export(command) => exit(commands::export(command)),
        Subcommand::Gateway(command) => {
            logging::init(
                LogLevel::Info,
                None,
                io::stderr().is_terminal(),
                None,
                io::stderr,
            );
            finish(process::run_gateway(&command))
        }
        Subcommand::GrpcProxy(_) => refuse(&NO_GRPC_PROXY, ExitCode::FAILURE),
        Subcommand::Inspect(command) => finish(commands::inspect(command)),
        Subcommand::Kv(command) => exit(commands::kv(*command)),
        Subcommand::Man(_) => success(manual()),
        Subcommand::Member(MemberCommand::Compare {
            directories,
            strict,
        }) => finish(commands::compare(directories, strict)),
        Subcommand::Member(MemberCommand::Replace {
            member,
            flags,
            exit_when_joined,
        }) => {
            let until = if exit_when_joined {
                Until::Joined
            } else {
                Until::Signal
            };
            run_member(
                iter::once(format!("--replace={member}").into()).chain(flags.flags),
                until,
            )
        }
        Subcommand::Migrate(command) => finish(commands::migrate(*command)),
        Subcommand::Quota(command) => finish(commands::quota(*command)),
        Subcommand::Register(command) => exit(commands::register(*command)),
        Subcommand::Restore(command) => finish(commands::restore(command)),
        Subcommand::Services(command) => finish(commands::services(*command)),
    }
}

fn run_member(flags: impl Iterator<Item = OsString>, until: Until) -> ExitCode {
    let arguments: Vec<OsString> = iter::once("quorate".into()).chain(flags).collect();
    if arguments[1..] == ["-h"] {
        return success(short_help());
    }
    let (mut options, warnings) = match with_sources(|sources| cli::parse(arguments, sources)) {
        Ok(Invocation::Run { options, warnings }) => (options, warnings),
        Ok(Invocation::Help) => return success(help()),
        Ok(Invocation::Print(text)) => return success(text),
        Err(error) => return refuse(&error, error.exit_code()),
    };
    if until == Until::Joined {
        // This process may run as root, and the service could not write to the files that it creates there.
        (options.log_outputs, options.audit_log) = ("stderr".to_owned(), String::new());
        (options.enable_log_rotation, options.backup.backup_to) = (false, None);
    }
    let (log_level, log_format) = (options.log_level, options.log_format);
    let outputs = LogOutputs::new(&options);
    let config = match Config::new(*options) {
        Ok(config) => config,
        Err(error) => return refuse(&error, ExitCode::FAILURE),
    };
    if until == Until::Joined
        && let Err(error) = tools::new_member::check_has_no_member(&config.data_dir)
    {
        return refuse(&error, ExitCode::FAILURE);
    }
    let opened = outputs.and_then(|it| Ok((it.is_terminal(), it.open()?, it.open_audit_log()?)));
    let (is_terminal, writer, audit_file) = match opened {
        Ok(opened) => opened,
        Err(error) => return refuse(&error, ExitCode::FAILURE),
    };
    logging::init(
        log_level,
        log_format,
        is_terminal,
        chart_advice::ChartAdvice::of(&config),
        writer,
    );
    log_start(&config, &warnings);
    conclude(process::run(&config, audit_file, until), &config, until)
}

/// Reports how a member has ended, and returns the exit code.
fn conclude(ended: Result<Until, StartError>, config: &Config, until: Until) -> ExitCode {
    if until == Until::Joined && !matches!(ended, Ok(Until::Joined)) {
        tools::new_member::say_owner(&config.data_dir);
    }
    match ended {
        Ok(Until::Joined) => {
            tools::new_member::say_joined(config);
            ExitCode::SUCCESS
        }
        Ok(Until::Signal) if until == Until::Joined => refuse(
            &"the member has stopped before it had joined; move its data directory away, and run the command again",
            ExitCode::FAILURE,
        ),
        Ok(Until::Signal) => ExitCode::SUCCESS,
        // A service manager must not start it again.
        Err(error) if error.is_removal() && until == Until::Signal => {
            tracing::error!(code = "member-removed", "{error}");
            ExitCode::SUCCESS
        }
        Err(error) if error.is_left_behind() => {
            tracing::error!(code = "member-removed", "{error}");
            ExitCode::from(EXIT_LEFT_BEHIND)
        }
        Err(error) => {
            tracing::error!(code = "fatal", "{error}");
            ExitCode::FAILURE
        }
    }
}

fn log_start(config: &Config, warnings: &[String]) {
    for warning in warnings.iter().chain(&config.warnings) {
        tracing::warn!(code = "flag-warning", "{warning}");
    }
    if config.progress.is_raised {
        let interval = config.progress.interval;
        tracing::warn!(
            code = "flag-warning",
            ?interval,
            "adjusting watch progress notify interval to minimum period"
        );
    }
    tracing::info!(
        version = version::QUORATE_VERSION,
        commit = version::COMMIT,
        etcd_version = config.reported_version.server(),
        name = config.name,
        data_dir = %config.data_dir.display(),
        "starting"
    );
    if cfg!(debug_assertions) {
        tracing::info!("{NOT_OPTIMIZED}");
    }
}

fn doctor(mut command: DoctorCommand) -> ExitCode {
    let Some(flags) = command.before_takeover.take() else {
        return exit(commands::doctor(command));
    };
    let arguments = iter::once("quorate".into()).chain(flags);
    let candidate = match with_sources(|sources| cli::parse::<OsString>(arguments, sources)) {
        Ok(Invocation::Run { options, warnings }) => check_options(*options)
            .map(|config| Candidate {
                limits: process::check_limits(&config),
                config,
                warnings,
            })
            .map_err(|it| it.to_string()),
        Ok(Invocation::Help) => return success(help()),
        Ok(Invocation::Print(text)) => return success(text),
        Err(error) => Err(error.to_string()),
    };
    exit(commands::before_takeover(command, candidate))
}

/// Makes the checks of the flags that precede a start. Changes nothing.
fn check_options(options: cli::Options) -> tools::Result<Config> {
    LogOutputs::new(&options)?.check()?;
    Ok(Config::new(options)?)
}

/// Runs `quorate config show` or `quorate config check`.
fn configuration(command: ConfigCommand) -> ExitCode {
    let (ConfigCommand::Show(given) | ConfigCommand::Check(given)) = &command;
    if given.flags.iter().any(|it| it == "--help" || it == "-h") {
        return success(help());
    }
    with_sources(|sources| match command {
        ConfigCommand::Show(given) => match cli::show(given.flags, sources) {
            Ok(text) => success(text),
            Err(error) => refuse(&error, error.exit_code()),
        },
        ConfigCommand::Check(given) => {
            let check = |(options, warnings): (_, Vec<String>)| -> tools::Result<Vec<String>> {
                let config = check_options(options)?;
                RootPassword::read(config.root_password_file.as_deref())?;
                Ok([warnings, config.warnings].concat())
            };
            let checked = cli::check(given.flags, sources)
                .map_err(Into::into)
                .and_then(check);
            finish(checked.map(|warnings| {
                for warning in &warnings {
                    let _ = writeln!(io::stderr(), "warning: {warning}");
                }
                print("the configuration is valid\n");
            }))
        }
    })
}

/// Calls `parse` with the files and the environment of this process. Variables that are not valid
/// Unicode are left out.
fn with_sources<T>(parse: impl FnOnce(&Sources<'_>) -> T) -> T {
    let environment = env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
        .collect();
    parse(&Sources {
        environment: &environment,
        read_file: &tools::read_config_file,
        has_data: &tools::has_data,
        similar_subcommand: tools::cli::similar,
    })
}

fn success(output: String) -> ExitCode {
    print(output);
    ExitCode::SUCCESS
}

fn finish(result: Result<(), impl fmt::Display>) -> ExitCode {
    exit(result.map(|()| ExitCode::SUCCESS))
}

fn exit(result: Result<ExitCode, impl fmt::Display>) -> ExitCode {
    result.unwrap_or_else(|error| refuse(&error, ExitCode::FAILURE))
}

/// Prints an error as a single line. Used before logging is initialized.
fn refuse(error: &impl fmt::Display, code: ExitCode) -> ExitCode {
    let text = error.to_string();
    // Errors of members that etcd does not have begin with the name already.
    let text = text.strip_prefix("quorate: ").unwrap_or(&text);
    let _ = writeln!(io::stderr(), "quorate: {text}");
    code
}
