//! Reads the stored values that a command needs before it is proposed.
//!
//! A member cannot skip an entry. So a command that needs a damaged value, or too many values, is
//! refused here, where only its client notices that.

use quorate_core::{
    Command,
    limits::INLINE_COMMAND_KEYS_MAX,
    values::{Load, NotLoaded, Reference},
};
use quorate_replication::replica::Replica;

use crate::NodeError;

/// Maximum length of the stored values that one command may compare or keep.
const VALUE_BYTES_MAX: usize = 256 << 20;

/// Checks a command against this member's state.
///
/// # Errors
/// [`NodeError::DamagedValue`] and [`NodeError::TooManyValues`].
pub(crate) async fn check_values(replica: &Replica, command: &Command) -> Result<(), NodeError> {
    let is_checked = replica.with_keys(|state| {
        state.stored_value_bytes() == 0
            || !state.is_expensive(command, INLINE_COMMAND_KEYS_MAX)
                && state
                    .check_values(command, &mut replica.values.prompt())
                    .is_ok()
    });
    if is_checked.await {
        return Ok(());
    }
    let (view, command) = (replica.view().await, command.clone());
    let check =
        move |load: Load<'_>| within_value_limit(load, |load| view.check_values(&command, load));
    replica.values.compute(check).await?
}

/// Runs `check`, unless it loads more values than a command may.
pub fn within_value_limit<E>(
    load: Load<'_>,
    check: impl FnOnce(Load<'_>) -> Result<(), E>,
) -> Result<Result<(), NodeError>, E> {
    let mut bytes = 0;
    let checked = check(&mut |reference: Reference| {
        bytes += reference.value_bytes();
        match bytes <= VALUE_BYTES_MAX {
            true => load(reference),
            false => Err(NotLoaded(reference)),
        }
    });
    match bytes <= VALUE_BYTES_MAX {
        true => checked.map(Ok),
        false => Ok(Err(NodeError::TooManyValues)),
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use quorate_core::values::ValueId;

    use super::*;

    #[test]
    fn a_command_is_refused_before_it_loads_too_much() {
        let half = Reference {
            id: ValueId::default(),
            bytes: u32::try_from(VALUE_BYTES_MAX / 2).unwrap(),
            checksum: 0,
        };
        let check = |count| {
            let mut loaded = 0;
            let mut load = |_| {
                loaded += 1;
                Ok(Bytes::new())
            };
            let checked = within_value_limit(&mut load, |load| {
                (0..count).try_for_each(|_| load(half).map(drop))
            });
            (checked, loaded)
        };
        assert!(matches!(check(2), (Ok(Ok(())), 2)));
        assert!(matches!(check(9), (Ok(Err(NodeError::TooManyValues)), 2)));
    }
}
