//! The names of the files in a store.
//!
//! ```text
//! 000007_cdf818194e3a8c32_5/000000_2026-01-31T10.15.00Z_4711.db
//! series cluster ID    term sequence time             revision
//!
//! 000007_cdf818194e3a8c32_5/0_8f1c55d0a7be3042.origin
//! ```
//!
//! The second file is empty. It marks the series with the random number in the origin of its cluster. If
//! `--force-new-cluster` has continued all backups of the previous origin, `_` and that origin follow.
//!
//! [`Note`] describes four more empty files. A release that does not know one ignores it.

use std::{fmt, num::ParseIntError, str::FromStr, time::SystemTime};

/// A full backup and the incremental ones after it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Series {
    /// Higher than that of all series that were in the store when this one began.
    pub number: u64,
    /// ID of the cluster.
    pub cluster_id: u64,
    /// Term of the leader that wrote it. Two leaders may choose the same number.
    pub term: u64,
}

impl Series {
    /// Whether a series could have a folder with this name.
    pub fn is_folder(name: &str) -> bool {
        Self::parse(&mut name.split('_')).is_some_and(|it| it.name() == name)
    }

    /// Whether one leader has written both series, in one term.
    pub(crate) fn has_leader_of(self, other: Self) -> bool {
        (self.cluster_id, self.term) == (other.cluster_id, other.term)
    }

    pub(crate) fn name(self) -> String {
        format!("{:06}_{:x}_{}", self.number, self.cluster_id, self.term)
    }

    fn parse<'a>(words: &mut impl Iterator<Item = &'a str>) -> Option<Self> {
        Some(Self {
            number: words.next()?.parse().ok()?,
            cluster_id: u64::from_str_radix(words.next()?, 16).ok()?,
            term: words.next()?.parse().ok()?,
        })
    }
}

/// The file that records the origin of a series. It is written before the backups, and removed after them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Marker {
    pub(crate) series: Series,
    pub(crate) origin: u64,
    pub(crate) forced_from: Option<u64>,
}

impl Marker {
    pub(crate) fn name(self) -> String {
        let (series, origin) = (self.series.name(), self.origin);
        match self.forced_from {
            Some(previous) => format!("{series}/0_{origin:016x}_{previous:016x}.origin"),
            None => format!("{series}/0_{origin:016x}.origin"),
        }
    }

    pub(crate) fn parse(name: &str) -> Option<Self> {
        let mut words = name.strip_suffix(".origin")?.split(['_', '/']);
        let marker = Self {
            series: Series::parse(&mut words)?,
            origin: u64::from_str_radix(words.nth(1)?, 16).ok()?,
            forced_from: words.next().and_then(|it| u64::from_str_radix(it, 16).ok()),
        };
        (marker.name() == name).then_some(marker)
    }
}

/// A file in a store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Backup {
    /// Its series.
    pub series: Series,
    /// Position in the series; 0 for the full backup. There may be gaps.
    pub sequence: u64,
    /// A time at which all of its changes had been made, in whole seconds, by the leader's clock.
    pub time: SystemTime,
    /// The revision of its data.
    pub revision: i64,
    /// Size of the file.
    pub bytes: u64,
}

impl Backup {
    /// Whether the file is a snapshot that needs no other one.
    pub fn is_full(&self) -> bool {
        self.sequence == 0
    }

    /// The short name for operators.
    pub fn id(&self) -> BackupId {
        BackupId {
            series: self.series.number,
            sequence: Some(self.sequence),
        }
    }

    /// The name of the file.
    pub fn name(&self) -> String {
        let series = self.series.name();
        let (sequence, revision) = (self.sequence, self.revision);
        // Some file systems do not allow colons.
        let time = humantime::format_rfc3339_seconds(self.time)
            .to_string()
            .replace(':', ".");
        let extension = if self.is_full() { "db" } else { "incremental" };
        format!("{series}/{sequence:06}_{time}_{revision}.{extension}")
    }

    /// Returns `None` if this is not the name of a backup.
    pub fn parse(name: &str, bytes: u64) -> Option<Self> {
        let mut words = name.rsplit_once('.')?.0.split(['_', '/']);
        let backup = Self {
            series: Series::parse(&mut words)?,
            sequence: words.next()?.parse().ok()?,
            time: humantime::parse_rfc3339(&words.next()?.replace('.', ":")).ok()?,
            revision: words.next()?.parse().ok()?,
            bytes,
        };
        (backup.name() == name).then_some(backup)
    }
}

/// `SERIES.SEQUENCE`, or `SERIES` for the last backup of a series.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BackupId {
    series: u64,
    sequence: Option<u64>,
}

impl BackupId {
    /// Whether this is the ID of the backup, or of its series.
    pub(crate) fn names(self, backup: &Backup) -> bool {
        self.series == backup.series.number && self.sequence.is_none_or(|it| it == backup.sequence)
    }
}

impl FromStr for BackupId {
    type Err = ParseIntError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (series, sequence) = text.split_once('.').unzip();
        Ok(Self {
            series: series.unwrap_or(text).parse()?,
            sequence: sequence.map(str::parse).transpose()?,
        })
    }
}

impl fmt::Display for BackupId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.sequence {
            Some(sequence) => f.pad(&format!("{}.{sequence}", self.series)),
            None => self.series.fmt(f),
        }
    }
}

/// An empty file in which a member records a reason to doubt the newest backup. A restore finds it after the member is gone.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Note {
    /// `OWN/0_RIVAL.conflict`: the two series have the same origin, but different histories.
    Conflict { own: Series, rival: Series },
    /// `OWN/0_ORIGIN.outlived`: the cluster of this series still ran when a later generation or a forced cluster with that
    /// origin had backups.
    Outlived { own: Series, origin: u64 },
    /// The name of a full backup, followed by `.elsewhere`: another member has written it, but not to this store.
    Elsewhere(Backup),
    /// `OWN/0_location.unshared`: the leader of this series knew that other members write to other stores.
    Unshared(Series),
}

impl Note {
    pub(crate) fn name(self) -> String {
        match self {
            Self::Conflict { own, rival } => format!("{}/0_{}.conflict", own.name(), rival.name()),
            Self::Outlived { own, origin } => format!("{}/0_{origin:016x}.outlived", own.name()),
            Self::Elsewhere(backup) => format!("{}.elsewhere", backup.name()),
            Self::Unshared(own) => format!("{}/0_location.unshared", own.name()),
        }
    }

    pub(crate) fn parse(name: &str) -> Option<Self> {
        let (stem, extension) = name.rsplit_once('.')?;
        let mut words = stem.split(['_', '/']);
        let (own, _) = (Series::parse(&mut words)?, words.next());
        let note = match extension {
            "conflict" => Self::Conflict {
                own,
                rival: Series::parse(&mut words)?,
            },
            "outlived" => Self::Outlived {
                own,
                origin: u64::from_str_radix(words.next()?, 16).ok()?,
            },
            "unshared" => Self::Unshared(own),
            _ => Self::Elsewhere(Backup::parse(stem, 0)?),
        };
        (note.name() == name).then_some(note)
    }

    /// The series in whose folder the file is.
    pub(crate) fn folder(self) -> Series {
        match self {
            Self::Conflict { own, .. } | Self::Outlived { own, .. } | Self::Unshared(own) => own,
            Self::Elsewhere(backup) => backup.series,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_names_of_notes_stay() {
        for name in [
            "000008_cd_5/0_000007_cd_6.conflict",
            "000008_cd_5/0_8f1c55d0a7be3042.outlived",
            "000008_cd_5/0_location.unshared",
            "000001_cd_5/000000_2026-01-31T10.15.00Z_4711.db.elsewhere",
        ] {
            assert_eq!(Note::parse(name).map(Note::name).as_deref(), Some(name));
            assert!(Backup::parse(name, 0).is_none() && Marker::parse(name).is_none());
        }
    }
}
