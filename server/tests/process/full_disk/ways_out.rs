//! A full disk stops no more than it must, and deletes make room on it.

use std::{
    cell::{Cell, OnceCell},
    io::Write as _,
    time::Instant,
};

use quorate_proto::etcdserverpb::{DefragmentRequest, StatusRequest};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
};

use super::*;
use crate::{
    doctor::doctor,
    harness::{FAST, Member, Seen, execute, refusal},
    membership::machines::{add_second, with_spare},
};

/// How long a watch may stay open at a member that is stalled.
const STALLED_WATCH_LIMIT: Duration = Duration::from_secs(20);

/// Takes all free space, as another program would.
fn fill(place: &Path) {
    let mut file = fs::File::create(place.join("filler")).expect("a file");
    let written = (0..1 << 20).try_for_each(|_| file.write_all(&[1; 4096]));
    written.expect_err("the disk is small");
}

/// Checks that new connections get no byte, unless they ask for the pages of operators.
async fn looks_as_if_exited(client: &Client) {
    let mut http2 = TcpStream::connect(("127.0.0.1", client.port()))
        .await
        .expect("connected");
    http2
        .write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")
        .await
        .expect("sent");
    let keep_alive = client
        .http_post("/v3/lease/keepalive", "", r#"{"ID":1}"#)
        .await;
    let read = client
        .http_post("/v3/kv/range", "", r#"{"key":"YQ==","serializable":true}"#)
        .await;
    for mut stream in [http2, keep_alive, read] {
        let first = tokio::time::timeout(LIMIT, stream.read_u8()).await;
        first
            .expect("the connection is closed")
            .expect_err("no answer");
    }
    assert!(client.metric("etcd_server_id").await > 0.0);
}

/// Writes more than fits on the disk of `full`. That member must fail visibly, and catch up on a larger disk.
async fn fails_alone(sound: &Member, full: &Member, mounted: &Mounted<'_>) {
    is_prepared(&full.data_dir()).await;
    let (client, value) = (sound.client(), "x".repeat(VALUE_BYTES));
    let create = r#"{"create_request":{"key":"YQ=="}}"#;
    let mut watch = full.client().http_post("/v3/watch", "", create).await;
    watch.read_u8().await.expect("the watch begins");
    let mut acknowledged = BTreeMap::new();
    for number in 0..PUTS_MAX / 2 {
        let key = format!("k/{number:04}");
        // The member may have to hand over its leadership.
        let put = async || match client.put(&key, &value).await {
            Err(refused) if refused.code() != Code::ResourceExhausted => Err(refused),
            put => Ok(put.expect("there is no alarm")),
        };
        acknowledged.insert(key.clone(), eventually("a put", LIMIT, put).await);
    }
    full.wait_for_log("the other members go on without this one")
        .await;
    let (status, page) = full.client().http_get("/readyz/disk").await;
    assert!(status.contains("503") && page.contains("full"), "{page}");
    let mut rest = Vec::new();
    let ended = tokio::time::timeout(LIMIT, watch.read_to_end(&mut rest)).await;
    ended.expect("the JSON watch ends").ok();
    looks_as_if_exited(full.client()).await;

    crate::doctor::finds(sound, "failure full-disk").await;
    eventually(
        "the doctor learns the cause from the member itself",
        LIMIT,
        async || {
            refusal(execute(doctor(&full.client_url(), &[])).await)?
                .containing("The disk of this member is full")
        },
    )
    .await;

    mounted.resize(LOG_MIB + 400);
    crate::doctor::loses(sound, "full-disk").await;
    acknowledged.insert("k/after".to_owned(), put_is_taken(client).await);
    let applied = sound.serves().await.raft_applied_index;
    full.wait_until_applied(applied).await;
    for (key, revision) in acknowledged {
        let kvs = full.client().local(&key).await.expect("it answers");
        let found: Vec<_> = (kvs.iter().map(|kv| (kv.mod_revision, kv.value.len()))).collect();
        assert_eq!(found, [(revision, VALUE_BYTES)], "{key}");
    }
}

#[test]
fn one_of_three_members_fails_alone() {
    run(async |directory| {
        let data_dir = directory.join("m3");
        let Some(mounted) = Mounted::new(&data_dir, LOG_MIB + 8) else {
            return;
        };
        let cluster = Cluster::start(&directory, 3, FAST).await;
        fails_alone(&cluster.members[0], &cluster.members[2], &mounted).await;
        put_is_taken(cluster.members[2].client()).await;
        drop(cluster);
    });
}

/// The third member has a full log. The cluster needs it while the second one has little space.
#[test]
fn the_alarm_of_a_full_log_is_raised_and_cleared_after_an_election_and_a_restart() {
    const ROOMY_MIB: u32 = 2000;
    // Less than the others count as plenty of space.
    const TIGHT_MIB: u64 = 100;
    run(async |directory| {
        let (second, third) = (directory.join("m2"), directory.join("m3"));
        let Some(needed) = Mounted::new(&second, ROOMY_MIB) else {
            return;
        };
        let _full = Mounted::new(&third, LOG_MIB + 8);
        let mut cluster = Cluster::start(&directory, 3, FAST).await;
        is_prepared(&third).await;
        let client = cluster.members[0].client().clone();
        for _ in 0..PUTS_MAX / 2 {
            put_is_taken(&client).await;
        }
        // Its reads work until the queue of its log is full, too.
        eventually("a full log", LIMIT, async || {
            put_is_taken(&client).await;
            let (_, page) = cluster.members[2].client().http_get("/readyz").await;
            page.containing("the log is stalled")
        })
        .await;

        // Raft does not tell the third member of the new leader, because it cannot save its vote.
        let leader = cluster.leader().await;
        let other = cluster.members[1 - leader].id().await;
        let moved = cluster.members[leader].client().move_leader(other).await;
        moved.expect("both have the log");
        needed.leave_free(TIGHT_MIB);
        alarm_is(&client, true).await;
        needed.resize(ROOMY_MIB);
        alarm_is(&client, false).await;

        needed.leave_free(TIGHT_MIB);
        alarm_is(&client, true).await;
        cluster.members[2].kill();
        needed.resize(ROOMY_MIB);
        cluster.members[2].start();
        alarm_is(&client, false).await;
        put_is_taken(&client).await;
        drop(cluster);
    });
}

#[test]
fn a_learner_fails_alone() {
    run(async |directory| {
        let data_dir = directory.join("m2");
        let Some(mounted) = Mounted::new(&data_dir, LOG_MIB + 8) else {
            return;
        };
        let mut cluster = with_spare(&directory, 1).await;
        let url = cluster.members[1].peer_url();
        add_second(&mut cluster, url, true).await;
        cluster.members[1].start();
        cluster.wait_until_caught_up().await;
        fails_alone(&cluster.members[0], &cluster.members[1], &mounted).await;
        drop(cluster);
    });
}

#[test]
fn deleting_frees_a_disk_that_another_program_has_filled() {
    run(async |directory| {
        let data_dir = directory.join("m1");
        let Some(_mounted) = Mounted::new(&data_dir, 6 * LOG_MIB) else {
            return;
        };
        let mut cluster = Cluster::start(&directory, 1, FAST_ALONE).await;
        let client = cluster.members[0].client().clone();
        cluster.members[0].wait_for_log("cluster version set").await;
        let mut acknowledged = BTreeMap::new();
        for number in 0..PUTS_MAX / 2 {
            // Each file keeps some values.
            let key = format!(
                "{}/{number:04}",
                if number % 20 == 0 { "k" } else { "gone" }
            );
            let put = client.put(&key, &"x".repeat(VALUE_BYTES)).await;
            acknowledged.insert(key, put.expect("there is space"));
        }
        acknowledged.retain(|key, _| key.starts_with("k/"));
        client
            .call(DefragmentRequest {})
            .await
            .expect("a checkpoint");
        is_prepared(&data_dir).await;
        fill(&data_dir);
        alarm_is(&client, true).await;

        let delete = DeleteRangeRequest {
            key: "gone/".into(),
            range_end: "gone0".into(),
            prev_kv: false,
        };
        let deleted = client.call(delete).await.expect("deleted");
        let revision = deleted.header.expect("a header").revision;
        let physical = true;
        let compacted = client.call(CompactionRequest { revision, physical });
        compacted.await.expect("compacted");
        alarm_is(&client, false).await;
        acknowledged.insert("k/after".to_owned(), put_is_taken(&client).await);
        cluster.members[0].crash().await;
        assert_all_there(&client, &acknowledged).await;
        drop(cluster);
    });
}

#[test]
fn a_member_with_a_full_log_sends_its_watchers_away_and_is_not_called_slow() {
    run(async |directory| {
        let data_dir = directory.join("m3");
        let Some(_mounted) = Mounted::new(&data_dir, LOG_MIB + 8) else {
            return;
        };
        let mut cluster = Cluster::start(&directory, 3, FAST).await;
        is_prepared(&data_dir).await;
        let full = cluster.members[2].client().requiring_leader();
        let mut watch = eventually("a watch", LIMIT, async || full.watch("other", 0).await).await;
        // Until the queue of its log is full, the member applies what it cannot store. So it can recover from a
        // stall, and the writes must go on until the watch has ended.
        let (end, stalled_since) = (OnceCell::new(), Cell::new(None));
        let receive = async {
            let ended = watch.end(3 * LIMIT).await;
            end.get_or_init(|| ended)
        };
        let write = eventually("the member stalls", 3 * LIMIT, async || {
            let _ = cluster.members[0]
                .client()
                .put("k", &"x".repeat(1 << 20))
                .await;
            let (status, _) = full.http_get("/readyz/progress").await;
            let since = stalled_since.get().unwrap_or_else(Instant::now);
            stalled_since.set(status.contains("503").then_some(since));
            let is_late = stalled_since.get().ok_or(status)?.elapsed() >= STALLED_WATCH_LIMIT;
            assert!(!is_late, "the watch stays open");
            end.get().ok_or(Seen::from("the watch is open"))
        });
        let (end, _) = tokio::join!(receive, write);
        // The member closes the connection, unless it has ended the stream before.
        assert_eq!(end.code(), Code::Unavailable, "{end}");
        cluster.members[1].kill();
        // The cluster needs the member again, so clients can reach it.
        eventually("an answer", LIMIT, async || {
            cluster.members[2].client().call(StatusRequest {}).await
        })
        .await;
        crate::doctor::finds(&cluster.members[0], "failure full-disk").await;
        // The disk of the other member may really have been slow with these writes.
        eventually("a full disk that is not called slow", LIMIT, async || {
            let report = refusal(execute(doctor(&cluster.members[0].client_url(), &[])).await)?;
            report.such_that(|it| {
                it.contains("the disk of m3 is full") && !it.contains("member m3 is slow")
            })
        })
        .await;
        drop(cluster);
    });
}
