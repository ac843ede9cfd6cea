//! Checks that every entry has the result, events and lease changes that the reference model
//! computes. The simulator does the comparison when an entry is applied, because the history does
//! not contain the commands.

use super::{Finding, Tally};
use crate::history::{History, Record, What};

pub(super) fn check(history: &History, tally: &mut Tally) -> Result<(), Finding> {
    if let Some((_, begin)) = history.beginning() {
        // The model copies the state after the first entry that follows the beginning.
        let is_entry = |it: &&Record| matches!(it.what, What::Committed { .. });
        let (before, after) = history.records().split_at(begin);
        let copied = before
            .iter()
            .filter(is_entry)
            .chain(after.iter().find(is_entry));
        tally.excuse("inherited", copied.count() as u64);
    }
    for (record, entry) in history.records().iter().enumerate() {
        if let What::Disputed { index, text } = &entry.what {
            let text =
                format!("the entry at log index {index} differs from the reference model: {text}");
            return Finding::err(text, [record]);
        }
    }
    Ok(())
}
