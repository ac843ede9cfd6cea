//! The types of the fields of faults.

use serde::{Deserialize, Serialize};

/// One side of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Side {
    /// The member that has dialed.
    Caller,
    /// The member that has accepted.
    Callee,
}

/// A change of the members of the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum MemberStep {
    /// Add a spare member, and start it.
    Add,
    /// Add a spare member as a learner, and start it.
    AddLearner,
    /// Make a learner a voter.
    Promote,
    /// Remove a member, which must stop then.
    Remove,
}

/// An alarm, with the name that etcd uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum AlarmName {
    /// A member is out of space: writes that need space are refused.
    NoSpace,
    /// A member's data is damaged: no key may change.
    Corrupt,
}

/// Returns the pairs of members that do not reach each other in a ring of this order.
pub fn ring_gaps(order: &[u64]) -> Vec<(u64, u64)> {
    let last = order.len().saturating_sub(1);
    let mut gaps = Vec::new();
    for (at, a) in order.iter().enumerate() {
        for (beyond, b) in order.iter().enumerate().skip(at + 2) {
            let closes_the_ring = at == 0 && beyond == last && last > 2;
            if !closes_the_ring {
                gaps.push((*a, *b));
            }
        }
    }
    gaps
}

#[cfg(test)]
mod tests {
    use super::ring_gaps;

    #[test]
    fn members_of_a_ring_have_two_neighbours() {
        assert_eq!(ring_gaps(&[2, 1, 3]), [(2, 3)], "a chain");
        assert_eq!(ring_gaps(&[1, 2, 3, 4]), [(1, 3), (2, 4)]);
        let gaps = ring_gaps(&[4, 1, 5, 2, 3]);
        assert_eq!(gaps, [(4, 5), (4, 2), (1, 2), (1, 3), (5, 3)]);
        for member in 1..=5 {
            let apart = gaps.iter().filter(|gap| gap.0 == member || gap.1 == member);
            assert_eq!(apart.count(), 2, "n{member} reaches the two others");
        }
        assert_eq!(ring_gaps(&[1, 2]), []);
    }
}

/// A kind of file in a data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FileKind {
    /// Segments of the log.
    Log,
    /// Files of large values.
    Values,
    /// Checkpoints.
    Checkpoints,
}
