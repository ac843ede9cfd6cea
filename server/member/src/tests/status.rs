//! Tests of the status of a member and of the cluster.

use quorate_proto::etcdserverpb::{alarm_request::AlarmAction, *};
use quorate_waiting::{Observed as _, eventually};
use tonic::Code;

use super::support::{Member, WAIT_LIMIT, assert_refused, put, revision};

pub(super) async fn reports_status_and_members(member: Member) {
    member.kv().put(put("a", "1")).await.expect("written");
    let id = member.server.node().member_id().get();
    let status = member
        .maintenance()
        .status(StatusRequest {})
        .await
        .expect("a status");
    let status = status.into_inner();
    assert_eq!((&*status.version, status.leader), ("3.7.4", id));
    assert_eq!(status.storage_version, "3.7.0");
    assert_eq!(revision(status.header.as_ref()), 2);
    assert!(status.raft_term > 0 && status.raft_index >= status.raft_applied_index);
    assert_eq!((status.db_size, status.db_size_in_use), (20_480, 20_480));
    assert!(status.errors.is_empty() && !status.is_learner);

    let list = async || {
        let list = MemberListRequest { linearizable: true };
        member
            .cluster()
            .member_list(list)
            .await
            .expect("a list")
            .into_inner()
    };
    let is_named = async || list().await.members.such_that(|it| !it[0].name.is_empty());
    eventually("the member publishes its name", WAIT_LIMIT, is_named).await;
    let list = list().await;
    assert_eq!(revision(list.header.as_ref()), 0);
    let [only] = &list.members[..] else {
        panic!("one member")
    };
    assert_eq!(
        (only.id, &*only.name, only.is_learner),
        (id, "default", false)
    );
    assert_eq!(only.peer_ur_ls, ["http://one:2380"]);
    assert_eq!(only.client_ur_ls, ["http://clients:2379"]);

    let alarms = member
        .maintenance()
        .alarm(AlarmRequest::default())
        .await
        .expect("an answer");
    assert!(alarms.into_inner().alarms.is_empty());
}

pub(super) async fn raises_lists_and_clears_alarms(member: Member) {
    let mut maintenance = member.maintenance();
    let own = member.server.node().member_id().get();
    let request = |action, member_id, alarm: AlarmType| AlarmRequest {
        action: i32::from(action),
        member_id,
        alarm: alarm.into(),
    };
    let raised = |member_id| AlarmMember {
        member_id,
        alarm: AlarmType::Nospace.into(),
    };
    let mut ask = async |action, member_id, alarm| {
        let answer = maintenance.alarm(request(action, member_id, alarm)).await;
        answer.expect("an answer").into_inner().alarms
    };
    assert!(
        ask(AlarmAction::Activate, 7, AlarmType::None)
            .await
            .is_empty()
    );
    for id in [own, 7] {
        let alarms = ask(AlarmAction::Activate, id, AlarmType::Nospace).await;
        assert_eq!(alarms, [raised(id)]);
    }
    let mut all = [raised(own), raised(7)];
    all.sort_by_key(|alarm| alarm.member_id);
    assert_eq!(ask(AlarmAction::Get, 0, AlarmType::None).await, all);
    assert!(
        ask(AlarmAction::Get, 0, AlarmType::Corrupt)
            .await
            .is_empty()
    );
    let refused = member.kv().put(put("a", "1")).await;
    let text = "etcdserver: mvcc: database space exceeded";
    assert_refused(refused, Code::ResourceExhausted, text);
    let status = member.maintenance().status(StatusRequest {}).await;
    let errors = status.expect("a status").into_inner().errors;
    assert!(
        errors.contains(&"memberID:7 alarm:NOSPACE ".to_owned()),
        "{errors:?}"
    );

    for id in [own, 7] {
        let alarms = ask(AlarmAction::Deactivate, id, AlarmType::Nospace).await;
        assert_eq!(alarms, [raised(id)]);
        assert!(
            ask(AlarmAction::Deactivate, id, AlarmType::Nospace)
                .await
                .is_empty()
        );
    }
    member
        .kv()
        .put(put("a", "1"))
        .await
        .expect("no alarm is raised");
}

pub(super) async fn defragmentation_writes_a_checkpoint(member: Member) {
    member.kv().put(put("a", "1")).await.expect("written");
    let node = member.server.node().clone();
    let mut maintenance = member.maintenance();
    for _ in 0..2 {
        let applied = node.status().applied_index;
        let answer = maintenance.defragment(DefragmentRequest {}).await;
        assert_eq!(answer.expect("an answer").into_inner().header, None);
        assert!(node.replica().log_growth().written_index() >= applied);
        // The second call has nothing new to write.
    }
}

pub(super) async fn returns_hashes_of_the_state(member: Member) {
    let mut maintenance = member.maintenance();
    let node = member.server.node().clone();
    // Returns the hash with its log index, because a new member also writes log entries of its own.
    let mut hash = async || loop {
        let index = node.status().applied_index;
        let hash = maintenance.hash(HashRequest {}).await.expect("a hash");
        let hash = hash.into_inner();
        if node.status().applied_index == index {
            return (index, hash.hash, revision(hash.header.as_ref()));
        }
    };
    let mut empty = hash().await;
    loop {
        let again = hash().await;
        if again.0 == empty.0 {
            assert_eq!(again, empty);
            break;
        }
        empty = again;
    }
    member.kv().put(put("a", "1")).await.expect("written");
    let filled = hash().await;
    assert!(filled.1 != empty.1 && (empty.2, filled.2) == (1, 2));

    let hash = maintenance.hash_kv(HashKvRequest { revision: 1 }).await;
    let hash = hash.expect("a hash").into_inner();
    assert_eq!(
        (hash.hash, hash.compact_revision, hash.hash_revision),
        (1_084_519_789, -1, 1)
    );
    let future = maintenance.hash_kv(HashKvRequest { revision: 3 }).await;
    let text = "etcdserver: mvcc: required revision is a future revision";
    assert_refused(future, Code::OutOfRange, text);
}

pub(super) async fn unavailable_operations_return_errors(member: Member) {
    let mut maintenance = member.maintenance();
    let downgrade = maintenance.downgrade(DowngradeRequest::default()).await;
    let text = "etcdserver: wrong downgrade target version format";
    assert_refused(downgrade, Code::InvalidArgument, text);
    for (version, code, text) in [
        (
            "3.4",
            Code::InvalidArgument,
            "invalid downgrade target version",
        ),
        ("3.6", Code::FailedPrecondition, "restore a snapshot"),
    ] {
        let request = DowngradeRequest {
            version: version.to_owned(),
            ..DowngradeRequest::default()
        };
        let refused = maintenance.downgrade(request).await.unwrap_err();
        assert!(
            refused.code() == code && refused.message().contains(text),
            "{refused}"
        );
    }
    let stranger = MoveLeaderRequest { target_id: 1 };
    let moved = maintenance.move_leader(stranger).await;
    assert_refused(
        moved,
        Code::FailedPrecondition,
        "etcdserver: bad leader transferee",
    );

    let mut auth = auth_client::AuthClient::new(member.channel());
    let status = auth
        .auth_status(AuthStatusRequest {})
        .await
        .expect("a status")
        .into_inner();
    assert_eq!((status.enabled, status.auth_revision), (false, 1));
    let password = auth.authenticate(AuthenticateRequest::default()).await;
    let text = "etcdserver: authentication is not enabled";
    assert_refused(password, Code::FailedPrecondition, text);
    let enable = auth.auth_enable(AuthEnableRequest {}).await;
    let text = "etcdserver: root user does not exist";
    assert_refused(enable, Code::FailedPrecondition, text);
}
