//! The backups in a store, as their names describe them.
//!
//! ```text
//! 000007_cdf818194e3a8c32_5/000000_2026-01-31T10.15.00Z_4711.db
//! series cluster ID    term sequence time             revision
//!
//! 000007_cdf818194e3a8c32_5/0_8f1c55d0a7be3042.origin
//! ```
//!
//! The second file is empty. It marks the series with the random number in the origin of its cluster. After
//! `--force-new-cluster`, `_` and the previous one follow.

use std::{collections::BTreeSet, fmt, num::ParseIntError, str::FromStr, time::SystemTime};

use crate::{BackupError, Store};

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
    fn name(self) -> String {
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

    fn parse(name: &str) -> Option<Self> {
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

    fn parse(name: &str, bytes: u64) -> Option<Self> {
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

/// What to restore. The default is the newest backup.
#[derive(Clone, Copy, Debug, Default)]
pub struct Selection {
    /// Only this backup, or those of this series.
    pub id: Option<BackupId>,
    /// Only backups up to this time.
    pub time: Option<SystemTime>,
    /// The first backup that contains this revision.
    pub revision: Option<i64>,
}

impl Selection {
    fn allows(&self, backup: &Backup) -> bool {
        let is_named = |id: BackupId| {
            id.series == backup.series.number && id.sequence.is_none_or(|it| it == backup.sequence)
        };
        self.id.is_none_or(is_named)
            && self.time.is_none_or(|time| backup.time <= time)
            && self
                .revision
                .is_none_or(|revision| backup.revision >= revision)
    }
}

/// All backups in a store, oldest first. Other files are ignored.
#[derive(Clone, Debug)]
pub struct Catalog {
    backups: Vec<Backup>,
    pub(crate) markers: BTreeSet<Marker>,
}

impl Catalog {
    /// Lists a store.
    ///
    /// # Errors
    /// [`BackupError::Store`].
    pub async fn read(store: &dyn Store) -> Result<Self, BackupError> {
        let files = store.list().await?;
        let mut backups: Vec<_> = files
            .iter()
            .filter_map(|(name, bytes)| Backup::parse(name, *bytes))
            .collect();
        backups.sort_unstable();
        let markers = files.iter().filter_map(|it| Marker::parse(&it.0)).collect();
        Ok(Self { backups, markers })
    }

    /// All backups.
    pub fn backups(&self) -> &[Backup] {
        &self.backups
    }

    /// The origins that a series is marked with. One of release 0.2.0 or earlier has none. It can have two if two
    /// clusters tried to begin it at once.
    pub fn origins(&self, series: Series) -> impl Iterator<Item = u64> {
        self.markers_of(series).map(|it| it.origin)
    }

    fn markers_of(&self, series: Series) -> impl Iterator<Item = &Marker> {
        let first = Marker {
            series,
            origin: 0,
            forced_from: None,
        };
        self.markers
            .range(first..)
            .take_while(move |it| it.series == series)
    }

    /// Whether the origin of these series, newest first, changes only where a forced cluster has succeeded its source.
    fn is_one_history(&self, series: &[&[Backup]]) -> bool {
        let marked = series
            .iter()
            .flat_map(|files| self.markers_of(files[0].series).map(move |it| (it, files)));
        marked.is_sorted_by(|(new, new_files), (old, old_files)| {
            let has_ended = old_files.iter().all(|it| it.time <= new_files[0].time);
            new.origin == old.origin || (new.forced_from == Some(old.origin) && has_ended)
        })
    }

    /// The highest number of a series, even of one that has no backup.
    pub(crate) fn last_number(&self) -> u64 {
        let marked = self.markers.last().map(|it| it.series.number);
        marked
            .max(self.backups.last().map(|it| it.series.number))
            .unwrap_or(0)
    }

    /// The backups of each series. None is empty.
    pub fn series(&self) -> impl DoubleEndedIterator<Item = &[Backup]> {
        self.backups.chunk_by(|a, b| a.series == b.series)
    }

    /// Returns the selected backup, after the earlier ones of its series.
    ///
    /// # Errors
    /// [`BackupError::NotFound`], [`BackupError::SeveralClusters`] and [`BackupError::SeveralOrigins`].
    pub fn select(&self, selection: &Selection) -> Result<&[Backup], BackupError> {
        let allows = |backup: &Backup| selection.allows(backup);
        let candidates = self.series().rev().filter_map(|series| {
            let last = match selection.revision {
                Some(_) => series.iter().position(allows)?,
                None => series.iter().rposition(allows)?,
            };
            Some(&series[..=last])
        });
        let candidates: Vec<&[Backup]> = candidates.collect();
        let oldest = *candidates.last().ok_or(BackupError::NotFound)?;
        let cluster = |series: &[Backup]| series[0].series.cluster_id;
        if candidates.iter().any(|it| cluster(it) != cluster(oldest)) {
            return Err(BackupError::SeveralClusters);
        }
        if candidates.len() > 1 && !self.is_one_history(&candidates) {
            return Err(BackupError::SeveralOrigins);
        }
        let Some(revision) = selection.revision else {
            return Ok(self.with_newest_data(&candidates));
        };
        // A series that began after the revision contains it only if it was not compacted then.
        let began_before = candidates
            .into_iter()
            .find(|series| series[0].revision <= revision);
        Ok(began_before.unwrap_or(oldest))
    }

    /// Returns the series with the highest revision among those that share the origin of `series[0]`, the latest one.
    /// A replaced leader can extend its series while its successor uploads the next one.
    fn with_newest_data<'a>(&self, series: &[&'a [Backup]]) -> &'a [Backup] {
        let origin = |files: &[Backup]| self.origins(files[0].series).next();
        let newest = origin(series[0]);
        series
            .iter()
            .rev()
            .filter(|files| newest.is_some() && origin(files) == newest)
            .max_by_key(|files| files.last().map(|it| it.revision))
            .unwrap_or(&series[0])
    }
}
