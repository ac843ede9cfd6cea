//! Asks the other members of a cluster of etcd again and again how far they are.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, Weak},
    time::Duration,
};

use quorate_admission::{AdmissionError, Contacts, OTHER_CLUSTER};
use quorate_core::members::Members;
use quorate_proto::peer::StandingRequest;
use quorate_replication::peers::{Peers, TakeoverRpc};
use quorate_runtime::{clock, task};
use quorate_storage::{InitialData, OriginState, Owner};
use quorate_tls::Tls;

use super::status::Answer;
use crate::import::EtcdLog;

/// Pause between two calls to a member. Writes have stopped when the last member of a majority starts, so
/// it is short.
pub(super) const ASK_INTERVAL: Duration = Duration::from_millis(50);

/// Time limit for an answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

/// Each member is asked by a task of its own, until the survey is dropped.
pub(super) struct Survey(Arc<Shared>);

struct Shared {
    owner: Owner,
    peers: Peers,
    contacts: Contacts,
    /// The result of the last call to each list of peer URLs.
    calls: Mutex<BTreeMap<Vec<String>, Call>>,
}

enum Call {
    Pending,
    Failed,
    Answered(Box<Answer>),
}

impl Survey {
    pub(super) fn new(owner: Owner, tls: Option<Arc<Tls>>) -> Self {
        let origin_state = OriginState::Undecided(InitialData::Etcd);
        Self(Arc::new(Shared {
            peers: Peers::new(owner.cluster_id, owner.member_id, origin_state, tls),
            contacts: Contacts::new(owner.member_id),
            calls: Mutex::default(),
            owner,
        }))
    }

    /// Asks the member with these URLs from now on.
    pub(super) fn ask(&self, peer_urls: &[String]) {
        let mut calls = self.0.calls();
        if !calls.contains_key(peer_urls) {
            calls.insert(peer_urls.to_vec(), Call::Pending);
            let rpc = self.0.peers.dial_for_takeover(peer_urls, ASK_INTERVAL);
            task::spawn(keep_asking(
                Arc::downgrade(&self.0),
                peer_urls.to_vec(),
                rpc,
            ));
        }
    }

    /// Asks these members from now on.
    pub(super) fn ask_all(&self, members: &Members) {
        let others = members
            .iter()
            .filter(|it| it.id != self.0.owner.member_id.get());
        others.for_each(|member| self.ask(&member.peer_urls));
    }

    /// The last answers of the other members of this cluster.
    pub(super) fn answers(&self) -> Vec<Answer> {
        let calls = self.0.calls();
        let answers = calls.values().filter_map(|call| match call {
            Call::Answered(answer) => Some(Answer::clone(answer)),
            Call::Pending | Call::Failed => None,
        });
        answers.collect()
    }

    /// Checks that no member of this log takes part in a cluster.
    pub(super) async fn check_that_none_runs(&self, log: &EtcdLog) -> Result<(), AdmissionError> {
        self.ask_all(&log.after);
        while self
            .0
            .calls()
            .values()
            .any(|it| matches!(it, Call::Pending))
        {
            clock::sleep(ASK_INTERVAL).await;
        }
        match self.answers().iter().find(|it| it.members.is_some()) {
            Some(running) => Err(AdmissionError::OthersAreRunning {
                peer_id: running.member_id,
            }),
            None => Ok(()),
        }
    }
}

impl Shared {
    fn calls(&self) -> MutexGuard<'_, BTreeMap<Vec<String>, Call>> {
        self.calls.lock().expect("no holder of this lock panics")
    }

    /// Whether another member of this cluster has answered.
    fn accepts(&self, answer: &Answer) -> bool {
        let peer_id = answer.member_id;
        if answer.cluster_id != self.owner.cluster_id {
            self.contacts.failed(peer_id, OTHER_CLUSTER);
            return false;
        }
        let own_id = self.owner.member_id;
        if answer
            .members
            .as_ref()
            .is_none_or(|it| it.get(own_id.get()).is_some())
        {
            self.contacts.established(peer_id);
        }
        peer_id != own_id
    }
}

async fn keep_asking(survey: Weak<Shared>, peer_urls: Vec<String>, mut rpc: TakeoverRpc) {
    loop {
        let response = clock::timeout(ANSWER_TIMEOUT, rpc.standing(StandingRequest {})).await;
        let response = response.ok().and_then(Result::ok);
        let answer = response.and_then(|it| Answer::from_wire(it.into_inner()));
        let Some(survey) = survey.upgrade() else {
            return;
        };
        let answer = answer.filter(|answer| survey.accepts(answer)).map(Box::new);
        let call = answer.map_or(Call::Failed, Call::Answered);
        survey.calls().insert(peer_urls.clone(), call);
        drop(survey);
        clock::sleep(ASK_INTERVAL).await;
    }
}
