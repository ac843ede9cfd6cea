//! Checks that a watch delivers every committed event of its keys exactly once, in order, and whole
//! revisions at a time, with the previous state if it was requested, and that progress
//! notifications are right.
//!
//! The table contains etcd's nine guarantees, with the names from etcd's own checks, and some more:
//!
//! | guarantee | checked by |
//! |---|---|
//! | filter: only requested events and previous states | `wrong`, `check_prev` |
//! | ordered, unique | `deliver` compares with the next expected event |
//! | atomic: a revision is delivered in one response | `deliver` |
//! | bookmarkable: progress covers delivered events only | `progress` |
//! | a header covers delivered events only, because clients resume after it | `deliver` |
//! | resumable: no event since the start revision is omitted | `created`, `deliver` |
//! | reliable: no event is omitted | `deliver`; `convergence` at the end of a run |
//! | isCreate: version and revisions of each event | `deliver` compares whole events |
//! | prevKV: the exact previous state | `check_prev` |
//! | progress is never ahead, or before the start revision | `progress`, `check_time` |
//! | fragments are parts of one response | `collect`, `created`, `progress` |
//! | watches are only cancelled because of a compaction | `compacted`, `check` |
//! | no event is delivered before its commit | `check_time` |

use std::collections::BTreeMap;

use quorate_core::kv::{Event, KeyValue};

use super::{Finding, ledger::Ledger, seconds};
use crate::history::{History, Request, Text, WatchEnd, WatchOpen, What, without_prev};

pub(super) fn check(history: &History) -> Result<(), Finding> {
    let ledger = Ledger::of(history)?;
    let compactions = Compactions::of(history);
    let mut watches: BTreeMap<u64, Watch<'_>> = BTreeMap::new();
    for (record, entry) in history.records().iter().enumerate() {
        let at = At {
            ns: entry.at_ns,
            record,
        };
        let number = match &entry.what {
            What::WatchOpen(open) => {
                watches.insert(open.watch, Watch::new(open, record));
                continue;
            }
            What::WatchCreated { watch, .. }
            | What::WatchEvents { watch, .. }
            | What::WatchProgress { watch, .. }
            | What::WatchEnd { watch, .. } => watch,
            _ => continue,
        };
        let Some(watch) = watches.get_mut(number) else {
            continue;
        };
        match &entry.what {
            What::WatchCreated { revision, .. } => watch.created(*revision, at)?,
            What::WatchEvents {
                revision,
                fragment,
                events,
                ..
            } => {
                watch.collect(*revision, events, at)?;
                if !fragment {
                    watch.deliver(&ledger, &compactions, at)?;
                }
            }
            What::WatchProgress { revision, .. } => watch.progress(*revision, &ledger, at)?,
            What::WatchEnd {
                why: WatchEnd::Compacted(revision),
                ..
            } => {
                watch.compacted(*revision, &compactions, at)?;
            }
            What::WatchEnd {
                why: WatchEnd::Cancelled(reason),
                ..
            } => {
                let text = format!("was cancelled without a valid reason: {reason}");
                return watch.broken(text, at);
            }
            _ => {}
        }
    }
    Ok(())
}

/// The current record.
#[derive(Clone, Copy)]
struct At {
    ns: u64,
    record: usize,
}

/// The state of one watch.
struct Watch<'a> {
    open: &'a WatchOpen,
    open_record: usize,
    /// The next revision to deliver; `None` until the watch is created.
    next: Option<i64>,
    /// Events of an incomplete response, and the revision in its header.
    part: Vec<&'a Event>,
    part_revision: i64,
    /// Record of the last response.
    last_record: usize,
}

impl<'a> Watch<'a> {
    fn new(open: &'a WatchOpen, open_record: usize) -> Self {
        Self {
            open,
            open_record,
            next: None,
            part: Vec::new(),
            part_revision: 0,
            last_record: open_record,
        }
    }

    fn created(&mut self, revision: i64, at: At) -> Result<(), Finding> {
        if self.next.is_some() {
            return self.broken("was created twice".into(), at);
        }
        self.next = Some(match self.open.start_revision {
            0 => revision + 1,
            start => start,
        });
        Ok(())
    }

    fn collect(&mut self, revision: i64, events: &'a [Event], at: At) -> Result<(), Finding> {
        if self.next.is_none() {
            return self.broken("delivered events before it was created".into(), at);
        }
        match events.last() {
            None => return self.broken("delivered a response without events".into(), at),
            Some(event) if event.mod_revision() > revision => {
                let text = format!(
                    "delivered revision {} in a response of revision {revision}",
                    event.mod_revision()
                );
                return self.broken(text, at);
            }
            Some(_) => {}
        }
        if !self.part.is_empty() && self.part_revision != revision {
            let text = format!(
                "delivered a fragment with revision {revision} after one with revision {}",
                self.part_revision
            );
            return self.broken(text, at);
        }
        self.part_revision = revision;
        self.part.extend(events);
        Ok(())
    }

    /// Compares a complete response with the expected events.
    fn deliver(
        &mut self,
        ledger: &Ledger<'_>,
        compactions: &Compactions,
        at: At,
    ) -> Result<(), Finding> {
        let events = std::mem::take(&mut self.part);
        let next = self
            .next
            .expect("events are collected only after the creation");
        let last = events.iter().map(|event| event.mod_revision()).max();
        let last = last.expect("a response with events was collected");
        let mut expected = ledger
            .between(next, last)
            .flat_map(|revision| &revision.events)
            .filter(|event| self.open.wants(event));
        for event in events {
            let told = without_prev(event);
            match expected.next() {
                Some(due) if without_prev(due) == told => {
                    self.check_prev(event, prev(due), compactions, at)?;
                }
                due => return self.wrong(&told, due, next, ledger, at),
            }
        }
        if let Some(due) = expected.next() {
            return self.broken(format!("omitted `{}`", without_prev(due).text()), at);
        }
        self.check_time(last, ledger, at)?;
        let header = self.part_revision;
        if let Some(due) = self.first_wanted(ledger, last + 1, header) {
            let text = format!(
                "sent a header with revision {header} without having delivered `{}`",
                without_prev(due).text()
            );
            return self.broken(text, at);
        }
        self.next = Some(last + 1);
        self.last_record = at.record;
        Ok(())
    }

    /// Describes the error if an event is not the expected one.
    fn wrong(
        &self,
        told: &Event,
        due: Option<&Event>,
        next: i64,
        ledger: &Ledger<'_>,
        at: At,
    ) -> Result<(), Finding> {
        let revision = told.mod_revision();
        let happened = ledger.get(revision).is_some_and(|entry| {
            entry
                .events
                .iter()
                .any(|event| without_prev(event) == *told)
        });
        let shown = told.text();
        let text = if !happened {
            format!("delivered `{shown}`, which was never committed")
        } else if !self.open.wants(told) {
            format!("delivered `{shown}`, which does not match its request")
        } else if self.open.start_revision > revision {
            format!("delivered `{shown}`, which is before its start revision")
        } else if revision < next {
            format!("delivered `{shown}` again or too late: its next revision was {next}")
        } else if let Some(due) = due {
            format!(
                "delivered `{shown}` instead of `{}`",
                without_prev(due).text()
            )
        } else {
            format!("delivered `{shown}` more than once")
        };
        self.broken(text, at)
    }

    /// Checks the previous state. It must be absent if it was not requested, and may be absent if a
    /// compaction may have removed it.
    fn check_prev(
        &self,
        event: &Event,
        before: Option<&KeyValue>,
        compactions: &Compactions,
        at: At,
    ) -> Result<(), Finding> {
        let told = prev(event);
        let right = match (self.open.prev_kv, told, before) {
            (false, told, _) => told.is_none(),
            (true, None, Some(_)) => compactions.may_cover(event.mod_revision(), at.ns),
            (true, told, before) => told == before,
        };
        if right {
            return Ok(());
        }
        let before = match before {
            Some(kv) if self.open.prev_kv => kv.text(),
            _ => "nothing".into(),
        };
        self.broken(
            format!(
                "delivered a wrong previous state with `{}`, expected {before}",
                event.text()
            ),
            at,
        )
    }

    fn progress(&mut self, revision: i64, ledger: &Ledger<'_>, at: At) -> Result<(), Finding> {
        let Some(next) = self.next else {
            return self.broken("reported progress before it was created".into(), at);
        };
        if !self.part.is_empty() {
            return self.broken(
                "reported progress between fragments of a response".into(),
                at,
            );
        }
        if revision < self.open.start_revision {
            let text = format!("reported revision {revision}, which is before its start revision");
            return self.broken(text, at);
        }
        if revision < next - 1 {
            let text = format!("reported revision {revision} after delivering {}", next - 1);
            return self.broken(text, at);
        }
        if let Some(due) = self.first_wanted(ledger, next, revision) {
            let text = format!(
                "reported revision {revision} without having delivered `{}`",
                without_prev(due).text()
            );
            return self.broken(text, at);
        }
        self.check_time(revision, ledger, at)?;
        self.next = Some(revision + 1);
        self.last_record = at.record;
        Ok(())
    }

    /// Returns the first event for this watch in the revisions `from` to `to`.
    fn first_wanted<'l>(&self, ledger: &'l Ledger<'_>, from: i64, to: i64) -> Option<&'l Event> {
        let mut events = ledger.between(from, to).flat_map(|it| &it.events);
        events.find(|event| self.open.wants(event))
    }

    /// A watch may be cancelled only if it needs compacted revisions.
    fn compacted(&self, up_to: i64, compactions: &Compactions, at: At) -> Result<(), Finding> {
        let next = self.next.unwrap_or(self.open.start_revision);
        if next >= up_to {
            let text = format!(
                "was cancelled by a compaction at {up_to}, but its next revision was {next}"
            );
            return self.broken(text, at);
        }
        if !compactions.has(up_to, at.ns) {
            let text =
                format!("was cancelled by a compaction at {up_to} that no client had requested");
            return self.broken(text, at);
        }
        Ok(())
    }

    /// Checks that a revision is not delivered or reported before its commit.
    fn check_time(&self, revision: i64, ledger: &Ledger<'_>, at: At) -> Result<(), Finding> {
        if !ledger.knows_commit_times() {
            return Ok(());
        }
        let text = match ledger.get(revision) {
            Some(entry) if entry.seen_ns > at.ns => {
                format!(
                    "returned revision {revision} before it was committed, at {}",
                    seconds(at.ns)
                )
            }
            None if revision > ledger.last() => {
                format!("returned revision {revision}, which was never committed")
            }
            _ => return Ok(()),
        };
        self.broken(text, at)
    }

    fn broken(&self, text: String, at: At) -> Result<(), Finding> {
        let text = format!("watch{} {text}", self.open.watch);
        Finding::err(text, [self.open_record, self.last_record, at.record])
    }
}

fn prev(event: &Event) -> Option<&KeyValue> {
    let (Event::Put { prev, .. } | Event::Delete { prev, .. }) = event;
    prev.as_ref()
}

/// The compactions that clients requested.
struct Compactions {
    /// Time of the request (nanoseconds) and compact revision.
    asked: Vec<(u64, i64)>,
}

impl Compactions {
    fn of(history: &History) -> Self {
        let asked = history
            .operations()
            .iter()
            .filter(|operation| operation.may_have_happened())
            .filter_map(|operation| match operation.request {
                Request::Compact(revision) => Some((operation.invoke_ns, *revision)),
                _ => None,
            })
            .chain(history.automatic_compactions())
            .collect();
        Self { asked }
    }

    /// Whether there may have been a compaction at exactly this revision.
    fn has(&self, revision: i64, at_ns: u64) -> bool {
        let asked = self.asked.iter();
        asked
            .into_iter()
            .any(|ask| ask.0 <= at_ns && ask.1 == revision)
    }

    /// Whether history before `revision` may have been compacted at `at_ns`.
    fn may_cover(&self, revision: i64, at_ns: u64) -> bool {
        self.asked
            .iter()
            .any(|(asked_ns, up_to)| *asked_ns <= at_ns && *up_to >= revision)
    }
}
