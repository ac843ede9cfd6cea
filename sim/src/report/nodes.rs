//! The lanes of the nodes that run programs.

use serde::Serialize;

use crate::history::{History, NodeEvent};

/// The lane of a node. Numbers are positions in the history.
#[derive(Debug, Default, PartialEq, Eq, Serialize)]
pub(super) struct Lane {
    name: String,
    /// What its program has done.
    marks: Vec<usize>,
    /// Its faults: their sort, as for those of members, their first record, and their last one.
    faults: Vec<(&'static str, usize, Option<usize>)>,
}

pub(super) fn lanes(history: &History) -> Vec<Lane> {
    let mut names: Vec<&str> = history.node_events().map(|(_, name, _)| name).collect();
    names.sort_unstable();
    names.dedup();
    names.into_iter().map(|name| lane(history, name)).collect()
}

fn lane(history: &History, name: &str) -> Lane {
    let mut lane = Lane {
        name: name.to_owned(),
        ..Lane::default()
    };
    // The event that will end a fault, and the position of this fault.
    let mut open: Vec<(NodeEvent, usize)> = Vec::new();
    for (record, _, event) in history.node_events().filter(|(_, node, _)| *node == name) {
        if let Some(at) = open.iter().position(|(end, _)| end == event) {
            lane.faults[open.remove(at).1].2 = Some(record);
        } else if let Some((sort, end)) = fault(event) {
            open.push((end, lane.faults.len()));
            lane.faults.push((sort, record, None));
        } else {
            lane.marks.push(record);
        }
    }
    lane
}

/// Returns the sort of the fault that begins with this event, and the event that ends it.
fn fault(event: &NodeEvent) -> Option<(&'static str, NodeEvent)> {
    match event {
        NodeEvent::Crashes | NodeEvent::Exits(_) => Some(("down", NodeEvent::Starts)),
        NodeEvent::IsPaused => Some(("down", NodeEvent::Resumes)),
        NodeEvent::IsCutOff => Some(("link", NodeEvent::IsConnected)),
        NodeEvent::LosesResponses => Some(("link", NodeEvent::GetsResponses)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lane_has_the_notes_and_the_faults_of_its_node() {
        let text = "1 node a notes x\n2 node a is paused\n3 node b crashes\n4 node a is cut off\n5 node a resumes";
        let [a, b] = &lanes(&text.parse().unwrap())[..] else {
            panic!("two lanes")
        };
        assert_eq!(a.marks, [0]);
        assert_eq!(a.faults, [("down", 1, Some(4)), ("link", 3, None)]);
        assert_eq!(b.faults, [("down", 2, None)]);
    }
}
