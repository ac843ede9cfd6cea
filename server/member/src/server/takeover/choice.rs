//! The members choose one of their etcd logs as the starting point of the cluster.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use quorate_admission::{Admission, AdmissionError, with_jitter};
use quorate_config::Config;
use quorate_core::{
    members::{MemberChange, Members, majority},
    probe,
};
use quorate_ids::{DirectoryId, MemberId};
use quorate_node::Node;
use quorate_replication::peers::Peers;
use quorate_runtime::clock;
use quorate_storage::{InitialData, Origin, OriginState};

use super::{
    status::Answer,
    survey::{ASK_INTERVAL, Survey},
};
use crate::{
    http::Activity,
    import::{EtcdLog, winner},
    server::StartError,
};

/// How often the answers are evaluated.
const CHECK_INTERVAL: Duration = Duration::from_millis(10);

/// A reason for waiting is logged when it has lasted this long.
const WARNING_DELAY: Duration = Duration::from_millis(500);

const UNDECIDED: OriginState = OriginState::Undecided(InitialData::Etcd);

/// One member's part in the choice.
pub(super) struct Choice {
    member_id: MemberId,
    log: EtcdLog,
    survey: Survey,
    activity: Arc<Activity>,
}

/// Whose log was chosen.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Chosen {
    Own,
    /// The cluster has these members.
    Another(Members),
}

/// The answers at one time.
struct Answers {
    /// Of members that take part in this takeover.
    own: Vec<Answer>,
    /// A member with the same cluster ID that does not.
    stranger: Option<MemberId>,
    /// Whether the cluster does not list this member, or a member has gone on without the others.
    is_removed: bool,
}

impl Answers {
    fn check_not_removed(&self) -> Result<(), AdmissionError> {
        match self.is_removed {
            true => Err(AdmissionError::Removed),
            false => Ok(()),
        }
    }

    /// The origin, if a member knows the choice.
    fn origin(&self) -> Option<OriginState> {
        let mut all = self.own.iter().map(|answer| answer.origin_state);
        all.find(|origin_state| *origin_state != UNDECIDED)
    }

    /// The members of the cluster, if one with its state has answered.
    fn members(&self) -> Option<&Members> {
        self.own.iter().find_map(|answer| answer.members.as_ref())
    }
}

impl Choice {
    pub(super) fn new(
        config: &Config,
        member_id: MemberId,
        log: EtcdLog,
        survey: Survey,
        activity: Arc<Activity>,
    ) -> Self {
        survey.ask_all(&log.before);
        survey.ask_all(&log.after);
        // A member that has just joined may not know any other yet.
        if log.after.get(member_id.get()).is_none() {
            for member in config.initial.cluster().iter().flat_map(|it| &it.members) {
                let urls: Vec<String> = member.peer_urls.iter().map(ToString::to_string).collect();
                survey.ask(&urls);
            }
        }
        Self {
            member_id,
            log,
            survey,
            activity,
        }
    }

    /// Waits until enough members run Quorate to choose a log, or have chosen one.
    pub(super) async fn wait_for_a_majority(&self) -> Result<(), AdmissionError> {
        let mut waiting = Waiting::new(&self.activity);
        loop {
            let answers = self.answers(UNDECIDED, None);
            answers.check_not_removed()?;
            let logs = self.logs(&answers, |_| true);
            if answers.origin().is_some() || winner(&logs).is_some() {
                return Ok(());
            }
            let missing = missing(&logs, answers.stranger);
            let reason = format!("{missing}; nothing was changed, so etcd can be started again");
            waiting.pause(&reason).await;
        }
    }

    /// Waits until the choice is made, and stores it as the origin of the directory with this `directory_id`.
    pub(super) async fn choose(
        &self,
        directory_id: DirectoryId,
        peers: &Peers,
        admission: &Admission,
    ) -> Result<Chosen, StartError> {
        let data = InitialData::Etcd;
        let own_origin = OriginState::Known(Origin {
            data,
            nonce: directory_id.get(),
        });
        let (mut waiting, mut round) = (Waiting::new(&self.activity), 0);
        loop {
            let origin_state = admission.origin_state();
            let answers = self.answers(origin_state, Some(directory_id));
            answers.check_not_removed()?;
            let reports = self.logs(&answers, |answer| answer.is_report);
            let mut origin = answers.origin();
            if origin_state == own_origin {
                return Ok(Chosen::Own);
            } else if origin_state != UNDECIDED {
                if let Some(members) = answers.members() {
                    return Ok(Chosen::Another(members.clone()));
                }
                waiting
                    .pause("waiting for the member whose log was chosen")
                    .await;
                continue;
            } else if origin.is_none() && winner(&reports) == Some(self.member_id) {
                let others = reports.keys().copied().filter(|id| *id != self.member_id);
                let others: Vec<MemberId> = others.collect();
                origin = self
                    .propose(directory_id, &others, peers, admission, &mut round)
                    .await;
            }
            match origin {
                Some(origin) => {
                    admission.record_origin_state(origin).await?;
                    probe!(EtcdLogChosen);
                }
                None if winner(&reports).is_some() => waiting.pause("choosing a log").await,
                None => waiting.pause(&missing(&reports, answers.stranger)).await,
            }
        }
    }

    /// Makes one attempt to have this member's log chosen. Returns the origin that is chosen.
    async fn propose(
        &self,
        directory_id: DirectoryId,
        others: &[MemberId],
        peers: &Peers,
        admission: &Admission,
        round: &mut u64,
    ) -> Option<OriginState> {
        let all = self.log.before.iter().chain(self.log.after.iter());
        let members = all.cloned().collect();
        peers.follow(
            &Members::default()
                .with(&MemberChange::Found { members })
                .ok()?,
        );
        let (data, started) = (InitialData::Etcd, clock::now());
        let is_quorum = |ids: &[MemberId]| self.log.is_quorum(ids);
        let nonce = admission
            .agree(data, directory_id.get(), others, is_quorum, round)
            .await;
        if nonce.is_none() {
            // Another member that wins among other reports needs as long for its attempt.
            clock::sleep(with_jitter(ASK_INTERVAL + 2 * started.elapsed())).await;
        }
        Some(OriginState::Known(Origin {
            data,
            nonce: nonce?,
        }))
    }

    /// Returns the last answers to a member with this origin state and directory, and asks the members that
    /// they list from now on.
    fn answers(&self, origin_state: OriginState, directory_id: Option<DirectoryId>) -> Answers {
        let belongs = |answer: &Answer| {
            let is_same = match answer.origin_state {
                OriginState::Known(origin) if origin_state == UNDECIDED => {
                    origin.data == InitialData::Etcd
                }
                other => other == UNDECIDED || other == origin_state,
            };
            is_same && (answer.known_directory.is_none() || answer.known_directory == directory_id)
        };
        let (own, others): (Vec<_>, Vec<_>) = self.survey.answers().into_iter().partition(belongs);
        for answer in &own {
            let of_log = answer.log.iter().flat_map(|log| [&log.before, &log.after]);
            for members in of_log.chain(&answer.members) {
                self.survey.ask_all(members);
            }
        }
        let stranger = others.first().map(|answer| answer.member_id);
        let is_forced = |answer: &&Answer| {
            matches!(
                answer.origin_state,
                OriginState::Known(Origin {
                    data: InitialData::Forced(_),
                    ..
                })
            )
        };
        let deciding = own.iter().chain(others.iter().filter(is_forced));
        let mut lists = deciding.filter_map(|answer| answer.members.as_ref());
        let is_removed = lists.any(|members| members.get(self.member_id.get()).is_none());
        Answers {
            own,
            stranger,
            is_removed,
        }
    }

    /// Returns this member's log, and those in the answers that count.
    fn logs<'a>(
        &'a self,
        answers: &'a Answers,
        counts: impl Fn(&Answer) -> bool,
    ) -> BTreeMap<MemberId, &'a EtcdLog> {
        let counted = answers.own.iter().filter(|answer| counts(answer));
        let logs = counted.filter_map(|it| Some((it.member_id, it.log.as_ref()?)));
        logs.chain([(self.member_id, &self.log)]).collect()
    }

    pub(super) fn log(&self) -> &EtcdLog {
        &self.log
    }

    pub(super) fn into_election(self) -> FirstElection {
        FirstElection(Some(self.survey))
    }
}

/// Says which voters of the most advanced of these logs are missing.
fn missing(logs: &BTreeMap<MemberId, &EtcdLog>, stranger: Option<MemberId>) -> String {
    if let Some(id) = stranger {
        return format!(
            "member {id:x} has another lineage, or knows this member with another data directory; stop \
             the cluster that is no longer wanted, or empty this directory and use `quorate member replace`"
        );
    }
    let newest = logs.values().max_by_key(|log| log.last);
    let members = newest
        .iter()
        .flat_map(|log| log.before.iter().chain(log.after.iter()));
    let absent = members.filter(|it| it.is_voter() && !logs.contains_key(&MemberId(it.id)));
    let absent: BTreeMap<MemberId, String> = absent
        .map(|it| {
            (
                MemberId(it.id),
                format!("{:?} ({})", it.name, it.peer_urls.join(",")),
            )
        })
        .collect();
    if absent.is_empty() {
        return "no log can be chosen, because etcd was stopped during a change of its members"
            .into();
    }
    let absent = absent.into_values().collect::<Vec<_>>().join(", ");
    format!("waiting until a majority of etcd's members runs Quorate; still missing: {absent}")
}

/// Shows why the member waits.
struct Waiting<'a> {
    activity: &'a Activity,
    /// When the reason is to be logged, unless it was.
    warning_at: Option<clock::Instant>,
}

impl<'a> Waiting<'a> {
    fn new(activity: &'a Activity) -> Self {
        let warning_at = None;
        Self {
            activity,
            warning_at,
        }
    }

    async fn pause(&mut self, reason: &str) {
        if self.activity.set(reason) {
            self.warning_at = Some(clock::now() + WARNING_DELAY);
        }
        if self.warning_at.take_if(|at| *at <= clock::now()).is_some() {
            tracing::warn!("takeover: {reason}");
        }
        clock::sleep(CHECK_INTERVAL).await;
    }
}

/// Lets the chosen member lead as soon as a majority can vote, instead of after an election timeout.
#[derive(Default)]
pub(in crate::server) struct FirstElection(Option<Survey>);

impl FirstElection {
    pub(in crate::server) async fn hold(self, node: Arc<Node>) {
        let Some(survey) = self.0 else {
            return;
        };
        let voters: Vec<MemberId> = node.members().voters().map(MemberId).collect();
        let term = node.term();
        while voters.len() > 1 && node.term() == term && !node.is_stopping() {
            let can_vote = |it: &&Answer| it.takes_part && voters.contains(&it.member_id);
            if 1 + survey.answers().iter().filter(can_vote).count() >= majority(voters.len()) {
                return node.consensus().elect().await;
            }
            clock::sleep(CHECK_INTERVAL).await;
        }
    }
}
