//! Messages that a watch stream sends to its client.

use std::collections::VecDeque;

use crate::kv::Event;

/// The `watch_id` of responses that belong to no watcher: refusals and answers to progress
/// requests.
pub const NO_WATCH_ID: i64 = -1;

/// The reason for which a watcher is cancelled when its user has lost the permission. A watcher that is refused at its
/// creation gets the same text from etcd.
pub const PERMISSION_DENIED: &str =
    "rpc error: code = PermissionDenied desc = etcdserver: permission denied";

/// Upper bound of the encoded size of a response without its events, bytes.
const RESPONSE_BYTES: usize = 64;

/// One message on a watch stream.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WatchResponse {
    /// The watcher, or [`NO_WATCH_ID`].
    pub watch_id: i64,
    /// The revision in the header. With events, it is the last revision that this response completes: that
    /// of live events, or the store's at the end of a catch-up. Without events, it is the store's, or 0 if
    /// compaction has cancelled the watcher.
    pub revision: i64,
    /// Whether this answers a create request.
    pub created: bool,
    /// Whether the watcher was cancelled or refused.
    pub canceled: bool,
    /// The compacted revision if compaction has cancelled the watcher, otherwise 0.
    pub compact_revision: i64,
    /// Why the watcher was refused or has lost its permission, otherwise empty.
    pub cancel_reason: String,
    /// Whether more events of the same batch follow in the watcher's next response.
    pub fragment: bool,
    /// The events, sorted by revision and then in the order of execution.
    pub events: Vec<Event>,
}

impl WatchResponse {
    pub(super) fn created(watch_id: i64, revision: i64) -> Self {
        Self {
            watch_id,
            revision,
            created: true,
            ..Self::default()
        }
    }

    pub(super) fn refused(cancel_reason: String, revision: i64) -> Self {
        Self {
            canceled: true,
            cancel_reason,
            ..Self::created(NO_WATCH_ID, revision)
        }
    }

    pub(super) fn canceled(watch_id: i64, revision: i64) -> Self {
        Self {
            watch_id,
            revision,
            canceled: true,
            ..Self::default()
        }
    }

    pub(super) fn compacted(watch_id: i64, compact_revision: i64) -> Self {
        Self {
            compact_revision,
            ..Self::canceled(watch_id, 0)
        }
    }

    pub(super) fn progress(watch_id: i64, revision: i64) -> Self {
        Self {
            watch_id,
            revision,
            ..Self::default()
        }
    }

    pub(super) fn events(watch_id: i64, revision: i64, events: Vec<Event>) -> Self {
        Self {
            watch_id,
            revision,
            events,
            ..Self::default()
        }
    }

    /// Splits a response of `bytes_max` encoded bytes or more into smaller ones, as far as the size
    /// of single events allows. All but the last have `fragment` set.
    pub(super) fn split(
        mut self,
        bytes_max: usize,
        encoded_bytes: fn(&Event) -> usize,
    ) -> VecDeque<Self> {
        let lengths = fragment_lengths(self.events.iter().map(encoded_bytes), bytes_max);
        if lengths.len() < 2 {
            return VecDeque::from([self]);
        }
        let mut rest = std::mem::take(&mut self.events).into_iter();
        let part = |length| Self {
            events: rest.by_ref().take(length).collect(),
            fragment: rest.len() > 0,
            ..self.clone()
        };
        lengths.into_iter().map(part).collect()
    }
}

/// Returns the number of events in each fragment of a response whose events have these encoded sizes.
pub(super) fn fragment_lengths(sizes: impl Iterator<Item = usize>, bytes_max: usize) -> Vec<usize> {
    let (mut lengths, mut part_bytes) = (Vec::new(), RESPONSE_BYTES);
    for bytes in sizes {
        match lengths.last_mut() {
            Some(length) if part_bytes + bytes < bytes_max => *length += 1,
            _ => {
                lengths.push(1);
                part_bytes = RESPONSE_BYTES;
            }
        }
        part_bytes += bytes;
    }
    lengths
}
