//! Checks that members log warnings and errors only for a reason.
//!
//! Operators should be able to rely on these messages. Therefore, the code of each one must be in the tables
//! below, together with what explains it. There is no wildcard entry: an unexpected message is a violation.
//!
//! The tally counts the time in which a member may not log that it has no leader. Messages about other members, about
//! requests that have timed out, and about disks can have a reason in that time, too.

use super::{
    Finding, Tally, auth, seconds,
    troubles::{
        Cause::{
            self, BackupStore, Damage, FailedSync, FailedWrite, FullDisk, PowerLoss, SlowDisk,
            SlowDisks, Stall, ValueDamage, WrongHash,
        },
        Trouble, Troubles,
    },
};
use crate::history::{DiskFault, History, Incident, Request, Severity, Told};

/// How long a member may wait for something before it reports the failure.
const PATIENCE_NS: u64 = 12_000_000_000;

/// The error of a dial during the fault `no-new-connections`. Nothing else in the simulator causes it.
const NOT_RESOLVED: &str = "the name cannot be resolved";

/// What explains a message.
#[derive(Clone, Copy)]
enum Reason {
    /// A trouble of this member, of its leader, or of a majority.
    Trouble,
    /// Such a trouble, or one of these kinds, while the member has waited for a request.
    Timeout(&'static [Cause]),
    /// A trouble of this member, of the one whose address is in the message, or of the link between them.
    Peer,
    /// A trouble of any member.
    AnyTrouble,
    /// A recent fault of this member of one of these kinds.
    Recent(&'static [Cause]),
    /// An earlier one, however long ago: damage stays until it is found.
    Earlier(&'static [Cause]),
    /// Such a fault of any member.
    Anywhere(&'static [Cause]),
    /// The state has been near a limit of the plan, or there was a fault of one of these kinds.
    Limit(&'static [Cause]),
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

fn warning(code: &str) -> Option<Reason> {
    Some(match code {
        "cluster-id-mismatch" | "origin-mismatch" | "ignored-by-peer" => Reason::Lineages,
        "takeover-waits" | "takeover-not-compared" => Reason::Lineages,
        "force-removes-members" | "force-repeated" => Reason::Lineages,
        "force-drops-log-end" | "old-log-damaged" => Reason::Earlier(&[Damage]),
        "cannot-connect" => Reason::Peer,
        "no-leader" | "takeover-without-state" => Reason::Trouble,
        // A link works in one direction only.
        "leader-unreachable" | "member-unreachable" | "leader-hands-over" => Reason::Trouble,
        // A member that has not taken part yet counts as troubled.
        "not-joined" | "auto-join-waits" | "members-unknown" => Reason::Trouble,
        "member-replaced" | "learner-replaced" => Reason::Trouble,
        // An address is outdated, or a member has replaced another one at its URL.
        "call-misdirected" => Reason::AnyTrouble,
        "auto-compaction-failed"
        | "health-check-failed"
        | "member-stalled"
        | "peers-unreachable" => Reason::Timeout(&[]),
        "backups-not-removed" => Reason::Recent(&[BackupStore]),
        "backups-in-doubt" => Reason::MisledBackups,
        "disk-slow" => Reason::Recent(&[SlowDisk, SlowDisks, Stall, FullDisk]),
        "every-leader-slow" => Reason::Anywhere(&[SlowDisk, SlowDisks, Stall, FullDisk]),
        // Recovery truncates a batch that was being written when the power failed, or a damaged one on which
        // nobody relies.
        "log-truncated" => Reason::Earlier(&[PowerLoss, FailedWrite, Damage]),
        "nospace-alarm" => Reason::Limit(&[FullDisk]),
        "out-of-memory" => Reason::Limit(&[]),
        "prefix-full" => Reason::Quota,
        "disk-full" => Reason::Recent(&[FullDisk]),
        // Shutdown does not wait indefinitely for a blocked disk, or for several syncs that take seconds.
        "raft-not-stopped" => Reason::Recent(&[FailedWrite, FailedSync, FullDisk, Stall, SlowDisk]),
        "log-not-closed" => Reason::Recent(&[FullDisk, Stall]),
        "file-not-removed" => Reason::Recent(&[FailedWrite, FailedSync]),
        // The simulated members have no certificates.
        "peer-port-open" => Reason::Users,
        // A client used a wrong password, or one that was changed in the meantime.
        "login-failed" => Reason::Login,
        _ => return None,
    })
}

fn error(code: &str) -> Option<Reason> {
    Some(match code {
        "backup-failed" => Reason::Timeout(&[BackupStore, FullDisk]),
        "out-of-space" => Reason::Recent(&[FullDisk]),
        "refusal-not-recorded" | "snapshot-not-stored" => {
            Reason::Recent(&[FailedWrite, FailedSync, FullDisk])
        }
        "value-write-failed" | "log-close-failed" => Reason::Recent(&[FailedWrite, FailedSync]),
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

pub(super) fn check(history: &History, tally: &mut Tally) -> Result<(), Finding> {
    let troubles = Troubles::of(history);
    tally.excuse_members_time(history, |member, at_ns| {
        Some(troubles.slowing(member, at_ns..=at_ns)?.name())
    });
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
            _ if text.ends_with("opened before the crash") => Some(Reason::Recent(&[PowerLoss])),
            Severity::Warning => warning(code),
            Severity::Error => error(code),
        };
        let message = Message {
            member,
            at_ns,
            text,
        };
        let why = match reason {
            None => "is not in the table of expected messages",
            Some(reason) if !message.has(reason, history, &troubles) => "no fault explains",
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

struct Message<'a> {
    member: u64,
    at_ns: u64,
    text: &'a str,
}

impl Message<'_> {
    fn has(&self, reason: Reason, history: &History, troubles: &Troubles) -> bool {
        let Self { member, at_ns, .. } = *self;
        let (now, recently) = (at_ns..=at_ns, at_ns.saturating_sub(PATIENCE_NS)..=at_ns);
        let is_own =
            |it: &Trouble, kinds: &[Cause]| it.scope.touches(member) && kinds.contains(&it.cause);
        let mut earlier = troubles.faults(0..=at_ns);
        let mut told = history.reports().take_while(|it| it.1 <= at_ns);
        let is_abandoned = history.abandoned_ns().is_some_and(|it| it <= at_ns);
        match reason {
            Reason::Trouble | Reason::Timeout(_) | Reason::Peer | Reason::AnyTrouble
                if is_abandoned =>
            {
                true
            }
            Reason::Trouble => troubles.slowing(member, now).is_some(),
            Reason::Timeout(kinds) => {
                troubles.slowing(member, recently).is_some()
                    || troubles.faults(now).any(|it| is_own(it, kinds))
            }
            Reason::Peer if self.text.contains(NOT_RESOLVED) => true,
            Reason::Peer => {
                let peer = self.peer();
                troubles.faults(now).any(|it| {
                    it.cause.can_slow() && peer.is_none_or(|peer| it.scope.separates(member, peer))
                })
            }
            Reason::AnyTrouble => troubles.faults(now).any(|it| it.cause.can_slow()),
            Reason::Recent(kinds) => troubles.faults(recently).any(|it| is_own(it, kinds)),
            Reason::Earlier(kinds) => earlier.any(|it| is_own(it, kinds)),
            Reason::Anywhere(kinds) => earlier.any(|it| kinds.contains(&it.cause)),
            Reason::Limit(kinds) => {
                earlier.any(|it| is_own(it, kinds))
                    || told.any(|it| matches!(it.3, Told::Occupies { .. }))
            }
            Reason::Quota => told.any(|it| matches!(it.3, Told::Quotas(_))),
            Reason::Lineages => has_other_lineages(history),
            Reason::MisledBackups => {
                let is_cause = |it: &Incident| {
                    matches!(it, Incident::BackupsMisled | Incident::ClockSkips { .. })
                };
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

    /// The simulated member whose peer port the message names.
    fn peer(&self) -> Option<u64> {
        let (_, rest) = self.text.split_once("10.0.0.")?;
        rest.split_once(':')?.0.parse().ok()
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
