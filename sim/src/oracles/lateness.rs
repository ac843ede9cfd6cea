//! Checks that leases end soon after their time to live. A lease may last longer, by a bounded
//! time, if leaders change, or while no leader can commit entries.
//!
//! While leases exist, the log grows continuously, because leaders append time stamps. A gap in the
//! log therefore shows that nothing could be committed. The lifetime of a lease is measured only
//! between consecutive entries of the same term without such a gap, by the clock of that term's
//! leader.
//!
//! A leader cannot end leases while it is paused, or while its disk is stalled or full. Members
//! also refuse to end leases while a CORRUPT alarm is raised; the leader repeats its proposal every
//! few seconds.

use std::collections::BTreeMap;

use super::{Finding, clocks::Clocks, ledger::Ledger, seconds};
use crate::history::{History, LeaseChange, Record, What};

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
    /// The leader of each term, and when it was first seen.
    leaders: BTreeMap<u64, (u64, u64)>,
    hindered: Vec<Hindered>,
}

impl<'a> Lateness<'a> {
    pub(super) fn of(history: &History, ledger: &'a Ledger<'a>, clocks: &'a Clocks) -> Self {
        let leader = |record: &Record| match record.what {
            What::Leader { member, term } => Some((term, (member, record.at_ns))),
            _ => None,
        };
        let records = history.records().iter();
        Self {
            ledger,
            clocks,
            leaders: records.rev().filter_map(leader).collect(),
            hindered: hindered(history),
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
        let (mut lived_ns, mut allowed_ns) = (0, life.ttl_ns + LATE_NS);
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
            } else if before.at_ns >= life.renewed_ns
                && !self.is_hindered(before.at_ns, entry.at_ns)
                && !self.is_replaced(entry.term, entry.at_ns)
                // A leader that is not recorded was in office only briefly, so its time is ignored.
                && let Some((leader, _)) = self.leaders.get(&entry.term)
            {
                let counted_ns = self.clocks.counted_ns(*leader, before.at_ns, entry.at_ns);
                lived_ns += Some(counted_ns)
                    .filter(|ns| *ns <= SILENCE_MAX_NS)
                    .unwrap_or(0);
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

    /// Whether the leader of `term` has a successor. If that one commits the last entries of the term,
    /// the time before them was without a leader.
    fn is_replaced(&self, term: u64, at_ns: u64) -> bool {
        let mut later = self.leaders.range(term + 1..);
        later.any(|(_, (_, since_ns))| *since_ns <= at_ns)
    }

    fn is_hindered(&self, from_ns: u64, to_ns: u64) -> bool {
        self.hindered.iter().any(|hindered| {
            let overlaps = hindered.from_ns <= to_ns && from_ns <= hindered.to_ns;
            overlaps && to_ns - from_ns >= hindered.silence_ns
        })
    }
}

/// A kind of fault that keeps leaders from ending leases, as it appears in fault records.
struct Hindrance {
    /// Text before the member's name.
    whose: &'static str,
    begins: &'static str,
    ends: &'static str,
    /// How long the effect continues after the fault has ended.
    echo_ns: u64,
    /// Minimum length of the gaps in the log that this fault excuses.
    silence_ns: u64,
}

const HINDRANCES: [Hindrance; 4] = [
    Hindrance {
        whose: "",
        begins: "stands still",
        ends: "goes on",
        echo_ns: 0,
        silence_ns: 0,
    },
    Hindrance {
        whose: "disk of ",
        begins: "no sync ends",
        ends: "is well",
        echo_ns: 0,
        silence_ns: 0,
    },
    // The log still grows until its reserve is used up. After that, even a gap of the normal time
    // between two time stamps may mean that the log could not grow.
    Hindrance {
        whose: "disk of ",
        begins: "bytes are left",
        ends: "is well",
        echo_ns: 0,
        silence_ns: 1_000_000_000,
    },
    Hindrance {
        whose: "alarm CORRUPT of ",
        begins: "is raised",
        ends: "is disarmed",
        echo_ns: RETRY_NS,
        silence_ns: 0,
    },
];

/// A period in which leaders may have been unable to end leases.
struct Hindered {
    from_ns: u64,
    to_ns: u64,
    silence_ns: u64,
}

/// The periods in which a member or its disk was paused, a disk was full, or a CORRUPT alarm was
/// raised, until the leader has repeated its proposal.
fn hindered(history: &History) -> Vec<Hindered> {
    let mut begun = BTreeMap::new();
    let mut hindered = Vec::new();
    let records = history.records().iter();
    let faults = records.filter_map(|record| match &record.what {
        What::Fault { text } => Some((record.at_ns, text)),
        _ => None,
    });
    for (at_ns, text) in faults {
        for (kind, hindrance) in HINDRANCES.iter().enumerate() {
            let rest = text.strip_prefix(hindrance.whose);
            let Some((member, what)) = rest.and_then(|rest| rest.split_once(' ')) else {
                continue;
            };
            if what.contains(hindrance.begins) {
                begun.entry((kind, member)).or_insert(at_ns);
            } else if what == hindrance.ends
                && let Some(from_ns) = begun.remove(&(kind, member))
            {
                hindered.push(Hindered {
                    from_ns,
                    to_ns: at_ns + hindrance.echo_ns,
                    silence_ns: hindrance.silence_ns,
                });
            }
        }
    }
    hindered.extend(begun.iter().map(|((kind, _), from_ns)| Hindered {
        from_ns: *from_ns,
        to_ns: u64::MAX,
        silence_ns: HINDRANCES[*kind].silence_ns,
    }));
    hindered
}
