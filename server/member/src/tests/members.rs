//! Changes of the members.

use std::time::Duration;

use quorate_proto::etcdserverpb::{MemberAddRequest, MemberRemoveRequest, MemberUpdateRequest};
use quorate_runtime::clock;
use tonic::Code;

use super::support::{Member, assert_refused, put, revision};

fn urls(urls: &[&str]) -> Vec<String> {
    urls.iter().map(|&url| url.to_owned()).collect()
}

pub(super) async fn invalid_urls_of_members_are_refused(member: Member) {
    let own_id = member.server.node().member_id();
    let invalid = "etcdserver: given member URLs are invalid";
    for peer_urls in [&[][..], &["foo"], &["http://a:1", "http://a:1/path"]] {
        let add = MemberAddRequest {
            peer_ur_ls: urls(peer_urls),
            is_learner: false,
        };
        let added = member.cluster().member_add(add).await;
        assert_refused(added, Code::InvalidArgument, invalid);
        let update = MemberUpdateRequest {
            id: own_id.get(),
            peer_ur_ls: urls(peer_urls),
        };
        let updated = member.cluster().member_update(update).await;
        assert_refused(updated, Code::InvalidArgument, invalid);
    }
}

/// In etcd, writes would wait for the second member.
pub(super) async fn a_cluster_does_not_wait_for_a_new_voter(member: Member) {
    let add = MemberAddRequest {
        peer_ur_ls: urls(&["http://two:2380"]),
        is_learner: false,
    };
    let added = member.cluster().member_add(add).await;
    let added = added.expect("accepted").into_inner();
    assert_eq!(revision(added.header.as_ref()), 0);
    let new = added.member.expect("the new member");
    assert!(new.name.is_empty() && !new.is_learner, "{new:?}");
    assert_eq!(added.members.len(), 2);
    for value in 0..3 {
        // The leader checks regularly whether the new member has caught up.
        clock::sleep(Duration::from_millis(100)).await;
        let written = member.kv().put(put("a", value.to_string())).await;
        written.expect("one voter is a majority");
    }
    let remove = MemberRemoveRequest { id: new.id };
    let removed = member.cluster().member_remove(remove).await;
    assert_eq!(removed.expect("accepted").into_inner().members.len(), 1);
    let removed = member.cluster().member_remove(remove).await;
    assert_refused(removed, Code::NotFound, "etcdserver: member not found");
}
