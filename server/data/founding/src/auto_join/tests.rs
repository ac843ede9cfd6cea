use quorate_core::members::{MemberChange, Role};

use super::*;
use crate::Origin;

const CLUSTER: ClusterId = ClusterId(9);

/// The member `m1` has the ID 1 and the URL `http://m1`, and so on.
fn listed(id: u64) -> Listed {
    Listed {
        name: format!("m{id}"),
        id: MemberId(id),
        peer_urls: vec![format!("http://m{id}")],
    }
}

fn newcomer(id: u64, may_found: bool) -> Newcomer {
    Newcomer {
        own: listed(id),
        cluster_id: CLUSTER,
        directory_id: DirectoryId(7),
        may_found,
    }
}

/// Three members, of which the first has this directory.
fn members(first_directory: u64) -> Members {
    let member = |id| Member {
        id,
        role: Role::Voter,
        peer_urls: listed(id).peer_urls,
        name: listed(id).name,
        client_urls: Vec::new(),
        instance: if id == 1 { first_directory } else { id },
    };
    let members = [1, 2, 3].map(member).into();
    Members::default()
        .with(&MemberChange::Found { members })
        .unwrap()
}

fn status(id: u64, facts: &str) -> Status {
    let has = |fact| facts.split('+').any(|it| it == fact);
    let data = match has("restored") {
        true => InitialData::Restored(5),
        false => InitialData::Empty,
    };
    let nonce = 1 + u64::from(has("forced"));
    let raft = [
        ("founding", RaftState::Founding),
        ("leaderless", RaftState::Leaderless),
        ("leads", RaftState::Leads),
    ];
    let raft = raft.into_iter().find(|it| has(it.0)).map(|it| it.1);
    Status {
        cluster_id: if has("other-list") {
            ClusterId(8)
        } else {
            CLUSTER
        },
        member_id: MemberId(if has("misdirected") { 1 } else { id }),
        origin_state: match raft {
            Some(_) => OriginState::Known(Origin { data, nonce }),
            None => OriginState::Undecided(data),
        },
        directory_id: None,
        directories: Vec::from_iter(has("objects").then_some((MemberId(1), DirectoryId(6))))
            .into_iter()
            .collect(),
        log: None,
        members: raft.filter(|_| !has("stateless")).map(|_| members(0)),
        chosen: None,
        raft: raft.unwrap_or(RaftState::NotStarted),
    }
}

/// Returns the step of `m1` if `m2` and `m3` have these facts.
fn step(facts: [&str; 2], may_found: bool) -> Step {
    let peers = [2, 3].map(|id| (listed(id), status(id, facts[id as usize - 2])));
    let replies = peers
        .iter()
        .zip(facts)
        .map(|((peer, status), facts)| match facts {
            "silent" => (peer, Err("refused")),
            _ => (peer, Ok(status)),
        });
    newcomer(1, may_found).step(&replies.collect::<Vec<_>>())
}

#[test]
fn a_cluster_is_founded_only_if_all_answer_and_are_empty() {
    let m3 = || "m3".to_owned();
    assert_eq!(step(["empty", "empty"], true), Step::Found);
    assert_eq!(step(["empty", "founding"], true), Step::Found);
    let forbidden = Step::Wait(Waiting::MustNotFound);
    assert_eq!(step(["empty", "founding"], false), forbidden);
    for (facts, expected) in [
        ("silent", Waiting::Silent(m3(), "refused".into())),
        ("restored", Waiting::HasData(m3())),
        ("leaderless+stateless", Waiting::Starting(m3())),
        ("other-list", Waiting::Other(m3())),
        ("misdirected", Waiting::Other(m3())),
        ("misdirected+leads", Waiting::Other(m3())),
        ("objects", Waiting::KnowsAnother(m3())),
        ("objects+founding", Waiting::KnowsAnother(m3())),
    ] {
        assert_eq!(
            step(["empty", facts], true),
            Step::Wait(expected),
            "{facts}"
        );
    }
}

#[test]
fn one_peer_with_a_cluster_is_enough_to_join() {
    let join = |cluster_id| Step::Join(cluster_id, vec!["http://m3".to_owned()]);
    for other in ["empty", "silent", "founding", "restored"] {
        for facts in ["leads", "leaderless", "restored+founding"] {
            for may_found in [true, false] {
                assert_eq!(
                    step([other, facts], may_found),
                    join(CLUSTER),
                    "{other} {facts}"
                );
            }
        }
    }
    assert_eq!(
        step(["empty", "other-list+founding"], true),
        join(ClusterId(8))
    );
    let several = Waiting::SeveralClusters("m2".into(), "m3".into());
    assert_eq!(
        step(["leaderless", "forced+leads"], true),
        Step::Wait(several)
    );
}

#[test]
fn only_a_member_that_had_no_other_directory_keeps_its_id() {
    use joining::Step::{Add, Listed, Replace};
    let (peer, objection) = (listed(2), status(2, "leads+objects"));
    let [unused, own, lost] = [0, 7, 6].map(members);
    let place = |members, replies: &[Reply<'_>]| newcomer(1, true).place(members, replies);
    assert_eq!(place(&unused, &[]), Listed(MemberId(1)));
    assert_eq!(place(&own, &[]), Listed(MemberId(1)));
    assert_eq!(place(&lost, &[]), Replace(lost.get(1).unwrap()));
    let objected = place(&unused, &[(&peer, Ok(&objection))]);
    assert_eq!(objected, Replace(unused.get(1).unwrap()));
    assert_eq!(newcomer(4, true).place(&lost, &[]), Add);
    let mut moved = newcomer(1, true);
    moved.own.peer_urls = vec!["http://elsewhere".into()];
    assert_eq!(moved.place(&unused, &[]), Replace(unused.get(1).unwrap()));
}
