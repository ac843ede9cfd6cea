//! Quotas for prefixes of keys.
//!
//! A quota counts all stored versions of its keys, as [`View::size_bytes`](crate::View::size_bytes) does, except for
//! the deletions that a compaction keeps for watchers. That size differs between members, because each removes
//! compacted versions at its own pace. So applying an entry never reads it. The leader compares its own [`Usage`]
//! with the limit, and logs a [mark](QuotaChange::Mark). Only the mark decides whether a put is refused.

use bytes::Bytes;

use crate::{
    command::Command,
    limits::{QUOTA_PREFIX_BYTES_MAX, QUOTAS_MAX},
    request::{Op, PutRequest, TxnRequest},
};

/// A full prefix has room again when this fraction of its limit is free (1/16). With a smaller one, the
/// mark would change with almost every write.
const ROOM_DIVISOR: u64 = 16;

/// The replicated part of a quota.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Quota {
    /// The beginning of its keys.
    pub prefix: Bytes,
    /// The size at which the prefix is marked as full.
    pub limit_bytes: u64,
    /// Whether puts of its keys are refused.
    pub is_full: bool,
}

/// The size of a prefix on one member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Usage {
    /// The size of the versions that were counted.
    pub bytes: u64,
    /// Whether these are all; see [`StateMachine::count_step`](crate::StateMachine::count_step).
    pub is_complete: bool,
}

/// A change of the quotas.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum QuotaChange {
    /// Add a quota, or change its limit. A higher limit clears the mark.
    Set {
        /// The prefix.
        prefix: Bytes,
        /// The limit.
        limit_bytes: u64,
    },
    /// Remove a quota.
    Delete {
        /// The prefix.
        prefix: Bytes,
    },
    /// Sent by the leader: the prefix is full, or has room again. Has no effect unless the quota still has
    /// this limit.
    Mark(Quota),
}

/// Why a quota was not changed, or has refused a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, thiserror::Error)]
pub enum QuotaError {
    /// The prefix is empty, or too long.
    #[error("the prefix of a quota must have 1 to {QUOTA_PREFIX_BYTES_MAX} bytes")]
    InvalidPrefix,
    /// The limit is 0.
    #[error("the limit of a quota must not be 0")]
    ZeroLimit,
    /// There are [`QUOTAS_MAX`] other quotas.
    #[error("there may be at most {QUOTAS_MAX} quotas")]
    TooMany,
    /// The prefix has no quota.
    #[error("this prefix has no quota")]
    NotFound,
    /// The command would put a key of a prefix that is marked as full.
    #[error("a prefix has reached its quota")]
    Full(FullPrefix),
}

/// Names a full prefix by its place in the refused command, so that errors can be copied.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct FullPrefix {
    /// The position of the key's first put in [`Command::puts`].
    pub put: u32,
    /// The length of the longest full prefix of that key.
    pub bytes: u32,
}

impl FullPrefix {
    /// Returns the prefix, if `command` is the one that was refused.
    pub fn within(self, command: &Command) -> Option<&[u8]> {
        let put = *command.puts().get(self.put as usize)?;
        put.key.get(..self.bytes as usize)
    }
}

impl Quota {
    /// Returns the mark that the leader has to log, if any.
    pub fn due_mark(&self, usage: Usage) -> Option<QuotaChange> {
        let is_reached = usage.bytes >= self.limit_bytes;
        let room_bytes = self.limit_bytes.saturating_sub(usage.bytes);
        let has_room = usage.is_complete && room_bytes > self.limit_bytes / ROOM_DIVISOR;
        let is_due = if self.is_full { has_room } else { is_reached };
        is_due.then(|| {
            QuotaChange::Mark(Self {
                is_full: !self.is_full,
                ..self.clone()
            })
        })
    }
}

impl Command {
    /// The puts of a command. Those of a transaction are in the order of its text, with both branches.
    pub fn puts(&self) -> Vec<&PutRequest> {
        let mut puts = Vec::new();
        match self {
            Self::Put(put) => puts.push(&**put),
            Self::Txn(request) | Self::BoundedTxn { request, .. } => add_puts(request, &mut puts),
            _ => {}
        }
        puts
    }
}

fn add_puts<'a>(request: &'a TxnRequest, puts: &mut Vec<&'a PutRequest>) {
    for op in request.success.iter().chain(&request.failure) {
        match op {
            Op::Put(put) => puts.push(put),
            Op::Txn(nested) => add_puts(nested, puts),
            Op::Range(_) | Op::DeleteRange(_) => {}
        }
    }
}
