//! Records every attempt of the client library as an operation of its own, so that the oracles also
//! see requests that the library repeats.

use std::{
    any::Any,
    mem,
    sync::{Mutex, MutexGuard},
};

use quorate_client::{Attempt, AttemptObserver};
use quorate_net::NotSent;
use tonic::{Code, Status};

use crate::{
    history::{Outcome, Request, Response, What, reason},
    recorder::Recorder,
};

/// Errors of requests that are refused while an alarm is raised.
const ALARMED: [&str; 2] = [
    "etcdserver: mvcc: database space exceeded",
    "etcdserver: corrupt cluster",
];

/// The attempts of one client.
pub(super) struct Attempts {
    client: u64,
    /// The members, in the order of the library's endpoints.
    members: Vec<u64>,
    recorder: Recorder,
    current: Mutex<Current>,
}

#[derive(Default)]
struct Current {
    /// `None` if the current call is not an operation.
    request: Option<Request>,
    /// Number of the last attempt.
    op: u64,
    /// The outcome of the last attempt, if it has failed.
    failure: Option<Outcome>,
}

impl Attempts {
    pub(super) fn new(client: u64, members: Vec<u64>, recorder: Recorder) -> Self {
        let current = Mutex::default();
        Self {
            client,
            members,
            recorder,
            current,
        }
    }

    /// The endpoint of a member.
    pub(super) fn endpoint(&self, member: u64) -> Option<usize> {
        self.members.iter().position(|other| *other == member)
    }

    /// The attempts of the next call are operations with this request.
    pub(super) fn begin_call(&self, request: Request) {
        self.current().request = Some(request);
    }

    /// Records the result of a call. Returns number and outcome of its last attempt.
    pub(super) fn end_call(&self, result: Result<Response, Status>) -> (u64, Outcome) {
        let Current {
            request,
            op,
            failure,
        } = mem::take(&mut *self.current());
        let outcome = failure.unwrap_or_else(|| {
            let outcome = match result {
                Ok(response) => Outcome::Ok(response),
                Err(status) => outcome(&status, request.as_ref()),
            };
            self.record_end(op, &outcome);
            outcome
        });
        (op, outcome)
    }

    fn record_end(&self, op: u64, outcome: &Outcome) {
        let outcome = outcome.clone();
        self.recorder.push(What::Return { op, outcome });
    }

    fn current(&self) -> MutexGuard<'_, Current> {
        self.current
            .lock()
            .expect("no thread panics while it holds this lock")
    }
}

impl AttemptObserver for Attempts {
    fn begin(&self, attempt: &Attempt<'_>) -> u64 {
        let mut current = self.current();
        if let Some(request) = current.request.clone() {
            current.op = self.recorder.next_op();
            current.failure = None;
            self.recorder.push(What::Invoke {
                op: current.op,
                client: self.client,
                member: self.members[attempt.endpoint],
                request,
            });
        }
        current.op
    }

    /// Successful attempts are recorded by [`Self::end_call`], because only the caller reads a
    /// stream to its end.
    fn end(&self, op: u64, result: Result<&dyn Any, &Status>) {
        let mut current = self.current();
        if let (Some(request), Err(status)) = (&current.request, result) {
            let outcome = outcome(status, Some(request));
            self.record_end(op, &outcome);
            current.failure = Some(outcome);
        }
    }
}

/// Returns what a client can conclude from an error: the request had no effect, or its outcome is
/// unknown.
pub(super) fn outcome(status: &Status, request: Option<&Request>) -> Outcome {
    let text = status.message().replace('\n', " ");
    let refused = matches!(
        status.code(),
        Code::InvalidArgument
            | Code::NotFound
            | Code::FailedPrecondition
            | Code::OutOfRange
            | Code::PermissionDenied
            | Code::Unauthenticated
    );
    // An alarm or a quota refuses single writes. But calls of the Lock and Election services have several
    // steps, and an earlier one may have succeeded.
    let in_steps = matches!(request, Some(Request::Queue(_)));
    let is_limit = ALARMED.contains(&text.as_str()) || text.starts_with(reason::PREFIX_FULL);
    let alarmed = is_limit && !in_steps;
    if refused || NotSent::is_source_of(status) || alarmed {
        Outcome::Failed(text)
    } else {
        Outcome::Unknown(text)
    }
}
