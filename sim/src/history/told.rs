//! Reports of members on their internal state.

use quorate_core::Version;

/// A report of a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Told {
    /// The state of its Raft log and vote.
    Raft(RaftView),
    /// Applying an entry had a different effect than on the member that applied it first.
    Differs {
        /// Log index of the entry.
        index: u64,
        /// The difference, on one line.
        text: String,
    },
    /// It proposes a command again that a leader already had in its log.
    Repeats {
        /// Unique number of the proposal.
        proposal: u64,
        /// Highest term of a leader that had it in its log.
        taken_term: u64,
        /// Term of the last entry that the member has applied.
        applied_term: u64,
        /// Whether any member has applied it.
        is_applied: bool,
    },
    /// The length of one of its queues, at the end of a run.
    Fill(Fill),
    /// As the leader, it treats a read or a keep-alive as confirmed. Equal reports of a process are
    /// recorded once.
    Confirms {
        /// Number of voters that have shown since it began that they are in the leader's term.
        witnesses: u64,
        /// Number of all voters.
        voters: u64,
    },
    /// As a follower, it treats a read as confirmed by the leader's answer. Recorded in the same way.
    Relies {
        /// Whether it has asked the leader after the read began.
        is_later: bool,
    },
    /// It applies a compaction that no client has asked for.
    Compacts {
        /// The oldest revision that stays.
        revision: i64,
        /// The retention of the plan, in milliseconds, if it has one.
        retention_ms: Option<u64>,
    },
    /// It replaces its state with a snapshot.
    Installs,
    /// It applies the raise to this revision, with which a restored or forced cluster begins.
    Raises(i64),
    /// Its state has grown, and the next write may exceed a limit of the plan.
    Occupies {
        /// Size of the state.
        bytes: u64,
        /// The limit.
        limit: u64,
        /// By how much the writes that are under way can exceed it. `None` for an entry that
        /// the cluster had applied before: a member that catches up can be ahead of its removal of
        /// compacted versions.
        excess_max: Option<u64>,
    },
    /// Its state is well below all limits of the plan, for the first time in this process or since it was near one.
    HasRoom,
    /// Its exact progress when it begins to take part, and just before a fault damages its directory. Recorded only
    /// in plans with such faults.
    Progress(Progress),
    /// Its process begins, with simple tokens that expire after this many seconds.
    Expires(u64),
    /// Its process begins, with a release that supports this cluster version. This and the next two are
    /// recorded only in plans with releases.
    Supports(Version),
    /// Its state has this cluster version.
    Adopts(Version),
    /// As the leader, it appends an entry.
    Appends {
        /// Its term.
        term: u64,
        /// Its wall clock.
        wall_ms: u64,
    },
    /// It is the first to apply a revision, which has a stamp.
    Stamps {
        /// The revision.
        revision: i64,
        /// The term of its entry.
        term: u64,
        /// The time in the stamp.
        wall_ms: u64,
        /// The author in the stamp: `anonymous`, `expiry` or `user:NAME`.
        actor: String,
        /// The author of the entry, in the same form.
        sender: String,
    },
    /// It is the first to apply a revision, which has no stamp.
    Unstamped {
        /// The revision.
        revision: i64,
        /// The term of its entry.
        term: u64,
    },
    /// It writes to its audit log, or has closed it.
    Audits {
        /// Number of lost lines that it reports.
        dropped: u64,
        /// The changes that it reports.
        revisions: Vec<i64>,
    },
    /// Its process begins, with this `--leader-priority`. Recorded only in plans with priorities.
    Prefers(u64),
    /// Its state has this many quotas. Recorded when one is set, and when a checkpoint has any.
    Quotas(u64),
    /// As the leader, it has not counted a prefix yet, or the mark does not fit the size. Recorded ten times
    /// per second.
    Mismarks {
        /// The mark.
        is_full: bool,
        /// The prefix.
        prefix: String,
    },
    /// A client sends it many writes at once, which are not recorded.
    Flooded {
        /// Their number.
        writes: u64,
        /// How many small writes the clients of each member may have in the log.
        window: u64,
    },
    /// A client has asked for its health pages.
    Polled(Poll),
    /// It runs with `--generation`.
    Generation(GenerationEvent),
    /// It logged a warning or an error.
    Logs {
        /// Severity of the message.
        severity: Severity,
        /// Its field `code`, or the module of a library.
        code: String,
        /// The message with its fields.
        text: String,
    },
}

/// What happens to a member with `--generation`. Generations are given by their numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GenerationEvent {
    /// Its process begins.
    Starts {
        /// The generation in its flags.
        wanted: u64,
        /// The one that is recorded on its volume.
        begun: u64,
    },
    /// It has restored the first data of the generation in its flags. That must have all writes of the generation with this
    /// number, which is 0 for an empty source, and if the operator accepts a loss.
    Continues(u64),
    /// It opens the data directory of this generation.
    Enters(u64),
    /// It has answered a linearizable read of a key that only its own client writes.
    Reads {
        /// The ID of its cluster.
        cluster: u64,
        /// The last change of that key, or 0.
        revision: i64,
    },
    /// It has acknowledged a put of that key, at this revision.
    Writes(i64),
    /// All faults are over, and all members have the same flag, which no volume supersedes.
    IsDue {
        /// How long it may take to serve, in milliseconds.
        bound_ms: u64,
    },
}

/// The answers of the health pages, and the state of their member when they were requested.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Poll {
    /// How long ago that was.
    pub took_ms: u64,
    /// Whether `/readyz` has succeeded.
    pub is_ready: bool,
    /// Whether `/health` has, apart from NOSPACE.
    pub is_healthy: bool,
    /// The applied index.
    pub applied: u64,
    /// The index of the last entry in the log.
    pub last: u64,
    /// The number of the monitor's watch, which requires a leader, if that watch is open.
    pub watched: Option<u64>,
    /// The size of the files.
    pub disk_bytes: u64,
}

/// How far a member has got. It has acknowledged no later vote or entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Progress {
    /// The term of its vote.
    pub term: u64,
    /// The term and the index of its last entry.
    pub last: (u64, u64),
}

/// The length of a queue or another bounded resource.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fill {
    /// Name, one word.
    pub name: String,
    /// Current length.
    pub now: u64,
    /// Maximum length since the start of the run.
    pub most: u64,
    /// Limit, if there is one.
    pub limit: Option<u64>,
}

/// Severity of a log message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Severity {
    /// Something may need attention.
    Warning,
    /// Something went wrong.
    Error,
}

/// A member's vote and log at one point in time.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RaftView {
    /// Number of the process, from 1. Each restart of the member starts a new one.
    pub process: u64,
    /// Term of the persisted vote.
    pub term: u64,
    /// The member that the vote is for.
    pub voted_for: Option<u64>,
    /// Whether a majority is known to have granted this vote.
    pub is_granted: bool,
    /// Whether the member is the leader of this term.
    pub leads: bool,
    /// Last log index that has been purged.
    pub purged: u64,
    /// The remaining entries as pairs of a term and the last index of its entries, in order.
    pub log: Vec<(u64, u64)>,
    /// Highest index known to be committed.
    pub committed: u64,
    /// Highest applied index.
    pub applied: u64,
}

impl RaftView {
    /// Index of the last entry.
    pub fn last(&self) -> u64 {
        self.log.last().map_or(self.purged, |(_, last)| *last)
    }

    /// The term of the entry at `index`, if the log contains it.
    pub fn term_at(&self, index: u64) -> Option<u64> {
        if index <= self.purged {
            return None;
        }
        let run = self.log.iter().find(|(_, last)| index <= *last);
        run.map(|(term, _)| *term)
    }
}
