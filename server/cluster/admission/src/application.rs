//! Carries out the [application](quorate_founding::application) of a member that has never taken part.

use std::time::Duration;

use futures_util::future::join_all;
use quorate_core::members::Members;
use quorate_founding::{
    Origin, OriginState,
    application::{self, Application, Holding, Step, Waiting},
    introduction::Answer,
    start::Source,
};
use quorate_ids::MemberId;
use quorate_proto::{
    peer::{IntroduceRequest, StandingRequest},
    refusal::Refusal,
};
use quorate_runtime::{backoff::with_jitter, clock};
use tonic::Status;

use super::{
    ANSWER_TIMEOUT, Admission, AdmissionError, LastWarning, random_nonce, runs_etcd_with_data,
    status::status_from_wire,
};

/// Pause between two rounds of requests to the peers.
const ASK_INTERVAL: Duration = Duration::from_millis(100);

/// After a failed attempt to agree, a founder pauses for a multiple of the attempt's duration, at most this one.
const PAUSE_FACTOR_MAX: u32 = 2;

/// Founders that start together interrupt each other's first attempts to agree. Only further failures
/// are logged.
const USUAL_ATTEMPTS_MAX: u32 = 5;

/// Reason for waiting after that.
const NO_AGREEMENT: &str = "the initial members have not bootstrapped the cluster yet";

impl Admission {
    /// Waits until this member may take part in the cluster of these `members`, and returns its
    /// origin state there.
    ///
    /// # Errors
    /// The member had another data directory, or was removed.
    pub async fn wait_for_admission(
        &self,
        members: &Members,
        source: Source,
    ) -> Result<OriginState, AdmissionError> {
        let asked = self.ask(members, source).await;
        if let Err(refused) = &asked {
            self.remember(refused).await;
        }
        asked
    }

    async fn ask(&self, members: &Members, source: Source) -> Result<OriginState, AdmissionError> {
        let (member_id, own) = (self.member_id, self.origin_state());
        let is_founder = source.may_found();
        let mut application =
            Application::new(member_id, self.directory_id, own, members, is_founder);
        let (mut said, mut round, mut attempts) = (LastWarning::default(), 0, 0);
        loop {
            let (mut pause, mut danger) = (ASK_INTERVAL, String::new());
            let (answers, holdings) = self.ask_all(&application, members, source).await;
            self.check_not_removed()?;
            let reason = match application.answered(&answers, &holdings) {
                Step::AskAgain => continue,
                Step::Wait(waiting) => {
                    danger = silent_holders(&waiting, members);
                    waiting.to_string()
                }
                Step::Admitted(origin_state) => return Ok(origin_state),
                Step::Refused(refusal) => return Err(self.refused(refusal, members)),
                Step::FoundAlone(data) => match random_nonce() {
                    Ok(nonce) => return Ok(OriginState::Known(Origin { data, nonce })),
                    Err(error) => error.to_string(),
                },
                Step::Agree(agreement) => {
                    let started = clock::now();
                    if let Ok(nonce) = random_nonce()
                        && let Some(origin) = self.agree(agreement, nonce, &mut round).await
                    {
                        return Ok(origin);
                    }
                    attempts += 1;
                    // With slow disks, another founder's attempt takes as long as this one.
                    pause = pause.max(started.elapsed() * attempts.min(PAUSE_FACTOR_MAX));
                    match attempts <= USUAL_ATTEMPTS_MAX {
                        true => String::new(),
                        false => NO_AGREEMENT.to_owned(),
                    }
                }
            };
            if !reason.is_empty()
                && let Some(reason) = said.next_after(&danger, &reason, self.peers.errors())
            {
                let (answered, of) = (answers.len(), self.others().len());
                tracing::warn!(
                    code = "not-joined",
                    answered,
                    of,
                    "this member has not joined the cluster yet: {reason}"
                );
            }
            // With a random part, founders do not interrupt each other's attempts again and again.
            clock::sleep(with_jitter(pause)).await;
        }
    }

    /// Makes one round of calls.
    async fn ask_all(
        &self,
        application: &Application,
        members: &Members,
        source: Source,
    ) -> (Vec<Answer>, Vec<(MemberId, Holding)>) {
        let request = IntroduceRequest {
            note: application.wants_note(),
            has_etcd_data: source == Source::TakenOver,
            ..self.introduction.clone()
        };
        let ask = async |peer_id| match self.introduce_to(peer_id, &request, ANSWER_TIMEOUT).await {
            Some(Ok((answer, _))) => (Some(answer), None),
            Some(Err(failure)) if application.needs_holdings() => {
                let holding = self.holding(peer_id, &failure, members).await;
                (None, holding.map(|it| (peer_id, it)))
            }
            Some(Err(_)) | None => (None, None),
        };
        let results = join_all(self.others().into_iter().map(ask)).await;
        let answers = results.iter().filter_map(|it| it.0).collect();
        (answers, results.iter().filter_map(|it| it.1).collect())
    }

    /// Asks a peer that has answered the introduction with this `failure`: as Quorate, and then as etcd.
    async fn holding(
        &self,
        peer_id: MemberId,
        failure: &Status,
        members: &Members,
    ) -> Option<Holding> {
        let peer = self.peers.get(peer_id).filter(|it| !it.is_down())?;
        let mut rpc = peer.takeover_rpc();
        match clock::timeout(ANSWER_TIMEOUT, rpc.standing(StandingRequest {}))
            .await
            .ok()?
        {
            Ok(status) => {
                let own = members.get(self.member_id.get())?;
                status_from_wire(status.into_inner())?.holding(self.cluster_id, &own.peer_urls)
            }
            Err(error) if Refusal::of(&error) == Some(Refusal::ReadingEtcd) => {
                Some(Holding::OtherData)
            }
            // A release without that call, whose list of members looks like that of etcd.
            Err(_) if Refusal::of(failure) == Some(Refusal::OtherCluster) => None,
            Err(_) => {
                let has_data = runs_etcd_with_data(&peer).await;
                has_data.then_some(Holding::EtcdData)
            }
        }
    }

    fn refused(&self, refusal: application::Refusal, members: &Members) -> AdmissionError {
        let member_id = self.member_id;
        match refusal {
            application::Refusal::Replaced(peer_id) => {
                AdmissionError::Replaced { member_id, peer_id }
            }
            application::Refusal::Bootstrapped(peer_id) => {
                let peer_urls = members.get(peer_id.get()).map(|it| it.peer_urls.join(","));
                let peer_urls = peer_urls.unwrap_or_default();
                AdmissionError::Bootstrapped {
                    member_id,
                    peer_urls,
                }
            }
        }
    }
}

/// Names the founders that are missing, and says what that may mean. The text comes before all advice.
fn silent_holders(waiting: &Waiting, members: &Members) -> String {
    let Waiting::Missing(ids) = waiting else {
        return String::new();
    };
    let missing = ids.iter().filter_map(|id| members.get(id.get()));
    // Founders from SRV records have no names.
    let names: Vec<String> = missing
        .map(|it| match it.name.is_empty() {
            true => it.peer_urls.join(","),
            false => format!("{:?}", it.name),
        })
        .collect();
    format!(
        "{} may hold the data of this cluster, and must first answer this empty member; ",
        names.join(" and ")
    )
}
