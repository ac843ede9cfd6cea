//! The revisions that have changed some keys, and the one that was current at a time.

use std::collections::VecDeque;

use quorate_core::{View, stamp::RevisionAt};
use quorate_proto::insight::{LogRequest, LogResponse, Revision};
use tonic::Status;

use super::{CHANGES_EXAMINED_MAX, Room, Scope, items, stamp, version};

/// Returns the next revisions, without a header.
pub(crate) fn log(view: &View, scope: &Scope, request: &LogRequest) -> LogResponse {
    let before = Some(request.before).filter(|it| *it > 0);
    let changes = view.changes_before(before.unwrap_or(i64::MAX));
    let mut changes = changes
        .take_while(|it| it.revision > request.after)
        .peekable();
    let mut response = LogResponse {
        compact_revision: view.compact_revision().max(0),
        ..LogResponse::default()
    };
    let (mut examined, mut room, mut has_room) = (0, Room::default(), true);
    while let Some(revision) = changes.peek().map(|it| it.revision) {
        let is_full = !has_room || response.revisions.len() == items(request.limit);
        if is_full || examined >= CHANGES_EXAMINED_MAX {
            response.next = revision + 1;
            break;
        }
        let mut found = Revision {
            revision,
            ..Revision::default()
        };
        // The changes of a revision come in reverse order, and the first ones are wanted.
        let mut first = VecDeque::new();
        while let Some(change) = changes.next_if(|it| it.revision == revision) {
            examined += 1;
            if scope.contains(change.key) {
                found.count += 1;
                first.push_front(change);
                first.truncate(items(request.changes_limit));
            }
        }
        for change in first {
            has_room = room.take(change.key);
            if has_room {
                found.changes.push(version(view, change));
            }
        }
        if found.count > 0 {
            found.stamp = stamp(view, revision);
            response.revisions.push(found);
        }
    }
    response
}

/// Returns the oldest revision at which the keys of a scope were as at a time. So it tells nothing about the
/// times of other keys.
pub(crate) fn revision_at(view: &View, scope: &Scope, time_ms: u64) -> Result<i64, Status> {
    let oldest = view.compact_revision().max(1);
    let in_scope = |revision| {
        let ranges = scope.ranges();
        ranges.fold(oldest, |newest, it| {
            newest.max(view.unchanged_since(&it, revision))
        })
    };
    let (mut candidates, has_others) = match view.revision_at(time_ms) {
        RevisionAt::Known(revision) => return Ok(in_scope(revision)),
        RevisionAt::Ambiguous {
            candidates,
            has_others,
        } => (candidates, has_others),
        RevisionAt::Unknown => {
            return Err(Status::out_of_range(format!(
                "the history of this time is compacted, or has no times; choose a later time, or a revision \
                 from {oldest} on"
            )));
        }
    };
    candidates.iter_mut().for_each(|it| *it = in_scope(*it));
    candidates.dedup();
    if let (&[revision], false) = (&candidates[..], has_others) {
        return Ok(revision);
    }
    let candidates: Vec<String> = candidates.iter().map(i64::to_string).collect();
    Err(Status::aborted(format!(
        "this time is ambiguous, because the leader's clock was set back or some revisions have no time; \
         choose a revision instead, such as {}",
        candidates.join(" or ")
    )))
}
