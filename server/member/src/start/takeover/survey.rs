//! Asks the other members of a cluster of etcd again and again how far they are.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, Weak},
    time::Duration,
};

use futures_util::future::try_join_all;
use quorate_admission::{AdmissionError, ContactLog, Listener, status_from_wire};
use quorate_core::members::{Member, Members};
use quorate_founding::takeover::{self, EtcdLog, Obstacle, Status, UNDECIDED};
use quorate_ids::MemberId;
use quorate_proto::{peer::StandingRequest, refusal::Refusal};
use quorate_replication::peers::{Outgoing, PeerClient, Peers, TakeoverRpc};
use quorate_runtime::{clock, task};
use quorate_storage::Owner;

use super::{StartError, TakeoverError, diagnosis::Diagnosis, status::Callers};

/// Pause between two calls to a member. Writes have stopped when the last member of a majority starts, so
/// it is short.
pub(super) const ASK_INTERVAL: Duration = Duration::from_millis(50);

/// Time limit for an answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

/// If the wrong member answers at a peer URL, this member reconnects after this time. DNS may have been corrected meanwhile,
/// but the open connection would still lead to the wrong member.
const REDIAL_INTERVAL: Duration = Duration::from_secs(5);

/// How long a forced start waits for a member that has accepted its connection.
const FORCE_ANSWER_TIMEOUT: Duration = Duration::from_secs(5);

/// How long a forced start awaits calls from members that do not answer. A leader dials once a second.
const CALL_PATIENCE: Duration = Duration::from_secs(2);

/// Each member is asked by a task of its own, until the survey is dropped.
pub(super) struct Survey(Arc<Shared>);

struct Shared {
    owner: Owner,
    peers: Peers,
    contacts: ContactLog,
    diagnosis: Diagnosis,
    /// The result of the last call to each list of peer URLs.
    calls: Mutex<BTreeMap<Vec<String>, Call>>,
}

enum Call {
    /// The first call has begun at this time.
    Pending(clock::Instant),
    Failed(String),
    /// The member runs, but cannot report its log yet.
    Reading,
    Answered(Box<Status>),
}

impl Survey {
    pub(super) fn new(owner: Owner, outgoing: Outgoing) -> Self {
        Self(Arc::new(Shared {
            peers: Peers::new(owner.cluster_id, owner.member_id, UNDECIDED, outgoing),
            contacts: ContactLog::new(owner.member_id),
            diagnosis: Diagnosis::default(),
            calls: Mutex::default(),
            owner,
        }))
    }

    /// Asks the member with these URLs from now on.
    pub(super) fn ask(&self, peer_urls: &[String]) {
        let mut calls = self.0.calls();
        if !calls.contains_key(peer_urls) {
            calls.insert(peer_urls.to_vec(), Call::Pending(clock::now()));
            self.0.diagnosis.follow(peer_urls, self.0.dial(peer_urls));
            let rpc = self.0.dial(peer_urls).takeover_rpc();
            task::spawn(keep_asking(
                Arc::downgrade(&self.0),
                peer_urls.to_vec(),
                rpc,
            ));
        }
    }

    /// Calls this member at its own URLs from now on.
    pub(super) fn ask_own(&self, peer_urls: &[String]) {
        self.0
            .diagnosis
            .follow_own(peer_urls, self.0.dial(peer_urls));
    }

    pub(super) fn diagnosis(&self) -> &Diagnosis {
        &self.0.diagnosis
    }

    /// Asks these members from now on.
    pub(super) fn ask_all(&self, members: &Members) {
        let others = members
            .iter()
            .filter(|it| it.id != self.0.owner.member_id.get());
        others.for_each(|member| self.ask(&member.peer_urls));
    }

    /// The last answer of each other member of this cluster, even if it is asked at several URLs.
    pub(super) fn statuses(&self) -> Vec<Status> {
        let calls = self.0.calls();
        let answers = calls.values().filter_map(|call| match call {
            Call::Answered(answer) => Some((answer.member_id, Status::clone(answer))),
            Call::Pending(_) | Call::Failed(_) | Call::Reading => None,
        });
        BTreeMap::from_iter(answers).into_values().collect()
    }

    /// Names each member whose last call has failed, with the error.
    fn errors(&self) -> Vec<String> {
        let calls = self.0.calls();
        let failed = calls.iter().filter_map(|(urls, call)| match call {
            Call::Failed(error) => Some(format!("{}: {error}", urls.join(","))),
            Call::Pending(_) | Call::Reading | Call::Answered(_) => None,
        });
        failed.collect()
    }

    /// Returns the peer URLs of a member that is reading the data of etcd.
    fn reading(&self) -> Option<String> {
        let calls = self.0.calls();
        let reading = calls.iter().find(|(_, call)| matches!(call, Call::Reading));
        reading.map(|(urls, _)| urls.join(","))
    }

    /// Whether a member that was first called less than `patience` ago has neither answered nor failed.
    pub(super) fn awaits_first_answer(&self, patience: Duration) -> bool {
        let is_recent =
            |call: &Call| matches!(call, Call::Pending(since) if since.elapsed() < patience);
        self.0.calls().values().any(is_recent)
    }

    /// Asks the other members in this log whether this one may go on alone.
    pub(super) async fn check_force(
        &self,
        log: &EtcdLog,
        callers: &Callers,
    ) -> Result<(), StartError> {
        self.ask_all(&log.after);
        let runs_etcd = async |member: &Member| {
            let peer = self.0.peers.dial(&member.name, &member.peer_urls);
            let peer_id = MemberId(member.id);
            match Listener::of(&peer, FORCE_ANSWER_TIMEOUT).await {
                Listener::Etcd { has_data, .. } => Ok(has_data.then_some(peer_id)),
                Listener::Quorate | Listener::Unknown(_) => Ok(None),
                Listener::QuorateBehindProxy => Err(TakeoverError::Proxy(peer_id).into()),
                Listener::FailingTls(reason) => {
                    Err(StartError::from(AdmissionError::OthersRefuseTls {
                        peer_id,
                        reason,
                    }))
                }
            }
        };
        let others = log
            .after
            .iter()
            .filter(|it| it.id != self.0.owner.member_id.get());
        let with_etcd = try_join_all(others.map(runs_etcd)).await?;
        let with_etcd: Vec<MemberId> = with_etcd.into_iter().flatten().collect();
        while self.awaits_first_answer(Duration::MAX) {
            clock::sleep(ASK_INTERVAL).await;
        }
        if with_etcd.is_empty() && !self.errors().is_empty() {
            clock::sleep(CALL_PATIENCE).await;
        }
        if let Some(peer_urls) = self.reading() {
            return Err(TakeoverError::StillReading { peer_urls }.into());
        }
        let mut callers = callers.of(self.0.owner.cluster_id);
        // This member calls itself if the peer URL of a lost member now points to it.
        callers.remove(&self.0.owner.member_id);
        match takeover::may_force(log.last, &self.statuses(), &with_etcd, &callers) {
            Ok(()) => {
                tracing::warn!(
                    code = "takeover-forced",
                    revision = log.last.revision,
                    unanswered = self.errors().join("; "),
                    "--force-new-cluster: going on alone with this member's log of etcd; the cluster will lack the \
                     writes that only other members have"
                );
                Ok(())
            }
            Err(Obstacle::Running(peer_id)) => {
                Err(AdmissionError::OthersAreRunning { peer_id }.into())
            }
            Err(Obstacle::Unreachable(peer_id)) => {
                let errors = self.errors().join("; ");
                Err(TakeoverError::Unreachable { peer_id, errors }.into())
            }
            Err(Obstacle::Newer(peer_id, last)) => {
                let (index, own_index) = (last.index, log.last.index);
                Err(TakeoverError::Behind {
                    peer_id,
                    index,
                    own_index,
                }
                .into())
            }
        }
    }
}

impl Shared {
    fn calls(&self) -> MutexGuard<'_, BTreeMap<Vec<String>, Call>> {
        self.calls.lock().expect("no holder of this lock panics")
    }

    fn dial(&self, peer_urls: &[String]) -> PeerClient {
        self.peers.dial_for_takeover(peer_urls, ASK_INTERVAL)
    }

    /// Whether this member has answered at other URLs, too.
    fn answers_elsewhere(&self, member_id: MemberId, peer_urls: &[String]) -> bool {
        self.calls().iter().any(|(urls, call)| {
            urls != peer_urls && matches!(call, Call::Answered(it) if it.member_id == member_id)
        })
    }

    /// Whether another member of this cluster has answered.
    fn accepts(&self, answer: &Status) -> bool {
        let peer_id = answer.member_id;
        if answer.cluster_id != self.owner.cluster_id {
            self.contacts.failed(peer_id, Some(Refusal::OtherCluster));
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
    let mut dialed_at = clock::now();
    loop {
        let response = clock::timeout(ANSWER_TIMEOUT, rpc.standing(StandingRequest {})).await;
        let failed = match &response {
            Ok(Ok(_)) => Call::Failed("it is no other member of this cluster".to_owned()),
            Ok(Err(status)) if Refusal::of(status) == Some(Refusal::ReadingEtcd) => Call::Reading,
            Ok(Err(status)) => Call::Failed(status.message().to_owned()),
            Err(clock::Elapsed) => Call::Failed("no answer in time".to_owned()),
        };
        let response = response.ok().and_then(Result::ok);
        let Some(survey) = survey.upgrade() else {
            return;
        };
        let answer = response.and_then(|it| status_from_wire(it.into_inner()));
        let answered_by = answer.as_ref().map(|answer| answer.member_id);
        let answer = answer.filter(|answer| survey.accepts(answer)).map(Box::new);
        let is_wrong = |id| answer.is_none() || survey.answers_elsewhere(id, &peer_urls);
        if dialed_at.elapsed() >= REDIAL_INTERVAL && answered_by.is_some_and(is_wrong) {
            (rpc, dialed_at) = (survey.dial(&peer_urls).takeover_rpc(), clock::now());
        }
        let call = answer.map_or(failed, Call::Answered);
        survey.calls().insert(peer_urls.clone(), call);
        drop(survey);
        clock::sleep(ASK_INTERVAL).await;
    }
}
