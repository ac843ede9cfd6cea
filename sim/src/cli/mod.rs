//! The command line of the simulator.
//!
//! Exit codes: 0 if everything is correct, 1 if a failure was found, 2 if the command could not be
//! run.

mod alerts;
mod case;
mod cause;
mod children;
mod commit;
mod coverage;
mod determinism;
mod keep;
mod mutants;
mod nightly;
mod replay;
mod report;
mod run;
mod shrink;
mod user;

use std::{
    env,
    error::Error,
    ffi::OsString,
    fmt::Display,
    fs,
    io::{self, Write},
    iter,
    ops::RangeInclusive,
    path::{Path, PathBuf},
    process::ExitCode,
    str::FromStr,
};

use clap::{Args, Parser, Subcommand};

use crate::{
    history::{History, Stats},
    mutants::Mutant,
    oracles,
    plan::{Focus, Plan, SEED_MAX},
};
use children::Processes;
pub(crate) use user::simulate;

/// Deterministic simulation of Quorate clusters.
#[derive(Parser)]
#[command(name = "cargo sim", bin_name = "cargo sim")]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Run plans and judge the results.
    Run(run::RunArgs),
    /// Print the plan of a seed.
    Plan {
        /// The seed.
        #[arg(long, value_parser = seed())]
        seed: u64,
        /// Which faults to generate.
        #[arg(long, value_enum, default_value_t)]
        focus: Focus,
    },
    /// Run each seed in two processes and compare the traces.
    Determinism(determinism::DeterminismArgs),
    /// Check that the simulation finds planted bugs.
    Mutants(mutants::MutantsArgs),
    /// Run new seeds for a given time, and report failures.
    Nightly(nightly::NightlyArgs),
    /// Keep a failed plan and an explanation as a regression test.
    Keep(keep::KeepArgs),
    /// Run all plans in a directory: DIRECTORY/NAME/plan.toml, as in ci/seeds, and
    /// DIRECTORY/*.toml. Checks that each one reaches what it names.
    Replay(replay::ReplayArgs),
    /// Make a failing plan as small as possible while the same oracle rejects it.
    Shrink(shrink::ShrinkArgs),
    /// Simulate faults that alert rules must detect, and write test files for promtool; see ci/alerts.
    Alerts(alerts::AlertsArgs),
    /// Judge a saved trace, from a simulation or a real cluster.
    Check {
        /// The trace.
        trace: PathBuf,
    },
    /// Write a report of a run as an HTML page.
    Report(report::ReportArgs),
}

#[derive(Args, Clone)]
struct Settings {
    /// Directory for the plans and traces of failed runs.
    #[arg(long, value_name = "DIR", default_value = "target/sim-out")]
    out: PathBuf,
    #[command(flatten)]
    processes: Processes,
}

fn seed() -> clap::builder::RangedU64ValueParser {
    clap::value_parser!(u64).range(0..=SEED_MAX)
}

/// Parses a range of seeds like `1..200`, with both ends included.
fn seeds(text: &str) -> Result<RangeInclusive<u64>, String> {
    let (first, last) = text.split_once("..").unwrap_or((text, text));
    match (first.parse(), last.parse()) {
        (Ok(first), Ok(last)) if first <= last && last <= SEED_MAX => Ok(first..=last),
        _ => Err(format!("`{text}` is not a range of seeds like 1..200")),
    }
}

type Result<T, E = Box<dyn Error>> = std::result::Result<T, E>;

/// Parses the arguments and runs the command.
pub fn main() -> ExitCode {
    execute(env::args_os().skip(1)).into()
}

/// Returns the exit code.
fn execute(arguments: impl IntoIterator<Item = impl Into<OsString>>) -> u8 {
    let arguments = iter::once("sim".into()).chain(arguments.into_iter().map(Into::into));
    match dispatch(Cli::parse_from(arguments).command) {
        Ok(true) => 0,
        Ok(false) => 1,
        Err(error) => {
            let _ = writeln!(io::stderr(), "error: {error}");
            2
        }
    }
}

impl Command {
    /// Returns the bug that must be active in this process.
    fn mutant(&self) -> Option<Mutant> {
        match self {
            Self::Run(args) => args.mutant,
            Self::Nightly(args) => args.mutant,
            Self::Shrink(args) => args.mutant,
            Self::Report(args) => args.mutant,
            _ => None,
        }
    }
}

/// Returns whether everything is correct.
fn dispatch(command: Command) -> Result<bool> {
    let ready = match command {
        Command::Mutants(_) | Command::Replay(replay::ReplayArgs { bugs: true, .. }) => {
            crate::mutants::require_bugs()
        }
        _ => crate::mutants::activate(command.mutant()),
    };
    ready.map_err(|error| format!("cannot start a process: {error}"))?;
    match command {
        Command::Run(args) => run::run(&args),
        Command::Plan { seed, focus } => {
            say(commit::above(Plan::generate(seed, focus)).trim_end());
            Ok(true)
        }
        Command::Determinism(args) => determinism::determinism(&args),
        Command::Mutants(args) => mutants::mutants(&args),
        Command::Nightly(args) => nightly::nightly(&args),
        Command::Keep(args) => {
            let plan = keep::keep(&args)?;
            let directory = plan.parent().unwrap_or(&plan);
            say(format!("replay: cargo sim replay {}", directory.display()));
            Ok(true)
        }
        Command::Replay(args) => replay::replay(&args),
        Command::Shrink(args) => shrink::command(args),
        Command::Check { trace } => check(&trace),
        Command::Report(args) => report::report(args),
        Command::Alerts(args) => alerts::alerts(&args),
    }
}

/// Judges a trace.
fn check(trace: &Path) -> Result<bool> {
    let history: History = read(trace)?;
    let violations = oracles::judge(&history);
    for violation in &violations {
        say(violation.report(&history));
    }
    if violations.is_empty() {
        say(format!("ok  {}", Stats::of(&history)));
    }
    Ok(violations.is_empty())
}

/// Prints a line. Ignores errors, so that the exit code is right even if the reader has gone, as
/// with `| head`.
fn say(text: impl Display) {
    let _ = writeln!(io::stdout(), "{text}");
}

/// Returns text as one word of a shell.
fn quoted(text: &str) -> String {
    match text
        .chars()
        .all(|it| it.is_ascii_alphanumeric() || "_-./:".contains(it))
    {
        true => text.to_owned(),
        false => format!("'{}'", text.replace('\'', r"'\''")),
    }
}

/// For `map_err`: adds the path to an error.
fn at_path<E: Display>(path: &Path) -> impl FnOnce(E) -> Box<dyn Error> {
    move |error| format!("{}: {error}", path.display()).into()
}

/// Reads a plan or a history.
fn read<T: FromStr<Err: Display>>(path: &Path) -> Result<T> {
    let content = fs::read(path).map_err(at_path(path))?;
    match encoding_rs::UTF_8.decode(&content) {
        (text, _, false) => text.parse().map_err(at_path(path)),
        _ => Err(at_path(path)("it is not in UTF-8; save it as UTF-8")),
    }
}

/// Writes a file, and creates its directory if necessary.
fn write(path: &Path, text: impl Display) -> Result<()> {
    let directory = path.parent().unwrap_or(Path::new("."));
    fs::create_dir_all(directory).map_err(at_path(directory))?;
    fs::write(path, text.to_string()).map_err(at_path(path))
}

#[cfg(test)]
mod tests {
    use clap::{CommandFactory, Parser};

    use super::{Cli, Command, Settings, seeds};

    /// Returns the default settings with a directory that does not exist yet.
    pub(super) fn settings(test: &str) -> Settings {
        let name = format!("quorate-sim-{test}-{}", std::process::id());
        let out = std::env::temp_dir().join(name);
        let command = Cli::parse_from(["sim", "replay", "x", "--out", out.to_str().unwrap()]);
        match command.command {
            Command::Replay(args) => args.settings,
            _ => unreachable!("the command is `replay`"),
        }
    }

    #[test]
    fn command_line_is_valid() {
        Cli::command().debug_assert();
    }

    #[test]
    fn run_needs_exactly_one_source() {
        let parses = |line: &str| Cli::try_parse_from(line.split(' ')).is_ok();
        assert!(parses("sim run --seed 7"));
        assert!(parses("sim run --seeds 1..200 --focus crashes"));
        assert!(parses("sim run --plan x.toml --trace x.trace"));
        assert!(parses("sim run --plan x.toml --with-seed 7"));
        assert!(!parses("sim run --seed 7 --with-seed 8"));
        assert!(!parses("sim run"));
        assert!(!parses("sim run --seed 7 --seeds 1..2"));
        assert!(!parses("sim run --seed 7 --plan x.toml"));
        assert!(!parses("sim run --seed -1"));
        assert!(!parses("sim run --seed 9223372036854775808"));
    }

    #[test]
    fn range_of_seeds_includes_both_ends() {
        assert_eq!(seeds("3..5"), Ok(3..=5));
        assert_eq!(seeds("7"), Ok(7..=7));
        for text in ["", "5..3", "1...3", "a..b", "1..", "0..9223372036854775808"] {
            assert!(seeds(text).is_err(), "{text:?}");
        }
    }
}
