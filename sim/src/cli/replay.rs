//! Replays kept plans, and checks that each one still meets its situation.
//!
//! A change of the server shifts the events of a run, so that a plan may pass without testing anything.
//! Therefore a plan names a point that it `reaches`, or a planted bug that it `finds`. If its own seed
//! no longer does, the following seeds are tried. A point that the plan also reaches without its faults proves nothing.

use std::{
    fs,
    path::{Path, PathBuf},
};

use clap::Args;
use serde::Deserialize;
use toml::Spanned;

use super::{
    Result, Settings, at_path,
    case::{Case, Report, reports},
    coverage::Coverage,
    keep, read, say, write,
};
use crate::{
    mutants::{self, Mutant},
    plan::{Plan, SEED_MAX},
};

/// Default of `--tries`.
const TRIES: u64 = 40;

#[derive(Args)]
pub(super) struct ReplayArgs {
    /// A directory with plans, or a single plan file.
    directory: PathBuf,
    /// Also check that the plans find their planted bugs, and that the others need their faults to reach their points.
    #[arg(long)]
    pub(super) bugs: bool,
    /// Number of other seeds to try if a plan misses its situation with its own.
    #[arg(long, value_name = "N", default_value_t = TRIES)]
    tries: u64,
    /// Store the seeds that were found in the plans.
    #[arg(long)]
    save: bool,
    #[command(flatten)]
    pub(super) settings: Settings,
}

/// What a run of a plan must do.
enum Goal {
    Reach(String),
    /// A bug, and the oracle that must find it.
    Find(Mutant, Option<String>),
}

/// How a search for a seed has ended.
enum Search {
    Met(u64),
    Missed,
    /// A run has failed without a bug.
    Failed(Box<Report>),
}

pub(super) fn replay(args: &ReplayArgs) -> Result<bool> {
    args.run(&mut Coverage::default())
}

impl ReplayArgs {
    /// A replay without planted bugs, which changes no plan.
    pub(super) fn of(directory: PathBuf, settings: Settings) -> Self {
        Self {
            directory,
            bugs: false,
            tries: TRIES,
            save: false,
            settings,
        }
    }

    /// Returns whether all plans pass and meet their goals. Adds their runs to `coverage`.
    pub(super) fn run(&self, coverage: &mut Coverage) -> Result<bool> {
        let paths = self.plans()?;
        let cases: Vec<Case> = paths.iter().map(|it| Case::of_file(it, None)).collect();
        let mut own = Vec::new();
        for report in reports(&cases, &self.settings)? {
            let report = report?;
            say(&report.text);
            coverage.extend(&report);
            own.push(report);
        }
        let mut failed = 0;
        for (path, report) in paths.iter().zip(&own) {
            failed += usize::from(!report.is_ok() || !self.proves_itself(path, report, coverage)?);
        }
        say(format!("{} ok, {failed} failed", paths.len() - failed));
        Ok(failed == 0)
    }

    fn plans(&self) -> Result<Vec<PathBuf>> {
        if self.directory.is_file() {
            return Ok(vec![self.directory.clone()]);
        }
        let paths = keep::plans(&self.directory)?;
        if paths.is_empty() {
            let directory = self.directory.display();
            let advice = "expected NAME/plan.toml, as `cargo sim keep` writes it, or NAME.toml";
            return Err(format!("{directory}: there is no plan to replay; {advice}").into());
        }
        Ok(paths)
    }

    /// Whether a plan that has passed with its own seed meets its goals with some seed.
    fn proves_itself(&self, path: &Path, own: &Report, coverage: &mut Coverage) -> Result<bool> {
        let plan: Plan = read(path)?;
        let point = plan.reaches.clone().filter(|point| !own.has_reached(point));
        let bug = plan.finds.as_deref().filter(|_| self.bugs);
        let bug = bug.map(mutants::parse).transpose().map_err(at_path(path))?;
        let shown = path.display();
        for goal in point
            .map(Goal::Reach)
            .into_iter()
            .chain(bug.map(|it| Goal::Find(it, plan.by.clone())))
        {
            let what = match &goal {
                Goal::Reach(point) => format!("reach `{point}`"),
                Goal::Find(bug, None) => format!("find `{}`", bug.name),
                Goal::Find(bug, Some(by)) => format!("find `{}` by `{by}`", bug.name),
            };
            match self.search(path, plan.seed, &goal, coverage)? {
                Search::Met(seed) if seed == plan.seed => say(format!("{shown}  does {what}")),
                Search::Met(seed) if self.save => {
                    save_seed(path, seed)?;
                    say(format!("{shown}  has seed {seed} now, to {what}"));
                }
                Search::Met(seed) => say(format!(
                    "{shown}  needs seed {seed} to {what}; --save stores it"
                )),
                Search::Missed => {
                    say(format!(
                        "{shown}  FAILED  does not {what} with its seed and {} others\n  \
                         look further with `--tries N --save`, or change the plan",
                        self.tries
                    ));
                    return Ok(false);
                }
                Search::Failed(report) => {
                    say(report.text);
                    return Ok(false);
                }
            }
        }
        Ok(!self.bugs || plan.finds.is_some() || self.needs_its_faults(path, plan)?)
    }

    /// Whether a plan misses its point when its faults are removed.
    fn needs_its_faults(&self, path: &Path, mut plan: Plan) -> Result<bool> {
        let Some(point) = plan.reaches.take() else {
            return Ok(true);
        };
        plan.schedule.faults.clear();
        plan.schedule.lost.clear();
        let bare = self.settings.out.join("without-faults.toml");
        write(&bare, plan)?;
        let is_idle = Case::of_file(bare, None)
            .in_child(&self.settings)?
            .has_reached(&point);
        if is_idle {
            say(format!(
                "{}  FAILED  reaches `{point}` without its faults, too\n  name a planted bug that it finds, or another point",
                path.display()
            ));
        }
        Ok(!is_idle)
    }

    fn search(
        &self,
        path: &Path,
        own: u64,
        goal: &Goal,
        coverage: &mut Coverage,
    ) -> Result<Search> {
        let (bug, first) = match goal {
            // The plan's own seed has run already.
            Goal::Reach(_) => (None, 1),
            Goal::Find(bug, _) => (Some(*bug), 0),
        };
        let seeds = (first..=self.tries).map(|step| own.wrapping_add(step) & SEED_MAX);
        let case = |seed, bug| Case::of_file(path, bug).with_seed(Some(seed));
        let cases: Vec<Case> = seeds.clone().map(|seed| case(seed, bug)).collect();
        let mut runs = seeds.zip(reports(&cases, &self.settings)?);
        while let Some((seed, report)) = runs.next() {
            let report = report?;
            match goal {
                Goal::Reach(_) if !report.is_ok() => return Ok(Search::Failed(report.into())),
                Goal::Reach(point) if report.has_reached(point) => {
                    coverage.extend(&report);
                    return Ok(Search::Met(seed));
                }
                Goal::Find(_, Some(by))
                    if !report
                        .failure
                        .as_ref()
                        .is_some_and(|it| it.oracles.contains(by)) => {}
                Goal::Find(..) if !report.is_ok() && seed == own => return Ok(Search::Met(seed)),
                Goal::Find(..) if !report.is_ok() => {
                    drop(runs);
                    let clean = case(seed, None).in_child(&self.settings)?;
                    return Ok(if clean.is_ok() {
                        Search::Met(seed)
                    } else {
                        Search::Failed(clean.into())
                    });
                }
                Goal::Reach(_) | Goal::Find(..) => {}
            }
        }
        Ok(Search::Missed)
    }
}

/// Replaces the seed in the file of a plan, and keeps its comments and layout.
fn save_seed(path: &Path, seed: u64) -> Result<()> {
    #[derive(Deserialize)]
    struct Seeded {
        seed: Spanned<u64>,
    }
    let mut text = fs::read_to_string(path).map_err(at_path(path))?;
    let Seeded { seed: old } = toml::from_str(&text).map_err(at_path(path))?;
    text.replace_range(old.span(), &seed.to_string());
    // A generated plan begins with a summary.
    let summary = |seed| format!("# seed {seed}:");
    write(
        path,
        text.replacen(&summary(*old.get_ref()), &summary(seed), 1),
    )
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::{ReplayArgs, replay, save_seed};
    use crate::cli::{tests::settings, write};

    #[test]
    fn saving_a_seed_keeps_comments() {
        let directory = settings("save-seed").out;
        let path = directory.join("plan.toml");
        let text = |seed| format!("# seed {seed}: 7 members\n# mine\nseed = {seed} # rare\n");
        write(&path, text(7)).unwrap();
        save_seed(&path, 12).unwrap();
        assert_eq!(fs::read_to_string(&path).unwrap(), text(12));
        fs::remove_dir_all(directory).unwrap();
    }

    #[test]
    fn directory_without_plans_is_an_error() {
        let settings = settings("replay");
        let directory = settings.out.clone();
        write(&directory.join("plan.txt"), "seed = 1").unwrap();
        let error = replay(&ReplayArgs::of(directory.clone(), settings)).unwrap_err();
        assert!(error.to_string().contains("there is no plan"), "{error}");
        fs::remove_dir_all(directory).unwrap();
    }
}
