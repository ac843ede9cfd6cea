//! Checks that every entry has the result, events and lease changes that the reference model
//! computes. The simulator does the comparison when an entry is applied, because the history does
//! not contain the commands.

use super::Finding;
use crate::history::{History, What};

pub(super) fn check(history: &History) -> Result<(), Finding> {
    for (record, entry) in history.records().iter().enumerate() {
        if let What::Disputed { index, text } = &entry.what {
            let text =
                format!("the entry at log index {index} differs from the reference model: {text}");
            return Finding::err(text, [record]);
        }
    }
    Ok(())
}
