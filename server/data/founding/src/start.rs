//! What a member does at a start, given its flags and what earlier starts have recorded.
//!
//! With `--force-new-cluster`, a member continues without the others, in a new lineage. The flag may stay in
//! the configuration of a service. It must not remove members that were added later, so it has an effect only
//! once, until the member was started without it.

use quorate_core::members::{MemberChange, Members};
use quorate_ids::{DirectoryId, MemberId};

use crate::{InitialData, OriginState, introduction::Answer, lineage};

/// What has determined the members of the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Source {
    /// The flags list them as the founders of a cluster.
    Founded,
    /// A running cluster with this origin has listed them. This member has no data yet.
    Joined(OriginState),
    /// They are those of the cluster of etcd that was taken over. This member has no data yet.
    TakenOver,
    /// They are in the data directory.
    Stored,
    /// This member has removed all others from an existing cluster.
    Forced,
}

impl Source {
    /// Whether the member may form a cluster with the others.
    pub fn may_found(self) -> bool {
        !matches!(self, Self::Joined(_))
    }

    /// Whether a member with an empty log writes the founding entry.
    pub fn writes_founding_entry(self, origin_state: OriginState, founders_count: usize) -> bool {
        self == Self::Founded && lineage::began_empty(origin_state, founders_count)
    }
}

/// The flag, and what the identity file says about earlier starts.
#[derive(Clone, Copy, Debug, Default)]
pub struct Start {
    /// Whether `--force-new-cluster` is set.
    pub has_flag: bool,
    /// Whether it was set at the last start.
    pub was_forced: bool,
    /// Whether such a start has stored its origin, but has not finished.
    pub is_forcing: bool,
    /// Whether the member has [given way](lineage::gives_way) to another cluster.
    pub is_displaced: bool,
}

/// What a member does before it starts Raft.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// It keeps its cluster.
    Stay,
    /// It introduces itself to the others, and is refused if one of them answers. Otherwise it leaves.
    LeaveUnlessAnswered,
    /// It stores a [new origin](lineage::forced), unless an interrupted start has done so. Only when that is
    /// durable does it remove the others: that entry must never be in the old lineage.
    Leave,
}

/// Why a member does not start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// It has left its lineage, but may not have removed the other members yet.
    ForceInterrupted,
    /// `--force-new-cluster` is set, but the stored data does not list this member.
    NothingToForce,
    /// It has founded a second cluster.
    Displaced,
}

impl Start {
    /// Whether the flag has an effect.
    pub fn is_forced(self) -> bool {
        self.has_flag && !self.was_forced
    }

    /// Decides for a member whose cluster comes from this `source`.
    ///
    /// # Errors
    /// The member must stop.
    pub fn next(self, source: Source) -> Result<Step, Refusal> {
        // As in etcd, the flag does not keep an empty member from founding a cluster.
        let may_leave = self.has_flag && source != Source::Founded;
        if may_leave && self.is_forcing {
            Ok(Step::Leave)
        } else if may_leave && self.is_forced() {
            Ok(Step::LeaveUnlessAnswered)
        } else if self.is_forcing && !self.has_flag {
            Err(Refusal::ForceInterrupted)
        } else if self.is_displaced {
            Err(Refusal::Displaced)
        } else {
            Ok(Step::Stay)
        }
    }
}

/// Returns the members after the one with this ID has left the others.
///
/// # Errors
/// Its own data does not list it.
pub fn alone(members: &Members, source: Source, id: MemberId) -> Result<Members, Refusal> {
    let alone = members.with(&MemberChange::RemoveOthers { id: id.get() });
    let alone = alone.ok().filter(|_| source == Source::Stored);
    alone.ok_or(Refusal::NothingToForce)
}

/// How the data of etcd becomes the first state of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Beginning {
    /// The member goes on alone, [if it may](crate::takeover::may_force).
    Forced,
    /// All founders were restored from one snapshot, so there is no log to choose. The terms begin again.
    Restored,
    /// The member carries out all steps of the [takeover](crate::takeover).
    Takeover,
    /// An earlier start has shut etcd out, so the member goes on with the choice of a log.
    Resumed,
}

impl Beginning {
    /// Decides for a member with or without `--force-new-cluster`. The data `is_restored` if etcd has not run since
    /// `etcdutl snapshot restore`, and `is_fenced` if etcd refuses it.
    pub fn of(has_flag: bool, is_restored: bool, is_fenced: bool) -> Self {
        match (has_flag, is_restored, is_fenced) {
            (true, ..) => Self::Forced,
            (false, true, _) => Self::Restored,
            (false, false, false) => Self::Takeover,
            (false, false, true) => Self::Resumed,
        }
    }
}

/// Returns the origin state of a member with the data of etcd that has `stored` so far. `restored` is the hash
/// of its data if it skips the [takeover](crate::takeover), because it was restored or is forced.
///
/// # Errors
/// An earlier start was forced, and this one is not.
pub fn with_etcd_data(stored: OriginState, restored: Option<u64>) -> Result<OriginState, Refusal> {
    use OriginState::Undecided;
    match (restored, stored) {
        (Some(hash), _) => Ok(Undecided(InitialData::Restored(hash))),
        (None, Undecided(InitialData::Empty)) => Ok(Undecided(InitialData::Etcd)),
        (None, Undecided(InitialData::Restored(_))) => Err(Refusal::ForceInterrupted),
        (None, _) => Ok(stored),
    }
}

/// Why a peer refuses a member that returns with data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Objection {
    /// It has recorded another directory of the member.
    OtherDirectory,
    /// The member has acknowledged more to it than its directory has.
    OlderCopy,
}

/// Judges the answer of a peer to a member that has `found` this progress in its directory.
pub fn objection<P: Ord>(
    directory_id: DirectoryId,
    found: P,
    answer: &Answer,
    acknowledged: P,
) -> Option<Objection> {
    match answer.knows_another_than(directory_id) {
        true => Some(Objection::OtherDirectory),
        false => (found < acknowledged).then_some(Objection::OlderCopy),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_flag_acts_once_and_an_interrupted_start_needs_it_again() {
        use Source::{Founded, Stored};
        for (facts, source, expected) in [
            ("", Stored, Ok(Step::Stay)),
            ("flag", Stored, Ok(Step::LeaveUnlessAnswered)),
            ("flag", Founded, Ok(Step::Stay)),
            ("flag forced", Stored, Ok(Step::Stay)),
            ("flag forcing", Stored, Ok(Step::Leave)),
            ("forcing", Stored, Err(Refusal::ForceInterrupted)),
            ("displaced", Stored, Err(Refusal::Displaced)),
            ("flag displaced", Stored, Ok(Step::LeaveUnlessAnswered)),
            ("flag forced displaced", Stored, Err(Refusal::Displaced)),
        ] {
            let start = Start {
                has_flag: facts.contains("flag"),
                was_forced: facts.contains("forced"),
                is_forcing: facts.contains("forcing"),
                is_displaced: facts.contains("displaced"),
            };
            assert_eq!(start.next(source), expected, "{facts}, {source:?}");
        }
    }

    #[test]
    fn only_forced_and_restored_data_skip_the_takeover() {
        for (facts, expected) in [
            ("", Beginning::Takeover),
            ("fenced", Beginning::Resumed),
            ("restored", Beginning::Restored),
            ("restored fenced", Beginning::Restored),
            ("flag restored", Beginning::Forced),
            ("flag fenced", Beginning::Forced),
        ] {
            let [flag, restored, fenced] =
                ["flag", "restored", "fenced"].map(|it| facts.contains(it));
            assert_eq!(Beginning::of(flag, restored, fenced), expected, "{facts}");
        }
    }

    #[test]
    fn a_forced_member_of_etcd_does_not_return_to_the_takeover() {
        let parse = |text: &str| text.parse::<OriginState>().unwrap();
        for (stored, restored, expected) in [
            ("empty", None, Ok("etcd")),
            ("etcd/1", None, Ok("etcd/1")),
            ("etcd/1", Some(0xa), Ok("restored:a")),
            ("restored:a", None, Err(Refusal::ForceInterrupted)),
        ] {
            let found = with_etcd_data(parse(stored), restored);
            assert_eq!(found, expected.map(parse), "{stored}");
        }
    }
}
