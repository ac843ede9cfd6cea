//! Comparison of the members' keys.

use std::{
    sync::{Arc, Mutex, OnceLock},
    time::Duration,
};

use quorate_core::{Applied, Command, Entry, StateMachine};
use quorate_proto::etcdserverpb::AlarmType;
use quorate_replication::replica::{Observer, Replica};
use tonic::Code;

use crate::{
    doctor,
    harness::{Cluster, InProcess, Member, eventually, run},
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

#[test]
fn a_member_with_other_keys_is_found() {
    run(async |directory| {
        let flags = ["--corrupt-check-time=100ms"];
        let mut cluster = Cluster::stopped(&directory, 3, &flags);
        let corrupted = Corrupted {
            state: Mutex::new(Some(StateMachine::new())),
            first_put: OnceLock::new(),
        };
        let wrong = InProcess::start_observed(&cluster.members[0], Arc::new(corrupted));
        cluster.members[1..].iter_mut().for_each(Member::start);

        for member in &cluster.members {
            member.serves().await;
        }
        let client = cluster.members[1].client().clone();
        client.put("a", "1").await.expect("the cluster works");
        client.put("b", "1").await.expect("the cluster works");
        let refused = eventually("writes are refused", LIMIT, async || {
            client.put("a", "2").await.err()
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
    });
}
