//! Reports each attempt of a call, including logins and repeated attempts.

use std::{any::Any, sync::Arc};

use tonic::Status;

/// An attempt to execute an RPC at one endpoint.
pub struct Attempt<'a> {
    /// Index of the endpoint.
    pub endpoint: usize,
    /// The path of the method, such as `/etcdserverpb.KV/Put`.
    pub method: &'static str,
    /// The request, such as a `PutRequest`.
    pub request: &'a dyn Any,
}

/// Observes the attempts of a client.
pub trait AttemptObserver: Send + Sync {
    /// An attempt begins. Returns a number that identifies it in [`Self::end`].
    fn begin(&self, attempt: &Attempt<'_>) -> u64;

    /// An attempt has ended, with the [`Response`](crate::Rpc::Response) of the RPC or an error.
    /// For a stream, this is when it is open. Dropping a call ends its attempt with `CANCELLED`.
    fn end(&self, attempt: u64, result: Result<&dyn Any, &Status>);
}

/// An attempt that has begun, if it is observed.
pub(crate) struct Observed(Option<(Arc<dyn AttemptObserver>, u64)>);

impl Observed {
    pub(crate) fn begin(
        observer: Option<&Arc<dyn AttemptObserver>>,
        attempt: &Attempt<'_>,
    ) -> Self {
        Self(observer.map(|observer| (observer.clone(), observer.begin(attempt))))
    }

    pub(crate) fn end(mut self, result: Result<&dyn Any, &Status>) {
        if let Some((observer, attempt)) = self.0.take() {
            observer.end(attempt, result);
        }
    }
}

impl Drop for Observed {
    fn drop(&mut self) {
        if let Some((observer, attempt)) = self.0.take() {
            observer.end(
                attempt,
                Err(&Status::cancelled("the caller dropped the call")),
            );
        }
    }
}
