//! Properties that all faults have: name, duration and members.

use super::Fault;
use crate::plan::{Harm, Part, Step, Target};

impl Fault {
    /// Returns the name of the kind in a plan, the duration in milliseconds (0 if there is nothing
    /// to end) and the affected members.
    #[rustfmt::skip]
    fn properties(&self) -> (&'static str, u64, Vec<Target>) {
        let numbered = |members: &[u64]| members.iter().copied().map(Target::Member).collect();
        let sum = |times_ms: &[u64]| times_ms.iter().copied().fold(0, u64::saturating_add);
        match *self {
            Self::Crash { target, down_ms } => ("crash", down_ms, vec![target]),
            Self::Kill { target, down_ms, .. } => ("kill", down_ms, vec![target]),
            Self::Restart { target, down_ms } => ("restart", down_ms, vec![target]),
            Self::PowerFailure { down_ms } => ("power-failure", down_ms, Vec::new()),
            Self::CrashAt(ref crash) => ("crash-at", crash.lasts_ms(), vec![crash.target]),
            Self::ClockRate { target, .. } => ("clock-rate", 0, vec![target]),
            Self::ClockJump { target, .. } => ("clock-jump", 0, vec![target]),
            Self::ClockSkip { target, .. } => ("clock-skip", 0, vec![target]),
            Self::SlowFsync { target, for_ms, .. } => ("slow-fsync", for_ms, vec![target]),
            Self::SlowLeader { for_ms, .. } => ("slow-leader", for_ms, Vec::new()),
            Self::SlowDisks { for_ms, .. } => ("slow-disks", for_ms, Vec::new()),
            Self::FailFsync { target, for_ms, .. } => ("fail-fsync", for_ms, vec![target]),
            Self::FailWrite { target, for_ms, .. } => ("fail-write", for_ms, vec![target]),
            Self::StallFsync { target, for_ms } => ("stall-fsync", for_ms, vec![target]),
            Self::StallFiles { target, for_ms, .. } => ("stall-files", for_ms, vec![target]),
            Self::FullDisk { target, for_ms, .. } => ("full-disk", for_ms, vec![target]),
            Self::BitRot { target, down_ms } => ("bit-rot", down_ms, vec![target]),
            Self::DamageLog { target, down_ms } => ("damage-log", down_ms, vec![target]),
            Self::BadReads { target, for_ms, .. } => ("bad-reads", for_ms, vec![target]),
            Self::RotValues { target, down_ms, .. } => ("rot-values", down_ms, vec![target]),
            Self::LoseValueFile { target, down_ms } => ("lose-value-file", down_ms, vec![target]),
            Self::HarmValueFiles { target, for_ms, .. } => ("harm-value-files", for_ms, vec![target]),
            Self::WipeDisk { target, down_ms, for_ms } => ("wipe-disk", sum(&[down_ms, for_ms]), vec![target]),
            Self::Alarm { target, for_ms, .. } => ("alarm", for_ms, vec![target]),
            Self::TransferLeader { to } => ("transfer-leader", 0, vec![to]),
            Self::Pause { target, for_ms } => ("pause", for_ms, vec![target]),
            Self::Suspend { target, for_ms } => ("suspend", for_ms, vec![target]),
            Self::Defragment { target } => ("defragment", 0, vec![target]),
            Self::ChangeRoles { target } => ("change-roles", 0, vec![target]),
            Self::ChangeAuth { target, .. } => ("change-auth", 0, vec![target]),
            Self::ChangeMember { target, .. } => ("change-member", 0, vec![target]),
            Self::ReplaceMember { target, by } => ("replace-member", 0, vec![target, Target::Member(by)]),
            Self::Compact { .. } => ("compact", 0, Vec::new()),
            Self::Restore { .. } => ("restore", 0, Vec::new()),
            Self::Node { fault, for_ms, .. } => (fault.kind(), for_ms, Vec::new()),
            Self::Operate { ref step } => step.properties(),
            Self::Install { target, down_ms, .. } => ("install", down_ms, vec![target]),
            Self::Damage { target, down_ms, .. } => ("damage", down_ms, vec![target]),
            Self::LoseVolume { target, down_ms } => ("lose-volume", down_ms, vec![target]),
            Self::HideVolumes { spared, for_ms } => ("hide-volumes", for_ms, vec![spared]),
            Self::RunCopies { for_ms } => ("run-copies", for_ms, Vec::new()),
            Self::ForeignBackups { .. } => ("foreign-backups", 0, Vec::new()),
            Self::MisleadBackups { .. } => ("mislead-backups", 0, Vec::new()),
            Self::SetQuota { .. } => ("set-quota", 0, Vec::new()),
            Self::FlipHash { target } => ("flip-hash", 0, vec![target]),
            Self::SetBack { target, age_ms, down_ms } => ("set-back", sum(&[age_ms, down_ms]), vec![target]),
            Self::Isolate { target, for_ms, .. } => ("isolate", for_ms, vec![target]),
            Self::Split { ref group, for_ms } => ("split", for_ms, numbered(group)),
            Self::OneWay { from, to, for_ms } => ("one-way", for_ms, vec![from, to]),
            Self::Ring { ref order, for_ms } => ("ring", for_ms, numbered(order)),
            Self::Hold { from, to, for_ms } => ("hold", for_ms, vec![from, to]),
            Self::Throttle { target, for_ms, .. } => ("throttle", for_ms, vec![target]),
            Self::Cut { target, .. } => ("cut", 0, vec![target]),
            Self::ForgeReset { target, refused_ms } => ("forge-reset", refused_ms, vec![target]),
            Self::SlowLink { target, for_ms, .. } => ("slow-link", for_ms, vec![target]),
            Self::Delay { from, to, for_ms, .. } => ("delay", for_ms, vec![from, to]),
            Self::HoldConnection { caller, callee, for_ms, .. } => ("hold-connection", for_ms, vec![caller, callee]),
            Self::EndConnection { caller, callee, for_ms, .. } => ("end-connection", for_ms, vec![caller, callee]),
            Self::RefusePeers { target, for_ms } => ("refuse-peers", for_ms, vec![target]),
            Self::NoNewConnections { for_ms } => ("no-new-connections", for_ms, Vec::new()),
            Self::Misdirect { target, to, for_ms } => ("misdirect", for_ms, vec![target, to]),
            Self::OldCopy { target, age_ms, down_ms, for_ms } => ("old-copy", sum(&[age_ms, down_ms, for_ms]), vec![target]),
            Self::LyingDisks { for_ms, down_ms } => ("lying-disks", sum(&[for_ms, down_ms]), Vec::new()),
            Self::SetGeneration { target, survivor, down_ms, .. } => {
                ("set-generation", down_ms, [target].into_iter().chain(survivor.map(Target::Member)).collect())
            }
        }
    }

    /// Returns the name of the kind of fault in a plan.
    pub fn kind(&self) -> &'static str {
        self.properties().0
    }

    /// Returns the duration in milliseconds, or 0 if there is nothing to end.
    pub fn lasts_ms(&self) -> u64 {
        self.properties().1
    }

    /// Returns the members that the fault names by number.
    pub(in crate::plan) fn named_members(&self) -> Vec<u64> {
        let numbers = self
            .properties()
            .2
            .into_iter()
            .filter_map(|target| match target {
                Target::Member(member) => Some(member),
                Target::Leader | Target::Follower => None,
            });
        numbers.collect()
    }

    /// Whether the fault stops members or disturbs the connections between them.
    pub(crate) fn disturbs(&self) -> bool {
        !matches!(
            self,
            Self::ClockRate { .. }
                | Self::ClockJump { .. }
                | Self::SlowFsync { .. }
                | Self::StallFsync { .. }
                | Self::Alarm { .. }
                | Self::TransferLeader { .. }
                | Self::Defragment { .. }
                | Self::ChangeRoles { .. }
                | Self::ChangeAuth { .. }
                | Self::Compact { .. }
                | Self::SetQuota { .. }
                | Self::Node { .. }
                | Self::ForeignBackups { .. }
                | Self::MisleadBackups { .. }
                | Self::Restore { .. }
        )
    }

    /// Whether the fault can be in a plan with procedures of the operator. The others expect that a
    /// machine stays in its cluster, or change the members without the operator's checks.
    pub(in crate::plan) fn suits_procedures(&self) -> bool {
        !self.is_damage()
            && !matches!(
                self,
                Self::Alarm { .. }
                    | Self::FailFsync { .. }
                    | Self::FailWrite { .. }
                    | Self::FullDisk { .. }
                    | Self::BadReads { .. }
                    | Self::RotValues { .. }
                    | Self::DamageLog { .. }
                    | Self::Damage { .. }
                    | Self::SetBack { .. }
                    | Self::LyingDisks { .. }
                    | Self::FlipHash { .. }
                    | Self::ChangeMember { .. }
                    | Self::ReplaceMember { .. }
                    | Self::ForeignBackups { .. }
                    | Self::MisleadBackups { .. }
                    | Self::Restore { .. }
            )
    }

    /// Whether the fault can be in a plan with this step. The simulator itself reads and writes directories
    /// to begin a lineage, and the oracles expect losses only in the first one.
    pub(in crate::plan) fn suits_step(&self, step: &Step) -> bool {
        match self {
            Self::Damage { part, how, .. } if *part != Part::Values && *how != Harm::Zero => {
                !matches!(step, Step::Wipe { .. } | Step::TakeOver(_))
            }
            Self::Damage { .. }
            | Self::SetBack { .. }
            | Self::FlipHash { .. }
            | Self::BadReads { .. }
            | Self::FailFsync { .. }
            | Self::FullDisk { .. } => {
                matches!(
                    step,
                    Step::Join { .. } | Step::Lose { .. } | Step::Remove { .. }
                )
            }
            _ => self.suits_procedures(),
        }
    }

    /// Whether the fault makes a member lose state that it had acknowledged.
    pub(crate) fn is_damage(&self) -> bool {
        matches!(
            self,
            Self::BitRot { .. }
                | Self::LoseValueFile { .. }
                | Self::HarmValueFiles { .. }
                | Self::WipeDisk { .. }
                | Self::OldCopy { .. }
        )
    }
}
