//! Only clients with write permission can raise the quota's alarm.

use tonic::{Code, Status};

use super::{
    super::support::{Member, assert_refused, put},
    set_up,
};

/// More than the quota of `run_with_cheap_passwords`.
const TOO_MUCH_BYTES: usize = 1_200_000;

pub(in crate::tests) async fn only_permitted_writes_can_exceed_the_quota(member: Member) {
    let askers = set_up(&member).await;
    let fill = async |name: &str| -> Result<(), Status> {
        let (_, asker) = askers
            .iter()
            .find(|(user, _)| user.name == name)
            .expect("a user");
        let request = asker.ask(put("a", vec![0; TOO_MUCH_BYTES]));
        asker.kv().put(request).await.map(drop)
    };
    let alarms = || {
        member
            .server
            .node()
            .with_state(|state| state.alarms().count())
    };
    for (name, code, text) in [
        (
            "nobody",
            Code::InvalidArgument,
            "etcdserver: user name is empty",
        ),
        (
            "forged",
            Code::Unauthenticated,
            "etcdserver: invalid auth token",
        ),
        (
            "read",
            Code::PermissionDenied,
            "etcdserver: permission denied",
        ),
    ] {
        assert_refused(fill(name).await, code, text);
        assert_eq!(alarms(), 0, "{name}");
    }
    let text = "etcdserver: mvcc: database space exceeded";
    assert_refused(fill("write").await, Code::ResourceExhausted, text);
    assert_eq!(alarms(), 1);
}
