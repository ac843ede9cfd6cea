//! Summary of a nightly run, as Markdown.

use std::{collections::BTreeMap, path::PathBuf, time::Duration};

use crate::cli::{coverage::Coverage, shares};

/// Maximum number of seeds listed for one cause.
const SEEDS_LISTED: usize = 12;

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
    /// Number of successful runs.
    pub(super) ok: u64,
    /// Number of seeds that have run twice.
    pub(super) repeated: u64,
    /// Set if the kept plans and all focuses have run, which together must reach all points and shares.
    pub(super) kept_plans_pass: Option<bool>,
    /// Sums of the statistics that successful runs print.
    pub(super) statistics: Vec<(String, f64)>,
    pub(super) coverage: Coverage,
    /// Sorted by seed.
    pub(super) failures: Vec<Failed>,
}

/// A run that failed.
#[derive(Debug, Default)]
pub(super) struct Failed {
    pub(super) seed: u64,
    pub(super) cause: String,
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
        self.ok + self.failures.len() as u64
    }

    pub(super) fn is_ok(&self) -> bool {
        let is_complete = |pass| {
            pass && self.coverage.missing().is_empty()
                && shares::shortfalls(&self.coverage).is_empty()
        };
        self.failures.is_empty() && self.kept_plans_pass.is_none_or(is_complete)
    }

    /// Adds a successful run with its output: `seed 2  ok  1501 ops (…), 1555 watch events  trace …`.
    pub(super) fn add_ok(&mut self, output: &str) {
        self.ok += 1;
        let statistics = output.split("  ").nth(2).unwrap_or_default();
        // Leave out what is in parentheses.
        let parts = statistics.split(['(', ')']).step_by(2).collect::<String>();
        for part in parts.split(',') {
            let (number, name) = part.trim().split_once(' ').unwrap_or_default();
            let Ok(number) = number.parse::<f64>() else {
                continue;
            };
            match self.statistics.iter_mut().find(|(known, _)| known == name) {
                Some((_, sum)) => *sum += number,
                None => self.statistics.push((name.into(), number)),
            }
        }
    }

    /// Returns the summary.
    pub(super) fn summary(&self) -> String {
        let mut text = format!("# Simulated runs\n\n{}", self.head());
        if !self.failures.is_empty() {
            text += "\n## Failures by oracle\n\n| found by | runs | seeds |\n|---|---|---|\n";
            text += &self.causes();
            text += "\n## Failures\n";
            self.failures
                .iter()
                .for_each(|failed| text += &failed.section());
        }
        if !self.statistics.is_empty() {
            text += "\n## Statistics of successful runs\n\n| figure | sum |\n|---|---|\n";
            for (name, sum) in &self.statistics {
                text += &format!("| {name} | {sum:.0} |\n");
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
        let (jobs, ok, failed) = (self.jobs, self.ok, self.failures.len());
        let repeated = self.repeated;
        let head = format!(
            "* commit: {commit}\n* seeds: {seeds}\n* runs: {runs} in {minutes:.1} minutes, {rate:.0} \
             per minute, {jobs} at once\n* {ok} ok, {failed} failed\n* seeds that ran twice: {repeated}\n"
        );
        let Some(pass) = self.kept_plans_pass else {
            return head;
        };
        let kept = if pass { "ok" } else { "FAILED" };
        let (points, shortfalls) = (self.coverage.points(), shares::shortfalls(&self.coverage));
        format!("{head}* kept plans: {kept}\n* {points}\n{shortfalls}")
    }

    /// Returns a table row for each cause, the most frequent one first.
    fn causes(&self) -> String {
        let mut seeds: BTreeMap<&str, Vec<String>> = BTreeMap::new();
        for failed in &self.failures {
            let seeds = seeds.entry(&failed.cause).or_default();
            seeds.push(failed.seed.to_string());
        }
        let mut rows: Vec<_> = seeds.into_iter().collect();
        rows.sort_by_key(|(_, seeds)| usize::MAX - seeds.len());
        let rows = rows.into_iter().map(|(cause, mut seeds)| {
            let (cause, count) = (cause.replace('|', "\\|"), seeds.len());
            if count > SEEDS_LISTED {
                seeds.truncate(SEEDS_LISTED);
                seeds.push("…".into());
            }
            format!("| {cause} | {count} | {} |\n", seeds.join(", "))
        });
        rows.collect()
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

    use super::{Failed, Night};

    #[test]
    fn summary_without_failures_is_short() {
        let mut night = Night {
            commit: "abc",
            first_seed: 1000,
            elapsed: Duration::from_secs(90),
            jobs: 2,
            ..Night::default()
        };
        for ops in [1501, 99] {
            night.add_ok(&format!(
                "seed 2  ok  {ops} ops (1490 ok, 5 refused, 6 unknown), 1555 watch events, 48 faults \
                 (0 of disks), 31.5 s simulated  trace 5f38  1.5 s"
            ));
        }
        let summary = night.summary();
        let (text, coverage) = summary.split_once("\n## Coverage\n").unwrap();
        assert!(coverage.contains("points reached"), "{coverage}");
        assert_eq!(
            text,
            "# Simulated runs\n\n* commit: abc\n* seeds: 1000..1001\n* runs: 2 in 1.5 minutes, 1 per \
             minute, 2 at once\n* 2 ok, 0 failed\n* seeds that ran twice: 0\n\n## Statistics of successful runs\n\n\
             | figure | sum |\n|---|---|\n| ops | 1600 |\n| watch events | 3110 |\n| faults | 96 |\n\
             | s simulated | 63 |\n"
        );
        let text = Night::default().summary();
        assert!(text.contains("* seeds: none, from 0 on\n"), "{text}");
    }

    #[test]
    fn a_night_of_all_focuses_fails_if_a_point_or_a_share_is_not_reached() {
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
        assert!(!night.is_ok());
        let judged = crate::oracles::ORACLES.map(|it| (format!("oracle/{}/judged", it.name), 1));
        night.coverage.add(judged.into());
        assert!(night.is_ok());
        night.kept_plans_pass = Some(false);
        assert!(!night.is_ok());
    }

    #[test]
    fn counts_failures_by_oracle_and_shows_kept_ones() {
        let failed = |seed, cause: &str| Failed {
            seed,
            cause: cause.into(),
            ..Failed::default()
        };
        let mut night = Night {
            first_seed: 5,
            failures: (10..30).map(|seed| failed(seed, "panic: # | #")).collect(),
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
            "|---|---|---|\n| panic: # \\| # | 20 | 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21, … |\n\
             | watch | 1 | 6 |\n",
            "### Seed 6\n\n    seed 6  FAILED  watch: a gap\n\nIn `out/seed-6`. To repeat it:\n\n    \
             cargo sim run --plan a.toml\n\nShrunk:\n\n    faults 9 → 1\n    replay\n",
        ] {
            assert!(text.contains(part), "{part}\nis not in\n{text}");
        }
        assert!(!text.contains("### Seed 10"), "{text}");
    }
}
