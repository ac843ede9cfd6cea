//! Members on a full file system. These tests mount a small tmpfs, and those in `images` small
//! images of common file systems. Without the permission to mount, they print that they were
//! skipped.

use std::{collections::BTreeMap, fs, path::Path, process::Command, time::Duration};

use quorate_proto::etcdserverpb::{
    AlarmType, CompactionRequest, DefragmentRequest, DeleteRangeRequest, LeaseRevokeRequest,
};
use tonic::Code;

use crate::harness::{
    Client, Cluster, ERROR, FAST_ALONE, Observed, eventually, lease_id, run, skip,
};

pub(crate) mod images;
mod ways_out;

/// Initial size of a data directory: three log segments of 16 MiB, and the ballast of the same
/// size.
const LOG_MIB: u32 = 64;

/// Size of a log segment, and of the ballast.
const SEGMENT_BYTES: u64 = 16 << 20;

/// Size of a value. About 30 values fill a segment.
const VALUE_BYTES: usize = 512 * 1024;

/// More puts than fit on any of these file systems.
const PUTS_MAX: usize = 300;

const LIMIT: Duration = Duration::from_secs(60);

const REFUSED: &str = "etcdserver: mvcc: database space exceeded";

/// A mounted file system. Dropping it unmounts it.
pub(crate) struct Mounted<'a>(&'a Path);

impl<'a> Mounted<'a> {
    /// Mounts a tmpfs. If this is not possible, prints that the test is skipped and returns `None`.
    pub(crate) fn new(place: &'a Path, mib: u32) -> Option<Self> {
        fs::create_dir_all(place).expect("writable");
        let done = mount(
            &["-t", "tmpfs", "-o", &format!("size={mib}m"), "tmpfs"],
            place,
        );
        if !done {
            skipped("no permission to mount a tmpfs");
        }
        done.then_some(Self(place))
    }

    pub(crate) fn resize(&self, mib: u32) {
        assert!(mount(&["-o", &format!("remount,size={mib}m")], self.0));
    }

    fn leave_free(&self, mib: u64) {
        let found = rustix::fs::statvfs(self.0).expect("mounted");
        let used_mib = ((found.f_blocks - found.f_bfree) * found.f_frsize) >> 20;
        self.resize(u32::try_from(used_mib + mib).expect("a small disk"));
    }
}

impl Drop for Mounted<'_> {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("-l").arg(self.0).output();
    }
}

fn skipped(reason: &str) {
    skip("test with a full file system", reason);
}

fn mount(options: &[&str], place: &Path) -> bool {
    let mut command = Command::new("mount");
    let output = command.args(options).arg(place).output();
    output.is_ok_and(|output| output.status.success())
}

/// Starts a member whose log and checkpoints fill the disk. In `images`, value files do that, too.
async fn without_value_files(directory: &Path, flags: &[&str]) -> Cluster {
    let mut cluster = Cluster::stopped(directory, 1, flags);
    cluster.members[0].keep_values_in_memory();
    cluster.members[0].start();
    cluster.members[0].serves().await;
    cluster
}

/// Waits until a new member has created all files in advance. The ballast is the last one.
async fn is_prepared(data_dir: &Path) {
    eventually("the ballast", LIMIT, async || {
        let found = fs::metadata(data_dir.join("member/ballast"))?;
        found.len().equal_to(SEGMENT_BYTES)
    })
    .await;
}

/// Puts large values until one is refused for lack of space. Returns the acknowledged puts.
async fn put_until_refused(client: &Client) -> BTreeMap<String, i64> {
    let value = "x".repeat(VALUE_BYTES);
    let mut acknowledged = BTreeMap::new();
    for number in 0..PUTS_MAX {
        let key = format!("k/{number:04}");
        match client.put(&key, &value).await {
            Ok(revision) => drop(acknowledged.insert(key, revision)),
            Err(refused) => {
                let told = (refused.code(), refused.message());
                assert_eq!(told, (Code::ResourceExhausted, REFUSED));
                return acknowledged;
            }
        }
    }
    panic!("{PUTS_MAX} puts succeeded on a full disk");
}

async fn assert_all_there(client: &Client, acknowledged: &BTreeMap<String, i64>) {
    let kvs = client.local("k/").await.expect("the member answers");
    let found = kvs.iter().map(|kv| {
        assert_eq!(kv.value.len(), VALUE_BYTES);
        (
            String::from_utf8_lossy(&kv.key).into_owned(),
            kv.mod_revision,
        )
    });
    assert_eq!(&found.collect::<BTreeMap<_, _>>(), acknowledged);
}

async fn is_raised(client: &Client) -> bool {
    let alarms = client.alarms().await.unwrap_or_default();
    alarms
        .iter()
        .any(|alarm| alarm.alarm() == AlarmType::Nospace)
}

/// Waits until the NOSPACE alarm is raised or cleared.
async fn alarm_is(client: &Client, raised: bool) {
    let what = if raised { "NOSPACE alarm" } else { "no alarm" };
    eventually(what, LIMIT, async || {
        is_raised(client).await.equal_to(raised)
    })
    .await;
}

async fn put_is_taken(client: &Client) -> i64 {
    eventually("a put succeeds", LIMIT, async || {
        client.put("k/after", &"x".repeat(VALUE_BYTES)).await
    })
    .await
}

#[test]
fn full_disk_refuses_writes_and_recovers_without_a_restart() {
    run(async |directory| {
        let data_dir = directory.join("m1");
        let Some(mounted) = Mounted::new(&data_dir, LOG_MIB + 8) else {
            return;
        };
        let mut cluster = without_value_files(&directory, FAST_ALONE).await;
        let client = cluster.members[0].client().clone();
        is_prepared(&data_dir).await;
        let lease = lease_id(client.grant(0, 600).await);
        let mut acknowledged = put_until_refused(&client).await;
        alarm_is(&client, true).await;
        let (status, body) = client.http_get("/health").await;
        assert!(
            status.contains("503") && body.contains("ALARM NOSPACE"),
            "{body}"
        );
        assert_all_there(&client, &acknowledged).await;

        let refused = client
            .grant(0, 600)
            .await
            .expect_err("there is no space for a lease");
        assert_eq!(refused.message(), REFUSED);
        let revoke = LeaseRevokeRequest { id: lease };
        client.call(revoke).await.expect("revoked");
        let (first, _) = acknowledged.pop_first().expect("some puts succeeded");
        let delete = DeleteRangeRequest {
            key: first.into(),
            ..Default::default()
        };
        let deleted = client.call(delete).await.expect("deleted");
        let header = deleted.header.expect("every response has a header");
        let compact = CompactionRequest {
            revision: header.revision,
            physical: false,
        };
        client.call(compact).await.expect("compacted");
        let log = cluster.members[0].log();
        // On so small a disk, a checkpoint may have been due, too.
        let errors = log.lines().filter(|line| line.contains(ERROR));
        let (of_checkpoint, said): (Vec<_>, Vec<_>) =
            errors.partition(|line| line.contains("m1/member/checkpoint-"));
        assert!(said.len() == 1 && of_checkpoint.len() <= 1, "{log}");
        for part in [
            "m1/member/log-",
            "No space left",
            "free space",
            "out of space",
        ] {
            assert!(said[0].contains(part), "{}", said[0]);
        }

        mounted.resize(LOG_MIB + 80);
        alarm_is(&client, false).await;
        let revision = put_is_taken(&client).await;
        acknowledged.insert("k/after".to_owned(), revision);
        assert_all_there(&client, &acknowledged).await;
        cluster.members[0].crash().await;
        assert_all_there(&client, &acknowledged).await;
        drop(cluster);
    });
}

#[test]
fn checkpoint_is_retried_when_space_is_freed() {
    run(async |directory| {
        let data_dir = directory.join("m1");
        let Some(mounted) = Mounted::new(&data_dir, LOG_MIB + 12) else {
            return;
        };
        let flags = [FAST_ALONE, &["--snapshot-count=10"]].concat();
        let mut cluster = without_value_files(&directory, &flags).await;
        let client = cluster.members[0].client().clone();
        is_prepared(&data_dir).await;
        let mut acknowledged = put_until_refused(&client).await;
        alarm_is(&client, true).await;
        assert_all_there(&client, &acknowledged).await;
        // Usually a checkpoint is due already, but not if a slow one has just ended.
        let once = client.with(|it| (it.retries, it.timeout) = (false, LIMIT));
        let status = once.call(DefragmentRequest {}).await.expect_err("no space");
        assert!(
            status.message().contains("disk of this member is full"),
            "{status}"
        );
        let log = || cluster.members[0].log();
        let refused = |line: &str| line.contains("checkpoint-") && line.contains("out of space");
        eventually("a checkpoint fails for lack of space", LIMIT, async || {
            log().such_that(|log| log.lines().any(refused))
        })
        .await;

        mounted.resize(LOG_MIB + 200);
        cluster.members[0]
            .wait_for_log("disk space is available again for checkpoints")
            .await;
        alarm_is(&client, false).await;
        let revision = put_is_taken(&client).await;
        acknowledged.insert("k/after".to_owned(), revision);
        cluster.members[0].crash().await;
        assert_all_there(&client, &acknowledged).await;
        drop(cluster);
    });
}

#[test]
fn the_log_leaves_room_on_a_small_disk() {
    const DISK_MIB: u32 = 200;
    /// Each has 70 kB, so that the 5,000 entries for slow members would have more than the disk.
    const TRANSACTIONS: usize = 3_500;
    const COMPACT_EVERY: usize = 100;
    run(async |directory| {
        let data_dir = directory.join("m1");
        let Some(_mounted) = Mounted::new(&data_dir, DISK_MIB) else {
            return;
        };
        let cluster = Cluster::start(&directory, 1, FAST_ALONE).await;
        let (client, value) = (
            cluster.members[0].client().with_timeout(LIMIT),
            "v".repeat(500),
        );
        for number in 1..=TRANSACTIONS {
            let keys = (0..16).map(|key| format!("k/{key}/{}", "k".repeat(3_800)));
            let revision = client.put_all(keys, &value, 0).await;
            let revision = revision.unwrap_or_else(|error| panic!("transaction {number}: {error}"));
            if number % COMPACT_EVERY == 0 {
                client.compact_physically(revision).await.expect("compact");
            }
        }
    });
}

#[test]
fn a_compaction_alone_ends_each_alarm_that_the_log_has_caused() {
    const DISK_MIB: u32 = 200;
    const ROUNDS: usize = 4;
    /// Each has 64 kB, so these have more than the disk.
    const WRITES_MAX: usize = 4_000;
    /// A round removes about 200,000 versions, which takes more than a minute on a busy machine.
    const COMPACTION_LIMIT: Duration = Duration::from_secs(300);
    run(async |directory| {
        let data_dir = directory.join("m1");
        let Some(_mounted) = Mounted::new(&data_dir, DISK_MIB) else {
            return;
        };
        let cluster = Cluster::start(&directory, 1, FAST_ALONE).await;
        let client = cluster.members[0].client().with_timeout(LIMIT);
        let value = "v".repeat(500);
        let write = async || {
            let keys = (0..128).map(|key| format!("k/{key}"));
            client.put_all(keys, &value, 0).await
        };
        let mut revision = 0;
        for round in 1..=ROUNDS {
            for _ in 0..WRITES_MAX {
                let Ok(written) = write().await else { break };
                revision = written;
            }
            assert_eq!(write().await.expect_err("full").message(), REFUSED);
            let compacts = client.with_timeout(COMPACTION_LIMIT);
            let compacted = compacts.compact_physically(revision).await;
            compacted.expect("compact");
            let put = async || write().await;
            revision = eventually(&format!("puts succeed after round {round}"), LIMIT, put).await;
        }
    });
}
