//! The cluster version (docs/etcd/membership.md §7).

use std::{fmt, str::FromStr};

/// What all members of a cluster support, or a single member.
///
/// `major` and `minor` are the version of etcd whose API the first release provided. `patch` counts the
/// additions to the log and to checkpoints since then. What a member reports to clients is independent of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Version {
    /// Major version of the API.
    pub major: u32,
    /// Minor version of the API.
    pub minor: u32,
    /// Number of additions to the format.
    pub patch: u32,
}

/// A text that is not a version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("not a version")]
pub struct NotAVersion;

impl Version {
    /// The version of a cluster's initial state. Each founder computes that state alone, so it cannot change.
    pub const INITIAL: Self = Self::new(3, 5, 1);

    /// The entry that first sets this version, or a later one, fixes
    /// [`View::origin_nonce`](crate::View::origin_nonce).
    pub const ORIGINS: Self = Self::new(3, 5, 3);

    /// The entry that first sets this version, or a later one, begins the hash of all applied entries, which members
    /// compare.
    pub const RUNNING_HASH: Self = Self::new(3, 5, 7);

    /// Adds [`Command::Quota`](crate::Command::Quota), and checkpoints have [quotas](crate::quota).
    pub const QUOTAS: Self = Self::new(3, 5, 9);

    /// Adds the [raise of the revision](crate::raise). The descriptions of checkpoints have the edges of terms.
    pub const RAISES: Self = Self::new(3, 5, 10);

    /// The version of the previous release, which every member supports. A cluster gets it without asking its members.
    pub const BASE: Self = Self::QUOTAS;

    /// The newest version that this code supports.
    ///
    /// To add to the log or to checkpoints, add a constant for a new version, and write the addition
    /// only after the cluster has that version; see [`Command::since`](crate::Command::since).
    pub const LATEST: Self = Self::RAISES;

    const fn new(major: u32, minor: u32, patch: u32) -> Self {
        Self {
            major,
            minor,
            patch,
        }
    }

    /// Whether a cluster of this version can be downgraded to `target`: by one minor version.
    pub(crate) fn can_downgrade_to(self, target: Self) -> bool {
        self.major == target.major && self.minor.checked_sub(1) == Some(target.minor)
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.{}", self.major, self.minor, self.patch)
    }
}

/// Parses the output of [`Display`](fmt::Display), and no other text.
impl FromStr for Version {
    type Err = NotAVersion;

    fn from_str(text: &str) -> Result<Self, NotAVersion> {
        let numbers = text.split('.').map(|number| number.parse().ok());
        let numbers: Option<Vec<u32>> = numbers.collect();
        match numbers.as_deref() {
            Some(&[major, minor, patch]) => {
                let version = Self::new(major, minor, patch);
                let is_canonical = version.to_string() == text;
                is_canonical.then_some(version).ok_or(NotAVersion)
            }
            _ => Err(NotAVersion),
        }
    }
}

/// Why a downgrade was not started or cancelled.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, thiserror::Error)]
pub enum DowngradeError {
    /// The target is not the previous minor version.
    #[error("invalid downgrade target version")]
    InvalidTarget,
    /// A downgrade is in progress.
    #[error("cluster has a downgrade job in progress")]
    InProgress,
    /// There is no downgrade to cancel.
    #[error("no inflight downgrade job")]
    NotInProgress,
    /// The cluster has no version yet.
    #[error("cluster version not found during downgrade")]
    NoClusterVersion,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_displayed_text_is_parsed() {
        assert_eq!("3.5.1".parse(), Ok(Version::INITIAL));
        for text in [
            "", "3", "3.5", "3.5.0.0", "3.5.x", "03.5.0", "+3.5.0", " 3.5.0",
        ] {
            assert_eq!(text.parse::<Version>(), Err(NotAVersion), "{text:?}");
        }
    }
}
