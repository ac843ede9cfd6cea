//! The size quota (`--quota-backend-bytes`): requests that are refused when it is exceeded, and
//! requests that still succeed.

use std::{path::Path, time::Duration};

use quorate_proto::etcdserverpb::{
    AlarmRequest, AlarmType, CompactionRequest, Compare, DefragmentRequest, DeleteRangeRequest,
    PutRequest, RequestOp, TxnRequest, alarm_request::AlarmAction,
};
use tonic::{Code, Status};

use crate::harness::{
    Client, Cluster, Etcdctl, FAST, Member, Observed as _, Peers, Port, QUORATE, assert_same,
    eventually, peers, put, run,
};

const QUOTA_BYTES: usize = 1 << 20;
const VALUE_BYTES: usize = 64 << 10;

const LIMIT: Duration = Duration::from_secs(60);

fn assert_refused<T: std::fmt::Debug>(answer: Result<T, Status>) {
    let refused = answer.expect_err("the quota is exceeded");
    let error = (refused.code(), refused.message());
    let text = "etcdserver: mvcc: database space exceeded";
    assert_eq!(error, (Code::ResourceExhausted, text));
}

/// A transaction with one operation, which is executed or not.
fn txn(operation: impl Into<RequestOp>, is_executed: bool) -> TxnRequest {
    let operations = vec![operation.into()];
    let (success, failure) = match is_executed {
        true => (operations, Vec::new()),
        false => (Vec::new(), operations),
    };
    TxnRequest {
        success,
        failure,
        compare: Vec::<Compare>::new(),
    }
}

fn delete(key: &str) -> DeleteRangeRequest {
    DeleteRangeRequest {
        key: key.to_owned().into(),
        ..Default::default()
    }
}

async fn raised_by(client: &Client) -> Vec<u64> {
    let alarms = client.alarms().await.expect("the member answers");
    assert!(alarms.iter().all(|it| it.alarm() == AlarmType::Nospace));
    alarms.iter().map(|alarm| alarm.member_id).collect()
}

async fn fill(client: &Client) -> usize {
    let value = "x".repeat(VALUE_BYTES);
    for number in 0..=QUOTA_BYTES / VALUE_BYTES {
        let answer = client.put(&format!("k/{number:02}"), &value).await;
        if answer.is_err() {
            assert_refused(answer);
            return number;
        }
    }
    panic!("no put was refused over the quota");
}

/// Checks which requests are refused while the alarm of any member is active.
async fn assert_short(client: &Client) {
    assert_refused(client.put("k/00", "y").await);
    assert_refused(client.grant(0, 600).await);
    for is_executed in [true, false] {
        assert_refused(client.call(txn(put("k/00", "y"), is_executed)).await);
    }
    let found = client.get("k/00").await.expect("reads succeed");
    assert_eq!(found.map_or(0, |kv| kv.value.len()), VALUE_BYTES);
    let removed = client.call(txn(delete("nothing"), true)).await;
    removed.expect("transactions without puts succeed");
}

#[test]
fn writes_over_the_quota_are_refused_until_space_is_freed() {
    run(async |directory| {
        let quota = format!("--quota-backend-bytes={QUOTA_BYTES}");
        let flags = [FAST, &[quota.as_str()]].concat();
        let mut cluster = Cluster::start(&directory, 3, &flags).await;
        let client = cluster.members[0].client().clone();
        let status = client.status().await.expect("the member answers");
        assert_eq!(status.db_size_quota, QUOTA_BYTES as i64);
        let count = fill(&client).await;
        assert!(count >= 14, "{count} values of 64 KiB");
        // The member that refused the put has raised the alarm.
        let own_id = status.header.expect("a header").member_id;
        assert_eq!(raised_by(&client).await, [own_id]);
        // The quota is checked before the request is validated.
        let value = vec![0; VALUE_BYTES].into();
        let without_key = PutRequest {
            value,
            ..Default::default()
        };
        assert_refused(client.call(without_key).await);
        for member in &cluster.members {
            assert_short(member.client()).await;
        }

        cluster.members[0].crash().await;
        assert_short(&client).await;

        // Deleted keys use space until their history is compacted.
        let mut all = delete("k/");
        all.range_end = "k0".into();
        let deleted = client.call(all).await.expect("deletes succeed");
        let revision = deleted.header.expect("a header").revision;
        let physical = true;
        let compact = CompactionRequest { revision, physical };
        client.call(compact).await.expect("compacted");
        eventually("the alarm is cleared", LIMIT, async || {
            raised_by(&client).await.such_that(Vec::is_empty)
        })
        .await;
        // Puts are refused until all members have cleared the alarm. They must not change anything.
        let next = eventually("a put succeeds", LIMIT, async || {
            client.put("k/00", "y").await
        })
        .await;
        assert_eq!(next, revision + 1);
        drop(cluster);
    });
}

#[test]
fn smallest_quota_of_all_members_applies() {
    run(async |directory| {
        let mut cluster = Cluster::stopped(&directory, 3, FAST);
        cluster.members[2].add_flags(&["--quota-backend-bytes=100000"]);
        cluster.members.iter_mut().for_each(Member::start);
        let client = cluster.members[0].client().clone();
        cluster.members[0].serves().await;
        let small = cluster.members[2].id().await;
        let value = "x".repeat(VALUE_BYTES);
        for key in ["a", "b"] {
            let answer = client.put(key, &value).await;
            answer.expect("this member is below its quota");
        }
        let raised = eventually("an alarm", LIMIT, async || {
            raised_by(&client)
                .await
                .such_that(|raised| !raised.is_empty())
        })
        .await;
        assert_eq!(raised, [small]);
        assert_refused(client.put("c", "1").await);
    });
}

/// Runs commands that an operator uses when a member is over its quota.
async fn session(ctl: &mut Etcdctl) {
    for line in [
        "alarm list",
        "get k",
        "put k v",
        "alarm list",
        "lease grant 60",
    ] {
        ctl.run(line).await;
    }
    for input in [
        "\nput k v\n\n\n",
        "ver(\"k\") = \"0\"\n\nput k v\n\n\n",
        "\nget k\n\n\n",
    ] {
        ctl.run_with_input("txn", input).await;
    }
    for line in [
        "alarm disarm",
        "alarm list",
        "del nothing",
        "put k v",
        "alarm list",
        "endpoint health",
        "compact 2",
        "del k",
    ] {
        ctl.run(line).await;
    }
    ctl.run_with_input("txn", "\ndel k\n\n\n").await;
}

async fn transcript(
    program: &Path,
    ports: Vec<(Port, Port)>,
    peers: &Peers,
    place: &Path,
) -> (Vec<String>, Vec<(Port, Port)>) {
    std::fs::create_dir(place).expect("writable");
    let with_log_level = [FAST, &["--log-level=error"]].concat();
    let mut cluster = Cluster::start_on(program, place, ports, &with_log_level).await;
    let value = "x".repeat(VALUE_BYTES);
    let first = cluster.members[0].client().put("k", &value).await;
    first.expect("there is free space");
    // A clean stop: after a crash, etcd would apply the put again, this time with the quota.
    cluster.members[0].stop().await;
    let ports = cluster.into_ports();
    // The quota is smaller than the existing data.
    let with_quota = [&with_log_level[..], &["--quota-backend-bytes=20000"]].concat();
    let cluster = Cluster::start_on(program, place, ports, &with_quota).await;
    let endpoint = cluster.members[0].client_url();
    let mut etcdctl = Etcdctl::new(&peers.etcdctl, endpoint, place);
    session(&mut etcdctl).await;
    (etcdctl.into_transcript(), cluster.into_ports())
}

#[test]
fn etcdctl_prints_the_same_as_with_etcd() {
    let Some(peers) = peers() else { return };
    run(async |directory| {
        let ports = Port::pairs(1);
        let place = directory.join("etcd");
        let (etcd, ports) = transcript(&peers.etcd, ports, &peers, &place).await;
        let place = directory.join("quorate");
        let (quorate, _) = transcript(Path::new(QUORATE), ports, &peers, &place).await;
        assert_same(&etcd, &quorate);
        let refusals = quorate.iter().filter(|it| it.contains("space exceeded"));
        assert!(refusals.count() >= 5, "{quorate:?}");
    });
}

/// Both members restart with enough space. When the second one has cleared its alarm, the first one would have, too.
#[test]
fn after_a_restart_a_member_clears_its_own_alarm_but_not_that_of_an_operator() {
    run(async |directory| {
        let mut cluster = Cluster::stopped(&directory, 2, FAST);
        cluster.members[1].add_flags(&[&format!("--quota-backend-bytes={QUOTA_BYTES}")]);
        cluster.members.iter_mut().for_each(Member::start);
        cluster.leader().await;
        let (client, member_id) = (
            cluster.members[0].client().clone(),
            cluster.members[0].id().await,
        );
        fill(cluster.members[1].client()).await;
        let raise = AlarmRequest {
            action: AlarmAction::Activate.into(),
            member_id,
            alarm: AlarmType::Nospace.into(),
        };
        client.call(raise).await.expect("raised");
        client
            .call(DefragmentRequest {})
            .await
            .expect("a checkpoint");
        assert_eq!(raised_by(&client).await.len(), 2);
        cluster.members[1].add_flags(&["--quota-backend-bytes=0"]);
        for member in &mut cluster.members {
            member.crash().await;
        }
        let left = eventually("an alarm is cleared", LIMIT, async || {
            client.alarms().await?.such_that(|it| it.len() < 2)
        });
        assert_eq!(
            Vec::from_iter(left.await.iter().map(|it| it.member_id)),
            [member_id]
        );
    });
}
