//! The faults that a plan can contain.

use serde::{Deserialize, Serialize};

use super::{
    AuthStep, BackupMistake, CrashAt, FileHarm, Harm, NodeFault, Part, Release, Span, Step, Target,
};

mod details;
mod properties;

pub use details::{AlarmName, FileKind, MemberStep, Side, ring_gaps};

/// How long the effects of a fault may last after its end, in milliseconds.
const AFTERMATH_MS: u64 = 1_500;

/// A fault and the time at which it begins.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TimedFault {
    /// Milliseconds since the start of the run.
    pub at_ms: u64,
    /// The fault.
    #[serde(flatten)]
    pub fault: Fault,
}

impl TimedFault {
    /// Returns the time in which a member has an older copy of its directory, in milliseconds since
    /// the start of the run. Only the other members can detect the copy, so no other fault may
    /// disturb them in this time.
    pub(super) fn old_copy_ms(&self) -> Option<(u64, u64)> {
        let Fault::OldCopy { age_ms, .. } = self.fault else {
            return None;
        };
        Some((self.at_ms.saturating_add(age_ms), self.over_ms()))
    }

    /// Whether the fault disturbs the members in this time.
    pub(super) fn disturbs_in(&self, (from_ms, to_ms): (u64, u64)) -> bool {
        let over_ms = self.over_ms().saturating_add(AFTERMATH_MS);
        self.fault.disturbs() && self.at_ms <= to_ms && over_ms >= from_ms
    }

    /// Returns the end of the fault, in milliseconds since the start of the run.
    pub fn over_ms(&self) -> u64 {
        self.at_ms.saturating_add(self.fault.lasts_ms())
    }
}

impl Fault {
    /// Sets the time at which the fault begins.
    pub fn at(self, at_ms: u64) -> TimedFault {
        TimedFault { at_ms, fault: self }
    }
}

/// Returns the end of the last fault, in milliseconds since the start of the run.
pub(crate) fn last_over_ms(faults: &[TimedFault]) -> u64 {
    faults.iter().map(TimedFault::over_ms).max().unwrap_or(0)
}

/// A fault and its duration.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "kebab-case", deny_unknown_fields)]
pub enum Fault {
    /// A member loses its power: unsynced data is lost or torn. It starts again later.
    Crash {
        /// The member.
        target: Target,
        /// How long it stays down, in milliseconds.
        down_ms: u64,
    },
    /// The process of a member is killed, but its host keeps running, and loses no data. It starts again
    /// later.
    Kill {
        /// The member.
        target: Target,
        /// How long it stays down, in milliseconds.
        down_ms: u64,
        /// Whether a leader must be replaced within half an election timeout. No other fault may prevent
        /// that.
        #[serde(default)]
        checked: bool,
    },
    /// A member is stopped gracefully, as by SIGTERM, and starts again later.
    Restart {
        /// The member.
        target: Target,
        /// How long it stays down after it has stopped, in milliseconds.
        down_ms: u64,
    },
    /// All members lose their power at once, and start again later.
    PowerFailure {
        /// How long they stay down, in milliseconds.
        down_ms: u64,
    },
    /// A member loses its power when it reaches a point in the server's code. It starts again
    /// later.
    CrashAt(CrashAt),
    /// A member is cut off from all others, in both directions.
    Isolate {
        /// The member.
        target: Target,
        /// Whether clients are cut off from it as well.
        clients: bool,
        /// Whether the fault ends as soon as another member has purged log entries that this one
        /// needs. Then only a snapshot helps.
        #[serde(default)]
        until_behind: bool,
        /// Maximum duration, in milliseconds.
        for_ms: u64,
    },
    /// The members are split into two groups that do not reach each other.
    Split {
        /// One of the groups. All other members are in the second one.
        group: Vec<u64>,
        /// Duration, in milliseconds.
        for_ms: u64,
    },
    /// Nothing arrives in one direction of a link.
    OneWay {
        /// The sending member.
        from: Target,
        /// The receiving member.
        to: Target,
        /// Duration, in milliseconds.
        for_ms: u64,
    },
    /// The members form a ring in which each one reaches only its two neighbours. With five
    /// members, each one sees a majority, and no two see the same one. With three members, the
    /// first and the last do not reach each other.
    Ring {
        /// All members, in the order of the ring.
        order: Vec<u64>,
        /// Duration, in milliseconds.
        for_ms: u64,
    },
    /// Data sent in one direction of a link is held back, and arrives all at once when the fault
    /// ends.
    Hold {
        /// The sending member.
        from: Target,
        /// The receiving member.
        to: Target,
        /// Duration, in milliseconds.
        for_ms: u64,
    },
    /// All open connections of a member break. New ones can be made immediately.
    Cut {
        /// The member.
        target: Target,
        /// Whether connections with clients break, too.
        clients: bool,
    },
    /// A proxy resets the connections between a follower and the leader. Unless a majority is refused, this
    /// must not cause an election, so the election timeout must leave time to connect again.
    ForgeReset {
        /// The follower. The leader stands for all of them.
        target: Target,
        /// How long the proxy then refuses new connections, in milliseconds.
        refused_ms: u64,
    },
    /// All links of a member are slow in both directions, including those with clients.
    SlowLink {
        /// The member.
        target: Target,
        /// Additional latency, in milliseconds.
        delay_ms: u64,
        /// Duration, in milliseconds.
        for_ms: u64,
    },
    /// One direction of a link is slow.
    Delay {
        /// The sending member.
        from: Target,
        /// The receiving member.
        to: Target,
        /// Additional latency, in milliseconds.
        delay_ms: u64,
        /// Duration, in milliseconds.
        for_ms: u64,
    },
    /// A member's clock changes its rate permanently.
    ClockRate {
        /// The member.
        target: Target,
        /// Deviation from true time, in parts per million. Positive values are faster.
        ppm: i64,
    },
    /// A member's wall clock jumps; its monotonic clock does not.
    ClockJump {
        /// The member.
        target: Target,
        /// Distance, in milliseconds. Negative values jump back.
        wall_ms: i64,
    },
    /// A member's monotonic clock and its wall clock jump ahead, as after the suspension of a
    /// virtual machine.
    ClockSkip {
        /// The member.
        target: Target,
        /// Distance, in milliseconds.
        by_ms: u64,
    },
    /// Syncs of a member's disk are slow.
    SlowFsync {
        /// The member.
        target: Target,
        /// Duration of an fsync, in microseconds.
        fsync_us: Span,
        /// How long the disk stays slow, in milliseconds.
        for_ms: u64,
    },
    /// Syncs of the leader's disk are slow, while clients write.
    SlowLeader {
        /// Duration of an fsync, in microseconds.
        fsync_us: Span,
        /// How long the disk stays slow, in milliseconds.
        for_ms: u64,
        /// Whether another member must take over within some seconds, for as long as the disk is slow.
        /// No other fault may prevent that.
        #[serde(default)]
        checked: bool,
    },
    /// Syncs of all disks are equally slow. This must not cause an election, so they must take much less
    /// than an election timeout.
    SlowDisks {
        /// Duration of an fsync, in microseconds.
        fsync_us: Span,
        /// How long the disks stay slow, in milliseconds.
        for_ms: u64,
    },
    /// A sync of a member's disk fails: the process must exit immediately. It starts again later.
    FailFsync {
        /// The member.
        target: Target,
        /// Whether the power fails, too, before the member starts again.
        power: bool,
        /// Time until the member starts again or the disk works again, in milliseconds.
        for_ms: u64,
    },
    /// A write to a member's disk fails partway, with the same consequences.
    FailWrite {
        /// The member.
        target: Target,
        /// Whether the power fails, too, before the member starts again.
        power: bool,
        /// Time until the member starts again or the disk works again, in milliseconds.
        for_ms: u64,
    },
    /// No sync of a member's disk completes before the fault ends.
    StallFsync {
        /// The member.
        target: Target,
        /// Duration, in milliseconds.
        for_ms: u64,
    },
    /// A member's disk is full: files cannot grow. If the member exits because of this, it starts
    /// again later.
    FullDisk {
        /// The member.
        target: Target,
        /// Remaining space, in bytes.
        room_bytes: u64,
        /// Whether overwriting needs space, too, as on copy-on-write file systems.
        #[serde(default)]
        copies: bool,
        /// Time until there is space again, in milliseconds.
        for_ms: u64,
    },
    /// A member loses its power, and a bit in one of its files has flipped when it starts again. It
    /// starts without that file, repairs itself, or refuses to start. In the last case the operator
    /// restores the file.
    BitRot {
        /// The member, by number. All such faults together affect at most a minority.
        target: Target,
        /// How long it stays down, in milliseconds.
        down_ms: u64,
    },
    /// Like `BitRot`, but nobody restores the file: the member must repair itself. Nothing happens if more
    /// than a minority would be damaged at the same time.
    DamageLog {
        /// The member.
        target: Target,
        /// How long it stays down, in milliseconds.
        down_ms: u64,
    },
    /// Reads of a member's value files are slow, and some of them fail.
    BadReads {
        /// The member.
        target: Target,
        /// Maximum additional time of a read, in milliseconds.
        delay_ms: u64,
        /// How many reads fail, in percent.
        failures_percent: u64,
        /// Duration, in milliseconds.
        for_ms: u64,
    },
    /// Bits flip in the value files of a member. No value is damaged on two members, so there must be
    /// at least three, and no other damage.
    RotValues {
        /// The member.
        target: Target,
        /// How many of the values that may rot on this member do, in percent.
        percent: u64,
        /// If this is not 0, the member loses its power first, and stays down for this many milliseconds.
        down_ms: u64,
    },
    /// A member loses its power, and starts again without one of its value files.
    LoseValueFile {
        /// The member, by number. All such faults together affect at most a minority.
        target: Target,
        /// How long it stays down, in milliseconds.
        down_ms: u64,
    },
    /// Value files of a member are harmed. Later, it loses its power and starts again.
    HarmValueFiles {
        /// The member, by number. All such faults together affect at most a minority.
        target: Target,
        /// What happens to the files.
        how: FileHarm,
        /// The time until the power failure, in milliseconds.
        for_ms: u64,
    },
    /// A member loses its power, and starts again with an empty directory. It must refuse to take
    /// part. Then the operator restores the directory.
    WipeDisk {
        /// The member, by number. All such faults together affect at most a minority.
        target: Target,
        /// How long it stays down, in milliseconds.
        down_ms: u64,
        /// How long it tries to start without its directory, in milliseconds.
        for_ms: u64,
    },
    /// The operator replaces a member's directory by a copy that is older than the state that the
    /// member has acknowledged. It must refuse to take part. Then the operator restores the newest
    /// directory.
    OldCopy {
        /// The member, by number. All such faults together affect at most a minority.
        target: Target,
        /// Age of the copy when the member loses its power, in milliseconds.
        age_ms: u64,
        /// How long it stays down, in milliseconds.
        down_ms: u64,
        /// How long it tries to start with the copy, in milliseconds.
        for_ms: u64,
    },
    /// The operator raises an alarm, and disarms it when the fault ends.
    Alarm {
        /// The member to which the alarm belongs. It also receives the request.
        target: Target,
        /// The kind of alarm.
        alarm: AlarmName,
        /// Duration, in milliseconds.
        for_ms: u64,
    },
    /// The leader is asked to transfer its leadership.
    TransferLeader {
        /// The new leader.
        to: Target,
    },
    /// A member's process is paused, while time continues for all others.
    Pause {
        /// The member.
        target: Target,
        /// Duration, in milliseconds.
        for_ms: u64,
    },
    /// Like `Pause`, but the member's clocks stop, too, as in a suspended virtual machine.
    /// Afterwards the member does not notice that time has passed.
    Suspend {
        /// The member.
        target: Target,
        /// Duration, in milliseconds.
        for_ms: u64,
    },
    /// A member is asked to defragment: it writes a checkpoint.
    Defragment {
        /// The member.
        target: Target,
    },
    /// The operator sets or deletes the quota of a prefix.
    SetQuota {
        /// The prefix.
        prefix: String,
        /// The limit. Without it, the quota is deleted.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        bytes: Option<u64>,
    },
    /// The operator adds a role without permissions, or deletes one.
    ChangeRoles {
        /// The member that receives the request.
        target: Target,
    },
    /// The operator changes users or roles. Only in plans with authentication.
    ChangeAuth {
        /// The member that receives the request.
        target: Target,
        /// The change.
        step: AuthStep,
    },
    /// The operator changes the members of the cluster.
    ChangeMember {
        /// The member.
        target: Target,
        /// The change.
        change: MemberStep,
    },
    /// A member fails for good, and the operator replaces it. Nothing happens if the cluster would not
    /// survive this.
    ReplaceMember {
        /// The member that fails.
        target: Target,
        /// The spare member that takes its place.
        by: u64,
    },
    /// Old revisions are compacted.
    Compact {
        /// Number of the newest revisions that stay readable.
        keep: u64,
    },
    /// A backup is restored as another cluster, whose keys are read.
    Restore {
        /// Number of the newest revisions in the backups that are undone.
        back: u64,
    },
    /// Something happens to a node that runs a program.
    Node {
        /// Its name.
        node: String,
        /// What happens.
        fault: NodeFault,
        /// Duration, in milliseconds.
        for_ms: u64,
    },
    /// The operator carries out a procedure in the life of a cluster, or makes a mistake.
    Operate {
        /// The procedure.
        step: Step,
    },
    /// One direction of the open connections from one member to another is held back. New connections,
    /// and those that the other member has dialed, work.
    HoldConnection {
        /// The member that has dialed.
        caller: Target,
        /// The member that has accepted.
        callee: Target,
        /// The side that receives nothing.
        side: Side,
        /// Duration, in milliseconds.
        for_ms: u64,
    },
    /// The open connections from one member to another end for one side. The other side still gets what
    /// was sent, and notices nothing.
    EndConnection {
        /// The member that has dialed.
        caller: Target,
        /// The member that has accepted.
        callee: Target,
        /// The side for which they end.
        side: Side,
        /// Time until they end for the other side, too, in milliseconds.
        for_ms: u64,
    },
    /// The peer port of a member refuses new connections. The member can still dial out.
    RefusePeers {
        /// The member.
        target: Target,
        /// Duration, in milliseconds.
        for_ms: u64,
    },
    /// No member can open a connection to another one, as without DNS. Open connections work.
    NoNewConnections {
        /// How long, in milliseconds.
        for_ms: u64,
    },
    /// Connections to the peer port of a member reach another one, as after an outdated answer of DNS.
    Misdirect {
        /// The member that is called.
        target: Target,
        /// The member that gets the calls.
        to: Target,
        /// Duration, in milliseconds.
        for_ms: u64,
    },
    /// A member with `--auto-join` loses its power, and its directory for good. Skipped unless all members
    /// run and vote.
    LoseVolume {
        /// The member.
        target: Target,
        /// Time until it starts again, in milliseconds.
        down_ms: u64,
    },
    /// One member with `--auto-join` is down, and all others run with empty directories. Then they get
    /// their own ones back. Skipped in the same cases.
    HideVolumes {
        /// The member that keeps its directory.
        spared: Target,
        /// Duration, in milliseconds.
        for_ms: u64,
    },
    /// A member is killed, and starts again with another `--generation`. In a plan with this fault, all members
    /// begin with generation 1.
    SetGeneration {
        /// The member.
        target: Target,
        /// The number of the generation.
        number: u32,
        /// The member whose data it begins with. Without one, it begins empty.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        survivor: Option<u64>,
        /// Time until the member starts again, in milliseconds.
        down_ms: u64,
    },
    /// A member is stopped, and starts again with a newer or an older release. If it is too old for the
    /// cluster, it must halt; the operator then installs the newest one.
    Install {
        /// The member.
        target: Target,
        /// The release.
        release: Release,
        /// Whether the process is killed instead of stopped gracefully.
        kills: bool,
        /// How long it stays down, in milliseconds.
        down_ms: u64,
    },
    /// The process of a member ends, and one of its files is damaged, whatever else is.
    Damage {
        /// The member.
        target: Target,
        /// The damaged place.
        part: Part,
        /// The kind of damage.
        how: Harm,
        /// Whether the member loses its power instead of being killed.
        power: bool,
        /// How long it stays down, in milliseconds.
        down_ms: u64,
    },
    /// A bit flips in the memory of a member, in its running hash, when it next applies an entry.
    FlipHash {
        /// The member.
        target: Target,
    },
    /// Like `OldCopy`, but no other member needs to notice it, and the newest directory is gone.
    SetBack {
        /// The member.
        target: Target,
        /// Age of the copy when the member loses its power, in milliseconds.
        age_ms: u64,
        /// How long it stays down, in milliseconds.
        down_ms: u64,
    },
    /// Each link between a member and the others has a bandwidth in each direction, which its connections share.
    Throttle {
        /// The member.
        target: Target,
        /// The bandwidth, in kilobits per second.
        kbit_per_s: u64,
        /// Duration, in milliseconds.
        for_ms: u64,
    },
    /// Copies of all directories run on other machines, with their own peer URLs and addresses.
    RunCopies {
        /// Duration, in milliseconds.
        for_ms: u64,
    },
    /// A cluster with the same ID, no keys and a higher revision writes backups to the store, and prunes them.
    ForeignBackups {
        /// How many series it writes.
        series: u8,
    },
    /// The operator makes a mistake after which the newest backup is not the right one.
    MisleadBackups {
        /// What happens.
        mistake: BackupMistake,
    },
    /// No sync of one kind of file completes before the fault ends.
    StallFiles {
        /// The member.
        target: Target,
        /// The files.
        files: FileKind,
        /// Duration, in milliseconds.
        for_ms: u64,
    },
    /// All disks only pretend to sync, and then the power fails. No cluster survives this, so no seed draws it.
    LyingDisks {
        /// How long they pretend, in milliseconds.
        for_ms: u64,
        /// How long the members stay down, in milliseconds.
        down_ms: u64,
    },
}
