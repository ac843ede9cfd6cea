//! Checks the promises of [`quorate_founding::generation`]. It excuses nothing.
//!
//! * A generation is recorded or entered only after all members have run with its flag. So the earlier flags work
//!   until then.
//! * No member enters a generation below the one on its volume.
//! * When a member has entered a generation, all volumes have recorded it, and no member serves an earlier one.
//! * A generation has one cluster, which keeps every write that it has acknowledged, also through a rollback.
//! * A generation that begins with a survivor has every write of the earlier one, unless the operator accepts a loss.
//! * A member halts only because a later generation has begun.
//! * In the end, every member serves reads and writes.

use std::collections::{BTreeMap, BTreeSet};

use super::{Finding, seconds};
use crate::history::{GenerationEvent, History, Incident, ProcessEvent, Told, What};

/// Part of the reason why a member halts after a later generation has begun.
const SUPERSEDED: &str = "has begun, so older data is kept";

pub(super) fn check(history: &History) -> Result<(), Finding> {
    let events = history
        .reports()
        .filter(|it| matches!(it.3, Told::Generation(_)));
    let mut known = Known {
        members: events.map(|it| it.2).collect(),
        ..Known::default()
    };
    for (record, entry) in history.records().iter().enumerate() {
        match &entry.what {
            What::Told {
                member,
                told: Told::Generation(event),
            } => known.note(*member, *event, (record, entry.at_ns))?,
            What::Fault(Incident::Process {
                member,
                event: ProcessEvent::Halts(reason),
            }) if known.members.contains(member) && !reason.contains(SUPERSEDED) => {
                return Finding::err(format!("n{member} halts: {reason}"), [record]);
            }
            _ => {}
        }
    }
    match known.due.first_key_value() {
        // A panic ends the run early, and has its own oracle.
        Some((member, due)) if history.panic().is_none() => {
            let text = format!("n{member} does not serve by {}", seconds(due.by_ns));
            Finding::err(text, [due.record])
        }
        _ => Ok(()),
    }
}

/// What the records so far have shown. Each `usize` is the record that shows it.
#[derive(Default)]
struct Known {
    members: BTreeSet<u64>,
    /// The wanted and the begun generation of each member's last process.
    processes: BTreeMap<u64, (u64, u64)>,
    /// Pairs of a generation and a member that has run with its flag.
    flagged: BTreeSet<(u64, u64)>,
    /// The generations that a member has entered.
    entered: BTreeMap<u64, usize>,
    /// The generation that each one must continue.
    sources: BTreeMap<u64, u64>,
    /// The cluster of each generation.
    clusters: BTreeMap<u64, (u64, usize)>,
    /// The last acknowledged revision, by generation and member.
    written: BTreeMap<(u64, u64), (i64, usize)>,
    /// The members that must serve, and have not yet.
    due: BTreeMap<u64, Due>,
}

struct Due {
    record: usize,
    by_ns: u64,
    has_read: bool,
}

impl Known {
    fn note(
        &mut self,
        member: u64,
        event: GenerationEvent,
        (record, at_ns): (usize, u64),
    ) -> Result<(), Finding> {
        let (own, begun) = self.processes.get(&member).copied().unwrap_or_default();
        match event {
            GenerationEvent::Starts { wanted, begun } => {
                self.check_all_flagged(begun, record)?;
                self.check_newest(begun, &format!("the volume of n{member} allows"), record)?;
                self.processes.insert(member, (wanted, begun));
                self.flagged.insert((wanted, member));
            }
            GenerationEvent::Continues(source) => drop(self.sources.insert(own, source)),
            GenerationEvent::Enters(generation) if generation < begun => {
                let text =
                    format!("n{member} enters generation {generation}, but has recorded {begun}");
                return Finding::err(text, [record]);
            }
            GenerationEvent::Enters(generation) => {
                self.check_all_flagged(generation, record)?;
                self.check_newest(generation, &format!("n{member} enters"), record)?;
                self.entered.entry(generation).or_insert(record);
            }
            GenerationEvent::Reads { cluster, revision } => {
                self.check_newest(own, &format!("n{member} serves"), record)?;
                self.check_read((own, member), cluster, revision, record)?;
                self.due.entry(member).and_modify(|it| it.has_read = true);
            }
            GenerationEvent::Writes(revision) => {
                self.check_newest(own, &format!("n{member} serves"), record)?;
                self.written.insert((own, member), (revision, record));
                self.due
                    .retain(|other, it| !(*other == member && it.has_read && at_ns <= it.by_ns));
            }
            GenerationEvent::IsDue { bound_ms } => {
                let by_ns = at_ns.saturating_add(bound_ms.saturating_mul(1_000_000));
                let has_read = false;
                self.due.insert(
                    member,
                    Due {
                        record,
                        by_ns,
                        has_read,
                    },
                );
            }
        }
        Ok(())
    }

    fn check_all_flagged(&self, generation: u64, record: usize) -> Result<(), Finding> {
        let is_left_out = |it: &&u64| generation > 1 && !self.flagged.contains(&(generation, **it));
        self.members
            .iter()
            .find(is_left_out)
            .map_or(Ok(()), |member| {
                let text = format!(
                    "generation {generation} has begun, but n{member} has never had its flag"
                );
                Finding::err(text, [record])
            })
    }

    fn check_newest(&self, generation: u64, deed: &str, record: usize) -> Result<(), Finding> {
        match self.entered.last_key_value() {
            Some((newest, entered)) if *newest > generation => {
                let text =
                    format!("{deed} generation {generation} after generation {newest} has started");
                Finding::err(text, [*entered, record])
            }
            _ => Ok(()),
        }
    }

    fn check_read(
        &mut self,
        (generation, member): (u64, u64),
        cluster: u64,
        revision: i64,
        record: usize,
    ) -> Result<(), Finding> {
        let (first, seen) = *self.clusters.entry(generation).or_insert((cluster, record));
        if first != cluster {
            let text = format!("generation {generation} has two clusters");
            return Finding::err(text, [seen, record]);
        }
        let source = self.sources.get(&generation).copied().unwrap_or(0);
        let written = [generation, source]
            .into_iter()
            .find_map(|it| self.written.get(&(it, member)));
        match written {
            Some((written, acknowledged)) if *written > revision => {
                let text = format!("generation {generation} has lost revision {written}");
                Finding::err(text, [*acknowledged, record])
            }
            _ => Ok(()),
        }
    }
}
