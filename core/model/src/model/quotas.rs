//! Quotas of prefixes. The model has no sizes: only marks decide.

use bytes::Bytes;
use quorate_core::{
    Command, Error, Response,
    kv::Event,
    limits::{QUOTA_PREFIX_BYTES_MAX, QUOTAS_MAX},
    quota::{FullPrefix, Quota, QuotaChange, QuotaError},
    request::Op,
};

use super::Model;

impl Model {
    /// The quotas, by prefix in ascending order.
    pub fn quotas(&self) -> impl Iterator<Item = &Quota> {
        self.quotas.values()
    }

    pub(super) fn change_quota(&mut self, change: &QuotaChange) -> Result<Response, Error> {
        match change.clone() {
            QuotaChange::Set {
                prefix,
                limit_bytes,
            } => {
                let before = self.quotas.get(&prefix);
                if prefix.is_empty() || prefix.len() > QUOTA_PREFIX_BYTES_MAX {
                    return Err(QuotaError::InvalidPrefix.into());
                } else if limit_bytes == 0 {
                    return Err(QuotaError::ZeroLimit.into());
                } else if before.is_none() && self.quotas.len() == QUOTAS_MAX {
                    return Err(QuotaError::TooMany.into());
                }
                let not_raised = before.filter(|it| it.limit_bytes >= limit_bytes);
                let quota = Quota {
                    prefix: prefix.clone(),
                    limit_bytes,
                    is_full: not_raised.is_some_and(|it| it.is_full),
                };
                self.quotas.insert(prefix, quota);
            }
            QuotaChange::Delete { prefix } => {
                self.quotas.remove(&prefix).ok_or(QuotaError::NotFound)?;
            }
            QuotaChange::Mark(mark) => {
                let known = self.quotas.get(&mark.prefix);
                if known.is_some_and(|it| it.limit_bytes == mark.limit_bytes) {
                    self.quotas.insert(mark.prefix.clone(), mark);
                }
            }
        }
        Ok(Response::Quota)
    }

    /// Refuses a command if one of the events that it would have is a put to a full prefix.
    pub(super) fn check_quotas(&self, command: &Command, events: &[Event]) -> Result<(), Error> {
        let puts = events.iter().filter(|it| matches!(it, Event::Put { .. }));
        for key in puts.map(Event::key) {
            let full = self.quotas().filter(|it| it.is_full);
            let full = full.filter(|it| key.starts_with(&it.prefix));
            let Some(bytes) = full.map(|it| it.prefix.len()).max() else {
                continue;
            };
            let put = match command {
                Command::Txn(txn) | Command::BoundedTxn { request: txn, .. } => {
                    let keys = put_keys(&Op::Txn((**txn).clone()));
                    keys.iter().take_while(|it| *it != key).count()
                }
                _ => 0,
            };
            let (put, bytes) = (put as u32, bytes as u32);
            return Err(QuotaError::Full(FullPrefix { put, bytes }).into());
        }
        Ok(())
    }
}

fn put_keys(op: &Op) -> Vec<Bytes> {
    match op {
        Op::Put(put) => vec![put.key.clone()],
        Op::Txn(txn) => (txn.success.iter().chain(&txn.failure))
            .flat_map(put_keys)
            .collect(),
        Op::Range(_) | Op::DeleteRange(_) => Vec::new(),
    }
}
