//! Finds the moment from which acknowledged writes may be lost: a member takes part with a directory that lacks a
//! vote or an entry that it had.
//!
//! A directory is *in doubt* if it was set back, or if a segment of its log gets a sector of zeros or two flipped
//! bits after a power failure. Both can look like a write that was interrupted. That does no harm if the member is
//! refused, or still has its [`Progress`].

use std::collections::{BTreeMap, BTreeSet};

use crate::history::{DiskFault, History, Incident, ProcessEvent, Progress, Told, What};

/// Returns the history before that moment, as one that need not recover.
pub(super) fn before_loss(history: &History) -> Option<History> {
    let (records, loss) = (history.records(), first_loss(history)?);
    let mut before = History::new();
    for record in &records[..loss] {
        before.push(record.at_ns, record.what.clone());
    }
    before.push(records[loss].at_ns, What::Abandoned);
    Some(before)
}

/// Returns the record of that moment.
pub(super) fn first_loss(history: &History) -> Option<usize> {
    doubts(history)
        .filter_map(|it| it.is_used.then_some(it.since))
        .min()
}

/// Whether a directory may lack data, even if its member was refused. The operator can still use it.
pub(super) fn has_doubt(history: &History) -> bool {
    doubts(history).next().is_some()
}

/// A directory in doubt.
struct Doubt {
    /// The record of the fault, or of the last start before its first use.
    since: usize,
    is_used: bool,
}

/// What has happened to a directory since its member last took part.
#[derive(Default)]
struct Directory<'a> {
    /// That of the member when it was stopped, if it is known.
    progress: Option<Progress>,
    has_lost_power: bool,
    is_garbled: bool,
    /// The segments with a flipped bit.
    flipped: BTreeSet<&'a str>,
    doubt: Option<Doubt>,
}

fn doubts(history: &History) -> impl Iterator<Item = Doubt> {
    let (mut directories, mut doubts) = (BTreeMap::<u64, Directory<'_>>::new(), Vec::new());
    for (record, entry) in history.records().iter().enumerate() {
        if let What::Told { member, .. }
        | What::Started { member }
        | What::Applied { member, .. }
        | What::Fault(Incident::Process { member, .. } | Incident::DiskBreaks { member, .. }) =
            entry.what
        {
            doubts.extend(
                directories
                    .entry(member)
                    .or_default()
                    .note(&entry.what, record),
            );
        }
    }
    doubts
        .into_iter()
        .chain(directories.into_values().filter_map(|it| it.doubt))
}

impl<'a> Directory<'a> {
    /// Returns the doubt if the member now takes part in spite of it.
    fn note(&mut self, what: &'a What, record: usize) -> Option<Doubt> {
        match (what, &mut self.doubt) {
            (What::Fault(incident), _) => self.note_fault(incident, record),
            (What::Started { .. }, Some(doubt)) if !doubt.is_used => doubt.since = record,
            (What::Applied { .. }, Some(doubt)) => doubt.is_used = true,
            (What::Told { told, .. }, _) => {
                let progress = match told {
                    Told::Progress(progress) => Some(*progress),
                    Told::Raft(_) => None,
                    _ => return None,
                };
                let before = std::mem::take(self);
                self.progress = progress;
                let is_whole = progress.is_some() && progress == before.progress;
                let since = before.doubt.filter(|_| !is_whole)?.since;
                return Some(Doubt {
                    since,
                    is_used: true,
                });
            }
            _ => {}
        }
        None
    }

    fn note_fault(&mut self, incident: &'a Incident, record: usize) {
        use DiskFault::{IsSetBack, Rots, SyncFails, WriteFails};
        use ProcessEvent::{Fails, LosesPower, LosesPowerAt};
        self.is_garbled |= may_set_back(incident);
        match incident {
            Incident::Process {
                event: LosesPower | LosesPowerAt(_) | Fails,
                ..
            }
            | Incident::DiskBreaks {
                fault: SyncFails | WriteFails | IsSetBack,
                ..
            } => self.has_lost_power = true,
            Incident::DiskBreaks {
                fault: Rots { file, .. },
                ..
            } if file.contains("log-") => {
                self.is_garbled |= !self.flipped.insert(file);
            }
            _ => {}
        }
        if self.has_lost_power && self.is_garbled {
            self.doubt.get_or_insert(Doubt {
                since: record,
                is_used: false,
            });
        }
    }
}

pub(super) fn may_set_back(incident: &Incident) -> bool {
    match incident {
        Incident::DiskBreaks {
            fault: DiskFault::IsZeroed { file, .. },
            ..
        } => file.contains("log-"),
        Incident::DiskBreaks { fault, .. } => *fault == DiskFault::IsSetBack,
        _ => false,
    }
}
