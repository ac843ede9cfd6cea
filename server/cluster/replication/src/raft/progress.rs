//! The progress that other members have acknowledged.
//!
//! A data directory can be reset to an earlier state, for example when an operator restores a copy
//! or a snapshot of a virtual machine. The member has then lost votes and entries that it had
//! acknowledged. It could vote twice in a term, and committed entries may no longer be stored by a
//! majority. Therefore, the members that received the acknowledgements keep them, and
//! `server/cluster/admission/src` compares.
//!
//! [`Progress`] never decreases on a disk that keeps synced data, even after a crash: a vote is
//! durable before it is used, and an entry before it is acknowledged. A log loses entries only to a
//! leader of a later term, whose vote is durable before the log is truncated. So a higher term
//! outweighs any log position.
//!
//! Only acknowledgements by the member itself count:
//!
//! * its vote: a candidate or leader sends its term, and a voter answers with it;
//! * entries: a follower acknowledges durable entries, and a leader sends the position of its last
//!   durable one. Entries that a leader has merely *sent* do not count: a leader replicates them
//!   before its own sync, and may lose them in a power failure.
//!
//! The acknowledgements are kept in memory, and saved from time to time and at shutdown (see
//! `admission`). Saved ones remain valid. After a crash, a member has those that it had saved. In
//! addition, its own vote shows that the member it voted for was in that term.

use std::sync::{Arc, Mutex, MutexGuard};

use quorate_ids::{MemberId, Term};
use quorate_storage::{Acknowledgements, Progress};

use super::types::Vote;

/// Progress that other members have acknowledged to this one. Clones share it.
#[derive(Clone, Default)]
pub struct Acknowledged(Arc<Mutex<Acknowledgements>>);

impl Acknowledged {
    /// Begins with what the vote of this member shows.
    pub(super) fn shown_by(vote: Option<Vote>) -> Self {
        let acknowledged = Self::default();
        if let Some(vote) = vote {
            acknowledged.note_term(vote.leader_id.voted_for, Term(vote.leader_id.term));
        }
        acknowledged
    }

    /// Records that a member has reached at least this progress.
    pub(super) fn note(&self, member_id: MemberId, progress: Progress) {
        let members = &mut *self.members();
        let known = members.entry(member_id).or_default();
        *known = progress.max(*known);
    }

    /// Records that the vote of a member is of this term or a later one.
    pub(super) fn note_term(&self, member_id: MemberId, term: Term) {
        self.note(member_id, Progress { term, last: None });
    }

    /// Adds the progress that others have acknowledged to earlier processes of this member.
    pub fn recall(&self, earlier: &Acknowledgements) {
        for (&member_id, &progress) in earlier {
            self.note(member_id, progress);
        }
    }

    /// Returns the progress of one member.
    pub fn by(&self, member_id: MemberId) -> Progress {
        self.members().get(&member_id).copied().unwrap_or_default()
    }

    /// Returns that of all.
    pub fn all(&self) -> Acknowledgements {
        self.members().clone()
    }

    fn members(&self) -> MutexGuard<'_, Acknowledgements> {
        self.0.lock().expect("no holder of this lock panics")
    }
}

#[cfg(test)]
mod tests {
    use quorate_storage::LogPosition;

    use super::*;

    fn progress(term: Term, last: Option<(u64, u64)>) -> Progress {
        let last = last.map(|(term, index)| LogPosition { term, index });
        Progress { term, last }
    }

    #[test]
    fn a_later_term_outweighs_a_longer_log() {
        let growing = [
            progress(Term(0), None),
            progress(Term(2), None),
            progress(Term(2), Some((1, 7))),
            progress(Term(2), Some((2, 3))),
            progress(Term(2), Some((2, 4))),
            progress(Term(3), None),
            progress(Term(3), Some((1, 5))),
        ];
        assert!(growing.is_sorted());
    }

    #[test]
    fn keeps_the_highest_progress() {
        let acknowledged = Acknowledged::default();
        assert_eq!(acknowledged.by(MemberId(1)), Progress::default());
        acknowledged.note(MemberId(1), progress(Term(2), Some((2, 9))));
        acknowledged.note(MemberId(1), progress(Term(2), Some((2, 8))));
        acknowledged.note_term(MemberId(1), Term(2));
        acknowledged.note_term(MemberId(2), Term(5));
        assert_eq!(
            acknowledged.by(MemberId(1)),
            progress(Term(2), Some((2, 9)))
        );
        acknowledged.note_term(MemberId(1), Term(3));
        assert_eq!(acknowledged.by(MemberId(1)), progress(Term(3), None));
    }
}
