//! Instrumentation for the simulator: it counts how often runs reach each point, lists points that
//! were never reached, and can simulate a power failure of a member at any of them.
//!
//! [`probe!`](crate::probe) marks a point of the state machine. Without `--cfg madsim` it compiles to nothing. The crate
//! `quorate-probe` has the points of the server.

/// Declares an enum `Point`, from the documentation, the variant and the name in plans of each point.
#[macro_export]
macro_rules! points {
    ($($(#[$doc:meta])* $point:ident = $name:literal,)*) => {
        /// A point in the code, or a condition at one.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Point {
            $($(#[$doc])* $point,)*
        }

        impl Point {
            /// All points.
            pub const ALL: &[Self] = &[$(Self::$point),*];

            /// The name in plans and tables.
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$point => $name,)*
                }
            }
        }
    };
}

points! {
    // Keys and transactions.
    /// A deleted key is created again.
    KeyPutAgain = "key-put-again",
    /// A put moves a key to another lease.
    KeyChangesLease = "key-changes-lease",
    /// A transaction executes its failure branch.
    TxnFails = "txn-fails",
    /// A range read finds more keys than its limit.
    RangeLimited = "range-limited",
    /// A range read has an older revision.
    RangeAtOldRevision = "range-at-old-revision",
    /// A range read fails because its revision is compacted.
    RangeCompacted = "range-compacted",
    /// A compaction needs more than one step.
    CompactionUnfinished = "compaction-unfinished",
    /// A compaction starts before the previous one has removed all old versions.
    CompactionOverlaps = "compaction-overlaps",
    /// Compaction removes the last version of a deleted key.
    KeyRemoved = "key-removed",

    // Leases.
    /// A lease with several keys ends.
    LeaseDeletesKeys = "lease-deletes-keys",
    /// A renewal is applied after its lease has ended.
    RenewalTooLate = "renewal-too-late",
    /// A new leader initializes the deadlines of leases.
    LeasesTakenOver = "leases-taken-over",
    /// A keep-alive arrives while the expiry of its lease is being replicated.
    KeepAliveTooLate = "keep-alive-too-late",
    /// A keep-alive is answered only after its renewal is replicated.
    KeepAliveWaits = "keep-alive-waits",
    /// Renewals that could not be replicated are queued again.
    RenewalsPutBack = "renewals-put-back",

    // Watches.
    /// The buffer of a watcher or of its stream is full, so the watcher has to catch up later.
    WatcherFallsBehind = "watcher-falls-behind",
    /// A watcher catches up from the recent revisions in memory.
    WatcherRejoins = "watcher-rejoins",
    /// A watcher catches up from the key space's history.
    WatcherCatchesUp = "watcher-catches-up",
    /// A watcher needs more than one response to catch up.
    CatchUpInParts = "catch-up-in-parts",
    /// A watcher starts at a future revision.
    WatchFutureRevision = "watch-future-revision",
    /// A watcher starts at the compact revision.
    WatchFromCompaction = "watch-from-compaction",
    /// A watcher is canceled because it starts below the compact revision.
    WatchBelowCompaction = "watch-below-compaction",
    /// A watcher is canceled because the events that it still needs are compacted.
    WatcherCompacted = "watcher-compacted",
    /// A checkpoint replaces the state while there are watchers.
    CheckpointUnderWatch = "checkpoint-under-watch",
    /// A progress notification is delayed because a watcher of the stream has not caught up.
    ProgressHeldBack = "progress-held-back",

    // Users, roles and tokens.
    /// A command was permitted when it was proposed, but is rejected when it is applied.
    RefusedAtApply = "refused-at-apply",

    // Shared clusters.
    /// A put is refused because its prefix is full.
    PrefixFull = "prefix-full",
    /// A full prefix has room again.
    PrefixHasRoom = "prefix-has-room",
    /// The keys of a new quota need more than one step to count.
    PrefixCountedInSteps = "prefix-counted-in-steps",
    /// A scan for a watcher ends early, and its events wait for those of the next scan.
    CatchUpHeld = "catch-up-held",
    /// A watcher gets the events of a very large revision in packed form.
    EventsPacked = "events-packed",
}

/// Whether the points are active: only in builds for the simulator.
pub const ENABLED: bool = cfg!(madsim);

/// Marks a point: `probe!(KeyPutAgain)`, or with a condition, `probe!(TxnFails if !succeeded)`.
/// Outside of the simulator it does nothing, and the condition is not evaluated.
#[macro_export]
macro_rules! probe {
    ($point:ident $(if $condition:expr)?) => {
        if $crate::probe::ENABLED $(&& $condition)? {
            $crate::probe::pass($crate::probe::Point::$point.name());
        }
    };
}

type Watcher = Box<dyn Fn(&'static str) + Send + Sync>;

static WATCHER: std::sync::OnceLock<Watcher> = std::sync::OnceLock::new();

/// Calls `watcher` with the name of each point that is reached, in this crate or in the server. A process runs a single
/// simulation, so only the first call has an effect.
pub fn watch(watcher: impl Fn(&'static str) + Send + Sync + 'static) {
    WATCHER.get_or_init(|| Box::new(watcher));
}

/// Reports the point with this name. Called by [`probe!`](crate::probe).
pub fn pass(name: &'static str) {
    if let Some(watcher) = WATCHER.get() {
        watcher(name);
    }
}
