//! The `run` command.

use std::{
    io::{self, Write as _},
    ops::RangeInclusive,
    path::{Path, PathBuf},
    time::Instant,
};

use clap::Args;

use super::{
    Result, Settings,
    case::{Case, carry_out, reports},
    commit,
    coverage::Coverage,
    say, seed, seeds, write,
};
use crate::{mutants::Mutant, plan::Focus, run::Recording};

#[derive(Args)]
pub(super) struct RunArgs {
    #[command(flatten)]
    source: SourceArgs,
    /// Which faults to generate.
    #[arg(long, value_enum, default_value_t, conflicts_with = "plan")]
    focus: Focus,
    /// Run the saved plan with this seed instead of its own.
    #[arg(long, value_name = "SEED", value_parser = seed(), conflicts_with_all = ["seed", "seeds"])]
    with_seed: Option<u64>,
    /// A bug to plant.
    #[arg(long, value_name = "NAME", value_parser = crate::mutants::parse)]
    pub(super) mutant: Option<Mutant>,
    /// Also record the messages between members.
    #[arg(long, conflicts_with = "seeds")]
    messages: bool,
    /// Print which points of the code, faults and operations the runs have reached.
    #[arg(long)]
    coverage: bool,
    /// Print the result as one line of JSON, for a parent process.
    #[arg(long, hide = true, conflicts_with = "seeds")]
    json: bool,
    /// Write the trace to this file, whatever the verdict. Only for a single run.
    #[arg(long, value_name = "FILE", conflicts_with = "seeds")]
    trace: Option<PathBuf>,
    #[command(flatten)]
    settings: Settings,
}

#[derive(Args)]
#[group(required = true, multiple = false)]
struct SourceArgs {
    /// Generate the plan of this seed and run it.
    #[arg(long, value_parser = seed())]
    seed: Option<u64>,
    /// Run a saved plan.
    #[arg(long, value_name = "FILE")]
    plan: Option<PathBuf>,
    /// Run each of these seeds, both ends included, in its own process.
    #[arg(long, value_name = "A..B", value_parser = seeds)]
    seeds: Option<RangeInclusive<u64>>,
}

/// Runs one plan in this process, or several in child processes: a run can influence later runs in
/// the same process.
pub(super) fn run(args: &RunArgs) -> Result<bool> {
    let of_seed = |seed| Case::of_seed(seed, args.focus, args.mutant);
    if let Some(seeds) = &args.source.seeds {
        let cases: Vec<Case> = seeds.clone().map(of_seed).collect();
        let (all_ok, coverage) = run_all(&cases, &args.settings)?;
        if args.coverage {
            say(format!("\n{}", coverage.summary()));
        }
        return Ok(all_ok);
    }
    let case = match (&args.source.plan, args.source.seed) {
        (Some(path), _) => Case::of_file(path, args.mutant).with_seed(args.with_seed),
        (None, seed) => of_seed(seed.expect("clap requires exactly one source")),
    };
    let plan = case.plan()?;
    if let Some(path) = &args.source.plan {
        note_differences(path, args.mutant);
    }
    let begin = Instant::now();
    let recording = Recording {
        messages: args.messages,
        ..Recording::default()
    };
    let history = carry_out(&plan, recording)?;
    let elapsed = begin.elapsed().as_secs_f64();
    if let (Some(path), Ok(history)) = (&args.trace, &history) {
        write(path, history)?;
    }
    let mut report = case.judge(&plan, history, &args.settings.out)?;
    if report.is_ok() {
        report.text += &format!("  {elapsed:.1} s");
    }
    if args.coverage {
        let mut coverage = Coverage::default();
        coverage.extend(&report);
        report.text += &format!("\n\n{}", coverage.summary());
    }
    match args.json {
        // The last line of a program may lack its end.
        true => say(format!("\n{}", serde_json::to_string(&report)?)),
        false => say(&report.text),
    }
    Ok(report.is_ok())
}

/// Says why a saved plan may not fail again: its comments name another commit, or a planted bug.
pub(super) fn note_differences(plan: &Path, mutant: Option<Mutant>) {
    let note = |text: String| drop(writeln!(io::stderr(), "note: {text}"));
    if let Some(commit) = commit::comment(plan, "commit").filter(|it| it != commit::current()) {
        note(format!(
            "the plan was saved on commit {commit}; on other code, its run can differ"
        ));
    }
    let command = commit::comment(plan, "replay").unwrap_or_default();
    if let (Some((_, bug)), None) = (command.rsplit_once(" --mutant "), mutant) {
        note(format!(
            "the plan has failed with a planted bug; to repeat that, add --mutant {bug}"
        ));
    }
}

/// Runs all `cases`, and prints one line for each, more for those that fail. Returns whether all
/// are correct, and their coverage.
fn run_all(cases: &[Case], settings: &Settings) -> Result<(bool, Coverage)> {
    let begin = Instant::now();
    let mut coverage = Coverage::default();
    let mut failed = 0;
    for report in reports(cases, settings)? {
        let report = report?;
        say(&report.text);
        coverage.extend(&report);
        failed += usize::from(!report.is_ok());
    }
    let ok = cases.len() - failed;
    let elapsed = begin.elapsed().as_secs_f64();
    let rate = cases.len() as f64 * 60.0 / elapsed.max(1e-3);
    say(format!(
        "{ok} ok, {failed} failed, {elapsed:.1} s, {rate:.0} runs per minute"
    ));
    Ok((failed == 0, coverage))
}
