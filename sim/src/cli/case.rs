//! Runs of plans, in this process or in child processes.

use std::{
    env,
    path::{Path, PathBuf},
    slice, thread,
};

use clap::ValueEnum;
use serde::{Deserialize, Serialize};

use super::{
    Result, Settings, cause,
    children::Finished,
    commit,
    coverage::{self, Reached},
    keep, quoted, read, write,
};
use crate::{
    history::{History, Stats},
    mutants::Mutant,
    oracles::{LIVENESS, judge},
    plan::{Focus, Plan},
    run::{Recording, message, run_recording},
};

/// Number of lines of standard error to show if a process has died.
const LAST_WORDS: usize = 20;

/// The error for a process that has ended in order, but has printed no report.
const NO_VERDICT: &str = "a run has ended without a verdict; a test must always reach `run`, on its own thread, and \
                          programs must not call process::exit";

/// A plan to run, and the bug to plant.
#[derive(Clone)]
pub(super) struct Case {
    source: Source,
    mutant: Option<Mutant>,
    /// Replaces the seed in a file.
    other_seed: Option<u64>,
}

#[derive(Clone)]
enum Source {
    Seed(u64, Focus),
    File(PathBuf),
}

/// The result of a run. A child process prints it as JSON.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Report {
    /// Output for the user.
    pub(super) text: String,
    /// `None` if the run has passed.
    pub(super) failure: Option<Failure>,
    /// `None` if the run has no history.
    pub(super) trace_hash: Option<u64>,
    pub(super) stats: Stats,
    pub(super) reached: Reached,
}

/// Why a run has failed.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Failure {
    /// The same for failures of the same kind; see [`cause`].
    pub(super) cause: String,
    /// The explanation, with the records that show it.
    pub(super) reason: String,
    /// The oracles that reject the run.
    pub(super) oracles: Vec<String>,
}

impl Failure {
    /// Whether the cluster has only served badly, according to all oracles.
    pub(super) fn is_of_liveness(&self) -> bool {
        !self.oracles.is_empty()
            && self
                .oracles
                .iter()
                .all(|it| LIVENESS.contains(&it.as_str()))
    }

    /// A failure that no oracle has found.
    pub(super) fn other(reason: String) -> Self {
        Self {
            cause: cause::of_message(&reason),
            reason,
            oracles: Vec::new(),
        }
    }
}

impl Report {
    pub(super) fn is_ok(&self) -> bool {
        self.failure.is_none()
    }

    /// Whether the run has reached the point of the code with this name.
    pub(super) fn has_reached(&self, point: &str) -> bool {
        self.reached.contains_key(&format!("point/{point}"))
    }

    /// Returns the cause of the failure, if the run has failed.
    pub(super) fn cause(&self) -> Option<String> {
        self.failure.as_ref().map(|it| it.cause.clone())
    }

    fn of(plan: &Plan, history: &History) -> Self {
        Self {
            trace_hash: Some(history.trace_hash()),
            stats: Stats::of(history),
            reached: coverage::reached(plan, history),
            ..Self::default()
        }
    }
}

/// Runs a plan on a new thread: the simulator makes hash maps deterministic only on threads that
/// have not used any yet. Returns the history, or the message of a panic.
pub(super) fn carry_out(plan: &Plan, recording: Recording) -> Result<Result<History, String>> {
    let run = || run_recording(plan, recording);
    match thread::scope(|scope| scope.spawn(run).join()) {
        Ok(result) => Ok(Ok(result?.history)),
        Err(panic) => Ok(Err(message(&*panic).to_owned())),
    }
}

/// Runs all `cases` in child processes. Returns their reports, in order.
pub(super) fn reports(
    cases: &[Case],
    settings: &Settings,
) -> Result<impl Iterator<Item = Result<Report>>> {
    let runs = cases.iter().map(|case| case.child_arguments(&settings.out));
    let program = env::current_exe()?;
    let children = settings.processes.start(&program, runs.collect());
    let finished = cases.iter().zip(children);
    Ok(finished.map(|(case, finished)| case.report(finished?, settings)))
}

impl Case {
    pub(super) fn of_seed(seed: u64, focus: Focus, mutant: Option<Mutant>) -> Self {
        let source = Source::Seed(seed, focus);
        Self {
            source,
            mutant,
            other_seed: None,
        }
    }

    pub(super) fn of_file(path: impl Into<PathBuf>, mutant: Option<Mutant>) -> Self {
        let source = Source::File(path.into());
        Self {
            source,
            mutant,
            other_seed: None,
        }
    }

    /// The same file with another seed.
    pub(super) fn with_seed(self, other_seed: Option<u64>) -> Self {
        Self { other_seed, ..self }
    }

    pub(super) fn without_bug(&self) -> Self {
        Self {
            mutant: None,
            ..self.clone()
        }
    }

    /// The seed from which the plan is generated; `None` for a file.
    pub(super) fn generating_seed(&self) -> Option<u64> {
        match self.source {
            Source::Seed(seed, _) => Some(seed),
            Source::File(_) => None,
        }
    }

    pub(super) fn plan(&self) -> Result<Plan> {
        match &self.source {
            Source::Seed(seed, focus) => Ok(Plan::generate(*seed, *focus)),
            Source::File(path) => {
                let plan: Plan = read(path)?;
                let seed = self.other_seed.unwrap_or(plan.seed);
                Ok(Plan { seed, ..plan })
            }
        }
    }

    /// Returns the name in the output.
    pub(super) fn title(&self) -> String {
        match &self.source {
            Source::Seed(seed, _) => format!("seed {seed}"),
            Source::File(path) => match self.other_seed {
                None => path.display().to_string(),
                Some(seed) => format!("{} with seed {seed}", path.display()),
            },
        }
    }

    /// Returns the path of the saved plan in the directory `out`.
    pub(super) fn path_in(&self, out: &Path) -> PathBuf {
        let name = match &self.source {
            Source::Seed(seed, Focus::Everything) => format!("seed-{seed}"),
            Source::Seed(seed, focus) => format!("seed-{seed}-{}", flag_value(*focus)),
            Source::File(path) => {
                // All kept plans have the same file name. Use the name of their directory.
                let directory = path.parent().filter(|_| path.ends_with(keep::PLAN));
                let name = directory.and_then(Path::file_name).or(path.file_stem());
                name.unwrap_or_default().to_string_lossy().into_owned()
            }
        };
        let seed = self.other_seed.map(|seed| format!("-seed-{seed}"));
        out.join(name + &seed.unwrap_or_default() + ".toml")
    }

    fn arguments(&self) -> Vec<String> {
        let mut arguments = match &self.source {
            Source::Seed(seed, _) => vec!["run".into(), "--seed".into(), seed.to_string()],
            Source::File(path) => vec!["run".into(), "--plan".into(), path.display().to_string()],
        };
        if let Source::Seed(_, focus) = self.source
            && focus != Focus::Everything
        {
            arguments.extend(["--focus".into(), flag_value(focus)]);
        }
        if let Some(seed) = self.other_seed {
            arguments.extend(["--with-seed".into(), seed.to_string()]);
        }
        if let Some(mutant) = self.mutant {
            arguments.extend(["--mutant".into(), mutant.name.into()]);
        }
        arguments
    }

    /// Runs the plan in a child process.
    pub(super) fn in_child(&self, settings: &Settings) -> Result<Report> {
        let mut reports = reports(slice::from_ref(self), settings)?;
        reports.next().expect("there is a report for each run")
    }

    /// Returns the command that repeats the run.
    pub(super) fn command(&self) -> String {
        let words: Vec<String> = self.arguments().iter().map(|it| quoted(it)).collect();
        format!("cargo sim {}", words.join(" "))
    }

    /// Returns the text of a plan, with the commit and the command of this run as comments.
    pub(super) fn with_comments(&self, plan: &Plan) -> String {
        let command = self.command().replace('\n', "\n# ");
        commit::above(format!("# replay: {command}\n{plan}"))
    }

    /// Returns the arguments for a child process that writes files to `out`.
    pub(super) fn child_arguments(&self, out: &Path) -> Vec<String> {
        let mut arguments = self.arguments();
        arguments.extend(["--json", "--out"].map(String::from));
        arguments.push(out.display().to_string());
        arguments
    }

    /// Returns the report of a child process, according to its [exit code](super). If the process
    /// has died, saves its plan.
    fn report(&self, finished: Finished, settings: &Settings) -> Result<Report> {
        let code = finished.code();
        if code == Some(2) {
            let text = finished.stderr.trim_end();
            return Err(text.strip_prefix("error: ").unwrap_or(text).into());
        }
        if let Some(0 | 1) = code {
            // Programs may print lines of their own before the report.
            let last = finished.stdout.lines().next_back().unwrap_or_default();
            return serde_json::from_str(last).map_err(|_| NO_VERDICT.into());
        }
        let mut reason = match finished.status {
            None => format!("given up after {} s", settings.processes.give_up_s),
            Some(status) => format!("the process ended without a verdict: {status}"),
        };
        let words: Vec<&str> = finished.stderr.lines().collect();
        for line in &words[words.len().saturating_sub(LAST_WORDS)..] {
            reason += &format!("\n    {line}");
        }
        self.failed(&self.plan()?, Failure::other(reason), None, &settings.out)
    }

    /// Judges the history, or the message of a panic. If the run has failed, the plan and the trace
    /// are written to `out`.
    pub(super) fn judge(
        &self,
        plan: &Plan,
        result: Result<History, String>,
        out: &Path,
    ) -> Result<Report> {
        let history = match result {
            Ok(history) => history,
            Err(panic) => {
                return self.failed(plan, Failure::other(format!("panic: {panic}")), None, out);
            }
        };
        if let Err(malformed) = history.validate() {
            let failure = Failure::other(format!("malformed history: {malformed}"));
            return self.failed(plan, failure, Some(&history), out);
        }
        let violations = judge(&history);
        if let Some(first) = violations.first() {
            let reasons: Vec<String> = violations.iter().map(|it| it.report(&history)).collect();
            let failure = Failure {
                cause: cause::of_violation(first),
                reason: reasons.join("\n  "),
                oracles: violations.iter().map(|it| it.oracle.to_owned()).collect(),
            };
            return self.failed(plan, failure, Some(&history), out);
        }
        let report = Report::of(plan, &history);
        let (title, hash) = (self.title(), report.trace_hash.unwrap_or(0));
        let text = format!("{title}  ok  {}  trace {hash:016x}", report.stats);
        Ok(Report { text, ..report })
    }

    pub(super) fn failed(
        &self,
        plan: &Plan,
        failure: Failure,
        history: Option<&History>,
        out: &Path,
    ) -> Result<Report> {
        let report = history.map_or_else(Report::default, |it| Report::of(plan, it));
        let (path, title, reason) = (self.path_in(out), self.title(), &failure.reason);
        write(&path, self.with_comments(plan))?;
        let mut text = format!("{title}  FAILED  {reason}\n  plan:   {}\n", path.display());
        if let Some((history, hash)) = history.zip(report.trace_hash) {
            let trace = path.with_extension("trace");
            write(&trace, history)?;
            text += &format!("  trace:  {hash:016x} in {}\n", trace.display());
        }
        text += &format!(
            "  commit: {}\n  replay: {}",
            commit::current(),
            self.command()
        );
        let failure = Some(failure);
        Ok(Report {
            text,
            failure,
            ..report
        })
    }
}

/// Returns the name of a value on the command line.
pub(super) fn flag_value(focus: Focus) -> String {
    let value = focus.to_possible_value();
    let value = value.expect("no value is hidden from the command line");
    value.get_name().to_owned()
}

#[cfg(test)]
mod tests {
    use std::{fs, os::unix::process::ExitStatusExt, path::PathBuf, process::ExitStatus};

    use super::{Case, Focus, Report};
    use crate::{
        cli::{children::Finished, commit, read, tests::settings},
        mutants::parse,
        plan::Plan,
    };

    fn case() -> Case {
        Case::of_seed(7, Focus::Crashes, parse("read-without-quorum").ok())
    }

    #[test]
    fn child_process_gets_all_parameters() {
        let line = case().child_arguments("o".as_ref()).join(" ");
        let expected = "run --seed 7 --focus crashes --mutant read-without-quorum --json --out o";
        assert_eq!(line, expected);
        assert_eq!(
            Case::of_file("a b.toml", None).command(),
            "cargo sim run --plan 'a b.toml'"
        );
    }

    #[test]
    fn a_child_process_reports_a_verdict_or_an_error_or_dies() {
        let report = |status, stdout: &str, stderr: &str| {
            let finished = Finished {
                status: Some(ExitStatus::from_raw(status)),
                stdout: stdout.into(),
                stderr: stderr.into(),
            };
            case().report(finished, &settings("exit"))
        };
        let json = serde_json::to_string(&Report::default()).unwrap();
        assert!(
            report(0, &format!("of a program\n{json}\n"), "")
                .unwrap()
                .is_ok()
        );
        let silent = report(0, "of a program\n", "").err().unwrap();
        assert!(silent.to_string().contains("process::exit"), "{silent}");
        let error = report(2 << 8, "", "error: no simulator\n").err().unwrap();
        assert_eq!(error.to_string(), "no simulator");
        let died = report(9, "", "memory\ngone").unwrap();
        let reason = "seed 7  FAILED  the process ended without a verdict: signal: 9";
        assert!(died.text.starts_with(reason) && died.text.contains("\n    gone\n"));
        let out = settings("exit").out;
        assert!(out.join("seed-7-crashes.toml").exists());
        fs::remove_dir_all(out).unwrap();
    }

    pub(super) fn judge(test: &str, history: &str) -> (PathBuf, Report) {
        let (case, out) = (case(), settings(test).out);
        let report = case.judge(&case.plan().unwrap(), Ok(history.parse().unwrap()), &out);
        (out, report.unwrap())
    }

    #[test]
    fn correct_run_prints_one_line_and_leaves_no_files() {
        let (out, report) = judge("good", "1 n1 leads term=1");
        assert!(report.is_ok() && report.text.starts_with("seed 7  ok  0 ops"));
        assert!(!report.text.contains('\n') && !out.exists());
    }

    #[test]
    fn failed_run_prints_the_reason_and_the_command_to_repeat_it() {
        const COMMAND: &str = "cargo sim run --seed 7 --focus crashes --mutant read-without-quorum";
        let (out, report) = judge("broken", "1 n1 leads term=1\n2 n2 leads term=1");
        let plan = out.join("seed-7-crashes.toml");
        assert!(!report.is_ok());
        for part in [
            "seed 7  FAILED  leadership: n1 and n2 both lead in term 1",
            "\n    2.000000000 n2 leads term=1",
            &format!("\n  commit: {}\n  replay: {COMMAND}", commit::current()),
        ] {
            assert!(report.text.contains(part), "{}", report.text);
        }
        let comments = ["commit", "replay"].map(|name| commit::comment(&plan, name).unwrap());
        assert_eq!(comments, [commit::current(), COMMAND]);
        assert_eq!(read::<Plan>(&plan).unwrap(), case().plan().unwrap());
        let trace = fs::read_to_string(plan.with_extension("trace")).unwrap();
        assert!(trace.contains("n2 leads"));
        fs::remove_dir_all(out).unwrap();
    }

    #[test]
    fn files_of_a_kept_plan_are_named_after_its_directory() {
        let name = |path: &str| Case::of_file(path, None).path_in("o".as_ref());
        assert_eq!(
            name("ci/seeds/lost/plan.toml"),
            PathBuf::from("o/lost.toml")
        );
        assert_eq!(name("x/seed-7.toml"), PathBuf::from("o/seed-7.toml"));
    }
}
