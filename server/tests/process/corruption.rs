//! Comparison of the members' keys, and of the outcomes of their entries.

use std::{
    fs,
    path::Path,
    sync::{Arc, Mutex, OnceLock},
    time::Duration,
};

use quorate_core::{Applied, Command, Entry, StateMachine};
use quorate_proto::etcdserverpb::{AlarmRequest, alarm_request::AlarmAction};
use quorate_proto::etcdserverpb::{AlarmType, DefragmentRequest};
use quorate_replication::replica::{Observer, Replica};
use tonic::Code;

use crate::{
    divergence::DIVERGED,
    doctor,
    harness::{Cluster, FAST, InProcess, Member, Seen, eventually, refusal, run},
    storage_faults::files,
};

const LIMIT: Duration = Duration::from_secs(60);

/// Revision at which the member goes wrong.
const REVISION: i64 = 3;

/// Replaces the state of a member by one in which the first put was repeated instead of the second.
struct Corrupted {
    state: Mutex<Option<StateMachine>>,
    first_put: OnceLock<Command>,
}

impl Observer for Corrupted {
    fn applying(&self, entry: &Entry) {
        let mut entry = entry.clone();
        if matches!(entry.command, Command::Put(_)) {
            let put = self.first_put.get_or_init(|| entry.command.clone());
            entry.command = put.clone();
        }
        if let Some(state) = &mut *self.state.lock().expect("not poisoned") {
            state.apply(entry);
        }
    }

    fn applied(&self, _entry: &Entry, _applied: &Applied, _state: &StateMachine) {}

    fn restored(&self, _state: &StateMachine) {}

    fn settled(&self, replica: &Replica) {
        let corrupted = (self.state.lock().expect("not poisoned"))
            .take_if(|state| state.revision() == REVISION);
        if let Some(corrupted) = corrupted {
            replica.replace(corrupted, 0);
        }
    }
}

/// Starts a cluster whose first member has other versions of the keys `a` and `b` than the others.
async fn start(directory: &Path, flags: &[&str]) -> (Cluster, InProcess) {
    let mut cluster = Cluster::stopped(directory, 3, flags);
    let corrupted = Corrupted {
        state: Mutex::new(Some(StateMachine::new())),
        first_put: OnceLock::new(),
    };
    let wrong = InProcess::start_observed(&cluster.members[0], Arc::new(corrupted));
    cluster.members[1..].iter_mut().for_each(Member::start);
    for member in &cluster.members {
        member.serves().await;
        // This file follows the cluster version, with which the running hash begins.
        let has_version = async || fs::metadata(member.files().join("vote"));
        eventually("the cluster version", LIMIT, has_version).await;
    }
    for key in ["a", "b"] {
        let put = cluster.members[0].client().put(key, "1").await;
        put.expect("the cluster works");
    }
    (cluster, wrong)
}

/// Like [`start`], but the first member is a process, too.
async fn start_processes(directory: &Path) -> Cluster {
    let (mut cluster, wrong) = start(directory, FAST).await;
    // Without a further entry, the member would see no need for a checkpoint.
    let put = cluster.members[0].client().put("z", "1").await;
    put.expect("the cluster works");
    let member = &cluster.members[0];
    eventually("a checkpoint", LIMIT, async || {
        member.client().call(DefragmentRequest {}).await?;
        files(&member.files(), "checkpoint-")
            .pop()
            .ok_or(Seen::from("no such file"))
    })
    .await;
    wrong.stop().await;
    cluster.members[0].start();
    cluster.wait_until_caught_up().await;
    cluster
}

/// The version of the key differs on the first member. If that leads, the outcome may be unknown.
async fn put_with_two_outcomes(member: &Member) {
    let _ = member.client().put("a", "2").await;
}

#[test]
fn a_member_whose_entry_has_another_outcome_stops() {
    run(async |directory| {
        let mut cluster = start_processes(&directory).await;
        put_with_two_outcomes(&cluster.members[1]).await;
        assert_eq!(cluster.members[0].ends(LIMIT).await.code(), Some(1));
        let error = cluster.members[0].fails_to_start().await;
        assert!(error.contains(DIVERGED), "{error}");
        assert!(error.contains("running hash"), "{error}");

        let client = cluster.members[1].client();
        eventually("a put", LIMIT, async || client.put("c", "1").await).await;
        assert_eq!(client.alarms().await.expect("alarms can be read"), []);
        assert!(client.metric("quorate_hash_mismatches_total").await > 0.0);
        doctor::finds(&cluster.members[1], "warning members-differed").await;
        replace_first(&mut cluster).await;
        for member in &mut cluster.members[1..] {
            member.stop().await;
            member.start();
            member.serves().await;
        }
        doctor::loses(&cluster.members[1], "members-differed").await;
    });
}

#[test]
fn two_members_that_differ_raise_the_alarm_until_the_third_one_decides() {
    run(async |directory| {
        let mut cluster = start_processes(&directory).await;
        cluster.members[2].kill();
        let client = cluster.members[1].client().clone();
        eventually("a put", LIMIT, async || client.put("c", "1").await).await;
        put_with_two_outcomes(&cluster.members[1]).await;
        let alarm = eventually("the alarm", LIMIT, async || {
            client.alarms().await?.pop().ok_or(Seen::from("no alarm"))
        })
        .await;
        assert_eq!((alarm.alarm(), alarm.member_id), (AlarmType::Corrupt, 0));
        cluster.members[2].start();
        assert_eq!(cluster.members[0].ends(LIMIT).await.code(), Some(1));
        assert!(cluster.members[0].log().contains(DIVERGED));
    });
}

#[test]
fn a_member_with_other_keys_is_found() {
    run(async |directory| {
        let (mut cluster, wrong) = start(&directory, &["--corrupt-check-time=100ms"]).await;
        let client = cluster.members[1].client().clone();
        // No entry touches the keys that differ, so the running hashes stay equal.
        let refused = eventually("writes are refused", LIMIT, async || {
            refusal(client.put("c", "2").await)
        })
        .await;
        assert_eq!(refused.code(), Code::DataLoss, "{refused}");
        let alarms = client.alarms().await.expect("alarms can be read");
        let wrong_id = cluster.members[0].client().status().await;
        let wrong_id = wrong_id.expect("the member answers").header;
        let found: Vec<_> = alarms
            .iter()
            .map(|alarm| (alarm.alarm(), alarm.member_id))
            .collect();
        let expected = wrong_id.expect("a header").member_id;
        assert_eq!(found, [(AlarmType::Corrupt, expected)]);

        doctor::finds(&cluster.members[1], "failure different-hashes").await;

        // A member that differs from any other one does not start.
        cluster.members[2].stop().await;
        cluster.members[2].add_flags(&["--feature-gates=InitialCorruptCheck=true"]);
        let error = cluster.members[2].fails_to_start().await;
        assert!(
            error.contains("found data inconsistency with peers"),
            "{error}"
        );
        wrong.stop().await;

        cluster.members[2].start();
        cluster.members[2].serves().await;
        replace_first(&mut cluster).await;
        for raised in client.alarms().await.expect("alarms can be read") {
            let disarm = AlarmRequest {
                action: AlarmAction::Deactivate.into(),
                member_id: raised.member_id,
                alarm: raised.alarm,
            };
            client.call(disarm).await.expect("disarmed");
        }
        doctor::loses(&cluster.members[1], "different-hashes").await;
        doctor::loses(&cluster.members[1], "alarm").await;
    });
}

/// Does what the doctor advises for a member with other data. It has stopped.
async fn replace_first(cluster: &mut Cluster) {
    let url = cluster.members[1].peer_url();
    let member = &mut cluster.members[0];
    fs::rename(member.data_dir(), member.data_dir().with_extension("kept")).expect("writable");
    member.add_flags(&[&format!("--replace={}", member.name())]);
    member.join(&url).await;
}
