//! The list of the points.

quorate_core::points! {
    // Keys and transactions.
    /// A command is applied to a copy of the state on another thread.
    AppliedApart = "applied-apart",

    // Leases.
    /// A leader replicates acknowledged keep-alives before it transfers leadership.
    LeasesSettledLate = "leases-settled-late",

    // The log.
    /// A batch of records is about to be written.
    BatchTaken = "batch-taken",
    /// A batch is durable but not yet acknowledged.
    BatchDurable = "batch-durable",
    /// The log switches to its next segment.
    SegmentRolled = "segment-rolled",
    /// A new segment is filled and still has its temporary name.
    SegmentFilled = "segment-filled",
    /// A new segment is renamed, but the directory is not synced.
    SegmentRenamed = "segment-renamed",
    /// A segment whose entries are purged is reused.
    SegmentReused = "segment-reused",
    /// Entries that conflict with the leader's log are truncated.
    LogTruncated = "log-truncated",
    /// At startup, the log conflicts with the newest checkpoint or has no entry at its position.
    LogSuperseded = "log-superseded",
    /// Entries covered by a checkpoint are purged.
    LogPurged = "log-purged",
    /// Entries are read from disk because they are no longer cached.
    LogReadFromDisk = "log-read-from-disk",
    /// At startup, the last batch of the log is incomplete.
    LogEndTorn = "log-end-torn",
    /// At startup, the end of the log was repaired.
    LogRecovered = "log-recovered",
    /// An append waits because the log's queue is full.
    AppendWaits = "append-waits",
    /// The disk is too full for the log or a checkpoint.
    DiskFull = "disk-full",
    /// The ballast file is removed because the disk is too full for a batch of the log.
    BallastRemoved = "ballast-removed",

    // Checkpoints and snapshots.
    /// A checkpoint is synced and still has its temporary name.
    CheckpointWritten = "checkpoint-written",
    /// A file has its final name, but the directory is not synced.
    FileRenamed = "file-renamed",
    /// A checkpoint is durable under its final name, and the previous one still exists.
    CheckpointPublished = "checkpoint-published",
    /// At startup, a checkpoint is corrupt.
    CheckpointDamaged = "checkpoint-damaged",
    /// A member replaces its state by a snapshot from the leader.
    SnapshotInstalled = "snapshot-installed",
    /// The log is truncated because it conflicts with a snapshot from the leader.
    SnapshotContradictsLog = "snapshot-contradicts-log",
    /// A snapshot transfer resumes where an interrupted one ended.
    TransferResumed = "transfer-resumed",
    /// A snapshot transfer is aborted because a newer one has started.
    TransferSuperseded = "transfer-superseded",
    /// A member is offered a snapshot that it already has.
    SnapshotKnown = "snapshot-known",

    // Raft.
    /// A member is about to save its vote.
    VoteCast = "vote-cast",
    /// An entry is applied, but its proposer has not responded yet.
    EntryApplied = "entry-applied",
    /// A leader transfers leadership on request.
    LeaderHandsOver = "leader-hands-over",

    // Proposals and reads.
    /// A follower forwards a proposal to the leader.
    ProposalForwarded = "proposal-forwarded",
    /// A proposal reaches a member that is no longer the leader.
    ProposalRefused = "proposal-refused",
    /// The outcome of a proposal is unknown, because a snapshot may have replaced its entry.
    ProposalUnknown = "proposal-unknown",
    /// A proposal is retried because a newer term started without it.
    ProposalSuperseded = "proposal-superseded",
    /// A proposal is retried because no leader accepted it.
    ProposalOfferedAgain = "proposal-offered-again",
    /// Several linearizable reads share one confirmation of leadership.
    ReadsShareRound = "reads-share-round",
    /// The leadership could not be confirmed for a read.
    ReadRoundFails = "read-round-fails",
    /// A read waits until its member has applied the read index.
    ReadWaits = "read-waits",

    // Users, roles and tokens.
    /// A request is permitted only after the member has caught up with the leader.
    PermittedAfterBarrier = "permitted-after-barrier",
    /// A command is proposed again because users or roles have changed.
    ProposedForNewRights = "proposed-for-new-rights",
    /// A member receives a token whose log entry it has not applied yet.
    TokenAwaited = "token-awaited",
    /// A member receives a token that is expired or unknown.
    TokenInvalid = "token-invalid",
    /// A password is checked again because users or roles have changed during the check.
    PasswordCheckRepeated = "password-check-repeated",

    // Locks and elections.
    /// A caller waits for an earlier key in the queue to be deleted.
    LockWaits = "lock-waits",
    /// A caller's key was deleted while it waited for a lock.
    LockKeyDeleted = "lock-key-deleted",
    /// A caller's key is already in the queue.
    LockKeyExists = "lock-key-exists",
    /// A call ends before its turn, so its key is removed from the queue.
    LockCallCanceled = "lock-call-canceled",

    // The data directory, and the takeover of etcd.
    /// A file or directory has got or lost a name in the data directory, which is not synced yet.
    LayoutChanged = "layout-changed",
    /// etcd refuses the directory, but the member has not reported its log.
    EtcdFenced = "etcd-fenced",
    /// A member has stored whose log of etcd the cluster continues.
    EtcdLogChosen = "etcd-log-chosen",

    // Value files.
    /// A value file is synced and still has its temporary name.
    ValuesWritten = "values-written",
    /// A value file is durable under its final name, and nothing depends on it yet.
    ValuesPublished = "values-published",
    /// Live values were copied to a new file, and the old files are not removed yet.
    ValuesMoved = "values-moved",
    /// A value file that is no longer needed was removed.
    ValueFileRemoved = "value-file-removed",
    /// The older checkpoint was removed, to free values that nothing else needs.
    CheckpointRetired = "checkpoint-retired",
    /// An applied or received value is already in a file.
    ValueKnown = "value-known",
    /// An entry waits until earlier values are written.
    ApplyWaitsForDisk = "apply-waits-for-disk",
    /// An entry needs a value that is damaged.
    ApplyWaitsForRepair = "apply-waits-for-repair",
    /// A value cannot be read, or does not match its checksum.
    ValueDamaged = "value-damaged",
    /// A damaged value was replaced by a copy from another member.
    ValueRepaired = "value-repaired",
    /// A member that cannot apply an entry skips it, using a newer snapshot from another member.
    EntriesSkipped = "entries-skipped",
    /// The receiver of a snapshot asks for values that it lacks.
    ValuesWanted = "values-wanted",

    // Failover.
    /// A follower considers its leader dead: the connections have closed, and the leader's host refuses new ones.
    LeaderGone = "leader-gone",
    /// A follower starts an election before the timeout, because a majority considers the leader dead.
    ElectionEarly = "election-early",
    /// The disk of a member counts as slow.
    DiskSlow = "disk-slow",

    // The repair of a damaged log.
    /// A vote is durable in the log, but not in its copy.
    VoteLogged = "vote-logged",
    /// A member with a damaged log has got the state from another one, and has not recorded that yet.
    RepairFetched = "repair-fetched",
    /// A damaged file has got another name, but the directory is not synced.
    DamageSetAside = "damage-set-aside",

    // Streams to followers, and confirmations.
    /// A stream of append requests cannot be opened.
    AppendStreamFails = "append-stream-fails",
    /// A stream of append requests is dropped, because an answer is overdue.
    AppendUnanswered = "append-unanswered",
    /// The only member leads, but gets a read before it has applied an entry of its term.
    SoleMemberBehind = "sole-member-behind",
    /// A leader ends its transfer of leadership, because no other voter is left.
    TransferImpossible = "transfer-impossible",

    // Leases that are due or unknown.
    /// A keep-alive waits, because its lease is due, but has not ended yet.
    KeepAliveAwaitsExpiry = "keep-alive-awaits-expiry",
    /// A keep-alive reaches a leader that has committed the grant, but not applied it.
    LeaseAppliedLate = "lease-applied-late",
    /// Raft refuses the expiry of a lease.
    ExpiryRefused = "expiry-refused",

    // Limits, and what keeps a member within them.
    /// A write is refused because of the quota.
    QuotaReached = "quota-reached",
    /// A write is refused because the state would outgrow the memory.
    MemoryLimitReached = "memory-limit-reached",
    /// A member finds a NOSPACE alarm of its previous process, which was not applied at its start.
    AlarmAppliedLate = "alarm-applied-late",
    /// The leader clears the NOSPACE alarm of a member that was removed.
    AlarmOfRemovedMember = "alarm-of-removed-member",
    /// The leader starts an automatic compaction.
    CompactionAutomatic = "compaction-automatic",
    /// A checkpoint is started because of the size of the log.
    CheckpointForLogSize = "checkpoint-for-log-size",

    // The start of a member.
    /// A member gets a call from one that has another lineage.
    CallerOfOtherHistory = "caller-of-other-history",
    /// The log waits for a second or more while the copy of the vote is created.
    VoteCopiedSlowly = "vote-copied-slowly",

    // The end of a member.
    /// Raft stops because the applier has ended, and has not read the applier's error.
    ApplyErrorOvertaken = "apply-error-overtaken",

    // Cluster time.
    /// A new leader applies a lease change of an earlier term, and has already stamped a later time.
    StampedBeforeCatchingUp = "stamped-before-catching-up",

    // Damage, bad leaders, and members that differ.
    /// At startup, a last batch that was complete is damaged or missing.
    LogEndLost = "log-end-lost",
    /// At startup, only the checksum of a damaged last batch shows that it was complete.
    LogEndFlipped = "log-end-flipped",
    /// A leader steps down, because a majority does not answer.
    LeaderResigns = "leader-resigns",
    /// A leader hands over, because a majority cannot call it.
    LeaderUnreachable = "leader-unreachable",
    /// A member starts an election, and its last vote took a long time to save.
    ElectionAfterSlowVote = "election-after-slow-vote",
    /// The log or the snapshot of a leader contradicts a committed entry.
    CommittedContradicted = "committed-contradicted",
    /// The running hash of this member differs from that of a majority.
    HashOutvoted = "hash-outvoted",
    /// A member gets a call that is meant for another one.
    CallMisdirected = "call-misdirected",
    /// A member with `--auto-join` joins a running cluster.
    AutoJoined = "auto-joined",

    // Changes of the voters.
    /// A leader confirms a read just after the voters have changed, before Raft's metrics show the change.
    ReadWithNewVoters = "read-with-new-voters",

    // Ways out of damage and of a full disk.
    /// A start skips damage in a part of the log that a checkpoint contains.
    LogDamageSkipped = "log-damage-skipped",
    /// A member with a full disk raises no alarm, because the others can do without it.
    DiskFullAlone = "disk-full-alone",
    /// Values that a checkpoint refers to are freed, because there is no space for the next one.
    ValuesFreedEarly = "values-freed-early",

    // Shared clusters.
    /// A write waits for its turn.
    WriteWaits = "write-waits",
    /// A leader hands over to a member with a higher priority.
    PreferredTakesOver = "preferred-takes-over",
    /// A learner accepts a call that only a serving one answers.
    LearnerServes = "learner-serves",
    /// The leader offers a snapshot to a member.
    SnapshotOffered = "snapshot-offered",
    /// A stream of append requests is dropped, because its follower holds back a purge of the log.
    FollowerOutrun = "follower-outrun",
    /// A response is late, but data is still being transferred.
    TransferSlow = "transfer-slow",
    /// The pending entries of a member have made no progress for too long.
    MemberStalls = "member-stalls",
    /// A member starts with data that ends before the entry that adds it.
    StartsUnlisted = "starts-unlisted",
    /// A member that waits for a value finds that a majority has committed other entries.
    MajorityContradicts = "majority-contradicts",
    /// A member with a damaged log finds that the others lack entries that it has committed.
    RepairContradicted = "repair-contradicted",
    /// A member frees its keys before it restores a snapshot, because both states do not fit into its memory.
    KeysReleased = "keys-released",

    // Generations.
    /// The temporary directory of a generation is filled.
    GenerationRestored = "generation-restored",
    /// The record of a generation is durable, but no other member knows that.
    GenerationRecorded = "generation-recorded",
    /// The restored directory has its final name, but the volume is not synced.
    GenerationPublished = "generation-published",
}
