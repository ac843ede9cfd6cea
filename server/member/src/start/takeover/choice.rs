//! Carries out the steps by which the members choose one of their etcd logs.

use std::{sync::Arc, time::Duration};

use quorate_admission::{Admission, LastWarning, with_errors};
use quorate_config::Config;
use quorate_core::members::{MemberChange, Members};
use quorate_founding::{
    OriginState,
    agreement::Agreement,
    takeover::{EtcdLog, Halt, Mark, Status, Step, Takeover, Waiting, can_elect},
};
use quorate_ids::{DirectoryId, MemberId};
use quorate_node::Node;
use quorate_probe::probe;
use quorate_replication::peers::Peers;
use quorate_runtime::{backoff::with_jitter, clock};
use quorate_storage::Owner;

use super::{
    TakeoverError,
    status::Callers,
    survey::{ASK_INTERVAL, Survey},
};
use crate::{http::Activity, start::StartError};

/// How often the answers are evaluated.
const CHECK_INTERVAL: Duration = Duration::from_millis(10);

/// How long the first answer of each member is awaited, because it may be an objection. A machine that is down
/// adds this to the pause.
const FIRST_ANSWER_PATIENCE: Duration = Duration::from_millis(300);

/// A reason for waiting is logged when it has lasted this long.
const WARNING_DELAY: Duration = Duration::from_millis(500);

/// The same for a missing call. A leader dials a member that was down only once a second.
const CALL_WARNING_DELAY: Duration = Duration::from_secs(3);

/// One member's part in the choice.
pub(super) struct Choice {
    owner: Owner,
    log: EtcdLog,
    survey: Survey,
    activity: Arc<Activity>,
    /// The current reason for waiting, and since when it holds.
    waiting: Option<(Waiting, clock::Instant)>,
    said: LastWarning,
}

/// Whose log was chosen.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Chosen {
    Own,
    /// The cluster has these members.
    Another(Members),
}

impl Choice {
    pub(super) fn new(
        config: &Config,
        owner: Owner,
        log: EtcdLog,
        survey: Survey,
        activity: Arc<Activity>,
    ) -> Self {
        survey.ask_all(&log.before);
        survey.ask_all(&log.after);
        if let Some(own) = log.after.get(owner.member_id.get()) {
            survey.ask_own(&own.peer_urls);
        } else {
            // A member that has just joined may not know any other yet.
            for member in config.initial.cluster().iter().flat_map(|it| &it.members) {
                let urls: Vec<String> = member.peer_urls.iter().map(ToString::to_string).collect();
                survey.ask(&urls);
            }
        }
        Self {
            owner,
            log,
            survey,
            activity,
            waiting: None,
            said: LastWarning::default(),
        }
    }

    /// Waits until the member may make etcd refuse its directory.
    pub(super) async fn wait_for_others(&mut self, callers: &Callers) -> Result<(), StartError> {
        loop {
            let (statuses, callers) = (self.statuses().await, callers.of(self.owner.cluster_id));
            match self.takeover(&statuses).may_fence(&callers) {
                Ok(()) => return Ok(()),
                Err(halt) => {
                    self.halt(
                        halt,
                        "; this directory is unchanged, so etcd still accepts it",
                    )
                    .await?
                }
            }
        }
    }

    /// Waits until the choice is made, and stores it in the directory with this `directory_id`.
    pub(super) async fn choose(
        &mut self,
        directory_id: DirectoryId,
        peers: &Peers,
        admission: &Admission,
    ) -> Result<Chosen, StartError> {
        let mut round = 0;
        loop {
            let statuses = self.statuses().await;
            let origin = match self
                .takeover(&statuses)
                .next(directory_id, admission.origin_state())
            {
                Ok(Step::Agree(agreement)) => {
                    self.propose(agreement, directory_id, peers, admission, &mut round)
                        .await
                }
                Ok(Step::StoreOrigin(origin)) => Some(origin),
                Ok(Step::Begin) => return end(admission, Some(self.log.last), Chosen::Own).await,
                Ok(Step::Join { members, chosen }) => {
                    return end(admission, chosen, Chosen::Another(members)).await;
                }
                Err(halt) => self.halt(halt, "").await.map(|()| None)?,
            };
            if let Some(origin) = origin {
                admission.record_origin_state(origin).await?;
                probe!(EtcdLogChosen);
            }
        }
    }

    /// Makes one attempt to have this member's log chosen. Returns the origin that is chosen.
    async fn propose(
        &self,
        agreement: Agreement,
        directory_id: DirectoryId,
        peers: &Peers,
        admission: &Admission,
        round: &mut u64,
    ) -> Option<OriginState> {
        let all = self.log.before.iter().chain(self.log.after.iter());
        let members = all.cloned().collect();
        let members = Members::default().with(&MemberChange::Found { members });
        peers.follow(&members.expect("there were no members before"));
        let started = clock::now();
        let origin = admission.agree(agreement, directory_id.get(), round).await;
        if origin.is_none() {
            // Another member that wins among other reports needs as long for its attempt.
            clock::sleep(with_jitter(ASK_INTERVAL + 2 * started.elapsed())).await;
        }
        origin
    }

    /// Returns the last answers, and asks the members that they list from now on.
    async fn statuses(&self) -> Vec<Status> {
        while self.survey.awaits_first_answer(FIRST_ANSWER_PATIENCE) {
            clock::sleep(CHECK_INTERVAL).await;
        }
        let statuses = self.survey.statuses();
        for status in &statuses {
            let of_log = status.log.iter().flat_map(|log| [&log.before, &log.after]);
            of_log
                .chain(&status.members)
                .for_each(|members| self.survey.ask_all(members));
        }
        statuses
    }

    fn takeover<'a>(&'a self, statuses: &'a [Status]) -> Takeover<'a> {
        Takeover {
            member_id: self.owner.member_id,
            log: &self.log,
            statuses,
        }
    }

    /// Fails, or shows why the member waits, followed by `remark`, and pauses.
    async fn halt(&mut self, halt: Halt, remark: &str) -> Result<(), StartError> {
        let waiting = match halt {
            Halt::Wait(waiting) => waiting,
            Halt::Removed { is_forced } => {
                let revision = self.log.last.revision;
                return Err(TakeoverError::Removed {
                    revision,
                    is_forced,
                }
                .into());
            }
            Halt::Ahead { peer_id, chosen } => {
                let committed = self.log.committed;
                return Err(TakeoverError::Ahead {
                    peer_id,
                    chosen,
                    committed,
                }
                .into());
            }
        };
        let reason = format!("{waiting}{remark}");
        let delay = match waiting {
            Waiting::NotCalled { .. } => CALL_WARNING_DELAY,
            _ => WARNING_DELAY,
        };
        self.waiting.take_if(|(earlier, _)| *earlier != waiting);
        let (_, since) = self.waiting.get_or_insert((waiting, clock::now()));
        let diagnosis = self.survey.diagnosis();
        let obstacles = diagnosis.obstacles();
        let shown = with_errors(&reason, &obstacles);
        self.activity.set(&match diagnosis.own_obstacle() {
            Some(own) => format!("{own}; {shown}"),
            None => shown,
        });
        if since.elapsed() >= delay
            && let Some(warning) = self.said.next(&reason, obstacles)
        {
            tracing::warn!(code = "takeover-waits", "takeover: {warning}");
        }
        clock::sleep(CHECK_INTERVAL).await;
        Ok(())
    }

    pub(super) fn log(&self) -> &EtcdLog {
        &self.log
    }

    pub(super) fn into_election(self) -> FirstElection {
        FirstElection(Some(self.survey))
    }
}

/// Stores the end of the chosen log.
async fn end(
    admission: &Admission,
    last: Option<Mark>,
    chosen: Chosen,
) -> Result<Chosen, StartError> {
    match last {
        Some(last) => admission.record_chosen(last).await?,
        None => tracing::warn!(
            code = "takeover-not-compared",
            "takeover: no member that answers knows where the chosen log has ended, so this one's was not \
             compared with it; keep the files of etcd until you know that the others had current directories"
        ),
    }
    Ok(chosen)
}

/// Lets the chosen member lead as soon as a majority can vote, instead of after an election timeout.
#[derive(Default)]
pub(in crate::start) struct FirstElection(Option<Survey>);

impl FirstElection {
    pub(in crate::start) async fn hold(self, node: Arc<Node>) {
        let Some(survey) = self.0 else {
            return;
        };
        let voters: Vec<MemberId> = node.members().voters().map(MemberId).collect();
        let term = node.term();
        while voters.len() > 1 && node.term() == term && !node.is_stopping() {
            if can_elect(&voters, &survey.statuses()) {
                return node.consensus().leaders.elect().await;
            }
            clock::sleep(CHECK_INTERVAL).await;
        }
    }
}
