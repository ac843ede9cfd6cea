//! Checks that leases end soon after their time to live.
//!
//! The life of a lease counts only in periods with [`Duty::Expiry`], between consecutive entries of the same term, and
//! by the clock of that term's leader. While leases exist, leaders append a time stamp every second, so there are such
//! entries. Each change of the leader adds to the time that a lease may last.

use std::collections::BTreeMap;

use super::{
    Finding,
    clocks::Clocks,
    ledger::{Ledger, LogEntry},
    seconds,
};
use crate::{
    history::{History, LeaseChange, Period, Record, What},
    plan::Duty,
};

/// How late a lease may end without a change of leader. This covers detection, proposal and commit
/// with slow links and disks.
const LATE_NS: u64 = 1_500_000_000;

/// Additional time for a change of leader, apart from renewals that only the old leader knew.
const CHANGE_NS: u64 = 500_000_000;

/// The period from the last renewal of a lease to its end in the log.
pub(super) struct Life {
    pub(super) lease: i64,
    pub(super) ttl_ns: u64,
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
    periods: Vec<Period>,
    /// The leader of each term.
    leaders: BTreeMap<u64, u64>,
    /// How long an expiry may wait for an expensive command before it.
    work_ns: u64,
}

impl<'a> Lateness<'a> {
    pub(super) fn of(history: &History, ledger: &'a Ledger<'a>, clocks: &'a Clocks) -> Self {
        let leader = |record: &Record| match record.what {
            What::Leader { member, term } => Some((term, member)),
            _ => None,
        };
        Self {
            ledger,
            clocks,
            periods: history.periods(Duty::Expiry),
            leaders: history.records().iter().filter_map(leader).collect(),
            work_ns: history.pace().map_or(0, |it| it.work_ms * 1_000_000),
        }
    }

    pub(super) fn ends_in_time(&self, life: &Life) -> Result<(), Finding> {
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
                lived_ns += self.lived_ns(life, before, entry);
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

    /// How much of the time between two entries of a term counts.
    fn lived_ns(&self, life: &Life, before: &LogEntry<'_>, entry: &LogEntry<'_>) -> u64 {
        // A leader that is not recorded was in office only briefly, so its time is ignored.
        let Some(leader) = self.leaders.get(&entry.term) else {
            return 0;
        };
        let counted = self.periods.iter().map(|period| {
            let from_ns = before.at_ns.max(life.renewed_ns).max(period.from_ns);
            let to_ns = entry.at_ns.min(period.to_ns);
            self.clocks.counted_ns(*leader, from_ns, to_ns)
        });
        counted.max().unwrap_or(0)
    }
}
