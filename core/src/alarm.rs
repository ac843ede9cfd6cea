//! Alarms, and the commands that are rejected while an alarm is raised (docs/etcd/api.md §9.1,
//! §9.3).

use imbl::OrdSet;

use crate::{
    command::Command,
    error::Error,
    request::{Op, TxnRequest},
};

/// The type of an alarm.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum AlarmKind {
    /// A member is out of space. Commands that need space are rejected (corner case 168).
    NoSpace,
    /// The members' data differs. Commands that change keys are rejected (corner case 171).
    Corrupt,
}

/// An alarm raised for one member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Alarm {
    /// The type of the alarm.
    pub kind: AlarmKind,
    /// The member that the alarm was raised for. Not checked, as in etcd (corner case 170).
    pub member_id: u64,
}

/// Whether to raise or clear an alarm.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AlarmAction {
    /// Raise the alarm. Has no effect if it is already raised.
    Activate,
    /// Clear the alarm. Has no effect if it is not raised.
    Deactivate,
}

/// The set of raised alarms. Cloning is O(1).
#[derive(Clone, Debug, Default)]
pub(crate) struct AlarmSet(OrdSet<Alarm>);

impl AlarmSet {
    /// Raises or clears an alarm. Returns `None` if the alarm to clear was not raised.
    pub(crate) fn apply(&mut self, action: AlarmAction, alarm: Alarm) -> Option<Alarm> {
        match action {
            AlarmAction::Activate => {
                self.0.insert(alarm);
                Some(alarm)
            }
            AlarmAction::Deactivate => self.0.remove(&alarm),
        }
    }

    /// Adds an alarm from a checkpoint. Returns `false` if it is not greater than all others.
    #[must_use]
    pub(crate) fn restore(&mut self, alarm: Alarm) -> bool {
        let ascends = self.0.get_max().is_none_or(|last| *last < alarm);
        self.0.insert(alarm);
        ascends
    }

    /// Iterates over the alarms, ordered by type and then by member.
    pub(crate) fn iter(&self) -> impl Iterator<Item = Alarm> {
        self.0.iter().copied()
    }

    /// Checks whether the alarms allow a command.
    ///
    /// # Errors
    ///
    /// [`Error::Corrupt`], then [`Error::NoSpace`].
    pub(crate) fn check(&self, command: &Command) -> Result<(), Error> {
        if self.0.is_empty() {
            return Ok(());
        }
        if self.is_raised(AlarmKind::Corrupt) && changes_keys(command) {
            return Err(Error::Corrupt);
        }
        if self.is_raised(AlarmKind::NoSpace) && command.takes_space() {
            return Err(Error::NoSpace);
        }
        Ok(())
    }

    fn is_raised(&self, kind: AlarmKind) -> bool {
        let of_member = |member_id| Alarm { kind, member_id };
        let mut raised = self.0.range(of_member(0)..=of_member(u64::MAX));
        raised.next().is_some()
    }
}

/// Whether the command changes keys, their history, or leases, whose expiry deletes keys.
fn changes_keys(command: &Command) -> bool {
    match command {
        Command::Put(_)
        | Command::DeleteRange(_)
        | Command::Txn(_)
        | Command::BoundedTxn { .. }
        | Command::Compact { .. }
        | Command::LeaseGrant { .. }
        | Command::LeaseRevoke { .. }
        | Command::LeaseExpire { .. } => true,
        Command::LeaseRenew { .. }
        | Command::LeaseRenewalsFlushed { .. }
        | Command::Alarm { .. }
        | Command::Auth(_)
        | Command::Authenticate { .. }
        | Command::Members(_)
        | Command::MemberAttributes(_)
        | Command::ClusterVersion { .. }
        | Command::Downgrade { .. }
        | Command::RequireRaise
        | Command::RaiseRevision { .. }
        | Command::Quota(_) => false,
    }
}

impl Command {
    /// Whether the command is rejected while the NOSPACE alarm is raised.
    pub fn takes_space(&self) -> bool {
        match self {
            Self::Put(_) | Self::LeaseGrant { .. } => true,
            Self::Txn(request) | Self::BoundedTxn { request, .. } => puts(request),
            _ => false,
        }
    }
}

/// Whether any branch of the transaction, including nested ones, contains a put.
fn puts(request: &TxnRequest) -> bool {
    let mut ops = request.success.iter().chain(&request.failure);
    ops.any(|op| match op {
        Op::Put(_) => true,
        Op::Txn(nested) => puts(nested),
        Op::Range(_) | Op::DeleteRange(_) => false,
    })
}

#[cfg(test)]
mod tests;
