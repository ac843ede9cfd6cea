//! When failed calls are repeated. The rules are those of etcd's Go client (docs/etcd/errors.md §2).

use std::time::Duration;

use quorate_net::NotSent;
use quorate_runtime::clock;
use tonic::{Code, Status};

const LEARNER: &str = "etcdserver: rpc not supported for learner";

/// Pause before locks, elections and caches repeat a call.
pub(crate) const PERSIST_PAUSE: Duration = Duration::from_millis(100);

/// Whether an RPC may be executed twice.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Repeat {
    /// It is a read, or a second execution changes nothing that matters. It is repeated whenever
    /// the member was unavailable.
    Always,
    /// It is repeated only if it certainly was not sent.
    IfNotSent,
}

/// Whether to repeat a call after this error. `has_others` tells if there are other endpoints.
pub(crate) fn may_repeat(repeat: Repeat, status: &Status, has_others: bool) -> bool {
    match status.code() {
        _ if status.message() == LEARNER => has_others,
        Code::Unavailable => repeat == Repeat::Always || NotSent::is_source_of(status),
        _ => false,
    }
}

/// Whether to open a stream again after this error.
pub(crate) fn may_resume(status: &Status) -> bool {
    matches!(
        status.code(),
        Code::Unavailable | Code::Internal | Code::DeadlineExceeded
    )
}

/// Whether another endpoint is more likely to succeed after this error.
pub(crate) fn is_fault_of_member(status: &Status) -> bool {
    let is_silent = matches!(status.code(), Code::Unavailable | Code::DeadlineExceeded);
    is_silent || status.message() == LEARNER
}

/// Whether this error ends without any action of an operator.
pub(crate) fn is_temporary(status: &Status) -> bool {
    // etcd passes some errors of contexts on without a code.
    let reasons = [
        "too many requests",
        "context deadline exceeded",
        "context canceled",
    ];
    may_resume(status) || reasons.iter().any(|it| status.message().ends_with(it))
}

/// Repeats a call, which may safely be executed twice, until it succeeds or is refused.
pub(crate) async fn persist<T, F: Future<Output = Result<T, Status>>>(
    call: impl Fn() -> F,
) -> Result<T, Status> {
    loop {
        match call().await {
            Err(status) if is_temporary(&status) => clock::sleep(PERSIST_PAUSE).await,
            result => return result,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn calls_are_repeated_as_by_the_go_client() {
        let timed_out = "etcdserver: request timed out";
        // An error, whether to repeat each kind of call, and whether to leave the endpoint.
        for (status, always, if_not_sent, leave) in [
            (
                NotSent::mark(Status::unavailable("refused")),
                true,
                true,
                true,
            ),
            (Status::unavailable("connection lost"), true, false, true),
            (Status::unavailable(timed_out), true, false, true),
            (Status::failed_precondition(LEARNER), true, true, true),
            (Status::unavailable(LEARNER), true, true, true),
            (Status::deadline_exceeded("too late"), false, false, true),
            (
                NotSent::mark(Status::invalid_argument("wrong password")),
                false,
                false,
                false,
            ),
            (Status::internal("broken"), false, false, false),
            (
                Status::unknown("etcdserver: too many requests"),
                false,
                false,
                false,
            ),
            (Status::resource_exhausted("no space"), false, false, false),
        ] {
            assert_eq!(
                may_repeat(Repeat::Always, &status, true),
                always,
                "{status}"
            );
            assert_eq!(
                may_repeat(Repeat::IfNotSent, &status, true),
                if_not_sent,
                "{status}"
            );
            assert_eq!(is_fault_of_member(&status), leave, "{status}");
        }
        let learner = Status::failed_precondition(LEARNER);
        assert!(!may_repeat(Repeat::Always, &learner, false));
    }
}
