//! Runs `etcdctl` and records its output. Values that differ from run to run are masked.

use std::{
    fs::{self, File},
    path::{Path, PathBuf},
    process::{Command, Stdio},
    time::Duration,
};

use super::{Observed as _, Process, eventually};

/// Time limit for one command. The timeouts of `etcdctl` are shorter.
const COMMAND_LIMIT: Duration = Duration::from_secs(30);

/// A session of `etcdctl` commands with one endpoint.
pub(crate) struct Etcdctl {
    program: PathBuf,
    endpoint: String,
    /// Directory for the input and output of commands.
    directory: PathBuf,
    /// Random ids, with the names that replace them in the transcript.
    named: Vec<(String, &'static str)>,
    transcript: Vec<String>,
}

/// An `etcdctl watch` that runs in the background.
pub(crate) struct Watching {
    title: String,
    process: Process,
    stdout: PathBuf,
}

impl Watching {
    /// Waits until the output contains `text`.
    pub(crate) async fn prints(&self, text: &str) {
        let what = format!("{} prints {text:?}", self.title.trim());
        let printed = async || read(&self.stdout).containing(text);
        eventually(&what, COMMAND_LIMIT, printed).await;
    }
}

impl Etcdctl {
    pub(crate) fn new(program: &Path, endpoint: String, directory: &Path) -> Self {
        Self {
            program: program.to_owned(),
            endpoint,
            directory: directory.to_owned(),
            named: Vec::new(),
            transcript: Vec::new(),
        }
    }

    /// Returns a text for each command, with its output.
    pub(crate) fn into_transcript(self) -> Vec<String> {
        self.transcript
    }

    /// Runs a command. Its arguments are separated by spaces; quotes are not supported.
    pub(crate) async fn run(&mut self, line: &str) -> String {
        self.run_with_input(line, "").await
    }

    /// Runs a command with this standard input.
    pub(crate) async fn run_with_input(&mut self, line: &str, input: &str) -> String {
        let (stdin, stdout) = (self.directory.join("stdin"), self.directory.join("stdout"));
        let stderr = self.directory.join("stderr");
        fs::write(&stdin, input).expect("writable");
        let create = |path| File::create(path).expect("writable");
        let process = Process::start(
            self.command(line)
                .stdin(File::open(&stdin).expect("open the input"))
                .stdout(create(&stdout))
                .stderr(create(&stderr)),
        );
        let status = process.end(COMMAND_LIMIT).await;
        let (stdout, stderr) = (read(&stdout), read(&stderr));
        // The other lines are log messages of the client library.
        let errors = stderr.lines().filter(|line| line.starts_with("Error: "));
        let mut text = format!("$ etcdctl {line}\n{stdout}");
        for error in errors {
            text += &format!("{error}\n");
        }
        if !status.success() {
            text += &format!("{status}\n");
        }
        self.record(text);
        stdout
    }

    /// Runs a command whose output has no fixed order of lines.
    pub(crate) async fn run_sorted(&mut self, line: &str) {
        self.run(line).await;
        let text = self.transcript.pop().expect("the command was recorded");
        let mut lines: Vec<_> = text.lines().collect();
        lines.sort_unstable();
        self.transcript.push(lines.join("\n"));
    }

    /// Grants a lease and returns its id in hex. The transcript contains `name` instead of the id.
    pub(crate) async fn grant(&mut self, ttl_s: u32, name: &'static str) -> String {
        let said = self.run(&format!("lease grant {ttl_s}")).await;
        let id = said
            .split_whitespace()
            .nth(1)
            .unwrap_or_default()
            .to_owned();
        let number =
            i64::from_str_radix(&id, 16).unwrap_or_else(|_| panic!("no lease id in: {said}"));
        self.named.push((id.clone(), name));
        self.named.push((number.to_string(), name));
        // Records the output again, now that the id can be replaced.
        let granted = self.transcript.pop().expect("the command was recorded");
        self.record(granted);
        id
    }

    /// Starts a watch in the background.
    pub(crate) fn watch(&self, line: &str) -> Watching {
        let stdout = self.directory.join("watch");
        let mut command = self.command(line);
        command.stdin(Stdio::null()).stderr(Stdio::null());
        command.stdout(File::create(&stdout).expect("writable"));
        let title = format!("$ etcdctl {line}\n");
        Watching {
            title,
            process: Process::start(&mut command),
            stdout,
        }
    }

    /// Ends a watch and records its output.
    pub(crate) fn end_watch(&mut self, watching: Watching) {
        watching.process.kill();
        self.record(watching.title + &read(&watching.stdout));
    }

    fn command(&self, line: &str) -> Command {
        let mut command = Command::new(&self.program);
        command
            .env_clear()
            .arg(format!("--endpoints={}", self.endpoint));
        command.args(line.split_whitespace());
        command
    }

    fn record(&mut self, mut text: String) {
        for (random, name) in &self.named {
            text = text.replace(random, name);
        }
        self.transcript.push(masked(&text));
    }
}

/// Compares two transcripts.
#[track_caller]
pub(crate) fn assert_same(etcd: &[String], quorate: &[String]) {
    for (etcd, quorate) in etcd.iter().zip(quorate) {
        let is_same = etcd == quorate;
        assert!(is_same, "\n--- etcd\n{etcd}\n--- quorate\n{quorate}");
    }
    assert_eq!(etcd.len(), quorate.len());
}

fn read(path: &Path) -> String {
    String::from_utf8_lossy(&fs::read(path).unwrap_or_default()).into_owned()
}

/// Prefixes of numbers and durations that differ from run to run: times, terms, indices, sizes, and
/// the id of the leader.
const MASKED_AFTER: &[&str] = &[
    "took = ",
    "remaining(",
    "\"raft_term\":",
    "\"raftTerm\":",
    "\"raftIndex\":",
    "\"raftAppliedIndex\":",
    "\"dbSize\":",
    "\"dbSizeInUse\":",
    "\"leader\":",
    "\"RaftTerm\" : ",
    "\"RaftIndex\" : ",
    "\"RaftAppliedIndex\" : ",
    "\"DBSize\" : ",
    "\"Leader\" : ",
];

/// Table columns that differ from run to run.
const MASKED_COLUMNS: &[&str] = &[
    "DB SIZE",
    "IS LEADER",
    "RAFT TERM",
    "RAFT INDEX",
    "RAFT APPLIED INDEX",
];

/// Columns of `endpoint status`, which prints them without names in its simple format.
const STATUS_COLUMNS: &[&str] = &[
    "ENDPOINT",
    "ID",
    "VERSION",
    "DB SIZE",
    "IS LEADER",
    "IS LEARNER",
    "RAFT TERM",
    "RAFT INDEX",
    "RAFT APPLIED INDEX",
    "ERRORS",
];

fn masked(text: &str) -> String {
    let mut text = text.to_owned();
    for before in MASKED_AFTER {
        text = mask_after(&text, before);
    }
    let mut columns = Vec::new();
    let lines = text.lines().map(|line| mask_columns(line, &mut columns));
    lines.collect::<Vec<_>>().join("\n")
}

/// Masks each number that follows `before`, including its unit.
fn mask_after(text: &str, before: &str) -> String {
    let mut pieces = text.split(before);
    let mut masked = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        let is_value = |c: char| c.is_alphanumeric() || c == '.';
        masked += &format!("{before}…{}", piece.trim_start_matches(is_value));
    }
    masked
}

/// Masks the cells of [`MASKED_COLUMNS`] in a row of a table or of `endpoint status`. Also removes
/// the padding, which depends on the masked cells. `columns` gets the names in the table's first
/// row. Other lines are returned unchanged.
fn mask_columns(line: &str, columns: &mut Vec<String>) -> String {
    if line.starts_with(['┌', '├', '└', '+']) {
        return "─".to_owned();
    }
    if let Some(row) = line.trim_end().strip_prefix(['│', '|']) {
        let row = row.trim_end_matches(['│', '|']);
        let cells = row.split(['│', '|']).map(str::trim).collect::<Vec<_>>();
        if columns.is_empty() {
            columns.extend(cells.iter().map(|&cell| cell.to_owned()));
            return cells.join(" | ");
        }
        return mask_cells(columns.iter().map(String::as_str), &cells).join(" | ");
    }
    let cells = line.split(", ").collect::<Vec<_>>();
    if cells.len() == STATUS_COLUMNS.len() && line.starts_with("http://") {
        return mask_cells(STATUS_COLUMNS.iter().copied(), &cells).join(", ");
    }
    line.to_owned()
}

fn mask_cells<'a>(columns: impl Iterator<Item = &'a str>, cells: &[&'a str]) -> Vec<&'a str> {
    let mask = |(column, cell)| {
        if MASKED_COLUMNS.contains(&column) {
            "…"
        } else {
            cell
        }
    };
    columns.zip(cells.iter().copied()).map(mask).collect()
}

#[test]
fn only_varying_values_are_masked() {
    let table = "\
        ┌──────┬─────────┬────┐\n\
        │  ID  │ DB SIZE │ A  │\n\
        ├──────┼─────────┼────┤\n\
        │ 8e9e │   20 kB │ x  │\n\
        └──────┴─────────┴────┘\n";
    let expected = "─\nID | DB SIZE | A\n─\n8e9e | … | x\n─";
    assert_eq!(masked(table), expected);
    let other = table.replace("   20 kB", "15232 B").replace("8e9e", "8e9f");
    assert_eq!(masked(&other), expected.replace("8e9e", "8e9f"));

    let line = "http://127.0.0.1:1, 8e9e, 3.5.30, 20 kB, false, true, 2, 8, 8, no space";
    let expected = "http://127.0.0.1:1, 8e9e, 3.5.30, …, …, true, …, …, …, no space";
    assert_eq!(masked(line), expected);

    let line = r#"{"revision":7,"raft_term":12} remaining(49s), took = 2.915µs"#;
    let expected = r#"{"revision":7,"raft_term":…} remaining(…), took = …"#;
    assert_eq!(masked(line), expected);
}
