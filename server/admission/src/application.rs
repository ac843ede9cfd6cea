//! A member without a lineage asks its peers until they admit or refuse it.

use std::time::Duration;

use quorate_core::members::{Members, Role, majority};
use quorate_ids::{DirectoryId, MemberId};
use quorate_runtime::clock;
use quorate_storage::{InitialData, Origin, OriginState};

use super::{
    ANSWER_TIMEOUT, Admission, AdmissionError, Answer,
    decision::{Decision, NO_LEADER, decide},
    origin::{self, OTHERS_DIFFER},
    random_nonce,
};

/// Pause between two rounds of requests to the peers.
const ASK_INTERVAL: Duration = Duration::from_millis(100);

/// After a failed attempt to agree, a founder pauses for a multiple of the attempt's duration, at most this one.
const PAUSE_FACTOR_MAX: u32 = 2;

/// Founders that start together interrupt each other's first attempts to agree. Only further failures
/// are logged.
const USUAL_ATTEMPTS_MAX: u32 = 5;

/// Reason for waiting after that.
const NO_AGREEMENT: &str = "the founders have not agreed on the origin of the cluster yet";

/// What stays the same in all rounds.
struct Application {
    directory_id: DirectoryId,
    /// The other voters, if this member is a voter. Otherwise it has never voted, and the replicated
    /// state alone knows its directory ID, so that one answer of the cluster is enough.
    voters: Vec<MemberId>,
    may_found: bool,
}

impl Application {
    /// Returns the decision, and the origin state that the member gets if it is admitted.
    fn decide(&self, own: OriginState, all: &[Answer]) -> (Decision, OriginState, Vec<Answer>) {
        let (origin_state, mut answers) = match origin::select(own, self.directory_id, all) {
            Ok(selected) => selected,
            Err(reason) => return (Decision::Wait(reason), own, Vec::new()),
        };
        let has_others = answers.len() < all.len();
        if !self.voters.is_empty() {
            // A member without a vote can refuse this one, but is no part of a majority.
            let refuses = |it: &Answer| it.knows_another_than(self.directory_id);
            answers.retain(|it| self.voters.contains(&it.peer_id) || refuses(it));
        }
        let decision = match decide(
            self.directory_id,
            self.voters.len(),
            self.may_found,
            &answers,
        ) {
            Decision::Wait(_) if has_others => Decision::Wait(OTHERS_DIFFER),
            decision => decision,
        };
        (decision, origin_state, answers)
    }
}

impl Admission {
    /// Waits until this member may take part in the cluster of these `members`, and returns its
    /// origin state there. If `may_found` is true, they can form a new cluster.
    ///
    /// # Errors
    /// The member had another data directory, or was removed.
    pub async fn wait_for_admission(
        &self,
        members: &Members,
        may_found: bool,
    ) -> Result<OriginState, AdmissionError> {
        let own_id = self.member_id;
        let votes = members
            .get(own_id.get())
            .is_some_and(|it| it.role == Role::Voter);
        let application = Application {
            directory_id: self.directory_id,
            voters: members
                .voters()
                .map(MemberId)
                .filter(|id| votes && *id != own_id)
                .collect(),
            may_found,
        };
        let asked = self.ask(&application).await;
        if let Err(refused) = &asked {
            self.remember(refused).await;
        }
        asked
    }

    /// Makes one attempt to agree on a random nonce with a majority of the founders.
    async fn draw_nonce(
        &self,
        data: InitialData,
        others: &[MemberId],
        founders_count: usize,
        round: &mut u64,
    ) -> Option<u64> {
        let nonce = random_nonce().ok()?;
        if founders_count == 1 {
            return Some(nonce);
        }
        let is_majority = |ids: &[MemberId]| ids.len() >= majority(founders_count);
        self.agree(data, nonce, others, is_majority, round).await
    }

    async fn ask(&self, application: &Application) -> Result<OriginState, AdmissionError> {
        let mut request = self.introduction.clone();
        let (others, own) = (self.others(), self.peers.origin_state());
        let (mut said, mut round, mut attempts) = ("", 0, 0);
        loop {
            let mut pause = ASK_INTERVAL;
            let all = self.introduce(&others, &request, ANSWER_TIMEOUT).await;
            self.check_not_removed()?;
            let (decision, origin_state, answers) = application.decide(own, &all);
            let reason = match decision {
                Decision::Refused { peer_id } => {
                    return Err(AdmissionError::Replaced {
                        member_id: self.member_id,
                        peer_id,
                    });
                }
                Decision::LetIn => {
                    let OriginState::Undecided(data) = origin_state else {
                        return Ok(origin_state);
                    };
                    // Only founders that would refuse another directory of this member take part.
                    let knowing = answers.iter().filter(|it| it.known_directory.is_some());
                    let knowing: Vec<MemberId> = knowing.map(|answer| answer.peer_id).collect();
                    attempts += 1;
                    let started = clock::now();
                    let founders_count = application.voters.len() + 1;
                    let agreed = self.draw_nonce(data, &knowing, founders_count, &mut round);
                    let agreed = agreed.await;
                    // With slow disks, another founder's attempt takes as long as this one.
                    pause = pause.max(started.elapsed() * attempts.min(PAUSE_FACTOR_MAX));
                    match agreed {
                        Some(nonce) => return Ok(OriginState::Known(Origin { data, nonce })),
                        None if attempts <= USUAL_ATTEMPTS_MAX => said,
                        None => NO_AGREEMENT,
                    }
                }
                Decision::Introduce if !request.note => {
                    request.note = true;
                    continue;
                }
                Decision::Introduce => NO_LEADER,
                Decision::Wait(reason) => reason,
            };
            request.note = false;
            if reason != said {
                let (answered, of) = (all.len(), others.len());
                tracing::warn!(
                    answered,
                    of,
                    "this member has not joined the cluster yet: {reason}"
                );
                said = reason;
            }
            // With a random part, founders do not interrupt each other's attempts again and again.
            clock::sleep(with_jitter(pause)).await;
        }
    }
}

/// Returns a random time between half of `pause` and one and a half times it.
pub fn with_jitter(pause: Duration) -> Duration {
    let random = f64::from(getrandom::u32().unwrap_or(0)) / f64::from(u32::MAX);
    pause.mul_f64(0.5 + random)
}
