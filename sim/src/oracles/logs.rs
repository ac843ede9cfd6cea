//! Checks that members log warnings and errors only for a reason.
//!
//! Operators should be able to rely on these messages. Therefore, the code of each one must be in the tables
//! below, together with what explains it. There is no wildcard entry: an unexpected message is a violation.

use super::{Finding, auth, seconds};
use crate::{
    history::{DiskFault, History, Incident, ProcessEvent, Request, Severity, Told},
    plan::Duty,
};
use Harm::{
    BackupStore, Damage, FailedSync, FailedWrite, FullDisk, PowerLoss, SlowDisk, Stall,
    ValueDamage, WrongHash,
};

/// What explains a message.
#[derive(Clone, Copy)]
enum Reason {
    /// The member is not in a healthy core.
    Storm,
    /// That, or another member is not.
    Outsider,
    /// The member is not in a healthy core, and has had one of these harms.
    Passing(&'static [Harm]),
    /// The member has had one of these harms, however long ago: damage stays until it is found.
    Earlier(&'static [Harm]),
    /// Any member has had one.
    Anywhere(&'static [Harm]),
    /// The state has been near a limit of the plan, or the member has had one of these harms.
    Limit(&'static [Harm]),
    /// A prefix has a quota.
    Quota,
    /// A procedure or a mistake of the operator, which has begun or abandoned a lineage.
    Lineages,
    /// That, a mistake with the location of the backups, or a clock that has jumped.
    MisledBackups,
    /// Authentication is enabled at some time.
    Users,
    /// A login at this member that is in progress or has an unknown outcome.
    Login,
}

/// The kinds of fault that have messages of their own.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Harm {
    PowerLoss,
    FailedWrite,
    FailedSync,
    Stall,
    /// Also a CPU limit, under which syncs seem slow.
    SlowDisk,
    FullDisk,
    /// Files other than those of values are damaged.
    Damage,
    ValueDamage,
    WrongHash,
    BackupStore,
}

/// Returns the harm that an incident does, and its member. Without a member, it harms all.
fn harm(incident: &Incident) -> Option<(Harm, Option<u64>)> {
    use DiskFault as Disk;
    let (harm, member) = match incident {
        Incident::Process {
            member,
            event: ProcessEvent::LosesPower | ProcessEvent::LosesPowerAt(_) | ProcessEvent::Fails,
        } => (PowerLoss, member),
        Incident::DiskBreaks { member, fault } => match fault {
            Disk::WriteFails => (FailedWrite, member),
            Disk::SyncFails => (FailedSync, member),
            Disk::Stalls(_) | Disk::StallsForGood | Disk::FilesStall(_) => (Stall, member),
            Disk::IsFull(_) => (FullDisk, member),
            Disk::Rots { .. } | Disk::IsZeroed { .. } | Disk::IsUnreadable { .. } => {
                (Damage, member)
            }
            Disk::ReadsFail(_)
            | Disk::ValuesRot(_)
            | Disk::HasBadSector(_)
            | Disk::LosesFile(_) => (ValueDamage, member),
            Disk::IsWiped | Disk::HasOldCopy | Disk::IsSetBack | Disk::Lies => return None,
        },
        Incident::SyncsSlow { member, .. } => (SlowDisk, member),
        Incident::HashFlips { member } => (WrongHash, member),
        Incident::AllSyncsSlow => return Some((SlowDisk, None)),
        Incident::BackupStoreFails => return Some((BackupStore, None)),
        _ => return None,
    };
    Some((harm, Some(*member)))
}

fn warning(code: &str) -> Option<Reason> {
    Some(match code {
        "cluster-id-mismatch" | "origin-mismatch" | "ignored-by-peer" => Reason::Lineages,
        "takeover-waits" | "takeover-not-compared" => Reason::Lineages,
        "force-removes-members" | "force-repeated" => Reason::Lineages,
        "force-drops-log-end" | "old-log-damaged" => Reason::Earlier(&[Damage]),
        "cannot-connect" | "member-unreachable" | "peers-unreachable" | "call-misdirected" => {
            Reason::Outsider
        }
        "no-leader" | "leader-unreachable" | "leader-hands-over" | "member-stalled" => {
            Reason::Storm
        }
        "not-joined" | "auto-join-waits" | "members-unknown" | "takeover-without-state" => {
            Reason::Storm
        }
        "member-replaced" | "learner-replaced" => Reason::Storm,
        "auto-compaction-failed" | "health-check-failed" => Reason::Storm,
        "backups-not-removed" => Reason::Passing(&[BackupStore]),
        "backups-in-doubt" => Reason::MisledBackups,
        "disk-slow" => Reason::Passing(&[SlowDisk, Stall, FullDisk]),
        "every-leader-slow" => Reason::Anywhere(&[SlowDisk, Stall, FullDisk]),
        // Recovery truncates a batch that was being written when the power failed, or a damaged one on which
        // nobody relies.
        "log-truncated" => Reason::Earlier(&[PowerLoss, FailedWrite, Damage]),
        "nospace-alarm" => Reason::Limit(&[FullDisk]),
        "out-of-memory" => Reason::Limit(&[]),
        "prefix-full" => Reason::Quota,
        "disk-full" => Reason::Passing(&[FullDisk]),
        // Shutdown does not wait indefinitely for a blocked disk, or for several syncs that take seconds.
        "raft-not-stopped" => {
            Reason::Passing(&[FailedWrite, FailedSync, FullDisk, Stall, SlowDisk])
        }
        "log-not-closed" => Reason::Passing(&[FullDisk, Stall]),
        "file-not-removed" => Reason::Passing(&[FailedWrite, FailedSync]),
        // The simulated members have no certificates.
        "peer-port-open" => Reason::Users,
        // A client used a wrong password, or one that was changed in the meantime.
        "login-failed" => Reason::Login,
        _ => return None,
    })
}

fn error(code: &str) -> Option<Reason> {
    Some(match code {
        "backup-failed" => Reason::Storm,
        "out-of-space" => Reason::Passing(&[FullDisk]),
        "refusal-not-recorded" | "snapshot-not-stored" => {
            Reason::Passing(&[FailedWrite, FailedSync, FullDisk])
        }
        "value-write-failed" | "log-close-failed" => Reason::Passing(&[FailedWrite, FailedSync]),
        "checkpoint-damaged" | "checkpoint-unreadable" | "data-damaged" => {
            Reason::Earlier(&[Damage])
        }
        "value-file-damaged" => Reason::Earlier(&[ValueDamage]),
        // The sender of a snapshot may have lost them, too. A full disk frees them before their checkpoints.
        "values-missing" | "values-not-repaired" => Reason::Anywhere(&[ValueDamage, FullDisk]),
        "apply-waits-for-value" => Reason::Anywhere(&[ValueDamage]),
        // The members differ, and no majority agrees.
        "hash-mismatch" | "corrupt-alarm" => Reason::Anywhere(&[WrongHash]),
        _ => return None,
    })
}

pub(super) fn check(history: &History) -> Result<(), Finding> {
    for (record, at_ns, member, told) in history.reports() {
        let Told::Logs {
            severity,
            code,
            text,
        } = told
        else {
            continue;
        };
        let reason = match severity {
            // After a crash at a point, its task runs until it waits next. A real process would be gone.
            _ if text.ends_with("opened before the crash") => Some(Reason::Passing(&[PowerLoss])),
            Severity::Warning => warning(code),
            Severity::Error => error(code),
        };
        let why = match reason {
            None => "is not in the table of expected messages",
            Some(reason) if !applies(reason, history, member, at_ns) => "has no reason",
            Some(_) => continue,
        };
        let text = format!(
            "n{member} logged a message at {} that {why}",
            seconds(at_ns)
        );
        return Finding::err(text, [record]);
    }
    Ok(())
}

fn applies(reason: Reason, history: &History, member: u64, at_ns: u64) -> bool {
    let periods = history.periods(Duty::Healthy);
    let healthy = periods.iter().find(|it| it.covers(member, at_ns, at_ns));
    let earlier = history.incidents().take_while(|it| it.0 <= at_ns);
    let is_throttled = history.pace().is_some_and(|it| it.has_cpu_limit);
    let harms = earlier.filter_map(|(_, incident)| harm(incident));
    let mut harms = harms.chain(is_throttled.then_some((SlowDisk, None)));
    let is_own = |(harm, whose): (Harm, Option<u64>), kinds: &[Harm]| {
        kinds.contains(&harm) && whose.is_none_or(|it| it == member)
    };
    let mut told = history.reports().take_while(|it| it.1 <= at_ns);
    match reason {
        Reason::Storm => healthy.is_none(),
        Reason::Outsider => healthy.is_none_or(|it| it.has_outsiders),
        Reason::Passing(kinds) => healthy.is_none() && harms.any(|it| is_own(it, kinds)),
        Reason::Earlier(kinds) => harms.any(|it| is_own(it, kinds)),
        Reason::Anywhere(kinds) => harms.any(|it| kinds.contains(&it.0)),
        Reason::Limit(kinds) => {
            harms.any(|it| is_own(it, kinds))
                || told.any(|it| matches!(it.3, Told::Occupies { .. }))
        }
        Reason::Quota => told.any(|it| matches!(it.3, Told::Quotas(_))),
        Reason::Lineages => has_other_lineages(history),
        Reason::MisledBackups => {
            let is_cause =
                |it: &Incident| matches!(it, Incident::BackupsMisled | Incident::ClockSkips { .. });
            has_other_lineages(history) || history.incidents().any(|it| is_cause(it.1))
        }
        Reason::Users => auth::is_ever_enabled(history),
        Reason::Login => history.operations().iter().any(|it| {
            let is_open = it.is_unknown() || it.end.is_some_and(|(end_ns, ..)| at_ns <= end_ns);
            matches!(it.request, Request::Login { .. })
                && it.member == member
                && it.invoke_ns <= at_ns
                && is_open
        }),
    }
}

fn has_other_lineages(history: &History) -> bool {
    let is_wipe = |it: &Incident| {
        matches!(
            it,
            Incident::DiskBreaks {
                fault: DiskFault::IsWiped,
                ..
            }
        )
    };
    history.beginning().is_some()
        || history.is_abandoned()
        || history.incidents().any(|(_, it)| is_wipe(it))
}
