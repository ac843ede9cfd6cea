//! A run's history: everything that clients and members observed, in chronological order.
//!
//! A history is the only input of an oracle, so no record refers to the simulator: the same records
//! could be collected from a real cluster that uses one monotonic clock for all of them. The text
//! form (one line per record, see [`text`]) is the *trace*: two runs of one plan must produce
//! identical bytes.

mod concerns;
mod incident;
mod lineages;
mod node;
mod op;
mod operations;
mod periods;
mod queue;
mod record;
mod stats;
mod told;
mod validate;

pub mod text;

pub use incident::{ConnectionFault, DiskFault, Incident, Partition, ProcessEvent, SlowLinks};
pub use lineages::{Beginning, FIRST_LINEAGE, Lineage, Procedure, etcd_write};
pub use node::NodeEvent;
pub use op::{Body, Range, Request, Response, without_password, without_prev};
pub use operations::Operation;
pub use periods::Period;
pub use queue::{Observation, Place, QueueAnswer, QueueCall, Queueing, below};
pub use record::{Bounds, LeaseChange, Outcome, Record, WatchEnd, WatchOpen, What, reason};
pub use stats::Stats;
pub use text::{Text, result_text};
pub use told::{Fill, GenerationEvent, Poll, Progress, RaftView, Severity, Told};
pub use validate::Malformed;

/// The records of a run, ordered by time. Oracles cite records by their index.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct History {
    records: Vec<Record>,
}

impl History {
    /// An empty history.
    pub fn new() -> Self {
        Self::default()
    }

    /// Appends a record at `at_ns`, nanoseconds since the start of the run. Times are monotonic: an
    /// earlier time is replaced by that of the previous record.
    pub fn push(&mut self, at_ns: u64, what: What) {
        let at_ns = at_ns.max(self.end_ns());
        self.records.push(Record { at_ns, what });
    }

    /// All records.
    pub fn records(&self) -> &[Record] {
        &self.records
    }

    /// Time of the last record in nanoseconds; 0 if the history is empty.
    pub fn end_ns(&self) -> u64 {
        self.records.last().map_or(0, |record| record.at_ns)
    }

    /// The period after the last fault. `None` if the run ended before it.
    pub fn quiet(&self) -> Option<Quiet> {
        self.records.iter().find_map(|record| match record.what {
            What::Quiet { bound_ms, .. } => Some(Quiet {
                since_ns: record.at_ns,
                bound_ns: bound_ms * 1_000_000,
            }),
            _ => None,
        })
    }

    /// What clients can expect of a member that owes them service. `None` if the history has no `pace` record.
    pub fn pace(&self) -> Option<crate::plan::Pace> {
        self.records.iter().find_map(|record| match record.what {
            What::Pace(pace) => Some(pace),
            _ => None,
        })
    }

    /// The bounds for faults that last. `None` if the history has no `bounds` record.
    pub fn bounds(&self) -> Option<Bounds> {
        self.records.iter().find_map(|record| match record.what {
            What::Bounds(bounds) => Some(bounds),
            _ => None,
        })
    }

    /// The initial members, in order; empty if the history has no `cluster` record.
    pub fn members(&self) -> &[u64] {
        self.records
            .iter()
            .find_map(|record| match &record.what {
                What::Cluster { members } => Some(members.as_slice()),
                _ => None,
            })
            .unwrap_or_default()
    }

    /// The members that must recover after the faults have stopped.
    pub fn core(&self) -> Vec<u64> {
        let lost = self.records.iter().find_map(|record| match &record.what {
            What::Quiet { lost, .. } => Some(lost.as_slice()),
            _ => None,
        });
        let lost = lost.unwrap_or_default();
        let members = self.members().iter();
        members
            .copied()
            .filter(|member| !lost.contains(member))
            .collect()
    }

    /// The beginnings and ends of all faults, with their times in nanoseconds.
    pub fn incidents(&self) -> impl Iterator<Item = (u64, &Incident)> {
        self.records.iter().filter_map(|record| match &record.what {
            What::Fault(incident) => Some((record.at_ns, incident)),
            _ => None,
        })
    }

    /// Returns each report of a member as (record index, time, member, report).
    pub fn reports(&self) -> impl Iterator<Item = (usize, u64, u64, &Told)> {
        let records = self.records.iter().enumerate();
        records.filter_map(|(index, record)| match &record.what {
            What::Told { member, told } => Some((index, record.at_ns, *member, told)),
            _ => None,
        })
    }

    /// The time and the revision of each compaction that no client has asked for, once for each member that applied it.
    pub fn automatic_compactions(&self) -> impl Iterator<Item = (u64, i64)> {
        self.reports().filter_map(|(_, at_ns, _, told)| match told {
            Told::Compacts { revision, .. } | Told::Raises(revision) => Some((at_ns, *revision)),
            _ => None,
        })
    }

    /// The message of the panic that ended the run.
    pub fn panic(&self) -> Option<&str> {
        self.records.iter().find_map(|record| match &record.what {
            What::Panic { text } => Some(text.as_str()),
            _ => None,
        })
    }

    /// 64-bit FNV-1a hash of the trace without the messages between members. So a run has the same hash
    /// whether they are recorded or not.
    pub fn trace_hash(&self) -> u64 {
        let is_message = |it: &&Record| matches!(it.what, What::Sent { .. } | What::Arrived { .. });
        let others = self.records.iter().filter(|it| !is_message(it));
        let text: String = others.map(|record| format!("{record}\n")).collect();
        crate::fnv::fnv1a(text.as_bytes())
    }
}

/// The period at the end of a run in which no more faults occur.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Quiet {
    /// Start of the period, nanoseconds.
    pub since_ns: u64,
    /// How long a correct cluster may take to recover, nanoseconds.
    pub bound_ns: u64,
}
