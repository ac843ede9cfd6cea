//! Feature gates of etcd (docs/etcd/server.md §2.1). One that controls a part which does not exist here gives a
//! warning.

use std::collections::BTreeMap;

use super::{
    go,
    unneeded::{DEFRAGMENTS_ASIDE, LEASES, NO_BBOLT},
};

/// A feature gate of etcd 3.6 or later.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Gate {
    /// Its name in `--feature-gates`.
    pub name: &'static str,
    /// Its stage, which also determines its default.
    pub stage: Stage,
    /// Why it has no effect, unless it has one.
    unneeded: Option<&'static str>,
}

/// How mature etcd considers a feature.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// Off by default.
    Alpha,
    /// On by default.
    Beta,
}

pub(crate) const COMPACT_HASH_CHECK: Gate = Gate::alpha("CompactHashCheck");
pub(crate) const INITIAL_CORRUPT_CHECK: Gate = Gate::alpha("InitialCorruptCheck");
pub(crate) const SET_MEMBER_LOCAL_ADDR: Gate = Gate::alpha("SetMemberLocalAddr");

/// These set all gates of their stage that are not listed themselves.
const ALL_ALPHA: Gate = Gate::alpha("AllAlpha");
const ALL_BETA: Gate = Gate::beta("AllBeta");

const GATES: [Gate; 12] = [
    ALL_ALPHA,
    ALL_BETA,
    COMPACT_HASH_CHECK,
    Gate::beta("FastLeaseKeepAlive").unneeded("a keep-alive is always confirmed by a majority"),
    INITIAL_CORRUPT_CHECK,
    Gate::alpha("LeaseCheckpoint").unneeded(LEASES),
    Gate::alpha("LeaseCheckpointPersist").unneeded(LEASES),
    Gate::beta("NonBlockingDefrag").unneeded(DEFRAGMENTS_ASIDE),
    Gate::alpha("PriorityRequest").unneeded("all requests of clients have the same priority"),
    SET_MEMBER_LOCAL_ADDR,
    Gate::alpha("StopGRPCServiceOnDefrag").unneeded(DEFRAGMENTS_ASIDE),
    Gate::beta("TxnModeWriteWithSharedBuffer").unneeded(NO_BBOLT),
];

impl Gate {
    const fn alpha(name: &'static str) -> Self {
        Self {
            name,
            stage: Stage::Alpha,
            unneeded: None,
        }
    }

    const fn beta(name: &'static str) -> Self {
        Self {
            stage: Stage::Beta,
            ..Self::alpha(name)
        }
    }

    const fn unneeded(self, reason: &'static str) -> Self {
        Self {
            unneeded: Some(reason),
            ..self
        }
    }

    fn is_on_by_default(self) -> bool {
        self.stage == Stage::Beta && self != ALL_BETA
    }
}

/// The gates that are set, by name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FeatureGates(BTreeMap<&'static str, bool>);

/// Reason why a list of feature gates is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum GateError {
    #[error("missing bool value for {0:?}; write each gate as NAME=true or NAME=false")]
    NoValue(String),
    #[error("unrecognized feature gate: {0}")]
    Unknown(String),
    #[error("invalid value of {0}; write true or false")]
    Value(&'static str),
}

impl FeatureGates {
    /// Parses `NAME=BOOL,NAME=BOOL`, with or without spaces.
    pub(super) fn parse(text: &str) -> Result<Self, GateError> {
        let parse = |item: &str| {
            let (name, value) = item
                .split_once('=')
                .ok_or_else(|| GateError::NoValue(item.trim().to_owned()))?;
            let gate = GATES.iter().find(|gate| gate.name == name.trim());
            let gate = gate.ok_or_else(|| GateError::Unknown(name.trim().to_owned()))?;
            let value = go::boolean(value.trim()).ok_or(GateError::Value(gate.name))?;
            Ok((gate.name, value))
        };
        let items = text.split(',').filter(|item| !item.is_empty());
        items.map(parse).collect::<Result<_, _>>().map(Self)
    }

    /// Combines the values of a repeated flag, as etcd does. For each gate, the last value counts.
    pub(super) fn merged(lists: &[Self]) -> Self {
        Self(lists.iter().flat_map(|list| list.0.clone()).collect())
    }

    pub(crate) fn is_enabled(&self, gate: Gate) -> bool {
        let all = match gate.stage {
            Stage::Alpha => ALL_ALPHA,
            Stage::Beta => ALL_BETA,
        };
        let set = self.0.get(gate.name).or_else(|| self.0.get(all.name));
        set.copied().unwrap_or_else(|| gate.is_on_by_default())
    }

    /// Returns all gates, and whether each is enabled.
    pub fn all(&self) -> impl Iterator<Item = (Gate, bool)> {
        GATES.into_iter().map(|gate| (gate, self.is_enabled(gate)))
    }

    /// Returns a message for each gate that has another value than by default, and no effect.
    pub(super) fn notes(&self) -> impl Iterator<Item = String> {
        let changed = self
            .all()
            .filter(|(gate, is_on)| *is_on != gate.is_on_by_default());
        changed.filter_map(|(Gate { name, unneeded, .. }, is_on)| {
            Some(format!(
                "the feature gate {name}={is_on} has no effect: {}",
                unneeded?
            ))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn gates(text: &str) -> FeatureGates {
        FeatureGates::parse(text).unwrap()
    }

    #[test]
    fn a_gate_has_its_own_value_or_that_of_its_stage() {
        for (text, expected) in [
            ("", false),
            ("AllBeta=false,InitialCorruptCheck=True,", true),
            ("LeaseCheckpoint=1, InitialCorruptCheck = t", true),
            ("InitialCorruptCheck=true,InitialCorruptCheck=0", false),
            ("NonBlockingDefrag=false,InitialCorruptCheck=true", true),
            ("AllAlpha=true", true),
            ("InitialCorruptCheck=false,AllAlpha=true", false),
        ] {
            assert_eq!(
                gates(text).is_enabled(INITIAL_CORRUPT_CHECK),
                expected,
                "{text}"
            );
        }
    }

    #[test]
    fn unknown_gates_and_values_are_refused() {
        let refused = |text| FeatureGates::parse(text).unwrap_err().to_string();
        assert_eq!(refused("Fast=true"), "unrecognized feature gate: Fast");
        assert!(refused("AllBeta").starts_with("missing bool value for \"AllBeta\""));
        assert!(refused("AllBeta=maybe").starts_with("invalid value of AllBeta; "));
    }

    #[test]
    fn each_gate_acts_or_gives_a_warning() {
        let notes = |text| gates(text).notes().collect::<Vec<_>>();
        assert_eq!(
            notes("LeaseCheckpoint=false,CompactHashCheck=true"),
            [""; 0]
        );
        assert_eq!(
            notes("TxnModeWriteWithSharedBuffer=false"),
            [
                "the feature gate TxnModeWriteWithSharedBuffer=false has no effect: there is no bbolt database"
            ]
        );
        let acting = [
            ALL_ALPHA,
            ALL_BETA,
            COMPACT_HASH_CHECK,
            INITIAL_CORRUPT_CHECK,
            SET_MEMBER_LOCAL_ADDR,
        ];
        assert_eq!(
            notes("AllAlpha=true,AllBeta=false").len(),
            GATES.len() - acting.len()
        );
    }
}
