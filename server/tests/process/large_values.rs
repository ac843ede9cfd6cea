//! Large values are in files: they survive restarts, are repaired, and their space comes back.

use std::{fs, os::unix::fs::FileExt as _, path::PathBuf, time::Duration};

use quorate_proto::etcdserverpb::{CompactionRequest, DefragmentRequest, HashKvRequest};

use crate::harness::{Client, Cluster, Member, Observed, eventually, run};

mod lost;
mod pinned;
mod repair;

const VALUE_BYTES: usize = 16 << 10;
const KEYS: usize = 100;

/// Files of 2 MiB.
const SMALL_MEMORY: &str = "--memory-limit=67108864";

/// So many overwrites fill more than one file, which is worth a checkpoint to free.
const ROUNDS: usize = 8;

const LIMIT: Duration = Duration::from_secs(60);

fn value(key: usize, round: usize) -> String {
    format!("{key:04}{round:04}").repeat(VALUE_BYTES / 8)
}

/// Returns the last revision.
async fn put_all(client: &Client, round: usize) -> i64 {
    let mut revision = 0;
    for key in 0..KEYS {
        let put = client.put(format!("k/{key:04}"), value(key, round)).await;
        revision = put.expect("a leader");
    }
    revision
}

async fn assert_has_all(member: &Member, round: usize) {
    let read = async || member.client().local("k/").await;
    let kvs = eventually("all values", LIMIT, read).await;
    assert_eq!(kvs.len(), KEYS);
    assert!((0..KEYS).all(|key| kvs[key].value == value(key, round)));
}

fn value_files(member: &Member) -> Vec<PathBuf> {
    let entries = fs::read_dir(member.files()).expect("a directory");
    let paths = entries.map(|entry| entry.expect("an entry").path());
    let mut files: Vec<_> = paths
        .filter(|it| it.to_string_lossy().contains("/values-"))
        .collect();
    files.sort();
    files
}

fn value_file_bytes(member: &Member) -> usize {
    let sizes = value_files(member).into_iter().flat_map(fs::metadata);
    sizes.map(|it| it.len() as usize).sum()
}

/// Writes checkpoints until one refers to files with all values.
async fn store_values(member: &Member) {
    eventually("value files", LIMIT, async || {
        member.client().call(DefragmentRequest {}).await?;
        value_file_bytes(member).such_that(|it| *it >= KEYS * VALUE_BYTES)
    })
    .await;
}

/// Flips a bit of the last value in the last file.
fn damage(member: &Member) {
    let path = value_files(member).pop().expect("a file");
    let content = fs::read(&path).expect("readable");
    let (last, file) = (
        content.len() - 1,
        fs::File::options().write(true).open(path),
    );
    let written = file.and_then(|file| file.write_all_at(&[content[last] ^ 1], last as u64));
    written.expect("writable");
}

async fn metric_becomes(member: &Member, name: &str, expected: u64) {
    let has_value = async || (member.client().metric(name).await as u64).equal_to(expected);
    eventually(&format!("{name} is {expected}"), LIMIT, has_value).await;
}

/// Starts members with all keys, whose values are in files.
async fn filled(directory: &std::path::Path, members: usize) -> Cluster {
    let cluster = Cluster::start(directory, members, &[SMALL_MEMORY]).await;
    put_all(cluster.members[0].client(), 0).await;
    cluster.wait_until_caught_up().await;
    for member in &cluster.members {
        store_values(member).await;
    }
    cluster
}

#[test]
fn values_survive_a_kill_and_their_space_comes_back_after_a_compaction() {
    run(async |directory| {
        let mut cluster = filled(&directory, 1).await;
        let member = &mut cluster.members[0];
        let mut revision = 0;
        for round in 1..=ROUNDS {
            revision = put_all(member.client(), round).await;
        }
        let hash = member.client().call(HashKvRequest { revision }).await;
        member.kill_and_start_at_once();
        member.serves().await;
        member.client().get("k").await.expect("a leader");
        assert_has_all(member, ROUNDS).await;
        let again = member.client().call(HashKvRequest { revision }).await;
        assert_eq!(again.expect("a hash").hash, hash.expect("a hash").hash);
        let mut history = member.client().watch("k/0007", 1).await.expect("a watcher");
        for (round, event) in history
            .events(ROUNDS + 1)
            .await
            .expect("events")
            .into_iter()
            .enumerate()
        {
            assert!(event.kv.expect("a pair").value == value(7, round));
        }
        drop(history);

        store_values(member).await;
        assert!(value_file_bytes(member) >= ROUNDS * KEYS * VALUE_BYTES);
        let physical = false;
        let compacted = member
            .client()
            .call(CompactionRequest { revision, physical });
        compacted.await.expect("compacted");
        let is_small =
            async || value_file_bytes(member).such_that(|it| *it <= 2 * KEYS * VALUE_BYTES);
        eventually("less disk space", LIMIT, is_small).await;
        member.kill_and_start_at_once();
        assert_has_all(member, ROUNDS).await;
    });
}

#[test]
fn damaged_and_lost_files_are_repaired_from_other_members() {
    run(async |directory| {
        let mut cluster = filled(&directory, 3).await;
        damage(&cluster.members[0]);
        assert_has_all(&cluster.members[0], 0).await;
        metric_becomes(&cluster.members[0], "quorate_values_repaired_total", 1).await;

        let member = &mut cluster.members[1];
        member.kill();
        for file in value_files(member) {
            fs::remove_file(file).expect("removed");
        }
        member.start();
        assert_has_all(member, 0).await;
        member.wait_for_log("values are missing").await;
        let is_stored = async || value_file_bytes(member).such_that(|it| *it >= KEYS * VALUE_BYTES);
        eventually("new files", LIMIT, is_stored).await;
    });
}

#[test]
fn only_what_is_in_memory_counts_against_the_memory_limit() {
    const LIMIT_BYTES: usize = 64 << 20;
    run(async |directory| {
        let cluster = Cluster::start(&directory, 1, &[SMALL_MEMORY]).await;
        let (client, large) = (cluster.members[0].client(), vec![b'x'; 1 << 20]);
        for number in 0..=LIMIT_BYTES / large.len() {
            client
                .put(number.to_string(), &large)
                .await
                .expect("values are in files");
        }
        // Keys are always in memory.
        let mut refused = None;
        for number in 0..=LIMIT_BYTES / large.len() {
            let key = [number.to_string().as_bytes(), &large].concat();
            refused = refused.or(client.put(key, "").await.err());
        }
        let refused = refused.expect("there is not enough memory");
        assert_eq!(
            refused.message(),
            "etcdserver: mvcc: database space exceeded"
        );
        cluster.members[0]
            .wait_for_log("would outgrow the memory")
            .await;
        assert_eq!(client.alarms().await.expect("alarms").len(), 1);
    });
}
