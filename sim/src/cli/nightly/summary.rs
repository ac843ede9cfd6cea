//! Summary of a nightly run, as Markdown.

use std::{cmp::Reverse, collections::BTreeMap, path::PathBuf, time::Duration};

use crate::{cli::coverage::Coverage, history::Stats};

/// Maximum number of seeds listed for one cause.
const SEEDS_LISTED: usize = 12;

/// Takes one figure from the statistics of a run.
type Figure = fn(&Stats) -> u64;

const FIGURES: [(&str, Figure); 6] = [
    ("operations", |it| it.ops),
    ("watch events", |it| it.watch_events),
    ("beginnings and ends of faults", |it| it.faults),
    ("elections", |it| it.elections),
    ("simulated milliseconds", |it| it.elapsed_ns / 1_000_000),
    ("of these, with a healthy core", |it| {
        it.healthy_ns / 1_000_000
    }),
];

/// Results of a nightly run.
#[derive(Debug, Default)]
pub(super) struct Night {
    /// The tested commit.
    pub(super) commit: &'static str,
    /// The first seed. Each run has the next one.
    pub(super) first_seed: u64,
    /// Duration of the runs, without shrinking.
    pub(super) elapsed: Duration,
    /// Maximum number of runs at once.
    pub(super) jobs: usize,
    /// Number of seeds that have run twice.
    pub(super) repeated: u64,
    /// Set if the kept plans and all focuses have run, which together must reach all points.
    pub(super) kept_plans_pass: Option<bool>,
    /// The statistics of the successful runs.
    pub(super) statistics: Vec<Stats>,
    pub(super) coverage: Coverage,
    /// Sorted by seed.
    pub(super) failures: Vec<Failed>,
}

/// A run that failed.
#[derive(Debug, Default)]
pub(super) struct Failed {
    pub(super) seed: u64,
    pub(super) cause: String,
    /// Whether no oracle of safety rejects the run.
    pub(super) is_of_liveness: bool,
    /// The reason, in one line.
    pub(super) reason: String,
    /// Directory of the plan, the trace and the report. Only the first failures have one.
    pub(super) directory: Option<PathBuf>,
    /// The output of shrinking, or the error.
    pub(super) shrunk: String,
    /// Commands that repeat the run and show the report.
    pub(super) commands: Vec<String>,
}

impl Night {
    pub(super) fn runs(&self) -> u64 {
        (self.statistics.len() + self.failures.len()) as u64
    }

    pub(super) fn is_ok(&self) -> bool {
        let is_complete = |pass| pass && self.coverage.missing().is_empty();
        self.failures.is_empty() && self.kept_plans_pass.is_none_or(is_complete)
    }

    /// Returns the summary.
    pub(super) fn summary(&self) -> String {
        let mut text = format!("# Simulated runs\n\n{}", self.head());
        text += &self.failures("Violations of safety, and crashes", false);
        text += &self.failures("Failures to serve", true);
        if !self.statistics.is_empty() {
            text += "\n## Statistics of successful runs\n\n| figure | sum |\n|---|---|\n";
            for (name, figure) in FIGURES {
                let sum: u64 = self.statistics.iter().map(figure).sum();
                text += &format!("| {name} | {sum} |\n");
            }
        }
        text + &format!("\n## Coverage\n\n{}", self.coverage.summary())
    }

    fn head(&self) -> String {
        let (runs, first) = (self.runs(), self.first_seed);
        let seeds = match runs.checked_sub(1) {
            Some(others) => format!("{first}..{}", first + others),
            None => format!("none, from {first} on"),
        };
        let minutes = self.elapsed.as_secs_f64() / 60.0;
        let rate = runs as f64 / minutes.max(1e-3);
        let commit = self.commit;
        let (jobs, ok, failed) = (self.jobs, self.statistics.len(), self.failures.len());
        let repeated = self.repeated;
        let head = format!(
            "* commit: {commit}\n* seeds: {seeds}\n* runs: {runs} in {minutes:.1} minutes, {rate:.0} \
             per minute, {jobs} at once\n* {ok} ok, {failed} failed\n* seeds that ran twice: {repeated}\n"
        );
        let Some(pass) = self.kept_plans_pass else {
            return head;
        };
        let kept = if pass { "ok" } else { "FAILED" };
        format!("{head}* kept plans: {kept}\n* {}\n", self.coverage.points())
    }

    /// Returns the failures of one sort: a table of their causes, with the most frequent one first, and their files.
    fn failures(&self, heading: &str, is_of_liveness: bool) -> String {
        let mut causes: BTreeMap<&str, Vec<&Failed>> = BTreeMap::new();
        for failed in self
            .failures
            .iter()
            .filter(|it| it.is_of_liveness == is_of_liveness)
        {
            causes.entry(&failed.cause).or_default().push(failed);
        }
        if causes.is_empty() {
            return String::new();
        }
        let mut causes: Vec<_> = causes.into_iter().collect();
        causes.sort_by_key(|(_, runs)| Reverse(runs.len()));
        let mut text = format!("\n## {heading}\n\n| cause | runs | seeds |\n|---|---|---|\n");
        for (cause, runs) in &causes {
            let listed = runs.iter().take(SEEDS_LISTED).map(|it| it.seed.to_string());
            let more = (runs.len() > SEEDS_LISTED).then(|| "…".to_owned());
            let seeds = listed.chain(more).collect::<Vec<_>>().join(", ");
            text += &format!(
                "| {} | {} | {seeds} |\n",
                cause.replace('|', "\\|"),
                runs.len()
            );
        }
        let grouped = causes.iter().flat_map(|(_, runs)| runs);
        text + &grouped.map(|it| it.section()).collect::<String>()
    }
}

impl Failed {
    /// Returns a section with the kept files. Empty if there are none.
    fn section(&self) -> String {
        let Some(directory) = &self.directory else {
            return String::new();
        };
        let (seed, directory) = (self.seed, directory.display());
        let (reason, commands) = (code(&self.reason), code(&self.commands.join("\n")));
        let mut text =
            format!("\n### Seed {seed}\n\n{reason}\nIn `{directory}`. To repeat it:\n\n{commands}");
        if !self.shrunk.is_empty() {
            text += &format!("\nShrunk:\n\n{}", code(&self.shrunk));
        }
        text
    }
}

/// Formats text as a Markdown code block.
fn code(text: &str) -> String {
    let lines = text.lines();
    lines
        .map(|line| format!("    {}\n", line.trim_start()))
        .collect()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::{Failed, Night, Stats};

    #[test]
    fn summary_without_failures_is_short() {
        let mut night = Night {
            commit: "abc",
            first_seed: 1000,
            elapsed: Duration::from_secs(90),
            jobs: 2,
            ..Night::default()
        };
        night.statistics.extend([1501, 99].map(|ops| Stats {
            ops,
            ..Stats::default()
        }));
        let summary = night.summary();
        let (text, coverage) = summary.split_once("\n## Coverage\n").unwrap();
        assert!(coverage.contains("points reached"), "{coverage}");
        let expected = "# Simulated runs\n\n* commit: abc\n* seeds: 1000..1001\n* runs: 2 in 1.5 minutes, 1 per \
             minute, 2 at once\n* 2 ok, 0 failed\n* seeds that ran twice: 0\n\n## Statistics of successful runs\n\n\
             | figure | sum |\n|---|---|\n| operations | 1600 |\n";
        assert!(text.starts_with(expected), "{text}");
        let text = Night::default().summary();
        assert!(text.contains("* seeds: none, from 0 on\n"), "{text}");
    }

    #[test]
    fn a_night_of_all_focuses_fails_if_a_point_is_not_reached() {
        let mut night = Night::default();
        assert!(night.is_ok());
        night.kept_plans_pass = Some(true);
        assert!(!night.is_ok());
        let points = crate::plan::Point::all();
        night.coverage.add(
            points
                .map(|it| (format!("point/{}", it.name()), 1))
                .collect(),
        );
        assert!(night.is_ok());
        night.kept_plans_pass = Some(false);
        assert!(!night.is_ok());
    }

    #[test]
    fn groups_failures_by_cause_with_those_of_safety_first() {
        let failed = |seed, cause: &str| Failed {
            seed,
            cause: cause.into(),
            is_of_liveness: cause == "service",
            ..Failed::default()
        };
        let mut night = Night {
            first_seed: 5,
            failures: (10..30).map(|seed| failed(seed, "service")).collect(),
            ..Night::default()
        };
        night.failures.push(Failed {
            reason: "seed 6  FAILED  watch: a gap".into(),
            directory: Some("out/seed-6".into()),
            commands: vec!["cargo sim run --plan a.toml".into()],
            shrunk: "faults 9 → 1\n  replay".into(),
            ..failed(6, "watch")
        });
        let text = night.summary();
        for part in [
            "* seeds: 5..25\n",
            "* 0 ok, 21 failed\n",
            "## Violations of safety, and crashes\n\n| cause | runs | seeds |\n|---|---|---|\n| watch | 1 | 6 |\n",
            "| service | 20 | 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21, … |\n",
            "### Seed 6\n\n    seed 6  FAILED  watch: a gap\n\nIn `out/seed-6`. To repeat it:\n\n    \
             cargo sim run --plan a.toml\n\nShrunk:\n\n    faults 9 → 1\n    replay\n",
        ] {
            assert!(text.contains(part), "{part}\nis not in\n{text}");
        }
        assert!(text.find("| watch") < text.find("| service"), "{text}");
        assert!(!text.contains("### Seed 10"), "{text}");
    }
}
