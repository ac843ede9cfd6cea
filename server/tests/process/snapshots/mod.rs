//! Snapshots are restored as new clusters, by Quorate and, if it is available, by etcd.

mod backups;
mod buckets;
mod contents;
mod migration;
pub(crate) mod mistakes;
pub(crate) mod round_trip;
mod shapes;

use std::{
    ffi::OsStr,
    fs,
    io::{self, Read as _},
    path::{Path, PathBuf},
    process::{Command, Stdio},
    time::Duration,
};

use quorate_proto::etcdserverpb::{
    AuthUserAddRequest, CompactionRequest, DeleteRangeRequest, PutRequest, SnapshotRequest,
};
use quorate_runtime::task;

use crate::harness::{Client, Cluster, Member, Process, QUORATE, put, run};

pub(crate) use contents::Contents;

/// Flags that a restored member has at its first start and at its restore.
const FLAGS: [&str; 4] = [
    "--name=",
    "--data-dir=",
    "--initial-cluster=",
    "--initial-advertise-peer-urls=",
];

/// Time for a process to end after it has closed its output.
const EXIT_LIMIT: Duration = Duration::from_secs(10);

/// Creates a directory for the members of a cluster.
pub(crate) fn create(parent: &Path, name: &str) -> PathBuf {
    let directory = parent.join(name);
    fs::create_dir(&directory).expect("writable");
    directory
}

/// Puts, replaces and deletes keys, and compacts some of the history.
pub(crate) async fn fill(client: &Client) {
    let lease = client.grant(7, 600).await.expect("grant").id;
    for number in 0..300 {
        let key = format!("k{}", number % 100);
        let put = PutRequest {
            lease: if number % 7 == 0 { lease } else { 0 },
            ..put(&key, &"v".repeat(number * 50))
        };
        client.call(put).await.expect("put");
    }
    let compaction = CompactionRequest {
        revision: 150,
        physical: true,
    };
    client.call(compaction).await.expect("compaction");
    let delete = DeleteRangeRequest {
        key: "k1".into(),
        range_end: "k2".into(),
        prev_kv: false,
    };
    client.call(delete).await.expect("delete");
    let user = AuthUserAddRequest {
        name: "alice".to_owned(),
        password: "secret".to_owned(),
        ..Default::default()
    };
    client.call(user).await.expect("user");
}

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

pub(crate) fn text(path: &Path) -> &str {
    path.to_str().expect("valid UTF-8")
}

#[test]
fn a_snapshot_is_restored_as_a_new_cluster() {
    run(async |directory| {
        let source = Cluster::start(&create(&directory, "old"), 1, &[]).await;
        let client = source.members[0].client();
        fill(client).await;
        let before = client.local("").await.expect("keys");
        let revision = client.status().await.expect("status").header;
        let revision = revision.expect("a header").revision;
        let file = directory.join("snapshot.db");
        save(client, &file).await;

        let mut cluster = Cluster::stopped(&create(&directory, "new"), 3, &[]);
        for member in &mut cluster.members {
            let restore = creating(&[QUORATE, "restore", text(&file)], member);
            let said = execute(restore).await.expect("restored");
            assert!(said.starts_with(&format!("restored revision {revision} to ")));
            member.start();
        }
        cluster.leader().await;
        for member in &cluster.members {
            let keys = member.serves().await;
            assert!(keys.header.expect("a header").revision > revision + 1_000_000);
            assert_eq!(member.client().local("").await.expect("keys"), before);
        }
        let client = cluster.members[0].client();
        client.put("k0", "new").await.expect("writable");
        let old = client.watch("k", revision).await.expect("a stream");
        let old = { old }.response().await.expect("a response");
        assert!(old.canceled && old.compact_revision > revision);
    });
}
