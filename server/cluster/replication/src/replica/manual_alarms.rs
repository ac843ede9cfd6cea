//! The NOSPACE alarms that a client has raised. Members clear only the others.
//!
//! No result of a command depends on this, so it is in the description of a checkpoint, and not in the state.

use std::sync::{Mutex, MutexGuard};

use quorate_core::{
    Command, Entry,
    alarm::{AlarmAction, AlarmKind},
    auth::Author,
};

/// The IDs of the members to which these alarms belong.
#[derive(Default)]
pub struct ManualAlarms(Mutex<Vec<u64>>);

impl ManualAlarms {
    fn ids(&self) -> MutexGuard<'_, Vec<u64>> {
        self.0.lock().expect("no holder of this lock panics")
    }

    pub fn get(&self) -> Vec<u64> {
        self.ids().clone()
    }

    pub(crate) fn set(&self, ids: Vec<u64>) {
        *self.ids() = ids;
    }

    /// Call this for each entry that was applied with success.
    pub(super) fn applied(&self, entry: &Entry) {
        if let Command::Alarm { action, alarm } = entry.command
            && alarm.kind == AlarmKind::NoSpace
        {
            let mut ids = self.ids();
            match action {
                AlarmAction::Deactivate => ids.retain(|id| *id != alarm.member_id),
                AlarmAction::Activate
                    if entry.author == Author::Member || ids.contains(&alarm.member_id) => {}
                AlarmAction::Activate => ids.push(alarm.member_id),
            }
        }
    }
}
