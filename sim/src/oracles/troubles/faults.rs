//! Pairs the beginnings of faults with their ends.

use super::{Cause, Scope, Trouble, causes};
use crate::{
    history::{ConnectionFault, History, Incident, ProcessEvent, Record, Told, What, reason},
    plan::AlarmName,
};

/// Under a CPU limit, this many leaders may take their throttling for a slow disk, and hand over.
const MISTAKEN_LEADERS_MAX: usize = 2;

/// Their syncs count as slow for this long before they say so, and again afterwards.
const SLOWNESS_NS: u64 = 4_000_000_000;

/// Returns the troubles that the records name themselves.
pub(super) fn troubles(history: &History) -> Vec<Trouble> {
    let records = history.records();
    let mut faults = Faults {
        records,
        has_reports: history.reports().any(|it| matches!(it.3, Told::Raft(_))),
        listed: [history.members(), &[]],
        troubles: Vec::new(),
    };
    if faults.has_reports {
        for &member in history.members() {
            faults.add(
                Cause::Start,
                Scope::Member(member),
                0,
                faults.return_ns(member, 0),
            );
        }
    }
    for (record, &Record { at_ns, ref what }) in records.iter().enumerate() {
        match what {
            What::Fault(incident) => faults.note(incident, record, history.members()),
            What::Members { voters, others, .. } => faults.change_members([voters, others], record),
            What::Started { member } => {
                let end_ns = if faults.has_reports {
                    faults.return_ns(*member, record)
                } else {
                    Some(at_ns)
                };
                faults.add(Cause::Start, Scope::Member(*member), at_ns, end_ns);
            }
            // `logs` checks that the plan has caused this. The operator disarms the alarm after the last fault.
            What::Told {
                told: Told::Logs { code, .. },
                ..
            } if code == "hash-mismatch" => {
                let end_ns = history.quiet().map(|it| it.since_ns);
                faults.add(Cause::Alarm(AlarmName::Corrupt), Scope::All, at_ns, end_ns);
            }
            What::Abandoned => faults.add(Cause::Abandoned, Scope::All, at_ns, None),
            _ => {}
        }
    }
    let warnings = history
        .reports()
        .filter(|it| matches!(it.3, Told::Logs { code, .. } if code == "disk-slow"));
    let has_cpu_limit = history.pace().is_some_and(|it| it.has_cpu_limit);
    for (_, at_ns, member, _) in warnings.take(MISTAKEN_LEADERS_MAX * usize::from(has_cpu_limit)) {
        faults.add(
            Cause::SlowDisk,
            Scope::Member(member),
            at_ns.saturating_sub(SLOWNESS_NS),
            Some(at_ns + SLOWNESS_NS),
        );
    }
    faults.prolong_broken_connections();
    faults.troubles
}

/// When the fault that begins at `record` is over. An end does not say to which of several overlapping faults
/// it belongs, so all of them last until the last one.
pub(super) fn end_ns(records: &[Record], begin: &Incident, record: usize) -> Option<u64> {
    let incidents = records
        .iter()
        .enumerate()
        .filter_map(|(at, it)| match &it.what {
            What::Fault(incident) => Some((at, incident)),
            _ => None,
        });
    let (first, end) = incidents
        .clone()
        .find(|(at, it)| *at > record && it.ends(begin))?;
    if let Incident::Process {
        event: ProcessEvent::StartsAgain,
        ..
    } = end
    {
        return Some(records[first].at_ns);
    }
    let mut open = 0_u64;
    for (at, incident) in incidents {
        open += u64::from(incident.lasts() && end.ends(incident));
        open = open.saturating_sub(u64::from(incident == end));
        if at >= first && open == 0 {
            return Some(records[at].at_ns);
        }
    }
    None
}

struct Faults<'a> {
    records: &'a [Record],
    /// Histories of real clusters do not show when a member takes part.
    has_reports: bool,
    /// The present voters, and the other members.
    listed: [&'a [u64]; 2],
    troubles: Vec<Trouble>,
}

impl<'a> Faults<'a> {
    fn add(&mut self, cause: Cause, scope: Scope, from_ns: u64, end_ns: Option<u64>) {
        let to_ns = end_ns.map_or(u64::MAX, |it| it.saturating_add(cause.echo_ns()));
        self.troubles.push(Trouble {
            cause,
            scope,
            from_ns,
            to_ns,
        });
    }

    fn note(&mut self, incident: &Incident, record: usize, members: &[u64]) {
        let Some((cause, scopes)) = causes::of(incident, members) else {
            return;
        };
        let at_ns = self.records[record].at_ns;
        let end_ns = match incident {
            Incident::Process {
                member,
                event: ProcessEvent::Halts(why),
            } if !self.may_halt(*member, why, at_ns) => return,
            Incident::Process { member, .. } if cause.ends_process() => {
                self.return_ns(*member, record)
            }
            _ if incident.lasts() => end_ns(self.records, incident, record),
            _ => Some(at_ns),
        };
        for scope in scopes {
            self.add(cause, scope, at_ns, end_ns);
        }
    }

    /// While members cannot open connections, one that another fault breaks stays broken.
    fn prolong_broken_connections(&mut self) {
        let begin = Incident::ConnectionFails(ConnectionFault::NoNewOnes);
        for (record, entry) in self.records.iter().enumerate() {
            if matches!(&entry.what, What::Fault(it) if *it == begin) {
                let end_ns = end_ns(self.records, &begin, record);
                let period = entry.at_ns..=end_ns.unwrap_or(u64::MAX);
                let breaks = |it: &&mut Trouble| it.overlaps(&period) && it.cause.can_disconnect();
                for trouble in self.troubles.iter_mut().filter(breaks) {
                    trouble.to_ns = trouble
                        .to_ns
                        .max(period.end().saturating_add(Cause::Network.echo_ns()));
                }
            }
        }
    }

    fn change_members(&mut self, listed: [&'a [u64]; 2], record: usize) {
        let at_ns = self.records[record].at_ns;
        let before = std::mem::replace(&mut self.listed, listed);
        let same = |one: &[u64], other: &[u64]| {
            one.len() == other.len() && one.iter().all(|it| other.contains(it))
        };
        if same(before[0], listed[0]) && same(before[1], listed[1]) {
            return;
        }
        for member in before.concat() {
            if !self.is_listed(member) {
                // It may never learn that it was removed.
                self.add(
                    Cause::Operator,
                    Scope::Member(member),
                    at_ns,
                    self.return_ns(member, record),
                );
            }
        }
        self.add(Cause::Operator, Scope::All, at_ns, Some(at_ns));
    }

    fn is_listed(&self, member: u64) -> bool {
        self.listed.iter().any(|it| it.contains(&member))
    }

    /// When the next process of a member takes part. Before that, it may wait for others, or be refused.
    fn return_ns(&self, member: u64, record: usize) -> Option<u64> {
        let mut later = self.records[record..].iter();
        if !self.has_reports {
            let event = ProcessEvent::StartsAgain;
            let restart = What::Fault(Incident::Process { member, event });
            return Some(later.find(|it| it.what == restart)?.at_ns);
        }
        later.find(|it| it.what == What::Started { member })?;
        let report = later.find(|it| matches!(it.what, What::Told { member: own, told: Told::Raft(_) } if own == member));
        Some(report?.at_ns)
    }

    /// Whether the plan has given a member a reason to exit.
    fn may_halt(&self, member: u64, why: &str, at_ns: u64) -> bool {
        let is_reason = |it: &Trouble| match it.cause {
            // The member that stops may be the one that has kept its data.
            Cause::Damage | Cause::OldDirectory | Cause::WrongHash => {
                it.scope.touches(member) || why.contains(reason::DIVERGED)
            }
            Cause::FailedWrite | Cause::FailedSync | Cause::FullDisk => {
                it.scope.touches(member) && at_ns <= it.to_ns
            }
            _ => false,
        };
        !self.is_listed(member)
            || why.contains(reason::TOO_OLD)
            || self.troubles.iter().any(is_reason)
    }
}
