//! Feature gates of etcd. Most of them control parts of etcd that do not exist here, so they are
//! validated and then ignored. This keeps existing configurations working.

use std::str::ParseBoolError;

/// The feature gates of etcd 3.6 and 3.7 (`docs/etcd/server.md §2.1`).
const GATES: &[&str] = &[
    "AllAlpha",
    "AllBeta",
    "CompactHashCheck",
    "FastLeaseKeepAlive",
    "InitialCorruptCheck",
    "LeaseCheckpoint",
    "LeaseCheckpointPersist",
    "PriorityRequest",
    "SetMemberLocalAddr",
    "StopGRPCServiceOnDefrag",
    "TxnModeWriteWithSharedBuffer",
];

/// Enables all alpha features that are not listed themselves.
const ALL_ALPHA: &str = "AllAlpha";

/// Reason why a list of feature gates is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum GateError {
    #[error("missing bool value for {0:?}; write each gate as NAME=true or NAME=false")]
    NoValue(String),
    #[error("unrecognized feature gate: {0}")]
    Unknown(String),
    #[error("invalid value of {0}: {1}")]
    Value(String, ParseBoolError),
}

/// Validates a list of the form `NAME=BOOL,NAME=BOOL` and returns it unchanged.
pub(super) fn check(text: &str) -> Result<String, GateError> {
    for gate in text.split(',').filter(|gate| !gate.is_empty()) {
        let (name, value) = gate
            .split_once('=')
            .ok_or_else(|| GateError::NoValue(gate.to_owned()))?;
        if !GATES.contains(&name) {
            return Err(GateError::Unknown(name.to_owned()));
        }
        let value = value.to_lowercase().parse::<bool>();
        value.map_err(|error| GateError::Value(name.to_owned(), error))?;
    }
    Ok(text.to_owned())
}

/// Whether a valid list enables an alpha feature.
pub(crate) fn is_enabled(list: &str, gate: &str) -> bool {
    let value = |gate| {
        let values = list.rsplit(',').filter_map(|item| item.split_once('='));
        let mut values = values.filter(|(name, _)| *name == gate);
        let (_, value) = values.next()?;
        Some(value.eq_ignore_ascii_case("true"))
    };
    value(gate).or_else(|| value(ALL_ALPHA)).unwrap_or(false)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_only_known_feature_gates() {
        for text in [
            "",
            "InitialCorruptCheck=true",
            "AllBeta=False,LeaseCheckpoint=true,",
        ] {
            assert_eq!(check(text).as_deref(), Ok(text));
        }
        let refused = |text| check(text).unwrap_err().to_string();
        assert_eq!(refused("Fast=true"), "unrecognized feature gate: Fast");
        assert!(refused("AllBeta").starts_with("missing bool value for \"AllBeta\""));
        assert!(is_enabled(
            "AllBeta=false,InitialCorruptCheck=True",
            "InitialCorruptCheck"
        ));
        assert!(is_enabled("AllAlpha=true", "InitialCorruptCheck"));
        assert!(!is_enabled(
            "AllAlpha=true,InitialCorruptCheck=false",
            "InitialCorruptCheck"
        ));
        assert!(!is_enabled("", "InitialCorruptCheck"));
        assert!(refused("AllBeta=maybe").starts_with("invalid value of AllBeta: "));
    }
}
