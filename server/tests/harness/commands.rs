//! Runs subcommands: in general, to restore snapshots, and to look at the log of a member.

use std::{
    ffi::OsStr,
    fs,
    io::{self, Read as _},
    path::Path,
    process::{Command, Stdio},
    time::Duration,
};

use quorate_proto::etcdserverpb::SnapshotRequest;
use quorate_runtime::task;

use super::{Client, Member, Observed as _, Process, QUORATE, eventually};

/// Time limit for the purge of a log after a checkpoint.
const PURGE_LIMIT: Duration = Duration::from_secs(60);

/// Flags that a restored member has at its first start and at its restore.
const FLAGS: [&str; 4] = [
    "--name=",
    "--data-dir=",
    "--initial-cluster=",
    "--initial-advertise-peer-urls=",
];

/// Time for a process to end after it has closed its output.
const EXIT_LIMIT: Duration = Duration::from_secs(10);

/// Writes a snapshot of the member to a file.
pub(crate) async fn save(client: &Client, file: &Path) {
    let mut blobs = client.call(SnapshotRequest {}).await.expect("a snapshot");
    let mut content = Vec::new();
    while let Some(part) = blobs.message().await.expect("no error") {
        content.extend_from_slice(&part.blob);
    }
    fs::write(file, content).expect("writable");
}

/// Returns a command that creates the data directory of a member, which was not started yet.
pub(crate) fn creating(program: &[&str], member: &Member) -> Command {
    let start = member.command();
    // Later flags override earlier ones.
    let own = FLAGS.iter().filter_map(|flag| {
        let is_it = |argument: &&OsStr| argument.to_string_lossy().starts_with(flag);
        start.get_args().filter(is_it).last()
    });
    let mut command = Command::new(program[0]);
    command.args(&program[1..]).args(own);
    command
}

/// Runs a command without blocking the other tasks of the test. Returns its stdout, followed by its
/// stderr. The process is killed if the test reaches its time limit.
pub(crate) async fn execute(mut command: Command) -> Result<String, String> {
    let (output, output_end) = io::pipe().expect("a pipe");
    let (errors, errors_end) = io::pipe().expect("a pipe");
    command.stdout(output_end).stderr(errors_end);
    let process = Process::start(command.stdin(Stdio::null()));
    // The command holds the write ends of the pipes. Reading would not end while they are open.
    drop(command);
    let read = |mut pipe: io::PipeReader| {
        task::run_blocking(move || {
            let mut bytes = Vec::new();
            pipe.read_to_end(&mut bytes).expect("readable");
            String::from_utf8_lossy(&bytes).into_owned()
        })
    };
    let (output, errors) = tokio::join!(read(output), read(errors));
    let text = output + &errors;
    match process.end(EXIT_LIMIT).await.success() {
        true => Ok(text),
        false => Err(text),
    }
}

/// Waits until the running member has purged the entry at `index` from its log, which it does some time after a
/// checkpoint. From then on, a member that lacks this entry gets a snapshot.
pub(crate) async fn until_purged(member: &Member, index: u64) {
    let first_index = async || {
        // `quorate inspect` refuses a directory that is in use.
        let copy = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR"))?;
        let mut copying = Command::new("cp");
        copying.arg("-R").arg(member.files()).arg(copy.path());
        execute(copying).await?;
        let mut inspect = Command::new(QUORATE);
        inspect.arg("inspect").arg(copy.path());
        let report = execute(inspect).await?;
        if report.contains("no entries") {
            return Ok(u64::MAX);
        }
        let first = report
            .split_once("entries ")
            .and_then(|(_, it)| it.split(' ').next()?.parse::<u64>().ok());
        first
            .ok_or(report.as_str())?
            .such_that(|first| *first > index)
    };
    let what = format!("the log of {} begins after {index}", member.name());
    eventually(&what, PURGE_LIMIT, first_index).await;
}
