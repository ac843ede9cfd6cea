//! Consistency checks that every history must pass before oracles see it.

use std::collections::{BTreeMap, BTreeSet};

use super::{History, Outcome, Request, Told, What};

/// With this limit, oracles can add times without an overflow.
const TIME_MAX_NS: u64 = 10 * 365 * 86_400 * 1_000_000_000;

/// An inconsistent history. The fault is in the recorder or in the text, not in the cluster.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("record {record}: {reason}")]
pub struct Malformed {
    /// Index of the record.
    pub record: usize,
    /// Description of the inconsistency.
    pub reason: String,
}

impl History {
    /// Checks that times do not decrease, that numbers are unique, that returns and watch records
    /// refer to open operations and watches, and that results match their requests.
    pub fn validate(&self) -> Result<(), Malformed> {
        let mut known = Known::default();
        let mut last_ns = 0;
        for (record, entry) in self.records().iter().enumerate() {
            let refuse = |reason: String| Malformed { record, reason };
            if entry.at_ns < last_ns {
                return Err(refuse("time goes back".into()));
            }
            if entry
                .at_ns
                .max(longest_ms(&entry.what).saturating_mul(1_000_000))
                > TIME_MAX_NS
            {
                return Err(refuse("a time is longer than ten years".into()));
            }
            last_ns = entry.at_ns;
            known.check(&entry.what).map_err(refuse)?;
        }
        Ok(())
    }
}

/// The longest duration that a record states, in milliseconds.
fn longest_ms(what: &What) -> u64 {
    let times_ms = match what {
        What::Pace(it) => vec![
            it.request_ms,
            it.event_ms,
            it.return_ms,
            it.renewal_ms,
            it.start_ms,
            it.work_ms,
        ],
        What::Bounds(it) => vec![it.serve_ms, it.catch_up_ms],
        What::Told {
            told: Told::Polled(it),
            ..
        } => vec![it.took_ms],
        _ => Vec::new(),
    };
    times_ms.into_iter().max().unwrap_or(0)
}

/// Identifiers introduced by the records so far.
#[derive(Default)]
struct Known<'a> {
    /// Operations that have not returned.
    open: BTreeMap<u64, &'a Request>,
    ops: BTreeSet<u64>,
    watches: BTreeSet<u64>,
    ended: BTreeSet<u64>,
    messages: BTreeSet<u64>,
    on_their_way: BTreeSet<u64>,
}

impl<'a> Known<'a> {
    fn check(&mut self, what: &'a What) -> Result<(), String> {
        match what {
            What::Invoke { op, request, .. } => {
                if !self.ops.insert(*op) {
                    return Err(format!("op{op} is invoked twice"));
                }
                self.open.insert(*op, request);
            }
            What::Return { op, outcome } => {
                let request = self.open.remove(op);
                let request =
                    request.ok_or_else(|| format!("op{op} returns but is not pending"))?;
                if matches!(outcome, Outcome::Ok(response) if !response.body.answers(request)) {
                    return Err(format!("op{op} has a result of another kind of request"));
                }
            }
            What::Sent { message, .. } => {
                if !self.messages.insert(*message) {
                    return Err(format!("message{message} is sent twice"));
                }
                self.on_their_way.insert(*message);
            }
            What::Arrived { message } if !self.on_their_way.remove(message) => {
                return Err(format!("message{message} is not in flight"));
            }
            What::WatchOpen(open) if !self.watches.insert(open.watch) => {
                return Err(format!("watch{} is opened twice", open.watch));
            }
            What::WatchCreated { watch, .. }
            | What::WatchEvents { watch, .. }
            | What::WatchProgress { watch, .. } => self.check_watch(*watch)?,
            What::WatchEnd { watch, .. } => {
                self.check_watch(*watch)?;
                self.ended.insert(*watch);
            }
            _ => {}
        }
        Ok(())
    }

    fn check_watch(&self, watch: u64) -> Result<(), String> {
        if !self.watches.contains(&watch) || self.ended.contains(&watch) {
            return Err(format!("watch{watch} is not open"));
        }
        Ok(())
    }
}
