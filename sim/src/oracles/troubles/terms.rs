//! Adds the troubles of the whole cluster: a fault hits the leader or leaves it no healthy majority, or an election
//! follows from that.

use std::collections::{BTreeMap, BTreeSet};

use super::{Cause, Period, Scope, Trouble, Troubles};
use crate::{
    history::{History, Incident, Record, Told, What},
    oracles::priorities,
};

/// A running member reports a change within this time.
const REPORT_NS: u64 = 200_000_000;

/// The longest election timeout of generated plans, with its random part, on a slow clock.
const ELECTION_NS: u64 = 5_000_000_000;

/// The leader of a term.
#[derive(Clone, Copy)]
pub(in crate::oracles) struct Leader {
    pub(in crate::oracles) member: u64,
    pub(in crate::oracles) term: u64,
    /// The time and the record of its election.
    pub(in crate::oracles) since_ns: u64,
    pub(in crate::oracles) record: usize,
}

/// The voters from each time on.
type Voters<'a> = BTreeMap<u64, &'a [u64]>;

impl Troubles {
    pub(super) fn add_terms(&mut self, history: &History) {
        let (leaders, voters) = leaders_and_voters(history);
        let priorities = priorities::of(history);
        if !history.members().is_empty() {
            let settled_ns = leaders
                .first()
                .map(|it| it.since_ns + Cause::Start.echo_ns());
            self.add_for_all(Cause::Start, 0..=settled_ns.unwrap_or(u64::MAX));
        }
        for (at, leader) in leaders.iter().enumerate() {
            let next = leaders.get(at + 1);
            let until_ns = next.map_or(u64::MAX, |it| it.since_ns);
            self.add_outages(leader, until_ns, &voters);
            if let Some(period) = self.dropped_removal(history, leader, until_ns, &voters) {
                self.add_for_all(Cause::Operator, period);
            }
            let end = self.end_of_term(history, leader, until_ns);
            if let Some(asked_ns) = self.failed_hand_over(history, leader, *end.end()) {
                self.add_for_all(Cause::Operator, asked_ns..=*end.end());
            }
            // The hand-over to a member in trouble may end with any leader.
            let may_take_over = |it: u64| {
                next.is_some_and(|next| next.member == it)
                    || self.slowing(it, end.clone()).is_some()
            };
            let own = priorities.get(&leader.member);
            let is_preferred = priorities
                .iter()
                .any(|(it, priority)| Some(priority) > own && may_take_over(*it));
            let deposes = |it: &Trouble| {
                it.scope == Scope::All && it.cause.can_depose() && it.cause != Cause::Election
            };
            if is_preferred || self.find(end.clone(), deposes).is_some() {
                let settled_ns = until_ns.saturating_add(Cause::Election.echo_ns());
                self.add_for_all(
                    Cause::Election,
                    end.end().saturating_sub(REPORT_NS)..=settled_ns,
                );
            } else if self.deposing(end.clone()).is_some() {
                // A second candidate has won. Without an echo, elections cannot excuse each other for ever.
                self.add_for_all(Cause::Election, *end.start()..=until_ns);
            } else if let Some(next) = next {
                self.unexplained_election.get_or_insert([*leader, *next]);
            }
        }
    }

    /// Returns the time of a requested leader transfer during which a fault hit this leader, its successor or their
    /// link. The leader then sends no heartbeats, but its term ends only an election timeout later, at `end_ns`. Entries
    /// that arrive late because of the fault restart the timeout. The result is never more than [`ELECTION_NS`]
    /// before `end_ns`.
    fn failed_hand_over(&self, history: &History, leader: &Leader, end_ns: u64) -> Option<u64> {
        let timeout = end_ns.saturating_sub(ELECTION_NS)..=end_ns;
        let mut records = history
            .records()
            .iter()
            .filter(|it| (leader.since_ns..=end_ns).contains(&it.at_ns));
        let failed = records.find(|record| match record.what {
            What::Fault(Incident::HandOver { from, to }) if from == leader.member && from != to => {
                self.faults(record.at_ns..=record.at_ns + Cause::Operator.echo_ns())
                    .filter(|it| it.scope != Scope::All && it.scope.separates(from, to))
                    .any(|it| timeout.contains(&record.at_ns) || timeout.contains(&it.to_ns))
            }
            // A leader with a slow disk asks for a transfer itself, which can begin only when its disk answers.
            What::Told {
                member,
                told: Told::Logs { ref code, .. },
            } if member == leader.member && code == "disk-slow" => self
                .faults(record.at_ns..=record.at_ns)
                .any(|it| it.scope == Scope::Member(member) && timeout.contains(&it.to_ns)),
            // A leader with a full disk also asks for a transfer itself. The history does not name the successor, so a
            // fault that separates the leader from any follower can make the transfer fail.
            What::Told {
                member,
                told: Told::Logs { ref code, .. },
            } if member == leader.member && code == "disk-full" => {
                let mut faults =
                    self.faults(record.at_ns..=record.at_ns + Cause::Operator.echo_ns());
                let hits_a_follower = |it: &Trouble| match it.scope {
                    Scope::Member(other) => other != member,
                    Scope::Link(..) => it.scope.touches(member),
                    Scope::All => false,
                };
                timeout.contains(&record.at_ns)
                    && faults.any(|it| it.cause.can_depose() && hits_a_follower(it))
            }
            _ => false,
        });
        Some(failed?.at_ns.max(*timeout.start()))
    }

    /// Returns the period in which the removal of a member has left this leader without a quorum.
    ///
    /// A removal takes effect as soon as the leader appends the entry. If faults keep the remaining voters from
    /// committing that entry, the next leader can drop the entry, and the history never lists the remaining voters.
    /// A leader that still commits 2 s after the operator's request has not lost its quorum in this way.
    fn dropped_removal(
        &self,
        history: &History,
        leader: &Leader,
        until_ns: u64,
        voters: &Voters<'_>,
    ) -> Option<Period> {
        // Only a later leader can drop the entry.
        if until_ns == u64::MAX {
            return None;
        }
        let earlier = history.records().iter().filter(|it| it.at_ns < until_ns);
        let is_own_commit =
            |it: &&Record| matches!(it.what, What::Committed { term, .. } if term == leader.term);
        let committed_ns = earlier.clone().rfind(is_own_commit)?.at_ns;
        let recent_ns = committed_ns.saturating_sub(Cause::Operator.echo_ns());
        let mut recent = earlier.filter(|it| it.at_ns >= recent_ns);
        recent.find_map(|request| {
            let (removed, asked_ns) = (removed_member(request)?, request.at_ns);
            let mut remaining = voters.range(..=asked_ns).next_back()?.1.to_vec();
            remaining.retain(|it| *it != removed);
            let faults: Vec<&Trouble> = (self.faults(asked_ns..=asked_ns))
                .filter(|it| it.scope != Scope::All && it.cause.can_depose())
                .collect();
            // The quorum is missing for as long as the faults that have not ended yet are enough for an outage.
            let ends_ns = faults.iter().map(|it| it.to_ns).filter(|end_ns| {
                let lasting = faults.iter().copied().filter(|it| it.to_ns >= *end_ns);
                outage(leader.member, &remaining, lasting).is_some()
            });
            Some(asked_ns..=ends_ns.max()?.min(until_ns))
        })
    }

    fn add_for_all(&mut self, cause: Cause, period: Period) {
        let (scope, (from_ns, to_ns)) = (Scope::All, period.into_inner());
        self.effects.push(Trouble {
            cause,
            scope,
            from_ns,
            to_ns,
        });
    }

    fn add_outages(&mut self, leader: &Leader, until_ns: u64, voters: &Voters<'_>) {
        let term = leader.since_ns..=until_ns;
        let faults = self
            .faults(term.clone())
            .filter(|it| it.scope != Scope::All);
        let faults: Vec<Trouble> = faults.copied().collect();
        let changes = faults.iter().flat_map(|it| [it.from_ns, it.to_ns]);
        let changes = changes
            .chain(voters.keys().copied())
            .chain(voters.keys().map(|it| it.saturating_sub(REPORT_NS)))
            .chain([leader.since_ns, until_ns]);
        let changes: BTreeSet<u64> = changes.filter(|it| term.contains(it)).collect();
        for (&from_ns, &to_ns) in changes.iter().zip(changes.iter().skip(1)) {
            // New voters may count already, although the leader has not reported their entry yet.
            let possible = [from_ns, from_ns.saturating_add(REPORT_NS)].map(|at_ns| {
                let newest = voters.range(..=at_ns).next_back();
                *newest.expect("there are voters from the start").1
            });
            let now = faults
                .iter()
                .filter(|it| it.from_ns <= from_ns && to_ns <= it.to_ns);
            let deposing = now.clone().filter(|it| it.cause.can_depose());
            let deposes = possible.map(|it| outage(leader.member, it, deposing.clone()));
            let slows =
                possible.map(|it| outage(leader.member, it, now.clone()).and(Some(Cause::Reset)));
            if let Some(cause) = deposes.into_iter().chain(slows).flatten().next() {
                self.add_for_all(cause, from_ns..=to_ns);
            }
        }
    }

    /// The period in which the leader has stopped leading, or the first member has begun a later term.
    fn end_of_term(&self, history: &History, leader: &Leader, until_ns: u64) -> Period {
        let mut reported_ns = BTreeMap::new();
        for (record, at_ns, member, told) in history.reports().take_while(|it| it.1 <= until_ns) {
            let Told::Raft(view) = told else { continue };
            let before_ns = reported_ns.insert(member, at_ns).unwrap_or(at_ns);
            let has_resigned = member == leader.member && record > leader.record && !view.leads;
            if view.term > leader.term || has_resigned {
                // A member in trouble may report, or ask for votes, long after it had a reason.
                let is_late = |it: &&Trouble| {
                    it.slows(member) || view.voted_for.is_some_and(|other| it.slows(other))
                };
                let late = self
                    .faults(at_ns..=at_ns)
                    .filter(|it| it.scope != Scope::All)
                    .filter(is_late);
                let from_ns = late
                    .map(|it| it.from_ns.min(before_ns))
                    .min()
                    .unwrap_or(at_ns);
                return from_ns.saturating_sub(REPORT_NS)..=at_ns;
            }
        }
        until_ns.saturating_sub(REPORT_NS)..=until_ns
    }
}

/// Returns the member if this record is the operator's request to remove a member.
fn removed_member(record: &Record) -> Option<u64> {
    let What::Fault(Incident::Note(text)) = &record.what else {
        return None;
    };
    let number = text.strip_prefix('n')?.strip_suffix(" is removed")?;
    number.parse().ok()
}

/// Returns one of the causes if these faults hit the leader, or at least half of the voters.
fn outage<'a>(
    leader: u64,
    voters: &[u64],
    faults: impl Iterator<Item = &'a Trouble> + Clone,
) -> Option<Cause> {
    if let Some(own) = faults.clone().find(|it| it.scope == Scope::Member(leader)) {
        return Some(own.cause);
    }
    let followers = voters.iter().filter(|it| **it != leader);
    let mut lost =
        followers.filter_map(|voter| faults.clone().find(|it| it.scope.separates(leader, *voter)));
    Some(lost.nth(voters.len().saturating_sub(1) / 2)?.cause)
}

fn leaders_and_voters(history: &History) -> (Vec<Leader>, Voters<'_>) {
    let (mut leaders, mut all) = (Vec::<Leader>::new(), Voters::from([(0, history.members())]));
    for (record, entry) in history.records().iter().enumerate() {
        match entry.what {
            What::Leader { member, term } if leaders.last().is_none_or(|it| it.term < term) => {
                let since_ns = entry.at_ns;
                leaders.push(Leader {
                    member,
                    term,
                    since_ns,
                    record,
                });
            }
            What::Members {
                index, ref voters, ..
            } => {
                let previous_ns = all.keys().next_back().copied().unwrap_or(0);
                let since_ns =
                    appended_ns(&history.records()[..record], index).unwrap_or(entry.at_ns);
                all.insert(since_ns.max(previous_ns), voters);
            }
            _ => {}
        }
    }
    (leaders, all)
}

/// Since when the leaders in these records have had the entry with this index. New voters count from then on,
/// before the entry is committed. A leader that has not noticed its replacement yet does not count.
fn appended_ns(records: &[Record], index: u64) -> Option<u64> {
    let (mut term, mut since_ns) = (0, None);
    for record in records {
        if let What::Told {
            told: Told::Raft(view),
            ..
        } = &record.what
            && view.leads
            && view.term >= term
        {
            term = view.term;
            since_ns = (view.last() >= index).then(|| since_ns.unwrap_or(record.at_ns));
        }
    }
    since_ns
}
