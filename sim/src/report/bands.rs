//! Time spans of faults.

use serde::Serialize;

use crate::history::{History, Incident, Text as _, What};

/// A fault that lasts for some time, or an event at a single moment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(super) struct Band {
    /// Text of the first record.
    pub(super) text: String,
    /// The affected members. Empty if all members are affected.
    pub(super) members: Vec<u64>,
    /// `down`, `link`, `disk` or `other`.
    pub(super) sort: &'static str,
    /// The record in which it begins.
    pub(super) begin: usize,
    /// The record in which it ends. `None` if it does not end. The same as `begin` for a single
    /// moment.
    pub(super) end: Option<usize>,
}

/// Returns the sort of a fault that begins with this incident.
fn sort(incident: &Incident) -> &'static str {
    match incident {
        Incident::Process { event, .. } if event.end().is_some() => "down",
        Incident::DiskBreaks { .. } | Incident::SyncsSlow { .. } | Incident::AllSyncsSlow => "disk",
        Incident::Cut(_)
        | Incident::CutForGood { .. }
        | Incident::Refused { .. }
        | Incident::Held { .. }
        | Incident::Throttled { .. }
        | Incident::ConnectionFails(_)
        | Incident::Delayed { .. } => "link",
        _ => "other",
    }
}

/// Returns the time spans of a history's faults, sorted by start.
pub(super) fn bands(history: &History) -> Vec<Band> {
    let mut bands: Vec<Band> = Vec::new();
    // The first incident and the position of each band that has not ended.
    let mut open: Vec<(&Incident, usize)> = Vec::new();
    for (record, entry) in history.records().iter().enumerate() {
        let What::Fault(incident) = &entry.what else {
            continue;
        };
        let before = open.len();
        for (_, at) in open.extract_if(.., |(begin, _)| incident.ends(begin)) {
            bands[at].end = Some(record);
        }
        if open.len() < before {
            continue;
        }
        let (sort, lasts) = (sort(incident), incident.lasts());
        open.extend(lasts.then_some((incident, bands.len())));
        let text = incident.text();
        bands.push(Band {
            members: members(&text),
            text,
            sort,
            begin: record,
            end: (!lasts).then_some(record),
        });
    }
    bands
}

/// Returns the members that `text` names, in the same order.
fn members(text: &str) -> Vec<u64> {
    let words = text.split(|c: char| !c.is_ascii_alphanumeric());
    words
        .filter_map(|word| word.strip_prefix('n')?.parse().ok())
        .collect()
}

#[cfg(test)]
mod tests {
    use super::bands;

    #[test]
    fn finds_the_end_of_each_fault() {
        let text = "\
1 fault n1 loses its power
1 fault n2 loses its power
2 fault 40 ms delay from n1 to n2
3 fault n2 starts again
4 fault no delay from n1 to n2
5 fault n1 n2 cut off from the rest
5 fault disk of n3 breaks: the next sync fails
6 fault n1 n2 cut off from the rest: mended
7 fault disk of n3 is well
8 fault wall clock of n3 jumps by 5 ms
9 fault disk of n3 breaks: a bit of log-01 flips at 7
10 fault what n1 sends to n2 hangs
10 fault 9 ms delay around n1
10 fault alarm NOSPACE of n1 is raised
11 fault what n1 sends to n2 hangs no more
11 fault no delay around n1
11 fault alarm NOSPACE of n1 is disarmed
12 fault n3 halts: disk
12 fault n3 loses its power
13 fault n3 starts again
";
        let expected = [
            "down [1] 0..None n1 loses its power",
            "down [2] 1..Some(3) n2 loses its power",
            "link [1, 2] 2..Some(4) 40 ms delay from n1 to n2",
            "link [1, 2] 5..Some(7) n1 n2 cut off from the rest",
            "disk [3] 6..Some(8) disk of n3 breaks: the next sync fails",
            "other [3] 9..Some(9) wall clock of n3 jumps by 5 ms",
            "disk [3] 10..Some(10) disk of n3 breaks: a bit of log-01 flips at 7",
            "link [1, 2] 11..Some(14) what n1 sends to n2 hangs",
            "link [1] 12..Some(15) 9 ms delay around n1",
            "other [1] 13..Some(16) alarm NOSPACE of n1 is raised",
            // One record ends both.
            "down [3] 17..Some(19) n3 halts: disk",
            "down [3] 18..Some(19) n3 loses its power",
        ];
        let lines = bands(&text.parse().unwrap()).into_iter().map(|band| {
            let (members, begin, end) = (band.members, band.begin, band.end);
            format!("{} {members:?} {begin}..{end:?} {}", band.sort, band.text)
        });
        assert_eq!(lines.collect::<Vec<_>>(), expected);
    }
}
