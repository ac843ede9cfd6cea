//! Finds out what each confirmation of a read or a keep-alive rests on, for the `confirmations` oracle.

use std::{
    collections::BTreeMap,
    sync::{Mutex, MutexGuard},
};

use quorate_replication::raft::{Audit, Basis, Confirmation, Moment};

use crate::{history::Told, recorder::Recorder};

/// Observes one process of a member.
pub(super) struct MemberAudit {
    member: u64,
    recorder: Recorder,
    seen: Mutex<Seen>,
}

#[derive(Default)]
struct Seen {
    now: Moment,
    /// When the newest request was sent that a peer has accepted, by peer and term.
    accepted: BTreeMap<(u64, u64), Moment>,
    /// Most confirmations are alike.
    recorded: Vec<Told>,
}

impl MemberAudit {
    pub(super) fn new(member: u64, recorder: Recorder) -> Self {
        let seen = Mutex::default();
        Self {
            member,
            recorder,
            seen,
        }
    }

    fn seen(&self) -> MutexGuard<'_, Seen> {
        self.seen.lock().expect("lock is not poisoned")
    }
}

impl Audit for MemberAudit {
    fn moment(&self) -> Moment {
        let mut seen = self.seen();
        seen.now += 1;
        seen.now
    }

    fn accepted(&self, peer_id: u64, term: u64, sent: Moment) {
        let mut seen = self.seen();
        let newest = seen.accepted.entry((peer_id, term)).or_default();
        *newest = sent.max(*newest);
    }

    fn confirmed(&self, confirmation: &Confirmation, basis: Basis) {
        let mut seen = self.seen();
        let told = match basis {
            Basis::Alone => count_witnesses(confirmation, |_| false),
            Basis::Leads { term, asker } => count_witnesses(confirmation, |id| {
                asker == Some((id, term))
                    || seen.accepted.get(&(id, term)) > Some(&confirmation.began)
            }),
            Basis::Asked { sent } => Told::Relies {
                is_later: sent > confirmation.began,
            },
        };
        if !seen.recorded.contains(&told) {
            seen.recorded.push(told.clone());
            self.recorder.told(self.member, told);
        }
    }
}

/// Counts the member itself, and the peers that are witnesses. If the voters have changed meanwhile,
/// uses the old or the new voters, whichever have the larger share of witnesses.
fn count_witnesses(confirmation: &Confirmation, is_witness: impl Fn(u64) -> bool) -> Told {
    let counts = |id: &&u64| **id == confirmation.member_id || is_witness(**id);
    let count = |voters: &Vec<u64>| {
        let witnesses = voters.iter().filter(counts).count();
        (witnesses as u64, voters.len() as u64)
    };
    let [before, after] = confirmation.voters.each_ref().map(count);
    let is_larger = before.0 * after.1 > after.0 * before.1;
    let (witnesses, voters) = if is_larger { before } else { after };
    Told::Confirms { witnesses, voters }
}
