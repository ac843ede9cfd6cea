//! Executes calls: repeats them, and sends each attempt.

use std::{any::Any, time::Duration};

use quorate_net::NotSent;
use quorate_runtime::{
    BoxFuture,
    clock::{self, Elapsed, Instant},
};
use tonic::{
    Code, Status,
    metadata::{AsciiMetadataValue, MetadataMap},
};

use crate::{
    Attempt, Client, Repeat, Rpc, Token, Wire,
    observer::Observed,
    retry::{is_fault_of_member, may_repeat},
};

/// Pause after each endpoint was tried once, as in etcd's Go client.
pub(crate) const RETRY_PAUSE: Duration = Duration::from_millis(25);

/// Maximum time limit of a call. Timers do not support much longer times.
const TIMEOUT_MAX: Duration = Duration::from_secs(365 * 24 * 3600);

/// Where and as whom a request was sent.
pub(crate) struct Route {
    pub(crate) endpoint: usize,
    pub(crate) token: Option<Token>,
}

/// An [`Rpc`] without its types, so that the code of a call is compiled only once.
pub(crate) trait AnyRpc: Any + Sync {
    fn method(&self) -> &'static str;

    fn send_copy(&self, wire: Wire) -> BoxFuture<'static, Result<AnyResponse, Status>>;
}

impl<R: Rpc> AnyRpc for R {
    fn method(&self) -> &'static str {
        R::METHOD
    }

    fn send_copy(&self, wire: Wire) -> BoxFuture<'static, Result<AnyResponse, Status>> {
        let request = self.clone();
        Box::pin(async { Ok(AnyResponse(Box::new(request.send(wire).await?))) })
    }
}

pub(crate) struct AnyResponse(Box<dyn Any + Send>);

impl AnyResponse {
    /// Restores the type of the response to this request.
    pub(crate) fn of<R: Rpc>(self, _request: &R) -> R::Response {
        *self.0.downcast().expect("an RPC has one type of response")
    }
}

/// The error after the deadline, with the text of grpc-go.
pub(crate) fn deadline_exceeded() -> Status {
    Status::deadline_exceeded("context deadline exceeded")
}

/// Returns the error of a call whose `last` attempt has failed. If that attempt got no answer, the cause is often in an
/// `earlier` error, such as a certificate that the only running member refuses.
fn last_error(last: &Status, earlier: &[String], was_sent: bool) -> Status {
    let mut text = last.message().to_owned();
    if last.code() == Code::DeadlineExceeded || NotSent::is_source_of(last) {
        for error in earlier.iter().filter(|it| *it != last.message()) {
            text += &format!("; an earlier attempt: {error}");
        }
    }
    let status = Status::with_metadata(last.code(), text, last.metadata().clone());
    match was_sent {
        true => status,
        false => NotSent::mark(status),
    }
}

impl Client {
    /// Executes an RPC. The type of the request selects the method: a `PutRequest` is sent to
    /// `KV/Put`. [`RangeStream`](crate::RangeStream) and [`Observe`](crate::Observe) select those
    /// that have no request type of their own.
    ///
    /// # Errors
    /// The error of the last attempt. If its source is [`NotSent`], no attempt was sent.
    pub async fn call<R: Rpc>(&self, request: R) -> Result<R::Response, Status> {
        let (response, _) = self.call_routed(request).await?;
        Ok(response)
    }

    pub(crate) async fn call_routed<R: Rpc>(
        &self,
        request: R,
    ) -> Result<(R::Response, Route), Status> {
        let (response, route) = self.call_any(&request, R::REPEAT).await?;
        Ok((response.of(&request), route))
    }

    fn call_any<'a>(
        &'a self,
        request: &'a dyn AnyRpc,
        repeat: Repeat,
    ) -> BoxFuture<'a, Result<(AnyResponse, Route), Status>> {
        Box::pin(self.attempts(request, repeat))
    }

    async fn attempts(
        &self,
        request: &dyn AnyRpc,
        repeat: Repeat,
    ) -> Result<(AnyResponse, Route), Status> {
        let deadline = self.deadline();
        let endpoints = match self.options.endpoint {
            None => self.endpoints.count(),
            Some(_) => 1,
        };
        let (mut attempts, mut was_sent, mut earlier) = (0, false, Vec::new());
        loop {
            let (route, result) = self.attempt(request, deadline).await;
            let status = match result {
                Ok(response) => return Ok((response, route)),
                Err(status) => status,
            };
            let has_new_token = self.note_failure(&route, &status).await;
            let repeats = has_new_token || may_repeat(repeat, &status, endpoints > 1);
            attempts += 1;
            let pause = match attempts % endpoints {
                0 => RETRY_PAUSE,
                _ => Duration::ZERO,
            };
            was_sent |= !NotSent::is_source_of(&status);
            if !(self.options.retries && repeats) || clock::now() + pause >= deadline {
                return Err(last_error(&status, &earlier, was_sent));
            }
            earlier.retain(|it| it != status.message());
            earlier.insert(0, status.message().to_owned());
            earlier.truncate(endpoints);
            clock::sleep(pause).await;
        }
    }

    /// Whether a call that fails may be repeated at another endpoint.
    pub(crate) fn has_choice(&self) -> bool {
        self.options.retries && self.options.endpoint.is_none() && self.endpoints.count() > 1
    }

    /// Returns the time at which a call that begins now must have ended.
    pub(crate) fn deadline(&self) -> Instant {
        clock::now() + self.options.timeout.min(TIMEOUT_MAX)
    }

    /// Leaves an endpoint or discards a token, if one of them is the reason for this error. Returns
    /// whether the next attempt will have another token.
    pub(crate) async fn note_failure(&self, route: &Route, status: &Status) -> bool {
        if is_fault_of_member(status) {
            self.endpoints.leave(route.endpoint);
        }
        let credentials = &self.options.credentials;
        credentials
            .renews(route.token.as_ref(), status.message())
            .await
    }

    async fn attempt(
        &self,
        request: &dyn AnyRpc,
        deadline: Instant,
    ) -> (Route, Result<AnyResponse, Status>) {
        let endpoint = self.endpoint();
        let token = match self.token(endpoint, deadline).await {
            Ok(token) => token,
            Err(status) => {
                let token = None;
                return (Route { endpoint, token }, Err(NotSent::mark(status)));
            }
        };
        let route = Route { endpoint, token };
        let result = self.send(&route, request, deadline).await;
        (route, result)
    }

    pub(crate) async fn send(
        &self,
        route: &Route,
        request: &dyn AnyRpc,
        deadline: Instant,
    ) -> Result<AnyResponse, Status> {
        let observed = Observed::begin(
            self.options.observer.as_ref(),
            &Attempt {
                endpoint: route.endpoint,
                method: request.method(),
                request,
            },
        );
        let mut metadata = MetadataMap::new();
        if let Some(token) = &route.token {
            metadata.insert("token", token.clone());
        }
        if self.options.requires_leader {
            metadata.insert("hasleader", AsciiMetadataValue::from_static("true"));
        }
        let channel = self.endpoints.channel(route.endpoint);
        let send = async {
            // If another endpoint could take the call, it is not given to a member that stays silent.
            if self.has_choice() && !channel.is_greeted() {
                Box::pin(channel.greeted()).await?;
            }
            let wire = Wire::new(channel, request.method(), metadata, deadline - clock::now());
            request.send_copy(wire).await
        };
        let sent = clock::timeout_at(deadline, send).await;
        let result = sent.unwrap_or_else(|Elapsed| Err(deadline_exceeded()));
        observed.end(result.as_ref().map(|response| &*response.0 as &dyn Any));
        result
    }
}
