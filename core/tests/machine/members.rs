//! Changes of the members.

use quorate_core::members::{Member, MemberChange, MemberError, Members, Role};

fn urls(host: &str) -> Vec<String> {
    vec![format!("http://{host}:2380")]
}

fn founder(id: u64) -> Member {
    Member {
        id,
        role: Role::Voter,
        peer_urls: urls(&id.to_string()),
        name: format!("n{id}"),
        client_urls: Vec::new(),
        instance: 0,
    }
}

fn cluster() -> Members {
    let members = vec![founder(1), founder(2)];
    let found = MemberChange::Found { members };
    Members::default().with(&found).expect("a new cluster")
}

fn add(id: u64, host: &str, is_learner: bool) -> MemberChange {
    MemberChange::Add {
        id,
        peer_urls: urls(host),
        is_learner,
    }
}

#[test]
fn a_new_voter_gets_its_vote_later() {
    let members = cluster().with(&add(3, "c", false)).expect("a new member");
    assert!(members.get(3).expect("it was added").is_voter());
    assert!(
        members.voters().eq([1, 2]),
        "the cluster does not wait for it"
    );
    let promoted = members.with(&MemberChange::Promote { id: 3 });
    assert_eq!(promoted, Err(MemberError::NotLearner));
    let members = members.with(&MemberChange::GrantVote { id: 3 });
    assert!(members.expect("it is joining").voters().eq([1, 2, 3]));
}

#[test]
fn a_learner_votes_only_after_its_promotion() {
    let members = cluster().with(&add(3, "c", true)).expect("a new member");
    assert!(!members.get(3).expect("it was added").is_voter());
    let granted = members.with(&MemberChange::GrantVote { id: 3 });
    assert_eq!(granted, Err(MemberError::NotLearner));
    let members = members.with(&MemberChange::Promote { id: 3 });
    assert!(members.expect("it is a learner").voters().eq([1, 2, 3]));
}

#[test]
fn ids_and_urls_are_unique_and_ids_are_not_used_again() {
    let members = cluster();
    let remove = MemberChange::Remove { id: 2 };
    let update = |id, host| MemberChange::Update {
        id,
        peer_urls: urls(host),
    };
    for (change, error) in [
        (add(2, "c", false), MemberError::IdExists),
        (add(3, "2", false), MemberError::PeerUrlExists),
        (update(1, "2"), MemberError::PeerUrlExists),
        (update(3, "c"), MemberError::NotFound),
        (MemberChange::Remove { id: 3 }, MemberError::NotFound),
        (MemberChange::Promote { id: 3 }, MemberError::NotFound),
        (MemberChange::Promote { id: 1 }, MemberError::NotLearner),
    ] {
        assert_eq!(members.with(&change), Err(error), "{change:?}");
    }
    assert!(members.with(&update(1, "1")).is_ok(), "its own URL");
    let alone = members.with(&MemberChange::RemoveOthers { id: 1 });
    assert_eq!(alone, members.with(&remove), "there are two members");
    let rest = members.with(&remove).expect("a member");
    assert!(rest.is_removed(2));
    assert_eq!(rest.with(&add(2, "c", false)), Err(MemberError::NotFound));
    assert!(rest.with(&add(3, "2", false)).is_ok(), "the URL is free");
}
