//! Checks Raft's invariants for votes and logs. [`leadership`](super::leadership) checks election
//! safety (at most one leader per term), and [`replica_equality`](super::replica_equality) checks
//! that equal entries result in equal states. The functions here are:
//!
//! * `vote_is_kept`: a member's term never decreases, and it votes once per term, even across
//!   restarts and power failures.
//! * `progress`: within a process, the committed and applied indexes never decrease.
//! * `order`: members only apply committed entries, and all committed entries are in the log or in
//!   a checkpoint. (A purge may be reported before the commit index that covers it.)
//! * `committed_once`: an index is committed in one term only.
//! * `log_matching`: if two logs have an entry with the same index and term, they are equal up to
//!   that entry. This holds if, in all logs, the entries of a term start at the same index and
//!   follow an entry of the same term.
//! * `leader_only_appends`: the log of a leader only grows.
//! * `leader_completeness`: a leader's log contains all entries that were committed in earlier
//!   terms.
//! * `committed_on_quorum`: an applied entry is in the logs of a majority from then on. The first
//!   state after a takeover is no such entry: only the member whose log was chosen begins with it.
//!
//! The checks are based on periodic reports of the members, so they may miss short violations.

use std::collections::BTreeMap;

use super::{Finding, seconds};
use crate::history::{History, Procedure, RaftView, Told, What};

pub(super) fn check(history: &History) -> Result<(), Finding> {
    let looks = looks(history);
    let committed = committed_once(history)?;
    let mut last: BTreeMap<u64, &Look<'_>> = BTreeMap::new();
    for look in &looks {
        order(look)?;
        if let Some(before) = last.insert(look.member, look) {
            vote_is_kept(before, look)?;
            progress(before, look)?;
            leader_only_appends(before, look)?;
        }
    }
    log_matching(&looks)?;
    let runs = Runs::of(&committed);
    leader_completeness(&looks, &committed, &runs)?;
    committed_on_quorum(history, &looks, &committed, &runs)
}

/// The report of a member at one time.
struct Look<'a> {
    member: u64,
    view: &'a RaftView,
    at_ns: u64,
    record: usize,
}

/// Term, time and record of the first application of each log index.
type Committed = BTreeMap<u64, (u64, u64, usize)>;

fn looks(history: &History) -> Vec<Look<'_>> {
    let records = history.records().iter().enumerate();
    records
        .filter_map(|(record, entry)| look(record, entry))
        .collect()
}

fn look(record: usize, entry: &crate::history::Record) -> Option<Look<'_>> {
    match &entry.what {
        What::Told {
            member,
            told: Told::Raft(view),
        } => Some(Look {
            member: *member,
            view,
            at_ns: entry.at_ns,
            record,
        }),
        _ => None,
    }
}

fn vote_is_kept(before: &Look<'_>, now: &Look<'_>) -> Result<(), Finding> {
    let (old, new) = (before.view, now.view);
    let what = if new.term < old.term {
        format!("term {} after term {}", new.term, old.term)
    } else if new.term > old.term {
        return Ok(());
    } else if old.is_granted && !new.is_granted {
        format!("the elected leader of term {} was forgotten", old.term)
    } else if old.voted_for.is_some() && old.voted_for != new.voted_for && !new_leader(old, new) {
        format!("two votes in term {}", old.term)
    } else {
        return Ok(());
    };
    broken(
        now,
        &format!("did not keep its vote: {what}"),
        [before.record],
    )
}

/// Whether an unsuccessful vote was replaced by one for the leader that the majority elected.
fn new_leader(old: &RaftView, new: &RaftView) -> bool {
    !old.is_granted && new.is_granted && new.voted_for.is_some()
}

fn progress(before: &Look<'_>, now: &Look<'_>) -> Result<(), Finding> {
    let (old, new) = (before.view, now.view);
    if old.process != new.process {
        return Ok(());
    }
    for (name, old, new) in [
        ("committed", old.committed, new.committed),
        ("applied", old.applied, new.applied),
        ("purged", old.purged, new.purged),
    ] {
        if new < old {
            let text = format!("went back from {name} index {old} to {new}");
            return broken(now, &text, [before.record]);
        }
    }
    Ok(())
}

fn order(look: &Look<'_>) -> Result<(), Finding> {
    let view = look.view;
    for (name, less, other, more) in [
        ("applied", view.applied, "committed", view.committed),
        ("committed", view.committed, "last", view.last()),
    ] {
        if less > more {
            let text = format!("has {name} index {less}, but {other} index {more}");
            return broken(look, &text, []);
        }
    }
    Ok(())
}

fn committed_once(history: &History) -> Result<Committed, Finding> {
    let mut committed = Committed::new();
    for (record, entry) in history.records().iter().enumerate() {
        let (What::Committed { index, term, .. } | What::Applied { index, term, .. }) = &entry.what
        else {
            continue;
        };
        let first = *committed
            .entry(*index)
            .or_insert((*term, entry.at_ns, record));
        if first.0 != *term {
            let text = format!(
                "log index {index} was committed in term {} and in term {term}",
                first.0
            );
            return Finding::err(text, [first.2, record]);
        }
    }
    Ok(committed)
}

fn log_matching(looks: &[Look<'_>]) -> Result<(), Finding> {
    // For each term: index and term of the entry that precedes its first entry.
    let mut begins: BTreeMap<u64, ((u64, u64), &Look<'_>)> = BTreeMap::new();
    for look in looks {
        // After a purge, the first remaining entry may not be the first one of its term.
        let mut before = (look.view.purged == 0).then_some((0, 0));
        for &(term, last) in &look.view.log {
            if let Some(before) = before {
                let (known, other) = *begins.entry(term).or_insert((before, look));
                if known != before {
                    let text = format!(
                        "has entries of term {term} after index {} of term {}, n{} after \
                         index {} of term {}",
                        before.0, before.1, other.member, known.0, known.1
                    );
                    return broken(look, &text, [other.record]);
                }
            }
            before = Some((last, term));
        }
    }
    Ok(())
}

fn leader_only_appends(before: &Look<'_>, now: &Look<'_>) -> Result<(), Finding> {
    let (old, new) = (before.view, now.view);
    let leads_on = old.leads && new.leads && (old.process, old.term) == (new.process, new.term);
    let changed = new.last() < old.last()
        || old.log.iter().any(|&(term, last)| {
            last > new.purged && new.term_at(last).is_some_and(|now| now != term)
        });
    if leads_on && changed {
        let text = format!("changed its log as the leader of term {}", new.term);
        return broken(now, &text, [before.record]);
    }
    Ok(())
}

fn leader_completeness(
    looks: &[Look<'_>],
    committed: &Committed,
    runs: &Runs,
) -> Result<(), Finding> {
    // The highest commit index known to members in each term: the leader of that term or of an
    // earlier one had committed it. After a power failure, a member may have a checkpoint of a
    // later term than its vote.
    let mut known: BTreeMap<u64, &Look<'_>> = BTreeMap::new();
    for look in looks {
        let last = committed.range(..=look.view.committed).next_back();
        let term = last.map_or(0, |(_, (term, ..))| *term).max(look.view.term);
        let best = known.entry(term).or_insert(look);
        if best.view.committed < look.view.committed {
            *best = look;
        }
    }
    for leader in looks.iter().filter(|look| look.view.leads) {
        let earlier = known.range(..leader.view.term);
        let Some((term, other)) = earlier.max_by_key(|(_, look)| look.view.committed) else {
            continue;
        };
        let needed = other.view.committed;
        let complete = runs.agreed(leader.view);
        if complete < needed {
            let text = format!(
                "leads in term {} without log index {}, but n{} knew in term {term} that entries \
                 up to {needed} are committed",
                leader.view.term,
                complete + 1,
                other.member,
            );
            return broken(leader, &text, [other.record]);
        }
    }
    Ok(())
}

/// The committed entries as runs of equal terms: first index, last index, term.
struct Runs(Vec<(u64, u64, u64)>);

impl Runs {
    fn of(committed: &Committed) -> Self {
        let mut runs: Vec<(u64, u64, u64)> = Vec::new();
        for (&index, &(term, ..)) in committed {
            match runs.last_mut() {
                Some(run) if run.2 == term => run.1 = index,
                _ => runs.push((index, index, term)),
            }
        }
        Self(runs)
    }

    /// The highest index up to which the log contains the committed entries.
    fn agreed(&self, view: &RaftView) -> u64 {
        let mut agreed = view.purged;
        for &(term, last) in &view.log {
            let from = self.0.partition_point(|run| run.1 <= agreed);
            let mut inside = self.0[from..].iter().take_while(|run| run.0 <= last);
            if let Some(run) = inside.find(|run| run.2 != term) {
                return run.0.max(agreed + 1) - 1;
            }
            agreed = last;
        }
        agreed
    }
}

fn committed_on_quorum(
    history: &History,
    looks: &[Look<'_>],
    committed: &Committed,
    runs: &Runs,
) -> Result<(), Finding> {
    let voters = Voters::of(history);
    // Iterates backwards. For each member, the lowest index of agreement from this time on.
    let mut has: BTreeMap<u64, (u64, &Look<'_>)> = BTreeMap::new();
    let mut later = looks.iter().rev().peekable();
    let mut by_time: Vec<(&u64, &(u64, u64, usize))> = committed.iter().collect();
    if history
        .beginning()
        .is_some_and(|(it, _)| it.how == Procedure::TakenOver)
    {
        by_time.retain(|(index, _)| **index > 1);
    }
    by_time.sort_by_key(|(_, (_, at_ns, record))| (*at_ns, *record));
    for (&index, &(_, at_ns, record)) in by_time.into_iter().rev() {
        while let Some(look) = later.next_if(|look| look.at_ns > at_ns) {
            let agreed = runs.agreed(look.view);
            let least = has.entry(look.member).or_insert((agreed, look));
            if agreed <= least.0 {
                *least = (agreed, look);
            }
        }
        let lacking: Vec<&Look<'_>> = has
            .values()
            .filter(|(least, _)| *least < index)
            .map(|(_, look)| *look)
            .collect();
        if !voters.allow(index, &lacking) {
            let names: Vec<String> = lacking
                .iter()
                .map(|look| format!("n{} at {}", look.member, seconds(look.at_ns)))
                .collect();
            let text = format!(
                "log index {index} was applied at {}, but is missing in the logs of {}: a majority \
                 never had it or lost it",
                seconds(at_ns),
                names.join(" and ")
            );
            let records = lacking.iter().map(|look| look.record);
            return Finding::err(text, records.chain([record]));
        }
    }
    Ok(())
}

/// The voters after each log entry that changed them.
struct Voters(BTreeMap<u64, Vec<u64>>);

impl Voters {
    fn of(history: &History) -> Self {
        let mut changes = BTreeMap::from([(0, history.members().to_vec())]);
        for entry in history.records() {
            if let What::Members { index, voters, .. } = &entry.what {
                changes.insert(*index, voters.clone());
            }
        }
        Self(changes)
    }

    /// Whether an entry can be committed although these members lack it. It was committed by a
    /// majority of the voters after it, or after the next change, if that was in the log already.
    fn allow(&self, index: u64, lacking: &[&Look<'_>]) -> bool {
        let now = self.0.range(..=index).next_back();
        let next = self.0.range(index + 1..).next();
        now.into_iter().chain(next).any(|(_, voters)| {
            let is_voter = |look: &&&Look<'_>| voters.contains(&look.member);
            let lacking = lacking.iter().filter(is_voter).count();
            let majority = voters.len() / 2 + 1;
            voters.is_empty() || lacking + majority <= voters.len()
        })
    }
}

fn broken(
    look: &Look<'_>,
    text: &str,
    others: impl IntoIterator<Item = usize>,
) -> Result<(), Finding> {
    let text = format!("n{} {text}, at {}", look.member, seconds(look.at_ns));
    Finding::err(text, others.into_iter().chain([look.record]))
}
