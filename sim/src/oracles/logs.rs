//! Checks that members log warnings and errors only for a reason.
//!
//! Operators should be able to rely on these messages. Therefore, each message of the levels `warn`
//! and `error` must be in the table below, together with the faults that explain it. There is no
//! wildcard entry: an unexpected message is a violation.

use std::collections::BTreeMap;

use super::{Finding, seconds};
use crate::history::{History, Outcome, Record, Request, Severity, Told, What};

/// How long after the begin or end of a fault its consequences may be logged, such as failed
/// connections and elections. The start of a run counts as a fault.
const ECHO_NS: u64 = 15_000_000_000;

/// The expected messages and their reasons.
const EXPECTED: [Expected; 20] = [
    // The store has failed, or the leader has lost its majority.
    error(
        "quorate_server::server::backups",
        "backup failed",
        Reason::Trouble,
    ),
    warning(
        "quorate_server::server::backups",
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
        "quorate_server::node::upkeep",
        "there is no leader",
        Reason::Trouble,
    ),
    // A newly installed member waits for the others.
    warning(
        "quorate_server::admission",
        "this member has not joined the cluster yet",
        Reason::Trouble,
    ),
    // The members that a new one asks are down, or don't know it yet.
    warning(
        "quorate_server::server::joining",
        "a member does not tell the members",
        Reason::Trouble,
    ),
    // The member is refused nevertheless, and the next start asks the other members again.
    error(
        "quorate_server::admission",
        "cannot record that this data directory was refused",
        Reason::Own(&[WRITE, SYNC, FULL]),
    ),
    // Recovery truncates a batch that was being written when the power failed.
    warning(
        "quorate_storage::log::recovery",
        "log-",
        Reason::Own(&["loses its power", WRITE]),
    ),
    // A client used a wrong password, or one that was changed in the meantime.
    warning(
        "quorate_server::api::login",
        "invalid authentication was requested",
        Reason::Login,
    ),
    // The NOSPACE alarm stops the growth of the cluster while a member's disk is full.
    warning(
        "quorate_server::node::space",
        "NOSPACE alarm raised",
        Reason::Any(&[FULL]),
    ),
    error("quorate_storage::space", "write ", Reason::Own(&[FULL])),
    error(
        "quorate_storage::space",
        "create ballast",
        Reason::Own(&[FULL]),
    ),
    // Corrupted files are reported by name.
    error(
        "quorate_storage::checkpoint",
        "checkpoint-",
        Reason::Own(&[ROT]),
    ),
    error(
        "quorate_replication::raft::snapshot::send",
        "cannot read the checkpoint",
        Reason::Own(&[ROT]),
    ),
    error(
        "quorate_replication::raft::snapshot::receive",
        "cannot store the snapshot",
        Reason::Own(&[WRITE, SYNC, FULL]),
    ),
    // Shutdown does not wait for a blocked disk indefinitely.
    warning(
        "quorate_server::server",
        "raft does not stop",
        Reason::Own(&[WRITE, SYNC, FULL, STALL]),
    ),
    warning(
        "quorate_server::server",
        "the log is not closed",
        Reason::Own(&[FULL, STALL]),
    ),
    error(
        "quorate_server::server",
        "cannot close the log",
        Reason::Own(&[WRITE, SYNC]),
    ),
    warning(
        "quorate_storage::checkpoint",
        "cannot remove ",
        Reason::Own(&[WRITE, SYNC]),
    ),
    warning(
        "quorate_storage::log::preparer",
        "cannot remove ",
        Reason::Own(&[WRITE, SYNC]),
    ),
];

const WRITE: &str = "the next write fails";
const SYNC: &str = "the next sync fails";
const STALL: &str = "no sync ends";
const FULL: &str = "bytes are left";
const ROT: &str = "flips at";

/// A row of the table.
struct Expected {
    severity: Severity,
    target: &'static str,
    /// Beginning of the message.
    begins: &'static str,
    reason: Reason,
}

/// What must have happened before.
enum Reason {
    /// Any recent fault.
    Trouble,
    /// A fault of this member whose description contains any of these texts.
    Own(&'static [&'static str]),
    /// Such a fault of any member.
    Any(&'static [&'static str]),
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
        lasts: history.core().len() < history.members().len(),
        faults: vec![(0, "the run begins")],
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
struct Past<'a> {
    /// Whether members have failed permanently, so that others may log consequences at any time.
    lasts: bool,
    /// Time and description of the faults so far.
    faults: Vec<(u64, &'a str)>,
    /// Logins without a known outcome, with their members.
    logins: BTreeMap<u64, u64>,
}

impl<'a> Past<'a> {
    fn note(&mut self, entry: &'a Record) {
        match &entry.what {
            What::Fault { text } => self.faults.push((entry.at_ns, text)),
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
        let row = EXPECTED.iter().find(|row| row.is_about(told));
        let row = row.ok_or("is not in the table of expected messages")?;
        let mut faults = self.faults.iter();
        let is_there = match row.reason {
            Reason::Trouble if self.lasts => true,
            Reason::Trouble => faults.last().is_some_and(|last| at_ns <= last.0 + ECHO_NS),
            Reason::Own(words) => {
                faults.any(|(_, text)| names(text, member) && has_any(text, words))
            }
            Reason::Any(words) => faults.any(|(_, text)| has_any(text, words)),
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
            if *severity == self.severity && target == self.target && text.starts_with(self.begins))
    }
}

fn has_any(text: &str, words: &[&str]) -> bool {
    words.iter().any(|words| text.contains(words))
}

/// Whether the description of a fault contains the name of this member.
fn names(text: &str, member: u64) -> bool {
    let name = format!("n{member}");
    text.split(' ')
        .any(|word| word.trim_end_matches(':') == name)
}
