//! The surroundings and faults in which Quorate is compared with etcd.

use Step::{
    ClientsAway, CpuLimit, Cut, CutBetween, DeleteKeys, Distant, FillDisk, Freeze, HangSyncs, Kill,
    LoadKeys, Mend, Narrow, NoNewConnections, Restart, SlowSyncs, Wait,
};
use Who::{All, Follower, Leader, OtherFollower};

/// A member, by the role that it has when the cluster has started.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Who {
    Leader,
    Follower,
    OtherFollower,
    All,
}

/// A change of the surroundings, or a fault.
#[derive(Clone, Copy, Debug)]
pub(super) enum Step {
    /// The round trip of this member's links with the others, in milliseconds.
    Distant(Who, u64),
    /// The round trip between the clients and the members, in milliseconds.
    ClientsAway(u64),
    /// The bandwidth of this member's links with the others, in Mbit/s.
    Narrow(Who, u64),
    /// This member's links with the others lose all packets.
    Cut(Who),
    CutBetween(Who, Who),
    Mend(Who),
    /// Members cannot open connections to each other, as without DNS. Open ones work.
    NoNewConnections,
    /// The limit of each member, in thousandths of a core.
    CpuLimit(u64),
    FillDisk(Who),
    HangSyncs(Who),
    /// Added to each sync from now on, in milliseconds.
    SlowSyncs(Who, u64),
    Kill(Who),
    /// The process stops with its connections open.
    Freeze(Who),
    Restart(Who),
    /// Writes `--keys` keys.
    LoadKeys,
    /// Deletes nearly all of them with one request.
    DeleteKeys,
    /// Seconds.
    Wait(u64),
}

#[derive(Clone, Copy)]
pub(super) struct Row {
    pub(super) title: &'static str,
    pub(super) members: usize,
    /// The flags of `go-load` that shape the writes.
    pub(super) load: &'static str,
    /// The only member that the watcher uses. The other clients then avoid that member.
    pub(super) watched: Option<Who>,
    /// The size of each disk. Without it, the members share the real disk.
    pub(super) disk_mb: Option<u64>,
    /// Added to each sync.
    pub(super) sync_ms: Option<u64>,
    /// The measured time.
    pub(super) seconds: u64,
    /// The steps before the clients start.
    pub(super) before: &'static [Step],
    /// The steps from the beginning of the measured time on.
    pub(super) during: &'static [Step],
}

const USUAL: Row = Row {
    title: "a fast network",
    members: 3,
    load: "-clients=8 -value-bytes=1000 -rate=200",
    watched: None,
    disk_mb: None,
    sync_ms: None,
    seconds: 30,
    before: &[],
    during: &[],
};

/// Few enough writes that a member on a narrow link can follow.
const LARGE_VALUES: &str = "-clients=2 -value-bytes=100000 -rate=3";

/// etcd needs new space only when its files grow.
const FILLING: &str = "-clients=8 -value-bytes=50000 -rate=200";

/// For rows in which a member accepts requests and never answers. A few writers would soon all wait for that member, so
/// the gap would show their timeout, and not whether the other members serve.
const MANY_WRITERS: &str = "-clients=100 -value-bytes=1000 -rate=200";

const LIGHT: &str = "-clients=3 -value-bytes=100 -rate=2";

pub(super) const ROWS: &[Row] = &[
    USUAL,
    Row {
        title: "a follower's disk is full",
        load: FILLING,
        disk_mb: Some(4_000),
        during: &[FillDisk(Follower)],
        ..USUAL
    },
    Row {
        title: "the leader's disk is full",
        load: FILLING,
        disk_mb: Some(4_000),
        during: &[FillDisk(Leader)],
        ..USUAL
    },
    Row {
        title: "disks of 600 MB, one of them full",
        load: "-clients=8 -value-bytes=10000 -rate=200",
        disk_mb: Some(600),
        during: &[FillDisk(Follower)],
        ..USUAL
    },
    Row {
        title: "a follower has restarted, new connections fail, the leader dies",
        before: &[Restart(Follower), Wait(5)],
        during: &[NoNewConnections, Wait(5), Kill(Leader)],
        ..USUAL
    },
    Row {
        title: "round trips of 500 ms",
        load: LIGHT,
        before: &[Distant(All, 500)],
        ..USUAL
    },
    Row {
        title: "round trips of 330 ms, the leader freezes",
        load: MANY_WRITERS,
        before: &[Distant(All, 330)],
        during: &[Wait(10), Freeze(Leader)],
        ..USUAL
    },
    Row {
        title: "round trips of 330 ms, the leader dies",
        before: &[Distant(All, 330)],
        during: &[Wait(10), Kill(Leader)],
        ..USUAL
    },
    Row {
        title: "8 Mbit/s between members, 18 puts of 200 kB in flight",
        load: "-clients=18 -value-bytes=200000",
        before: &[Narrow(All, 8)],
        ..USUAL
    },
    Row {
        title: "a client 200 ms away puts 1 MB",
        // TCP needs several seconds for the first put on each of the three connections.
        load: "-clients=1 -value-bytes=1000000 -warmup=15s",
        before: &[ClientsAway(200)],
        ..USUAL
    },
    Row {
        title: "a member 200 ms away follows 8 MB/s",
        load: "-clients=8 -value-bytes=100000 -rate=80",
        watched: Some(Follower),
        // TCP needs many seconds to adapt to a link that becomes longer, so the member connects anew.
        before: &[Distant(Follower, 200), Restart(Follower), Wait(5)],
        ..USUAL
    },
    Row {
        title: "five members, syncs of 15 ms, CPU limits of 25m",
        members: 5,
        load: "-clients=8 -value-bytes=100 -rate=50",
        sync_ms: Some(15),
        seconds: 45,
        before: &[CpuLimit(25)],
        ..USUAL
    },
    Row {
        title: "a million keys are deleted, CPU limits of 100m",
        load: LIGHT,
        seconds: 60,
        before: &[LoadKeys, Wait(5), CpuLimit(100)],
        during: &[DeleteKeys],
        ..USUAL
    },
    Row {
        title: "a follower loses all packets for 28 s",
        load: "-clients=8 -value-bytes=10000 -rate=200",
        watched: Some(Follower),
        seconds: 65,
        during: &[Cut(Follower), Wait(28), Mend(Follower)],
        ..USUAL
    },
    Row {
        title: "a follower is behind 4 Mbit/s",
        load: LARGE_VALUES,
        during: &[Narrow(Follower, 4)],
        ..USUAL
    },
    Row {
        title: "the leader is behind 4 Mbit/s",
        load: LARGE_VALUES,
        during: &[Narrow(Leader, 4)],
        ..USUAL
    },
    Row {
        title: "a follower is behind 4 Mbit/s, the other one dies",
        load: LARGE_VALUES,
        during: &[Narrow(Follower, 4), Wait(5), Kill(OtherFollower)],
        ..USUAL
    },
    Row {
        title: "a follower's syncs take 400 ms, the other one dies",
        load: "-clients=300 -value-bytes=100 -rate=300",
        seconds: 50,
        during: &[SlowSyncs(Follower, 400), Wait(30), Kill(OtherFollower)],
        ..USUAL
    },
    Row {
        title: "all syncs begin to take 500 ms",
        load: "-clients=400 -value-bytes=8000 -rate=200",
        during: &[Wait(5), SlowSyncs(All, 500)],
        ..USUAL
    },
    Row {
        title: "a follower's syncs hang",
        load: MANY_WRITERS,
        during: &[HangSyncs(Follower)],
        ..USUAL
    },
    Row {
        title: "the leader's syncs hang",
        load: MANY_WRITERS,
        during: &[HangSyncs(Leader)],
        ..USUAL
    },
    Row {
        title: "a follower's syncs hang, the other one dies",
        during: &[Wait(15), HangSyncs(Follower), Kill(OtherFollower)],
        ..USUAL
    },
    Row {
        title: "the link between the leader and a follower is cut",
        load: MANY_WRITERS,
        during: &[CutBetween(Leader, Follower)],
        ..USUAL
    },
    Row {
        title: "the leader is cut off",
        load: MANY_WRITERS,
        during: &[Cut(Leader)],
        ..USUAL
    },
];
