//! What a member does at a start, given its flags and what earlier starts have recorded.
//!
//! With `--force-new-cluster`, a member continues without the others, in a new lineage. The flag may stay in
//! the configuration of a service. It must not remove members that were added later, so it has an effect only
//! once, until the member was started without it.

use std::collections::BTreeSet;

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

/// Why an earlier start or run has barred a data directory. If there are several reasons, the first one here counts.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Bar {
    /// The member was removed from its cluster.
    Removed,
    /// Another member has refused the directory for this reason.
    Refused(String),
    /// A member that was started with `--force-new-cluster` has removed this one, which may have writes that it lacks.
    LeftBehind,
    /// The member has noticed in this way that it has diverged from its cluster.
    Diverged(String),
    /// The member has founded a second cluster, and has [given way](lineage::gives_way) to the first.
    Displaced,
}

/// What `--force-new-cluster` has done at earlier starts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Force {
    /// The last start was without the flag.
    #[default]
    Unused,
    /// A start with the flag has stored its origin, but has not finished.
    Interrupted,
    /// The last start was with the flag.
    Used,
}

/// What the identity file says about earlier starts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Record {
    /// The reasons against the directory.
    pub bars: BTreeSet<Bar>,
    /// The state of the flag.
    pub force: Force,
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
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// It has left its lineage, but may not have removed the other members yet.
    ForceInterrupted,
    /// `--force-new-cluster` is set, but the stored data does not list this member.
    NothingToForce,
    /// Its directory is barred.
    Barred(Bar),
}

impl Record {
    /// Decides whether the directory may start, with or without `--force-new-cluster`.
    ///
    /// # Errors
    /// The member must stop.
    pub fn may_start(&self, has_flag: bool) -> Result<Step, Refusal> {
        match (self.bars.first(), self.force, has_flag) {
            (Some(bar @ (Bar::Removed | Bar::Refused(_))), ..) => Err(Refusal::Barred(bar.clone())),
            (_, Force::Interrupted, true) => Ok(Step::Leave),
            (_, Force::Unused, true) => Ok(Step::LeaveUnlessAnswered),
            (None | Some(Bar::Displaced), Force::Interrupted, false) => {
                Err(Refusal::ForceInterrupted)
            }
            (Some(bar), ..) => Err(Refusal::Barred(bar.clone())),
            (None, ..) => Ok(Step::Stay),
        }
    }

    /// How the member has noticed that it has diverged, if it has.
    pub fn divergence(&self) -> Option<&str> {
        self.bars.iter().find_map(|bar| match bar {
            Bar::Diverged(cause) => Some(cause.as_str()),
            _ => None,
        })
    }
}

impl Step {
    /// As in etcd, the flag does not keep an empty member from founding a cluster.
    #[must_use]
    pub fn with_members_from(self, source: Source) -> Self {
        if source == Source::Founded {
            Self::Stay
        } else {
            self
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

    /// The outcome of a start, by the first of the directory's bars, the state of the flag, and whether it is set.
    const STARTS: &str = "
        bar        unused     unused,flag  used       used,flag  interrupted  interrupted,flag
        none       stay       ask          stay       stay       interrupted  leave
        displaced  displaced  ask          displaced  displaced  interrupted  leave
        diverged   diverged   ask          diverged   diverged   diverged     leave
        behind     behind     ask          behind     behind     behind       leave
        refused    refused    refused      refused    refused    refused      refused
        removed    removed    removed      removed    removed    removed      removed";

    fn bar(name: &str) -> Option<Bar> {
        match name {
            "displaced" => Some(Bar::Displaced),
            "diverged" => Some(Bar::Diverged("cause".to_owned())),
            "behind" => Some(Bar::LeftBehind),
            "refused" => Some(Bar::Refused("reason".to_owned())),
            "removed" => Some(Bar::Removed),
            _ => None,
        }
    }

    #[test]
    fn every_directory_starts_or_is_refused_as_in_the_table() {
        let rows: Vec<Vec<&str>> = (STARTS.lines().skip(2))
            .map(|row| row.split_whitespace().collect())
            .collect();
        let forces = [Force::Unused, Force::Used, Force::Interrupted];
        let columns = forces.map(|force| [(force, false), (force, true)]).concat();
        // Each subset of the five bars. The last row of a subset has its outcomes.
        for subset in 0..32_usize {
            let chosen =
                (rows.iter().enumerate()).filter(|(at, _)| *at == 0 || subset >> (at - 1) & 1 == 1);
            let chosen: Vec<_> = chosen.map(|(_, row)| row).collect();
            let bars: BTreeSet<Bar> = chosen.iter().filter_map(|row| bar(row[0])).collect();
            for (&(force, has_flag), outcome) in columns.iter().zip(&chosen[chosen.len() - 1][1..])
            {
                let expected = match *outcome {
                    "stay" => Ok(Step::Stay),
                    "ask" => Ok(Step::LeaveUnlessAnswered),
                    "leave" => Ok(Step::Leave),
                    "interrupted" => Err(Refusal::ForceInterrupted),
                    name => Err(Refusal::Barred(bar(name).unwrap())),
                };
                let record = Record {
                    bars: bars.clone(),
                    force,
                };
                assert_eq!(
                    record.may_start(has_flag),
                    expected,
                    "{record:?}, flag: {has_flag}"
                );
            }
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
