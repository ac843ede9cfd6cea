//! Checks restored clusters. Each must have exactly the keys of the promised revision, and a later
//! revision than any that a client can have seen.

use super::{Finding, ledger::Ledger};
use crate::history::{History, Text as _, What};

pub(super) fn check(history: &History) -> Result<(), Finding> {
    for (record, entry) in history.records().iter().enumerate() {
        let (promised, revision, kvs) = match &entry.what {
            What::Restored {
                promised,
                revision,
                kvs,
            } => (*promised, *revision, kvs),
            What::NotRestored { text } => {
                return Finding::err(format!("a restore failed: {text}"), [record]);
            }
            _ => continue,
        };
        let ledger = Ledger::of(history)?;
        let newest = ledger.newest_at(entry.at_ns);
        if promised > newest {
            return Finding::err(
                format!("revision {promised} was restored before it was committed"),
                [record],
            );
        }
        if revision <= newest {
            let text = format!(
                "the restored cluster has revision {revision}, which clients may have seen"
            );
            return Finding::err(text, [record]);
        }
        if let Some((found, expected)) = ledger.difference(promised, kvs) {
            let (found, expected) = (found.text(), expected.text());
            let text =
                format!("the restore of revision {promised} has {found} instead of {expected}");
            return Finding::err(text, [record]);
        }
    }
    Ok(())
}
