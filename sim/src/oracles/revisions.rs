//! Checks that no revision is handed out twice with different changes, across all forced starts and all restores with
//! default settings. Other beginnings, such as a restore with `--bump-revision` or a takeover, promise no such thing. So the
//! lineages are compared in families, each of which has one such beginning, or the first lineage, at its root.

use std::{collections::BTreeMap, iter};

use super::{
    Finding,
    ledger::{Ledger, Revision},
    set_back,
};
use crate::history::{Beginning, History, Incident, Lineage, Procedure};

pub(super) fn check(lineages: &[Lineage<'_>]) -> Result<(), Finding> {
    // Other oracles report a lineage whose revisions contradict each other.
    let ledgers = (lineages.iter()).filter_map(|it| Some((it, Ledger::of(&it.history).ok()?)));
    let ledgers: Vec<_> = ledgers.collect();
    let mut handed_out: BTreeMap<(u64, i64), (&Lineage<'_>, &Revision)> = BTreeMap::new();
    for (lineage, ledger) in &ledgers {
        if may_repeat(&lineage.history) {
            continue;
        }
        let root = root(lineage, lineages);
        for own in ledger.revisions() {
            let (other, first) = *handed_out
                .entry((root, own.number))
                .or_insert((lineage, own));
            if first.events != own.events {
                let text = format!(
                    "revision {} has other changes in history {} than in history {}",
                    own.number, lineage.number, other.number
                );
                let records = [other.position(first.record), lineage.position(own.record)];
                return Finding::err(text, records);
            }
        }
    }
    Ok(())
}

/// Returns the beginning of a lineage that must not use a revision of its relatives again.
fn default_beginning(history: &History) -> Option<&Beginning> {
    let (beginning, _) = history.beginning()?;
    matches!(
        beginning.how,
        Procedure::Forced | Procedure::RestoredByDefault
    )
    .then_some(beginning)
}

fn root(lineage: &Lineage<'_>, lineages: &[Lineage<'_>]) -> u64 {
    let parent = |child: &&Lineage<'_>| {
        let number = default_beginning(&child.history)?.parent;
        lineages.iter().find(|it| it.number == number)
    };
    let ancestors = iter::successors(Some(lineage), parent).take(lineages.len());
    ancestors.last().map_or(lineage.number, |it| it.number)
}

/// A clock that was set back yields a revision again, and an only voter cannot know that its directory is an older copy.
fn may_repeat(history: &History) -> bool {
    default_beginning(history).is_some()
        && (history.incidents().any(|(_, it)| sets_clock_back(it))
            || history.raised_revision().is_none() && set_back::has_doubt(history))
}

fn sets_clock_back(incident: &Incident) -> bool {
    matches!(incident, Incident::WallClockJumps { by_ms: ..0, .. })
}
