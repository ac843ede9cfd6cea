//! Checks that leases end soon after their time to live. A lease may last longer, by a bounded
//! time, if leaders change, or while no leader can commit entries.
//!
//! The server promises that its leader appends the expiry to the log in time. That entry then waits
//! for the earlier ones, like any write, which takes as long as the disks and links need. So the
//! lifetime of a lease counts until a leader reports the entry in its log, or else until it is applied.
//!
//! While leases exist, the log grows continuously, because leaders append time stamps. A gap in the
//! log therefore shows that nothing was committed. The lifetime of a lease is measured only
//! between consecutive entries of the same term without such a gap, by the clock of that term's
//! leader.
//!
//! A leader cannot end leases while it is paused, or while its disk is stalled or full. Members
//! also refuse to end leases while a CORRUPT alarm is raised; the leader repeats its proposal every
//! few seconds.
//!
//! Slow disks can do the same. A leader does not know a lease before it has applied the grant and the
//! entries of earlier terms, and it appends nothing while a majority takes longer than the election timeout to answer.
//! Its reports show all this.
//!
//! Gaps and reports are the server's own behaviour, so they excuse only times of [trouble](Troubles), and
//! those in which the leader repairs its values.

use std::{collections::BTreeMap, ops::Range};

use super::{
    Finding, Tally,
    clocks::Clocks,
    ledger::{Ledger, LogEntry},
    seconds,
    troubles::{Cause, Troubles},
};
use crate::{
    history::{DiskFault, History, Incident, LeaseChange, ProcessEvent, Record, Told, What},
    plan::AlarmName,
};

/// Maximum time between two entries while a leader can commit, by its own clock. Time stamps are
/// appended every second.
const SILENCE_MAX_NS: u64 = 1_250_000_000;

/// How late a lease may end without a change of leader. This covers detection, proposal and commit
/// with slow links and disks.
const LATE_NS: u64 = 1_500_000_000;

/// Additional time for a change of leader, apart from renewals that only the old leader knew.
const CHANGE_NS: u64 = 500_000_000;

/// How long after a CORRUPT alarm the leader may repeat its proposal: it does so every 3 seconds by
/// its own clock.
const RETRY_NS: u64 = 4_000_000_000;

/// The log of a full disk still grows until its reserve is used up. After that, even a gap of the
/// normal time between two time stamps may mean that the log could not grow.
const FULL_DISK_SILENCE_NS: u64 = 1_000_000_000;

/// How long a member may need to fetch and write its values after it has found damage. Some plans give each
/// value a file of its own.
const REPAIR_NS: u64 = 15_000_000_000;

/// The period from the last renewal of a lease to its end in the log.
pub(super) struct Life {
    pub(super) lease: i64,
    pub(super) ttl_ns: u64,
    /// The record of its grant.
    pub(super) grant: usize,
    /// Upper bound for the time of the last renewal.
    pub(super) renewed_ns: u64,
    /// Time of the end, and its record.
    pub(super) ended_ns: u64,
    pub(super) end: usize,
}

/// Data for the check of all leases of a run.
pub(super) struct Lateness<'a> {
    ledger: &'a Ledger<'a>,
    clocks: &'a Clocks,
    troubles: &'a Troubles,
    /// The leader of each term, and when it was first seen.
    leaders: BTreeMap<u64, (u64, u64)>,
    /// Each start of a member: its number and the time in nanoseconds.
    starts: Vec<(u64, u64)>,
    hindered: Vec<Hindered>,
    /// Each time at which a member has found damaged values. `logs` checks that the plan has caused this.
    damages: Vec<(u64, u64)>,
    /// See [`reports`].
    reports: Vec<Report>,
    /// How long an expiry may wait for an expensive command before it.
    work_ns: u64,
}

impl<'a> Lateness<'a> {
    pub(super) fn of(
        history: &History,
        ledger: &'a Ledger<'a>,
        clocks: &'a Clocks,
        troubles: &'a Troubles,
    ) -> Self {
        let leader = |record: &Record| match record.what {
            What::Leader { member, term } => Some((term, (member, record.at_ns))),
            _ => None,
        };
        let start = |record: &Record| match record.what {
            What::Started { member } => Some((member, record.at_ns)),
            _ => None,
        };
        let damage = |record: &Record| match &record.what {
            What::Told {
                member,
                told: Told::Logs { code, .. },
            } if code == "value-file-damaged" => Some((*member, record.at_ns)),
            _ => None,
        };
        let records = history.records().iter();
        let (reports, mut hindered) = (reports(history), hindered(history));
        hindered.extend(without_appends(&reports, clocks));
        hindered.extend(catching_up(&reports, &ledger.log));
        Self {
            ledger,
            clocks,
            troubles,
            damages: records.clone().filter_map(damage).collect(),
            starts: records.clone().filter_map(start).collect(),
            leaders: records.rev().filter_map(leader).collect(),
            hindered,
            reports,
            work_ns: history.pace().map_or(0, |it| it.work_ms * 1_000_000),
        }
    }

    pub(super) fn ends_in_time(&self, life: &Life, tally: &mut Tally) -> Result<(), Finding> {
        if let Some(cause) = self.troubles.slowing_all(life.renewed_ns..=life.ended_ns) {
            tally.excuse(cause.name(), 1);
        } else if self
            .repairing(life.renewed_ns..life.ended_ns)
            .next()
            .is_some()
        {
            tally.excuse(Cause::ValueDamage.name(), 1);
        }
        // The founders wrote the first entry without a leader, so the first leader has no predecessor.
        let log = match self.ledger.log.split_first() {
            Some((first, rest)) if !self.leaders.contains_key(&first.term) => rest,
            _ => &self.ledger.log,
        };
        // The extra time that a new leader grants may still apply if the lease is renewed soon
        // after.
        let first_ns = life.renewed_ns.saturating_sub(life.ttl_ns);
        let first = log.partition_point(|entry| entry.at_ns < first_ns);
        let (mut lived_ns, mut allowed_ns) = (0, life.ttl_ns + LATE_NS + self.work_ns);
        let mut slack_ns = 0;
        let mut settled = false;
        let known_ns = self.unknown_until_ns(life).unwrap_or(0);
        let appended_ns = self.appended_ns(life).unwrap_or(life.ended_ns);
        for pair in log[first.saturating_sub(1)..].windows(2) {
            let [before, entry] = pair else { break };
            // A leader that resigns replicates the extra time that it granted as a renewal, and the
            // next leader may grant the same extra time again.
            let renewed = LeaseChange::Renewed { lease: life.lease };
            if before.leases.contains(&renewed) {
                allowed_ns += std::mem::take(&mut slack_ns);
            }
            settled = match before.leases.last() {
                Some(LeaseChange::Settled) => true,
                Some(LeaseChange::Unsettled | LeaseChange::Renewed { .. }) => false,
                _ => settled,
            };
            if before.term != entry.term {
                allowed_ns += CHANGE_NS;
                if !settled {
                    slack_ns = life.ttl_ns / 2;
                }
            } else {
                lived_ns += self.lived_ns(life, [before, entry], known_ns..appended_ns);
            }
            if entry.at_ns >= life.ended_ns {
                break;
            }
        }
        if lived_ns <= allowed_ns + slack_ns {
            return Ok(());
        }
        let text = format!(
            "lease {} of {} was last renewed before {} and lasted for {} while leaders could end \
             it, {} too long",
            life.lease,
            seconds(life.ttl_ns),
            seconds(life.renewed_ns),
            seconds(lived_ns),
            seconds(lived_ns - allowed_ns - slack_ns),
        );
        Finding::err(text, [life.end])
    }

    /// How much of the time between two entries of a term counts. `in_charge_ns` is the time in which
    /// the leader knew the lease, and had not appended its end.
    fn lived_ns(
        &self,
        life: &Life,
        [before, entry]: [&LogEntry<'_>; 2],
        in_charge_ns: Range<u64>,
    ) -> u64 {
        let (from_ns, to_ns) = (before.at_ns, entry.at_ns);
        // A leader that is not recorded was in office only briefly, so its time is ignored.
        let Some((leader, since_ns)) = self.leaders.get(&entry.term) else {
            return 0;
        };
        let counted_ns = |from_ns, to_ns| self.clocks.counted_ns(*leader, from_ns, to_ns);
        if self.is_replaced(entry.term, to_ns) || self.has_restarted(*leader, *since_ns..to_ns) {
            0
        } else if self.troubles.slowing_all(from_ns..=to_ns).is_none()
            && !self.repairing(from_ns..to_ns).any(|it| it == *leader)
        {
            counted_ns(life.renewed_ns.clamp(from_ns, to_ns), to_ns)
        } else if from_ns < life.renewed_ns.max(in_charge_ns.start)
            || self.is_hindered(from_ns, to_ns)
            || counted_ns(from_ns, to_ns) > SILENCE_MAX_NS
        {
            0
        } else {
            counted_ns(from_ns, in_charge_ns.end.clamp(from_ns, to_ns))
        }
    }

    /// The members that may repair values in this time.
    fn repairing(&self, during_ns: Range<u64>) -> impl Iterator<Item = u64> {
        let found_ns = during_ns.start.saturating_sub(REPAIR_NS)..during_ns.end;
        self.damages
            .iter()
            .filter(move |it| found_ns.contains(&it.1))
            .map(|it| it.0)
    }

    /// The term and index of the entry with this record.
    fn position(&self, record: usize) -> Option<(u64, u64)> {
        let entry = self.ledger.log.iter().find(|it| it.record == record)?;
        Some((entry.term, entry.index))
    }

    /// Returns the last time at which a leader had not yet applied the grant of this lease. This includes
    /// later leaders, which can lag while they repair values.
    fn unknown_until_ns(&self, life: &Life) -> Option<u64> {
        let (term, index) = self.position(life.grant)?;
        let later = &self.reports[self.reports.partition_point(|it| it.term < term)..];
        let during = later.iter().take_while(|it| it.at_ns <= life.ended_ns);
        let lagging = during.filter(|it| it.applied < index);
        lagging.map(|it| it.at_ns).max()
    }

    /// When a leader first reported that its log contains the entry that ends the lease.
    fn appended_ns(&self, life: &Life) -> Option<u64> {
        let end = self.position(life.end)?;
        let is_earlier = |report: &Report| (report.term, report.last) < end;
        let first = self.reports.get(self.reports.partition_point(is_earlier))?;
        (first.term == end.0).then_some(life.ended_ns.min(first.at_ns))
    }

    /// Whether the leader of `term` has a successor. If that one commits the last entries of the term,
    /// the time before them was without a leader.
    fn is_replaced(&self, term: u64, at_ns: u64) -> bool {
        let mut later = self.leaders.range(term + 1..);
        later.any(|(_, (_, since_ns))| *since_ns <= at_ns)
    }

    /// A new process does not lead in the old term, but may be the first to apply its committed entries.
    fn has_restarted(&self, leader: u64, during_ns: Range<u64>) -> bool {
        let mut starts = self.starts.iter();
        starts.any(|(member, at_ns)| *member == leader && during_ns.contains(at_ns))
    }

    fn is_hindered(&self, from_ns: u64, to_ns: u64) -> bool {
        self.hindered.iter().any(|hindered| {
            let overlaps = hindered.from_ns <= to_ns && from_ns <= hindered.to_ns;
            overlaps && to_ns - from_ns >= hindered.silence_ns
        })
    }
}

/// A period in which leaders may have been unable to end leases.
struct Hindered {
    from_ns: u64,
    to_ns: u64,
    silence_ns: u64,
}

/// If this incident keeps leaders from ending leases, returns how long the effect continues after
/// its end, and the minimum length of the gaps in the log that it excuses.
fn hindrance(incident: &Incident) -> Option<(u64, u64)> {
    match incident {
        Incident::Process {
            event: ProcessEvent::IsPaused,
            ..
        }
        | Incident::DiskBreaks {
            fault: DiskFault::Stalls(_) | DiskFault::StallsForGood | DiskFault::FilesStall(_),
            ..
        } => Some((0, 0)),
        Incident::DiskBreaks {
            fault: DiskFault::IsFull(_),
            ..
        } => Some((0, FULL_DISK_SILENCE_NS)),
        Incident::AlarmRaised {
            alarm: AlarmName::Corrupt,
            ..
        }
        // If no majority agrees, the members raise that alarm.
        | Incident::HashFlips { .. } => Some((RETRY_NS, 0)),
        _ => None,
    }
}

/// The periods in which a member or its disk was paused, a disk was full, or a CORRUPT alarm was
/// raised, until the leader has repeated its proposal.
fn hindered(history: &History) -> Vec<Hindered> {
    let incidents: Vec<_> = history.incidents().collect();
    let period = |(at, &(from_ns, begin)): (usize, &(u64, &Incident))| {
        let (echo_ns, silence_ns) = hindrance(begin)?;
        let end = incidents[at..].iter().find(|(_, end)| end.ends(begin));
        Some(Hindered {
            from_ns,
            to_ns: end.map_or(u64::MAX, |(at_ns, _)| at_ns + echo_ns),
            silence_ns,
        })
    };
    incidents.iter().enumerate().filter_map(period).collect()
}

/// What a leader has reported about its log.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Report {
    term: u64,
    at_ns: u64,
    last: u64,
    applied: u64,
    member: u64,
}

/// The reports of all leaders, by term and time. Their indexes increase within a term.
fn reports(history: &History) -> Vec<Report> {
    let report = |record: &Record| match &record.what {
        What::Told {
            member,
            told: Told::Raft(view),
        } if view.leads => Some(Report {
            term: view.term,
            at_ns: record.at_ns,
            last: view.last(),
            applied: view.applied,
            member: *member,
        }),
        _ => None,
    };
    let mut reports: Vec<_> = history.records().iter().filter_map(report).collect();
    reports.sort_unstable();
    reports
}

/// The periods in which a leader applied earlier entries, but could not even append a time stamp.
fn without_appends(reports: &[Report], clocks: &Clocks) -> Vec<Hindered> {
    let period = |same: &[Report]| {
        let (first, last) = (same.first()?, same.last()?);
        let counted_ns = clocks.counted_ns(first.member, first.at_ns, last.at_ns);
        (counted_ns > SILENCE_MAX_NS).then_some(Hindered {
            from_ns: first.at_ns,
            to_ns: last.at_ns,
            silence_ns: 0,
        })
    };
    let runs = reports.chunk_by(|a, b| (a.term, a.last) == (b.term, b.last));
    runs.filter_map(period).collect()
}

/// The periods in which a leader had not applied all entries of earlier terms, for example during a repair.
fn catching_up(reports: &[Report], log: &[LogEntry<'_>]) -> Vec<Hindered> {
    let period = |same: &[Report]| {
        let first = same.first()?;
        let inherited = log.iter().rfind(|it| it.term < first.term)?.index;
        Some(Hindered {
            from_ns: first.at_ns,
            to_ns: same.iter().rfind(|it| it.applied < inherited)?.at_ns,
            silence_ns: 0,
        })
    };
    reports
        .chunk_by(|a, b| a.term == b.term)
        .filter_map(period)
        .collect()
}
