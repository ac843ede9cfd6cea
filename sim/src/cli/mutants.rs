//! Runs plans with planted bugs until an oracle finds each bug.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    ops::RangeInclusive,
    path::{Path, PathBuf},
    time::Duration,
};

use clap::Args;
use quorate_probe::Point;

use super::{
    Result, Settings, at_path,
    case::{Case, Report, reports},
    keep::{self, KEPT_PLANS},
    read, say, seeds, shrink, write,
};
use crate::{mutants::Mutant, plan::Plan};

#[derive(Args)]
pub(super) struct MutantsArgs {
    /// Names of the bugs. Default: all.
    #[arg(value_parser = crate::mutants::parse)]
    mutants: Vec<Mutant>,
    /// Seeds to try for each bug, after its kept plans and the seed that found it last.
    #[arg(long, value_name = "A..B", default_value = "1..200", value_parser = seeds)]
    seeds: RangeInclusive<u64>,
    /// Look for each bug this many times, with different seeds.
    #[arg(long, value_name = "N", default_value_t = 1)]
    samples: u64,
    /// Shrink the plan that found a bug for this time, and show which faults the bug needs.
    #[arg(long, value_name = "MINUTES", value_parser = shrink::minutes)]
    faults: Option<Duration>,
    /// Save the seeds that found the bugs, to try them first in further runs.
    #[arg(long, conflicts_with = "mutants")]
    save: bool,
    #[command(flatten)]
    settings: Settings,
}

/// The seed that found each bug last: a line `NAME SEED` for each. It is tried first.
const KNOWN_SEEDS: &str = "sim/mutant-seeds.txt";

fn known_seeds() -> BTreeMap<String, u64> {
    let text = fs::read_to_string(KNOWN_SEEDS).unwrap_or_default();
    let lines = text.lines().filter_map(|line| line.split_once(' '));
    lines
        .filter_map(|(name, seed)| Some((name.to_owned(), seed.parse().ok()?)))
        .collect()
}

/// Maps the name of each bug to the kept plans that find it. They are tried before any seed.
fn kept_plans() -> Result<BTreeMap<String, Vec<PathBuf>>> {
    let mut kept: BTreeMap<_, Vec<_>> = BTreeMap::new();
    let directory = Path::new(KEPT_PLANS);
    if !directory.exists() {
        return Ok(kept);
    }
    for path in keep::plans(directory)? {
        if let Some(bug) = read::<Plan>(&path)?.finds {
            kept.entry(bug).or_default().push(path);
        }
    }
    Ok(kept)
}

/// A search that has found the bug, with a plan that passes without it.
struct Found {
    runs: usize,
    case: Case,
    /// The oracle, `panic`, or `the members`.
    by: String,
}

/// The result of a search, or why it has not found the bug.
type Search = Result<Found, String>;

/// Looks for each bug. Prints a table with the oracle that found it and the number of runs.
pub(super) fn mutants(args: &MutantsArgs) -> Result<bool> {
    let mutants = match args.mutants.as_slice() {
        [] => &Mutant::all(),
        some => some,
    };
    let (mut known, mut survivors, mut needed) = (known_seeds(), Vec::new(), BTreeMap::new());
    let kept = kept_plans()?;
    say("| bug | found by | runs, median | runs |\n|---|---|--:|---|");
    for &mutant in mutants {
        let name = mutant.name;
        let mut searches = Vec::new();
        for sample in 0..args.samples.max(1) {
            let first = known.get(name).filter(|_| args.samples == 1).copied();
            let (start, end) = (args.seeds.start(), args.seeds.end());
            let skipped = (end - start + 1) * sample;
            let seeds = first.into_iter().chain(start + skipped..=end + skipped);
            let plans = kept.get(name).filter(|_| args.samples == 1);
            let plans = (plans.into_iter().flatten()).map(|path| Case::of_file(path, Some(mutant)));
            let seeds = seeds.map(|seed| Case::of_seed(seed, mutant.focus, Some(mutant)));
            let cases: Vec<Case> = plans.chain(seeds).collect();
            searches.push(search(mutant, &cases, &args.settings)?);
        }
        if let [Ok(found)] = searches.as_slice()
            && let Some(seed) = found.case.generating_seed()
        {
            known.insert(name.to_owned(), seed);
        }
        say(row(name, &searches));
        if let (Some(budget), Some(Ok(found))) = (args.faults, searches.first()) {
            for kind in needed_faults(mutant, &found.case, budget, &args.settings)? {
                *needed.entry((kind, found.by.clone())).or_default() += 1;
            }
        }
        if searches.iter().any(Result::is_err) {
            survivors.push(name);
        }
    }
    if args.faults.is_some() {
        say(table(&needed));
    }
    if args.save {
        known.retain(|name, _| mutants.iter().any(|mutant| mutant.name == name));
        let lines = known.iter().map(|(name, seed)| format!("{name} {seed}\n"));
        write(Path::new(KNOWN_SEEDS), lines.collect::<String>())?;
    }
    let found = mutants.len() - survivors.len();
    say(format!("\n{found} of {} bugs caught", mutants.len()));
    if !survivors.is_empty() {
        say(format!("NOT CAUGHT: {}", survivors.join(", ")));
    }
    Ok(survivors.is_empty())
}

/// Runs plans with the bug until one fails, and then this one without the bug.
fn search(mutant: Mutant, cases: &[Case], settings: &Settings) -> Result<Search> {
    let mut failed = None;
    for (at, report) in reports(cases, settings)?.enumerate() {
        if let Some(by) = finder(mutant, &report?) {
            failed = Some((at, by));
            break;
        }
    }
    let Some((at, by)) = failed else {
        return Ok(Err(format!("survived {}", cases.len())));
    };
    let case = cases[at].clone();
    let clean = case.without_bug();
    let report = clean.in_child(settings)?;
    if !report.is_ok() || finder(mutant, &report).is_some() {
        return Ok(Err(format!("{} fails without it", clean.title())));
    }
    let runs = at + 1;
    Ok(Ok(Found { runs, case, by }))
}

/// Returns who has found the bug in this run.
fn finder(mutant: Mutant, report: &Report) -> Option<String> {
    if mutant.is_for_the_members() {
        let has_stopped = report.has_reached(Point::HashOutvoted.name());
        return has_stopped.then(|| "the members".to_owned());
    }
    let first = report.failure.as_ref()?.oracles.first();
    Some(first.map_or("no verdict", String::as_str).to_owned())
}

fn row(name: &str, searches: &[Search]) -> String {
    let found = || searches.iter().flatten();
    let mut runs: Vec<usize> = found().map(|found| found.runs).collect();
    runs.sort_unstable();
    // Searches without a result count as the highest value.
    let median = runs.get(searches.len() / 2).map(usize::to_string);
    let by: BTreeSet<&str> = found().map(|found| found.by.as_str()).collect();
    let by = by.into_iter().collect::<Vec<_>>().join(", ");
    let all = searches.iter().map(|search| match search {
        Ok(found) => found.runs.to_string(),
        Err(reason) => reason.clone(),
    });
    format!(
        "| {name} | {} | {} | {} |",
        if by.is_empty() { "nobody" } else { &by },
        median.as_deref().unwrap_or("–"),
        all.collect::<Vec<_>>().join(", ")
    )
}

/// Shrinks the plan that found a bug, and returns the remaining kinds of faults, or `none`.
fn needed_faults(
    mutant: Mutant,
    case: &Case,
    budget: Duration,
    settings: &Settings,
) -> Result<BTreeSet<&'static str>> {
    let full = case.path_in(&settings.out);
    write(&full, case.plan()?)?;
    let small = full.with_file_name(format!("{}.min.toml", mutant.name));
    let shrunk = shrink::in_file(&full, Some(mutant), budget, settings, &small)?;
    say(shrunk);
    fs::remove_file(&full).map_err(at_path(&full))?;
    let faults = read::<Plan>(&small)?.schedule.faults;
    let mut kinds: BTreeSet<_> = faults.iter().map(|timed| timed.fault.kind()).collect();
    if kinds.is_empty() {
        kinds.insert("none");
    }
    Ok(kinds)
}

/// Returns a table of the number of bugs, with a row for each kind of fault that was needed to find
/// them, and a column for each oracle that found them.
fn table(bugs: &BTreeMap<(&str, String), u64>) -> String {
    let kinds: BTreeSet<&str> = bugs.keys().map(|(kind, _)| *kind).collect();
    let by: BTreeSet<&String> = bugs.keys().map(|(_, by)| by).collect();
    let mut text = String::from("\n| takes |");
    by.iter().for_each(|by| text += &format!(" {by} |"));
    text += &format!("\n|---|{}\n", "--:|".repeat(by.len()));
    for kind in kinds {
        text += &format!("| `{kind}` |");
        for &by in &by {
            let count = bugs.get(&(kind, by.clone())).map(u64::to_string);
            text += &format!(" {} |", count.unwrap_or_default());
        }
        text += "\n";
    }
    text
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::{Case, Found, Search, row, table};

    #[test]
    fn table_shows_which_faults_and_oracles_find_bugs() {
        let bugs = [
            ("crash", "watch", 2),
            ("compact", "watch", 1),
            ("none", "lease", 1),
        ];
        let bugs = bugs.map(|(kind, by, count)| ((kind, by.to_owned()), count));
        let expected = "
| takes | lease | watch |
|---|--:|--:|
| `compact` |  | 1 |
| `crash` |  | 2 |
| `none` | 1 |  |
";
        assert_eq!(table(&BTreeMap::from(bugs)), expected);
    }

    #[test]
    fn row_has_the_median_and_all_oracles_that_found_the_bug() {
        let found = |runs, by: &str| -> Search {
            let by = by.to_owned();
            let case = Case::of_file("plan.toml", None);
            Ok(Found { runs, case, by })
        };
        let searches = [found(9, "watch"), found(1, "lease"), found(3, "watch")];
        assert_eq!(row("a", &searches), "| a | lease, watch | 3 | 9, 1, 3 |");
        let searches = [found(2, "watch"), Err("survived 60".into())];
        assert_eq!(row("a", &searches), "| a | watch | – | 2, survived 60 |");
    }
}
