//! Gets the large values of a received checkpoint that this member lacks.
//!
//! Values that have arrived are kept if the transfer is interrupted, so the next one does not ask for
//! them again, even if it has a newer checkpoint.

use std::collections::VecDeque;

use futures_util::Stream;
use quorate_core::values::Reference;
use quorate_probe::probe;
use quorate_proto::peer::{
    SnapshotRequest, SnapshotResponse, snapshot_request::Part, snapshot_response::Progress,
};
use quorate_runtime::Signal;
use quorate_storage::Values;
use tokio::sync::mpsc;
use tonic::Status;

use super::receive::{Answer, next_part_unless, report};
use crate::values::{accept, next_batch, request};

/// Number of requests that may wait for their answers.
pub(super) const REQUESTS_AHEAD: usize = 4;

/// Values that the sender cannot read stay missing. They are reported when the state is restored.
pub(super) async fn fetch(
    values: &Values,
    missing: Vec<Reference>,
    parts: &mut (impl Stream<Item = Result<SnapshotRequest, Status>> + Unpin),
    answers: &mpsc::Sender<Answer>,
    superseded: &Signal,
) -> Result<(), Status> {
    probe!(ValuesWanted if !missing.is_empty());
    let mut missing = missing.into_iter().peekable();
    let mut asked = VecDeque::new();
    loop {
        while asked.len() < REQUESTS_AHEAD
            && let Some(batch) = next_batch(&mut missing)
        {
            let progress = Some(Progress::Want(request(&batch)));
            let sent = superseded.unless_raised(answers.send(Ok(SnapshotResponse { progress })));
            if !matches!(sent.await, Some(Ok(()))) {
                return Err(Status::aborted("the sender is gone"));
            }
            asked.push_back(batch);
        }
        let Some(batch) = asked.pop_front() else {
            return Ok(());
        };
        let Part::Values(answer) = next_part_unless(superseded, parts).await? else {
            return Err(Status::invalid_argument("values were expected"));
        };
        accept(values, &batch, answer);
        values.make_room().await.map_err(|error| report(&error))?;
        if values.lacks_space() {
            return Err(report(&"there is no space for its values"));
        }
    }
}
