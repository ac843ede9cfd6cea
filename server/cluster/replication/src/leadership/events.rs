//! What goes into the machine, and what comes out.

use std::{collections::BTreeMap, time::Duration};

use quorate_ids::{Index, MemberId, Term};
use quorate_proto::peer::Candidacy;
use quorate_runtime::clock::Instant;
use quorate_storage::LogPosition;

use super::{Links, Reason, notices::Notice};

/// Something that has happened.
#[derive(Clone, Debug)]
pub(crate) enum Event {
    /// The driver has looked at Raft and at the disk. It does so before each tick and each result of a probe.
    Observed(Box<Facts>),
    /// Time has passed.
    Tick,
    Probed(ProbeResult),
    /// The leader of this term has opened a stream of append requests.
    StreamOpened(Term),
    StreamClosed(Term),
    Heard(LeaderRequest),
    /// A member with a shorter log has asked for a pre-vote.
    ShorterCandidate,
    /// This member has granted a pre-vote to one with a longer log, or with the same log and a higher ID.
    BetterCandidate,
    /// A leader hands over, and its syncs or those of its predecessor took this long.
    LeaderWasSlow(Duration),
    /// A follower has answered an append request, even if with a refusal.
    Answered(MemberId, Report),
    AppendTimedOut(MemberId),
    /// A follower has installed or refused a snapshot.
    SnapshotSent(MemberId),
    /// The node has examined the condition of this member, which it does five times a second.
    Examined(Fitness),
    /// This member has told Raft to transfer its leadership of this term.
    TransferStarted(Term),
    /// The node has carried out an [`Action::Transfer`].
    HandOverEnded {
        has_failed: bool,
    },
    OperatorMovesLeader,
    /// This member is about to stop.
    Stopping,
}

/// What the driver has to do.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Action {
    Heartbeat,
    /// Ask for pre-votes, and start an election if a majority grants them.
    Campaign,
    /// Start an election at once, because a majority has given up this leader.
    CampaignEarly(Leader),
    /// End the leadership of this term.
    Resign(Term),
    Transfer(HandOver),
    /// Ask other members, and pass in the result.
    Probe(Probe),
    Log(Notice),
}

/// A question for other members.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Probe {
    /// Dial the connections that a failover would need, and call the peer port of this leader.
    Ports(Option<MemberId>),
    /// Open a new connection to the leader.
    Dial(Leader),
    /// Tell these voters that the leader of `term` is gone, and ask for their pre-votes.
    PreVotes {
        term: Term,
        last: Option<LogPosition>,
        voters: Vec<MemberId>,
        timeout: Duration,
    },
    /// Ask these voters which others they reach.
    Links(Vec<MemberId>),
}

/// The result of the [`Probe`] with the same name.
#[derive(Clone, Debug)]
pub(crate) enum ProbeResult {
    Ports { is_answered: bool },
    Dial { leader: Leader, is_refused: bool },
    PreVotes { term: Term, answers: Vec<PreVote> },
    Links(Links),
}

/// A member that has won the election of a term.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Leader {
    pub(crate) term: Term,
    pub(crate) id: MemberId,
}

/// The order of candidates in a failover. The one with the longest log can get every vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Rank {
    pub(crate) last: Option<LogPosition>,
    /// Priority 0 counts as a slow disk.
    pub(crate) has_fast_disk: bool,
    pub(crate) member_id: MemberId,
}

/// The answer of a voter to [`Probe::PreVotes`].
#[derive(Clone, Copy, Debug)]
pub(crate) struct PreVote {
    pub(crate) rank: Rank,
    pub(crate) is_granted: bool,
}

/// A transfer of leadership that the leader has decided on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HandOver {
    /// Why the other member would lead better.
    pub reason: Reason,
    /// The successor.
    pub to: MemberId,
}

/// What the node knows about this member as a leader.
#[derive(Clone, Debug, Default)]
pub struct Fitness {
    /// Whether nothing speaks against it.
    pub is_fit: bool,
    /// Why it should hand over if it leads.
    pub reasons_to_hand_over: Vec<Reason>,
}

/// An append request, as far as it concerns leadership.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct LeaderRequest {
    pub(crate) term: Term,
    /// Whether this member has saved a vote of a later term.
    pub(crate) is_from_replaced_leader: bool,
    pub(crate) committed: Index,
    pub(crate) applied: Index,
    pub(crate) note: LeaderNote,
}

/// What a leader adds to each append request.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct LeaderNote {
    /// The time in which a majority syncs its logs; zero if it is unknown.
    pub(crate) majority_sync: Duration,
    pub(crate) commit_stall: Duration,
}

/// What a follower adds to each answer.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Report {
    /// The time in which it syncs its log; zero if that is unknown.
    pub(crate) sync: Duration,
    /// Grows while parts of large messages arrive, and the follower can store them.
    pub(crate) received_bytes: u64,
    pub(crate) cannot_store: bool,
    /// It cannot call the peer port of its leader.
    pub(crate) is_cut_off: bool,
    pub(crate) candidacy: Candidacy,
}

/// The state of Raft and of the disk at one moment.
#[derive(Clone, Debug, Default)]
pub(crate) struct Facts {
    pub(crate) term: Term,
    /// The leader of this term according to Raft, which does not notice that a leader is lost.
    pub(crate) leader: Option<MemberId>,
    /// The winner of this term, if that is another member.
    pub(crate) followed: Option<Leader>,
    pub(crate) leads: bool,
    /// Those of the newest configuration, which may not be committed yet.
    pub(crate) voters: Vec<MemberId>,
    /// The term of the durable vote, and whether that vote makes this member a candidate.
    pub(crate) saved_term: Term,
    pub(crate) is_candidate: bool,
    pub(crate) votes: Votes,
    pub(crate) last: Option<LogPosition>,
    pub(crate) committed: Index,
    pub(crate) applied: Index,
    /// Whether an entry is being applied, and needs only CPU time at the moment.
    pub(crate) is_computing: bool,
    /// On a leader, when it has sent the newest request that a majority has answered.
    pub(crate) quorum_acknowledged_at: Option<Instant>,
    /// On a leader, how far each member is, including the leader.
    pub(crate) replication: BTreeMap<MemberId, Replication>,
    pub(crate) has_had_leader: bool,
    pub(crate) has_diverged: bool,
    /// There are other members, and none has called this one since its start.
    pub(crate) awaits_first_call: bool,
    /// The bytes that have arrived at the peer port.
    pub(crate) inflow_bytes: u64,
    pub(crate) disk: DiskFacts,
}

/// The votes that this member saves or waits for.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Votes {
    /// The number of saves and calls that have not ended.
    pub(crate) pending: usize,
    /// When the last save has ended, and how long it took.
    pub(crate) saved: Option<(Instant, Duration)>,
}

/// How far the leader has come with one member.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Replication {
    pub(crate) stored: Index,
    /// When the leader has sent the newest request that the member has accepted in this term.
    pub(crate) acknowledged_at: Option<Instant>,
    /// When a call to the member has last failed.
    pub(crate) failed_at: Option<Instant>,
}

/// How the log is doing.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct DiskFacts {
    /// The usual time of a sync; `None` if the log has been idle for [`DiskFacts::INTERVAL`].
    pub(crate) sync: Option<Duration>,
    /// How long the current write has taken so far.
    pub(crate) waiting: Duration,
    /// The longest time of the latest writes.
    pub(crate) slowest: Duration,
    pub(crate) is_full: bool,
    /// The number of snapshots that have arrived, but could not be stored.
    pub(crate) failed_snapshots: u64,
}

impl DiskFacts {
    /// How often the disks are compared.
    pub(crate) const INTERVAL: Duration = Duration::from_millis(200);
}
