//! Checks that members log warnings and errors only for a reason.
//!
//! Operators should be able to rely on these messages. Therefore, each message of the levels `warn`
//! and `error` must be in the table below, together with the faults that explain it. There is no
//! wildcard entry: an unexpected message is a violation.

use std::collections::BTreeMap;

use quorate_core::auth::AuthRequest;

use self::Cause::{
    FailedSync, FailedWrite, FullDisk, Limit, PowerLoss, Quota, Rot, Stall, ValueDamage, WrongHash,
};
use super::{Finding, seconds};
use crate::history::{
    DiskFault, History, Incident, Outcome, ProcessEvent, Record, Request, Severity, Told, What,
};

/// How long after the begin or end of a fault its consequences may be logged, such as failed
/// connections and elections. The start of a run counts as a fault.
const ECHO_NS: u64 = 15_000_000_000;

/// The expected messages and their reasons.
const EXPECTED: [Expected; 52] = [
    // Members of different lineages refuse each other.
    warning(
        "quorate_member::peer_service",
        "request cluster ID mismatch",
        Reason::Lineages,
    ),
    warning(
        "quorate_member::peer_service",
        "request origin mismatch",
        Reason::Lineages,
    ),
    warning(
        "quorate_admission::contacts",
        "request sent was ignored",
        Reason::Lineages,
    ),
    // Other members still run etcd, or are down.
    warning(
        "quorate_member::start::takeover::choice",
        "takeover: ",
        Reason::Lineages,
    ),
    // The member with the only copy of the state is down or cut off.
    warning(
        "quorate_admission::restart_check",
        "takeover: waiting for the member whose log was chosen",
        Reason::Trouble,
    ),
    // The flag takes effect, and stays in the configuration.
    warning(
        "quorate_member::start::members",
        "--force-new-cluster",
        Reason::Lineages,
    ),
    warning(
        "quorate_admission::forced",
        "--force-new-cluster",
        Reason::Lineages,
    ),
    warning(
        "quorate_admission::repair",
        "--force-new-cluster",
        Reason::Own(&[Rot]),
    ),
    warning(
        "quorate_node::space::prefixes",
        "a prefix has reached its quota",
        Reason::Any(&[Quota]),
    ),
    // The simulated members have no certificates.
    warning(
        "quorate_member::start::serving",
        "authentication is enabled, but",
        Reason::Users,
    ),
    // The store has failed, or the leader has lost its majority.
    error(
        "quorate_member::running::backups",
        "backup failed",
        Reason::Trouble,
    ),
    warning(
        "quorate_member::running::backups",
        "cannot remove old backups",
        Reason::Trouble,
    ),
    // A member that is down or disconnected cannot be reached.
    warning(
        "quorate_net::channel",
        "cannot connect to ",
        Reason::Trouble,
    ),
    // The leader has failed, or there is no quorum.
    warning(
        "quorate_node::upkeep",
        "there is no leader",
        Reason::Trouble,
    ),
    // A link works in one direction only.
    warning(
        "quorate_replication::raft::reach",
        "the peer port of the leader cannot be reached",
        Reason::Trouble,
    ),
    warning(
        "quorate_admission::restart_check",
        "other members answer, but none has reached",
        Reason::Trouble,
    ),
    warning(
        "quorate_node::members::transfer",
        "the other members cannot reach the peer port",
        Reason::Trouble,
    ),
    // The disk is slow, stalled or full.
    warning(
        "quorate_replication::raft::disks",
        "the disk is much slower",
        Reason::Trouble,
    ),
    // A newly installed member waits for the others.
    warning(
        "quorate_admission::application",
        "this member has not joined the cluster yet",
        Reason::Trouble,
    ),
    warning(
        "quorate_member::start::auto_join",
        "this member has no data, and waits",
        Reason::Trouble,
    ),
    warning(
        "quorate_member::start::joining",
        "this member had no data, and has replaced",
        Reason::Trouble,
    ),
    warning(
        "quorate_member::start::joining",
        "this member replaces a learner",
        Reason::Trouble,
    ),
    // An address is outdated, or a member has replaced another one at its URL.
    warning(
        "quorate_member::peer_service",
        "a call for another member has arrived here",
        Reason::Trouble,
    ),
    // The members that a new one asks are down, or don't know it yet.
    warning(
        "quorate_member::start::joining",
        "a member does not tell the members",
        Reason::Trouble,
    ),
    // The member is refused nevertheless, and the next start asks the other members again.
    error(
        "quorate_admission",
        "cannot record that this data directory was refused",
        Reason::Own(&[FailedWrite, FailedSync, FullDisk]),
    ),
    // Recovery truncates a batch that was being written when the power failed, or a damaged one on which
    // nobody relies.
    warning(
        "quorate_storage::log::recovery",
        "log-",
        Reason::Own(&[PowerLoss, FailedWrite, Rot]),
    ),
    // A client used a wrong password, or one that was changed in the meantime.
    warning(
        "quorate_api::login",
        "invalid authentication was requested",
        Reason::Login,
    ),
    // The NOSPACE alarm stops the growth of the cluster while a member's disk is full.
    warning(
        "quorate_node::space",
        "NOSPACE alarm raised",
        Reason::Any(&[FullDisk, Limit]),
    ),
    warning(
        "quorate_node::space",
        "the keys and small values would outgrow",
        Reason::Any(&[Limit]),
    ),
    // The leader was replaced, or has lost its majority.
    warning(
        "quorate_node::upkeep::auto_compaction",
        "automatic compaction failed",
        Reason::Trouble,
    ),
    error("quorate_storage::space", "write ", Reason::Own(&[FullDisk])),
    error(
        "quorate_storage::space",
        "create ballast",
        Reason::Own(&[FullDisk]),
    ),
    // Corrupted files are reported by name.
    error(
        "quorate_storage::checkpoint",
        "checkpoint-",
        Reason::Own(&[Rot]),
    ),
    error(
        "quorate_admission::repair",
        "the data is damaged",
        Reason::Own(&[Rot]),
    ),
    error(
        "quorate_replication::raft::snapshot::send",
        "cannot read the checkpoint",
        Reason::Own(&[Rot]),
    ),
    error(
        "quorate_replication::raft::snapshot::receive",
        "cannot store the snapshot",
        Reason::Own(&[FailedWrite, FailedSync, FullDisk]),
    ),
    error(
        "quorate_storage::values::file",
        "a value file is damaged",
        Reason::Own(&[ValueDamage]),
    ),
    // The sender of a snapshot may have lost them, too. A full disk frees them before their checkpoints.
    error(
        "quorate_replication::raft::founding",
        "values are missing",
        Reason::Any(&[ValueDamage, FullDisk]),
    ),
    error(
        "quorate_replication::values::repair",
        "no member has sent these damaged values",
        Reason::Any(&[ValueDamage, FullDisk]),
    ),
    warning(
        "quorate_storage::agreement",
        "an old part of the log is damaged",
        Reason::Own(&[Rot]),
    ),
    warning(
        "quorate_node::space",
        "the disk is full, and the other members go on",
        Reason::Own(&[FullDisk]),
    ),
    error(
        "quorate_replication::raft::applier::stalled",
        "an entry needs a damaged value",
        Reason::Any(&[ValueDamage]),
    ),
    error(
        "quorate_node::upkeep::value_files",
        "cannot write a value file",
        Reason::Own(&[FailedWrite, FailedSync]),
    ),
    error(
        "quorate_storage::space",
        "reserve space for cleaning",
        Reason::Own(&[FullDisk]),
    ),
    // The members differ, and no majority agrees.
    error(
        "quorate_node::upkeep::corruption",
        "found hash mismatch",
        Reason::Any(&[WrongHash]),
    ),
    error(
        "quorate_node::upkeep::corruption",
        "CORRUPT alarm raised",
        Reason::Any(&[WrongHash]),
    ),
    error(
        "quorate_node::upkeep::corruption",
        "cannot raise the CORRUPT alarm",
        Reason::Any(&[WrongHash]),
    ),
    // Shutdown does not wait for a blocked disk indefinitely.
    warning(
        "quorate_member::running",
        "raft does not stop",
        Reason::Own(&[FailedWrite, FailedSync, FullDisk, Stall]),
    ),
    warning(
        "quorate_member::running",
        "the log is not closed",
        Reason::Own(&[FullDisk, Stall]),
    ),
    error(
        "quorate_member::running",
        "cannot close the log",
        Reason::Own(&[FailedWrite, FailedSync]),
    ),
    warning(
        "quorate_storage::file",
        "cannot remove ",
        Reason::Own(&[FailedWrite, FailedSync]),
    ),
    warning(
        "quorate_storage::log::preparer",
        "cannot remove ",
        Reason::Own(&[FailedWrite, FailedSync]),
    ),
];

/// A kind of fault that explains certain messages.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Cause {
    PowerLoss,
    FailedWrite,
    FailedSync,
    Stall,
    FullDisk,
    Rot,
    ValueDamage,
    WrongHash,
    /// The state is near a limit of the plan.
    Limit,
    /// A prefix has a quota.
    Quota,
}

impl Cause {
    /// Returns the member and the kind of an incident, if it is one of these.
    fn of(incident: &Incident) -> Option<(u64, Self)> {
        Some(match incident {
            Incident::Process {
                member,
                event:
                    ProcessEvent::LosesPower | ProcessEvent::LosesPowerAt(_) | ProcessEvent::Fails,
            } => (*member, PowerLoss),
            Incident::DiskBreaks { member, fault } => match fault {
                DiskFault::WriteFails => (*member, FailedWrite),
                DiskFault::SyncFails => (*member, FailedSync),
                DiskFault::Stalls(_) | DiskFault::StallsForGood => (*member, Stall),
                DiskFault::IsFull(_) => (*member, FullDisk),
                DiskFault::Rots { .. }
                | DiskFault::IsZeroed { .. }
                | DiskFault::IsUnreadable { .. } => (*member, Rot),
                DiskFault::ReadsFail(_)
                | DiskFault::ValuesRot(_)
                | DiskFault::HasBadSector(_)
                | DiskFault::LosesFile(_) => (*member, ValueDamage),
                DiskFault::IsWiped | DiskFault::HasOldCopy | DiskFault::IsSetBack => return None,
            },
            Incident::HashFlips { member } => (*member, WrongHash),
            _ => return None,
        })
    }
}

/// A row of the table.
struct Expected {
    severity: Severity,
    target: &'static str,
    /// Beginning of the message, without the directory of a file.
    begins: &'static str,
    reason: Reason,
}

/// What must have happened before.
enum Reason {
    /// Any recent fault.
    Trouble,
    /// A fault of this member of one of these kinds.
    Own(&'static [Cause]),
    /// Such a fault of any member.
    Any(&'static [Cause]),
    /// A procedure or a mistake of the operator, which has begun or abandoned a lineage.
    Lineages,
    /// Authentication is enabled at some time.
    Users,
    /// A login at this member that is in progress or has an unknown outcome.
    Login,
}

const fn warning(target: &'static str, begins: &'static str, reason: Reason) -> Expected {
    Expected {
        severity: Severity::Warning,
        target,
        begins,
        reason,
    }
}

const fn error(target: &'static str, begins: &'static str, reason: Reason) -> Expected {
    Expected {
        severity: Severity::Error,
        target,
        begins,
        reason,
    }
}

pub(super) fn check(history: &History) -> Result<(), Finding> {
    let mut past = Past {
        lasts: history.core().len() < history.members().len() || history.is_abandoned(),
        has_lineages: history.beginning().is_some()
            || history.is_abandoned()
            || history.incidents().any(|(_, incident)| is_wipe(incident)),
        has_users: history
            .records()
            .iter()
            .any(|entry| enables_auth(&entry.what)),
        has_begun: false,
        are_disks_slow: false,
        last_fault_ns: 0,
        causes: Vec::new(),
        logins: BTreeMap::new(),
    };
    for (record, entry) in history.records().iter().enumerate() {
        past.note(entry);
        if let What::Told { member, told } = &entry.what
            && let Told::Logs { .. } = told
            && let Err(why) = past.explain(*member, told, entry.at_ns)
        {
            let text = format!(
                "n{member} logged a message at {} that {why}",
                seconds(entry.at_ns)
            );
            return Finding::err(text, [record]);
        }
    }
    Ok(())
}

/// Events that may explain a message.
struct Past {
    /// Whether members have failed permanently, so that others may log consequences at any time.
    lasts: bool,
    /// Whether there has been a fault. Before the first one, no member is lost.
    has_begun: bool,
    /// Whether all disks are slow. An answer may then wait for more than an election timeout.
    are_disks_slow: bool,
    /// Whether the run has members of other lineages.
    has_lineages: bool,
    /// Whether authentication is enabled at some time.
    has_users: bool,
    /// Time of the last incident so far.
    last_fault_ns: u64,
    /// The faults so far, with their members.
    causes: Vec<(u64, Cause)>,
    /// Logins without a known outcome, with their members.
    logins: BTreeMap<u64, u64>,
}

impl Past {
    fn note(&mut self, entry: &Record) {
        match &entry.what {
            What::Told {
                member,
                told: Told::Occupies { .. },
            } => self.causes.push((*member, Limit)),
            What::Told {
                member,
                told: Told::Quotas(_),
            } => self.causes.push((*member, Quota)),
            What::Fault(incident) if incident.is_cause() => {
                self.last_fault_ns = entry.at_ns;
                self.has_begun = true;
                if let Incident::AllSyncsSlow | Incident::AllSyncsMended = incident {
                    self.are_disks_slow = *incident == Incident::AllSyncsSlow;
                }
                self.causes.extend(Cause::of(incident));
            }
            What::Invoke {
                op,
                member,
                request: Request::Login { .. },
                ..
            } => _ = self.logins.insert(*op, *member),
            What::Return {
                op,
                outcome: Outcome::Ok(_) | Outcome::Failed(_),
            } => _ = self.logins.remove(op),
            _ => {}
        }
    }

    /// Checks that the message is in the table and that its reason applies.
    fn explain(&self, member: u64, told: &Told, at_ns: u64) -> Result<(), &'static str> {
        // After a crash at a point, its task runs until it waits next. A real process would be gone.
        if matches!(told, Told::Logs { text, .. } if text.ends_with("opened before the crash"))
            && self.causes.contains(&(member, PowerLoss))
        {
            return Ok(());
        }
        let row = EXPECTED.iter().find(|row| row.is_about(told));
        let row = row.ok_or("is not in the table of expected messages")?;
        let mut causes = self.causes.iter();
        let is_there = match row.reason {
            Reason::Trouble if self.lasts && self.has_begun || self.are_disks_slow => true,
            Reason::Trouble => at_ns <= self.last_fault_ns + ECHO_NS,
            Reason::Own(kinds) => causes.any(|(at, kind)| *at == member && kinds.contains(kind)),
            Reason::Any(kinds) => causes.any(|(_, kind)| kinds.contains(kind)),
            Reason::Lineages => self.has_lineages,
            Reason::Users => self.has_users,
            Reason::Login => self.logins.values().any(|at| *at == member),
        };
        if is_there {
            Ok(())
        } else {
            Err("no fault explains")
        }
    }
}

impl Expected {
    fn is_about(&self, told: &Told) -> bool {
        matches!(told, Told::Logs { severity, target, text }
            if *severity == self.severity && target == self.target
                && text.replacen("member/", "", 1).starts_with(self.begins))
    }
}

fn is_wipe(incident: &Incident) -> bool {
    matches!(
        incident,
        Incident::DiskBreaks {
            fault: DiskFault::IsWiped,
            ..
        }
    )
}

fn enables_auth(what: &What) -> bool {
    matches!(
        what,
        What::AuthChanged {
            change: AuthRequest::Enable,
            ..
        } | What::Inherits(AuthRequest::Enable)
    )
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    /// Otherwise only a rare seed would show that a module has moved.
    #[test]
    fn each_expected_message_is_of_a_module_that_exists() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
        let manifest: toml::Table = include_str!("../../../Cargo.toml").parse().unwrap();
        let crates = &manifest["workspace"]["dependencies"];
        for Expected { target, .. } in EXPECTED {
            let path = target.strip_prefix("quorate_").unwrap();
            let (name, module) = path.split_once("::").unwrap_or((path, "lib"));
            let module = root
                .join(crates[format!("quorate-{name}")]["path"].as_str().unwrap())
                .join("src")
                .join(module.replace("::", "/"));
            let files = [module.with_extension("rs"), module.join("mod.rs")];
            assert!(files.iter().any(|it| it.exists()), "{target}");
        }
    }
}
