//! Runs new seeds for a given time, and saves what is needed to analyze each failure.

mod summary;

use std::{
    collections::BTreeSet,
    fs, iter,
    path::{Path, PathBuf},
    process, slice,
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};

use clap::{Args, ValueEnum as _};

use super::{
    Result, Settings, at_path,
    case::{Case, Failure, Report, flag_value, reports},
    children::Processes,
    commit,
    keep::KEPT_PLANS,
    replay::ReplayArgs,
    report, say,
    shrink::{self, minutes},
    write,
};
use crate::{mutants::Mutant, plan::Focus};
use summary::{Failed, Night};

/// Number of seeds reserved for each second. No machine runs that many, so no seed is used twice.
const SEEDS_PER_SECOND: u64 = 1_000;

/// After this many failures, only the first one of each cause keeps its plan and trace. Traces are long, and many failures
/// usually have the same cause.
const KEPT: usize = 20;

/// Maximum number of failures to shrink. Each cause is shrunk once before any is shrunk again.
const SHRUNK: usize = 5;

/// Number of runs per process in a batch. Each batch is completed, so that no failed seed is lost
/// when the time is up.
const RUNS_PER_JOB: u64 = 8;

/// One in this many seeds of each focus runs twice, and must give the same trace.
const REPEATED_EACH: u64 = 20;

#[derive(Args)]
pub(super) struct NightlyArgs {
    /// How many minutes to run. Shrinking takes additional time.
    #[arg(long, default_value = "60", value_parser = minutes)]
    minutes: Duration,
    /// Stop after this many seeds, if there is time left.
    #[arg(long, value_name = "N", default_value_t = u64::MAX, hide_default_value = true)]
    runs: u64,
    /// Run the kept plans and all focuses in turn, and fail if no run reaches some point of the code.
    #[arg(long, conflicts_with_all = ["focus", "mutant"])]
    all: bool,
    /// Directory of the report. Default: target/sim-nightly/FIRST_SEED.
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// How long to shrink each of the first failures.
    #[arg(long, value_name = "MINUTES", default_value = "5", value_parser = minutes)]
    shrink_minutes: Duration,
    /// Which faults to generate.
    #[arg(long, value_enum, default_value_t)]
    focus: Focus,
    /// A bug to plant, to see a report with failures.
    #[arg(long, value_name = "NAME", value_parser = crate::mutants::parse)]
    pub(super) mutant: Option<Mutant>,
    #[command(flatten)]
    processes: Processes,
}

/// Runs new seeds until the time is up, and writes the report.
pub(super) fn nightly(args: &NightlyArgs) -> Result<bool> {
    let now = SystemTime::now().duration_since(UNIX_EPOCH)?;
    let first_seed = now.as_secs() * SEEDS_PER_SECOND;
    let default = || Path::new("target/sim-nightly").join(first_seed.to_string());
    let out = args.out.clone().unwrap_or_else(default);
    let settings = Settings {
        out: out.join(format!("work-{}", process::id())),
        processes: args.processes.clone(),
    };
    say(format!(
        "seeds from {first_seed} on, report in {}",
        out.display()
    ));
    let mut night = Night {
        commit: commit::current(),
        first_seed,
        jobs: args.processes.jobs(),
        ..Night::default()
    };
    if args.all {
        let kept = ReplayArgs::of(
            KEPT_PLANS.into(),
            Settings {
                out: out.join("kept"),
                ..settings.clone()
            },
        );
        night.kept_plans_pass = Some(kept.run(&mut night.coverage)?);
    }
    let begin = Instant::now();
    while begin.elapsed() < args.minutes && night.runs() < args.runs {
        let count = (RUNS_PER_JOB * night.jobs as u64).min(args.runs - night.runs());
        run_batch(count, &mut night, args, &out, &settings)?;
        night.elapsed = begin.elapsed();
    }
    let summary = out.join("summary.md");
    write(&summary, night.summary())?;
    for at in to_shrink(&night.failures) {
        shrink(&mut night.failures[at], args, &settings)?;
        // Save the report after each step, since the process may be stopped early.
        write(&summary, night.summary())?;
    }
    // Ignore errors: these are only temporary files.
    let _ = fs::remove_dir_all(&settings.out);
    say(night.summary().trim_end());
    Ok(night.is_ok())
}

/// Runs the next seeds, and some of them a second time.
fn run_batch(
    count: u64,
    night: &mut Night,
    args: &NightlyArgs,
    out: &Path,
    settings: &Settings,
) -> Result<()> {
    let focuses = match args.all {
        true => Focus::value_variants(),
        false => slice::from_ref(&args.focus),
    };
    let (first_seed, kinds) = (night.first_seed, focuses.len() as u64);
    let case = |run: u64| {
        Case::of_seed(
            first_seed + run,
            focuses[(run % kinds) as usize],
            args.mutant,
        )
    };
    let is_repeated = |run: u64| (run / kinds).is_multiple_of(REPEATED_EACH);
    let runs = night.runs()..night.runs() + count;
    let twice = |run| iter::repeat_n(case(run), 1 + usize::from(is_repeated(run)));
    let cases: Vec<Case> = runs.clone().flat_map(twice).collect();
    let mut reports = reports(&cases, settings)?;
    let mut next = || reports.next().expect("there is a report for each case");
    for run in runs {
        let (case, seed, mut report) = (case(run), first_seed + run, next()?);
        night.coverage.extend(&report);
        if is_repeated(run) {
            night.repeated += 1;
            if next()?.trace_hash != report.trace_hash {
                let focus = flag_value(focuses[(run % kinds) as usize]);
                let reason = format!(
                    "two runs differ\n  compare: cargo sim determinism --seeds {seed} --focus {focus}"
                );
                report = case.failed(&case.plan()?, Failure::other(reason), None, &settings.out)?;
            }
        }
        if report.is_ok() {
            night.statistics.push(report.stats);
        } else {
            let directory = out.join("failures").join(format!("seed-{seed}"));
            let is_new =
                (night.failures.iter()).all(|it| report.cause().as_ref() != Some(&it.cause));
            let directory = Some(directory).filter(|_| is_new || night.failures.len() < KEPT);
            let failed = keep((seed, &case), &report, directory, settings)?;
            say(format!("{}  ({})", failed.reason, case.command()));
            night.failures.push(failed);
        }
    }
    Ok(())
}

/// Moves the files of a failed run to `directory`. Removes them if there is none.
fn keep(
    (seed, case): (u64, &Case),
    report: &Report,
    directory: Option<PathBuf>,
    settings: &Settings,
) -> Result<Failed> {
    let plan = case.path_in(&settings.out);
    let trace = plan.with_extension("trace");
    let mut commands = vec![case.command()];
    if let Some(directory) = &directory {
        write(&directory.join("verdict.txt"), format!("{}\n", report.text))?;
        let full = directory.join("plan.full.toml");
        fs::rename(&plan, &full).map_err(at_path(&plan))?;
        // A run that panicked has no trace.
        if trace.exists() {
            let kept = full.with_extension("trace");
            fs::rename(&trace, &kept).map_err(at_path(&trace))?;
            let page = directory.join("report.html");
            report::of_trace(&kept, &page)?;
            commands.push(format!("xdg-open {}", page.display()));
        }
    } else {
        fs::remove_file(&plan).map_err(at_path(&plan))?;
        let _ = fs::remove_file(trace);
    }
    Ok(Failed {
        seed,
        cause: report.cause().unwrap_or_default(),
        is_of_liveness: report.failure.as_ref().is_some_and(Failure::is_of_liveness),
        reason: report.text.lines().next().unwrap_or_default().into(),
        directory,
        shrunk: String::new(),
        commands,
    })
}

/// Selects the failures to shrink: the first one of each cause, then others. Violations of safety come first.
fn to_shrink(failures: &[Failed]) -> Vec<usize> {
    let mut seen = BTreeSet::new();
    let mut kept: Vec<usize> = (0..failures.len()).collect();
    kept.retain(|&at| failures[at].directory.is_some());
    kept.sort_by_key(|&at| failures[at].is_of_liveness);
    let (mut first, again): (Vec<usize>, Vec<usize>) = kept
        .into_iter()
        .partition(|&at| seen.insert(&failures[at].cause));
    first.extend(again);
    first.truncate(SHRUNK);
    first
}

/// Shrinks the plan of a failure, runs the small plan, and replaces the HTML report by one of that
/// run.
fn shrink(failed: &mut Failed, args: &NightlyArgs, settings: &Settings) -> Result<()> {
    let Some(directory) = &failed.directory else {
        return Ok(());
    };
    let full = directory.join("plan.full.toml");
    let min = directory.join("plan.min.toml");
    match shrink::in_file(&full, args.mutant, args.shrink_minutes, settings, &min) {
        Ok(text) => {
            failed.shrunk = text;
            let settings = Settings {
                out: directory.clone(),
                ..settings.clone()
            };
            Case::of_file(&min, args.mutant).in_child(&settings)?;
            let trace = min.with_extension("trace");
            if trace.exists() {
                report::of_trace(&trace, &directory.join("report.html"))?;
            }
        }
        // For example, the plan does not fail again, which points to a run that is not
        // deterministic.
        Err(error) => failed.shrunk = error.to_string(),
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::{Failed, to_shrink};

    #[test]
    fn shrinks_each_cause_once_before_any_is_shrunk_again() {
        let causes = [
            "watch", "watch", "watch", "watch", "watch", "lease", "lease",
        ];
        let failures = causes.iter().zip(0..).map(|(cause, seed)| Failed {
            cause: (*cause).into(),
            directory: (seed != 1).then(|| "kept".into()),
            ..Failed::default()
        });
        let failures: Vec<Failed> = failures.collect();
        assert_eq!(to_shrink(&failures), [0, 5, 2, 3, 4]);
        assert_eq!(to_shrink(&failures[..1]), [0]);
    }
}
