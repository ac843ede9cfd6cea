//! A put with `ignore_value` is short, but stores its value again. Without these checks, a few of them could exceed
//! the quota of a prefix many times before the leader has marked it.

use bytes::Bytes;
use quorate_core::{Command, View, kv::KeyRange};

use crate::NodeError;

/// A command that keeps more than this in prefixes with quotas is heavy.
pub(crate) const LIGHT_BYTES_MAX: usize = 64 << 10;

/// The keys with a quota whose values a command may keep, with the lengths of these values.
fn kept<'a>(state: &View, command: &'a Command) -> Vec<(&'a Bytes, usize)> {
    let has_quota = |key: &&Bytes| state.quotas().any(|(it, _)| key.starts_with(&it.prefix));
    let with_length = |key: &'a Bytes| {
        let newest = state
            .histories(&KeyRange::Key(key.clone()))
            .next()?
            .next()?;
        Some((key, newest.value_bytes))
    };
    let puts = command.puts().into_iter().filter(|it| it.ignore_value);
    puts.map(|it| &it.key)
        .filter(has_quota)
        .filter_map(with_length)
        .collect()
}

/// The length of the values that a command may keep in prefixes with quotas.
pub(crate) fn bytes(state: &View, command: &Command) -> usize {
    kept(state, command).iter().map(|(_, bytes)| bytes).sum()
}

/// Refuses a command whose kept values would take a prefix beyond its limit by more than one of them.
///
/// # Errors
/// [`NodeError::PrefixFull`].
pub(crate) fn check(state: &View, command: &Command) -> Result<(), NodeError> {
    let kept = kept(state, command);
    for (quota, usage) in state.quotas() {
        let within = kept
            .iter()
            .filter(|(key, _)| key.starts_with(&quota.prefix));
        let lengths = within.map(|(_, bytes)| *bytes as u64);
        if let Some(largest) = lengths.clone().max()
            && usage.bytes + lengths.sum::<u64>() - largest >= quota.limit_bytes
        {
            return Err(NodeError::PrefixFull(quota.prefix[..].into()));
        }
    }
    Ok(())
}
