//! Checks the behaviour of openraft that each workaround relies on, with a real Raft whose peers never answer.

use std::{sync::Arc, time::Duration};

use openraft::raft::AppendEntriesRequest;
use quorate_auth::{Auth, AuthConfig, TokenConfig};
use quorate_core::{
    StateMachine, Version,
    limits::WatchLimits,
    members::{Member, Role},
};
use quorate_founding::OriginState;
use quorate_ids::ClusterId;
use quorate_waiting::{Observed as _, eventually};

use super::*;
use crate::{
    peers::{Outgoing, Peers},
    raft::{Consensus, ConsensusOptions, RaftState, Tap, log_store::tests::open},
    replica::{Replica, ReplicaOptions},
};

const OWN: MemberId = MemberId(1);
const LEADER: Leader = Leader {
    term: Term(5),
    id: MemberId(2),
};

/// No lease ends and no timer starts an election during a test.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(3600);
const WAIT_LIMIT: Duration = Duration::from_secs(60);

/// Starts member 1 of a cluster with this many voters. The URLs are not valid, so nothing is dialed.
async fn start(voters: u64) -> Consensus {
    let storage = open().await;
    let tokens = TokenConfig::Simple { ttl: WAIT_LIMIT };
    let auth = Auth::new(&AuthConfig {
        tokens,
        bcrypt_cost: 4,
    })
    .unwrap();
    let options = ReplicaOptions {
        watch_limits: WatchLimits::default(),
        inline_keys_max: 1,
        memory_bytes_max: u64::MAX,
        checkpoint_bytes: 0,
        first_request: 1,
        observer: None,
        audit_log: None,
    };
    let replica = Replica::new(StateMachine::new(), storage.values.clone(), auth, options);
    let founder = |id| Member {
        id,
        role: Role::Voter,
        peer_urls: vec![format!("unix:///nowhere/{id}")],
        name: format!("infra{id}"),
        client_urls: Vec::new(),
        instance: 0,
    };
    let options = ConsensusOptions {
        member_id: OWN,
        heartbeat_interval: Duration::from_secs(1),
        election_timeout: ELECTION_TIMEOUT,
        leader_priority: 1,
        leader_probation: Duration::ZERO,
        catchup_entries: 1,
        append_entries_max: 1,
        checkpoint_chunk_bytes: 1024,
        founders: (1..=voters).map(founder).collect(),
        remove_others: false,
        requires_raise: false,
        version: Version::LATEST,
    };
    let peers = Peers::new(ClusterId(2), OWN, OriginState::Missing, Outgoing::default());
    let started = Consensus::start(
        options,
        &storage,
        Arc::new(replica),
        Arc::new(peers),
        Tap::default(),
    );
    started.await.unwrap()
}

/// Returns a follower that has just heard from [`LEADER`].
async fn follower() -> (Consensus, Raft) {
    let consensus = start(3).await;
    let raft = consensus.leaders.raft.clone();
    let heartbeat = AppendEntriesRequest {
        vote: Vote::new_committed(LEADER.term.get(), LEADER.id),
        prev_log_id: None,
        entries: Vec::new(),
        leader_commit: None,
    };
    raft.append_entries(heartbeat).await.unwrap().unwrap();
    (consensus, raft)
}

/// The request of member 3, whose log is longer.
fn request(term: u64) -> VoteRequest<TypeConfig> {
    VoteRequest::new(
        Vote::new(term, MemberId(3)),
        Some(convert::log_id(Term(4), 9)),
    )
}

async fn until_vote(consensus: &Consensus, term: u64, voted_for: MemberId, leads: bool) {
    let vote = |it: RaftState| (it.term, it.voted_for, it.leads);
    let expected = Some((term, Some(voted_for.get()), leads));
    let state = async || consensus.state().await.map(vote).equal_to(expected);
    eventually("the vote", WAIT_LIMIT, state).await;
}

#[tokio::test]
async fn a_leader_steps_down_by_voting_for_nobody() {
    let consensus = start(1).await;
    until_vote(&consensus, 2, OWN, true).await;
    resign(&consensus.leaders.raft, Term(1)).await;
    until_vote(&consensus, 2, OWN, true).await;
    resign(&consensus.leaders.raft, Term(2)).await;
    until_vote(&consensus, 3, NOBODY, false).await;
}

#[tokio::test]
async fn a_transfer_lifts_the_lease_unless_it_is_delayed() {
    let (_consensus, raft) = follower().await;
    assert!(!raft.vote(request(6)).await.unwrap().vote_granted);
    for term in [4, 5] {
        let delayed = vote_despite_leader(&raft, request(term)).await;
        assert!(!delayed.unwrap().vote_granted, "term {term}");
    }
    assert!(
        vote_despite_leader(&raft, request(6))
            .await
            .unwrap()
            .vote_granted
    );
}

#[tokio::test]
async fn a_follower_campaigns_only_against_its_current_leader() {
    let (consensus, raft) = follower().await;
    campaign_despite(
        &raft,
        Leader {
            term: Term(4),
            ..LEADER
        },
        OWN,
    )
    .await;
    until_vote(&consensus, 5, LEADER.id, false).await;
    campaign_despite(&raft, LEADER, OWN).await;
    until_vote(&consensus, 6, OWN, false).await;
}

#[tokio::test]
async fn a_member_votes_at_once_when_it_has_forgotten_its_leader() {
    let (consensus, raft) = follower().await;
    forget_leader(&raft, consensus.log.saved_vote().unwrap()).await;
    until_vote(&consensus, 5, LEADER.id, false).await;
    assert!(raft.vote(request(6)).await.unwrap().vote_granted);
}
