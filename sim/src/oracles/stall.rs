//! Describes the state of a cluster that does not recover.

use std::collections::BTreeMap;

use crate::history::{History, Incident, ProcessEvent, RaftView, Told, What};

/// Describes why the members that must recover do not, based on their last reports.
pub(super) fn describe(history: &History) -> String {
    let core = history.core();
    let majority = history.members().len() / 2 + 1;
    let last = last_views(history);
    let stopped = stopped(history);
    let up: Vec<u64> = core
        .iter()
        .copied()
        .filter(|member| !stopped.contains_key(member))
        .collect();
    let reasons: Vec<String> = core
        .iter()
        .filter_map(|member| Some(format!("n{member} halts: {}", stopped.get(member)?)))
        .collect();
    if up.len() < majority {
        return format!(
            "no quorum, because members have stopped: {}",
            reasons.join("; ")
        );
    }
    let views = || {
        up.iter()
            .filter_map(|member| Some((*member, *last.get(member)?)))
    };
    let newest = views().map(|(_, view)| view.term).max().unwrap_or(0);
    let leader = views().find(|(_, view)| view.leads && view.term == newest);
    let outside = last
        .iter()
        .find(|(member, view)| view.leads && view.term == newest && !core.contains(member));
    let text = match (leader, outside) {
        (None, None) => format!("no leader in term {newest}, the latest one"),
        (None, Some((member, _))) => {
            format!("the leader n{member} has failed permanently, and no other member takes over")
        }
        (Some((member, view)), _) if view.committed < view.last() => format!(
            "no progress: n{member} leads in term {newest}, {1} of {0} entries are committed",
            view.last(),
            view.committed
        ),
        (Some((member, view)), _) => {
            match views().find(|(_, other)| other.applied < view.applied) {
                Some((behind, other)) => format!(
                    "n{behind} lags: it has applied {} entries, and the leader n{member} {}",
                    other.applied, view.applied
                ),
                None => format!("members are up to date, and n{member} leads in term {newest}"),
            }
        }
    };
    if reasons.is_empty() {
        text
    } else {
        format!("{text}; stopped members: {}", reasons.join("; "))
    }
}

fn last_views(history: &History) -> BTreeMap<u64, &RaftView> {
    let told = history
        .records()
        .iter()
        .filter_map(|entry| match &entry.what {
            What::Told {
                member,
                told: Told::Raft(view),
            } => Some((*member, view)),
            _ => None,
        });
    told.collect()
}

/// The members that halted and were not restarted, with the reason.
fn stopped(history: &History) -> BTreeMap<u64, &str> {
    let mut stopped = BTreeMap::new();
    for (_, incident) in history.incidents() {
        match incident {
            Incident::Process {
                member,
                event: ProcessEvent::Halts(reason),
            } => _ = stopped.insert(*member, reason.as_str()),
            Incident::Process {
                member,
                event: ProcessEvent::StartsAgain,
            } => _ = stopped.remove(member),
            _ => {}
        }
    }
    stopped
}
