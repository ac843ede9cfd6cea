//! Merges the append requests that wait at a follower, so that one sync covers all their entries.
//!
//! openraft takes at most 64 requests from a stream before it has answered the first, and most requests have one entry.
//! With syncs of 400 ms, a follower could therefore store only 160 entries per second. The leader does not notice the
//! merging, because each of its requests still gets an answer.

use std::{
    collections::VecDeque,
    sync::{Arc, Mutex, MutexGuard},
    task::{Poll, ready},
};

use futures_util::{
    Stream, StreamExt as _,
    stream::{self, BoxStream},
};
use prost::Message as _;
use quorate_proto::peer::{
    AppendRequest, AppendResponse, LogId, Matched, append_response::Result as Outcome,
};
use tonic::Status;

/// A merged request of this size takes no further requests, which bounds the memory of openraft's 64 places.
const MERGED_BYTES_MAX: usize = 256 << 10;

/// For each unanswered request that openraft has got, the last log IDs of its parts, except for its last part.
#[derive(Clone, Default)]
pub(super) struct Merger(Arc<Mutex<VecDeque<Vec<Option<LogId>>>>>);

impl Merger {
    /// Merges each request with the following ones that have arrived already. The first error ends the stream.
    pub(super) fn merge(
        &self,
        requests: impl Stream<Item = Result<AppendRequest, Status>> + Unpin + Send + 'static,
    ) -> impl Stream<Item = AppendRequest> + Unpin + Send + 'static {
        let (merger, mut requests, mut ahead) = (self.clone(), requests.fuse(), None);
        stream::poll_fn(move |context| {
            let first = match ahead.take() {
                Some(first) => first,
                None => ready!(requests.poll_next_unpin(context)),
            };
            let Some(Ok(mut merged)) = first else {
                return Poll::Ready(None);
            };
            let (mut ends, mut bytes) = (Vec::new(), merged.encoded_len());
            while bytes < MERGED_BYTES_MAX && ahead.is_none() {
                match requests.poll_next_unpin(context) {
                    Poll::Ready(Some(Ok(next))) if continues(&merged, &next) => {
                        bytes += next.encoded_len();
                        ends.push(next.prev_log_id);
                        merged = join(merged, next);
                    }
                    Poll::Ready(other) => ahead = Some(other),
                    Poll::Pending => break,
                }
            }
            merger.parts().push_back(ends);
            Poll::Ready(Some(merged))
        })
    }

    /// Repeats the success of a merged request for each of its parts. A refusal answers the first part, and ends the
    /// stream anyway.
    pub(super) fn split(
        self,
        answers: impl Stream<Item = Result<AppendResponse, Status>> + Send + 'static,
    ) -> BoxStream<'static, Result<AppendResponse, Status>> {
        Box::pin(answers.flat_map(move |answer| {
            let ends = self.parts().pop_front().unwrap_or_default();
            let success = answer.as_ref().ok();
            let success = success.filter(|it| matches!(it.result, Some(Outcome::Matched(_))));
            let earlier = ends.into_iter().filter_map(|log_id| {
                Some(Ok(AppendResponse {
                    result: Some(Outcome::Matched(Matched { log_id })),
                    ..success?.clone()
                }))
            });
            stream::iter(earlier.collect::<Vec<_>>().into_iter().chain([answer]))
        }))
    }

    fn parts(&self) -> MutexGuard<'_, VecDeque<Vec<Option<LogId>>>> {
        self.0.lock().expect("no holder of this lock panics")
    }
}

/// Whether `next` is from the same leader, and begins where `request` ends.
fn continues(request: &AppendRequest, next: &AppendRequest) -> bool {
    let last = request.entries.last().map(|entry| LogId {
        term: entry.term,
        index: entry.index,
    });
    request.vote == next.vote && last.or(request.prev_log_id) == next.prev_log_id
}

/// All fields but the entries describe the leader, so those of the later request count.
fn join(mut request: AppendRequest, mut next: AppendRequest) -> AppendRequest {
    request.entries.append(&mut next.entries);
    AppendRequest {
        prev_log_id: request.prev_log_id,
        entries: request.entries,
        ..next
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;
    use quorate_proto::peer::Entry;

    use super::*;

    fn id(index: u64) -> LogId {
        LogId { term: 1, index }
    }

    /// A request with the entries after `prev` up to `last`, of 100 kB each.
    fn request(prev: u64, last: u64) -> AppendRequest {
        let entry = |index| Entry {
            term: 1,
            index,
            payload: vec![0; 100_000].into(),
        };
        AppendRequest {
            prev_log_id: Some(id(prev)),
            entries: (prev + 1..=last).map(entry).collect(),
            leader_commit: Some(id(last)),
            ..AppendRequest::default()
        }
    }

    fn answer(outcome: Outcome) -> AppendResponse {
        AppendResponse {
            result: Some(outcome),
            ..AppendResponse::default()
        }
    }

    fn matched(index: u64) -> AppendResponse {
        let log_id = Some(id(index));
        answer(Outcome::Matched(Matched { log_id }))
    }

    #[test]
    fn waiting_requests_are_stored_together_and_answered_one_by_one() {
        let merger = Merger::default();
        let sent = [(0, 1), (1, 1), (1, 3), (3, 4), (7, 8), (8, 9)];
        let sent = sent.map(|(prev, last)| Ok(request(prev, last)));
        let late = [Err(Status::unavailable("")), Ok(request(9, 10))];
        let merged = merger.merge(stream::iter(sent.into_iter().chain(late)));
        let merged: Vec<_> = merged.collect().now_or_never().unwrap();
        assert!(merged == [request(0, 3), request(3, 4), request(7, 9)]);

        let conflict = answer(Outcome::Conflict(id(7)));
        let answers = [matched(3), matched(4), conflict.clone()];
        let split = merger.split(stream::iter(answers.map(Ok)));
        let split: Vec<_> = split.map(Result::unwrap).collect().now_or_never().unwrap();
        assert_eq!(
            split,
            [matched(1), matched(1), matched(3), matched(4), conflict]
        );
    }
}
