//! The `shrink` command. Each candidate runs in its own process.

use std::{
    env,
    error::Error,
    fs,
    path::{Path, PathBuf},
    process,
    time::{Duration, Instant},
};

use clap::Args;

use super::{
    Result, Settings, at_path,
    case::{Case, reports},
    children::Processes,
    commit, read, run, say, write,
};
use crate::{
    mutants::Mutant,
    plan::Plan,
    shrink::{describe, shrink},
};

/// Time limit for a candidate: this many times the duration of the original run, plus [`A_BIT_S`]
/// seconds. A candidate that takes longer is not simpler.
const SLOWER: u64 = 10;
const A_BIT_S: u64 = 10;

#[derive(Args)]
pub(super) struct ShrinkArgs {
    /// The plan to shrink. It must fail.
    #[arg(long, value_name = "FILE")]
    plan: PathBuf,
    /// The bug to plant.
    #[arg(long, value_name = "NAME", value_parser = crate::mutants::parse)]
    pub(super) mutant: Option<Mutant>,
    /// Time limit in minutes.
    #[arg(long, default_value = "5", value_parser = minutes)]
    minutes: Duration,
    /// Output file. Default: next to the plan, as *.min.toml.
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    #[command(flatten)]
    processes: Processes,
}

/// Parses a positive number of minutes.
pub(super) fn minutes(text: &str) -> Result<Duration, String> {
    match text.parse::<f64>() {
        Ok(minutes) if minutes > 0.0 && minutes < 1e6 => {
            Ok(Duration::from_secs_f64(minutes * 60.0))
        }
        _ => Err(format!("`{text}` is not a positive number of minutes")),
    }
}

/// Shrinks the plan in a file.
pub(super) fn command(args: ShrinkArgs) -> Result<bool> {
    let settings = Settings {
        out: env::temp_dir().join(format!("quorate-shrink-{}", process::id())),
        processes: args.processes,
    };
    let out = args
        .out
        .unwrap_or_else(|| args.plan.with_extension("min.toml"));
    run::note_differences(&args.plan, args.mutant);
    let result = in_file(&args.plan, args.mutant, args.minutes, &settings, &out);
    // Ignore errors: these are only temporary files.
    let _ = fs::remove_dir_all(settings.out);
    say(result?);
    Ok(true)
}

/// Shrinks the plan at `path`, writes the result to `out`, and returns the lines to print.
/// Candidates are left in the directory of `settings`.
pub(super) fn in_file(
    path: &Path,
    mutant: Option<Mutant>,
    budget: Duration,
    settings: &Settings,
    out: &Path,
) -> Result<String> {
    let sizes = reduce(path, mutant, budget, settings, out, say)?;
    let mut text = format!("{}: {sizes}", out.display());
    if let Some(mutant) = mutant {
        let name = mutant.name;
        text += &match Case::of_file(out, None).in_child(settings)?.cause() {
            None => format!("\n  it passes without {name}"),
            Some(cause) => format!("\n  IT FAILS WITHOUT {name}, too: {cause}"),
        };
    }
    let command = Case::of_file(out, mutant).command();
    Ok(text + &format!("\n  commit: {}\n  replay: {command}", commit::current()))
}

/// Like [`in_file`], but passes its progress to `say`, and describes only the reduction.
pub(super) fn reduce(
    path: &Path,
    mutant: Option<Mutant>,
    budget: Duration,
    settings: &Settings,
    out: &Path,
    say: fn(String),
) -> Result<String> {
    let original: Plan = read(path)?;
    if out.exists() && fs::canonicalize(path).ok() == fs::canonicalize(out).ok() {
        return Err(at_path(path)(
            "the shrunk plan would overwrite the original",
        ));
    }
    let begin = Instant::now();
    let Some(cause) = Case::of_file(path, mutant).in_child(settings)?.cause() else {
        let reason = "the plan does not fail, so there is nothing to shrink";
        return Err(at_path(path)(reason));
    };
    say(format!("{} fails: {cause}", path.display()));
    let mut trials = Trials {
        original: &original,
        mutant,
        settings: settings.clone(),
        out,
        give_up_s: begin.elapsed().as_secs() * SLOWER + A_BIT_S,
        end: begin + budget,
        runs: 0,
        said: String::new(),
        cause,
        say,
    };
    let mut small = original.clone();
    // If the cluster does not recover in time, it must not get less time.
    let keep_quiet = ["convergence", "service"].contains(&trials.cause.as_str());
    let end = match shrink(&mut small, keep_quiet, |plans| trials.first_failing(plans)) {
        Ok(()) => "nothing else can be left out",
        Err(None) => "out of time",
        Err(Some(error)) => return Err(error),
    };
    save(out, &small, mutant)?;
    let (runs, seconds) = (trials.runs, begin.elapsed().as_secs_f64());
    let sizes = describe(&original, &small);
    Ok(format!("{sizes} ({runs} runs, {seconds:.0} s, {end})"))
}

/// Writes a shrunk plan. Only that of a planted bug gets a command, because that of a user's test needs another one.
fn save(path: &Path, plan: &Plan, mutant: Option<Mutant>) -> Result<()> {
    match mutant {
        Some(_) => write(path, Case::of_file(path, mutant).with_comments(plan)),
        None => write(path, commit::above(plan)),
    }
}

/// Runs candidates until the time is up.
struct Trials<'a> {
    original: &'a Plan,
    mutant: Option<Mutant>,
    settings: Settings,
    /// File for the smallest plan so far. It is updated during the search, which may be
    /// interrupted.
    out: &'a Path,
    /// Time limit for a candidate.
    give_up_s: u64,
    end: Instant,
    /// Number of candidates so far.
    runs: u64,
    /// The last size that was printed.
    said: String,
    /// Why the original plan fails. A candidate must fail for the same reason.
    cause: String,
    say: fn(String),
}

impl Trials<'_> {
    /// Returns the position of the first plan that fails, or `Err(None)` if the time is up.
    fn first_failing(&mut self, plans: &[Plan]) -> Result<Option<usize>, Option<Box<dyn Error>>> {
        let Some(left) = self.end.checked_duration_since(Instant::now()) else {
            return Err(None);
        };
        let mut settings = self.settings.clone();
        let give_up_s = &mut settings.processes.give_up_s;
        *give_up_s = self.give_up_s.min(*give_up_s).min(left.as_secs() + 1);
        let mut cases = Vec::new();
        for (plan, number) in plans.iter().zip(0..) {
            let path = settings.out.join(format!("candidate-{number}.toml"));
            write(&path, plan)?;
            cases.push(Case::of_file(path, self.mutant));
        }
        for (at, report) in reports(&cases, &settings)?.enumerate() {
            let cause = report?.cause();
            self.runs += 1;
            // A run that was stopped because the time is up has not failed.
            if Instant::now() >= self.end {
                return Err(None);
            }
            if cause.as_ref() == Some(&self.cause) {
                save(self.out, &plans[at], self.mutant)?;
                let sizes = describe(self.original, &plans[at]);
                if self.said != sizes {
                    (self.say)(format!("  {sizes} ({} runs)", self.runs));
                    self.said = sizes;
                }
                return Ok(Some(at));
            }
        }
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use std::{fs, time::Duration};

    use super::{in_file, minutes};
    use crate::{
        cli::{tests::settings, write},
        plan::{Focus, Plan},
    };

    #[test]
    fn does_not_overwrite_the_original_plan() {
        let settings = settings("overwrite");
        let plan = settings.out.join("plan.toml");
        write(&plan, Plan::generate(1, Focus::Crashes)).unwrap();
        let same = settings.out.join(".").join("plan.toml");
        let error = in_file(&plan, None, Duration::MAX, &settings, &same).unwrap_err();
        assert!(error.to_string().contains("overwrite"), "{error}");
        fs::remove_dir_all(settings.out).unwrap();
    }

    #[test]
    fn minutes_must_be_positive() {
        assert_eq!(minutes("0.5"), Ok(Duration::from_secs(30)));
        for text in ["0", "-1", "NaN", "inf", "five"] {
            assert!(minutes(text).is_err(), "{text}");
        }
    }
}
