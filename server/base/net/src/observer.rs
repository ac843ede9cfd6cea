//! Reports how long unary calls take, and what for.

use std::{net::SocketAddr, sync::Arc};

use http::{HeaderMap, HeaderValue, Request, Uri};
use quorate_runtime::{
    clock::{self, Instant},
    stages::Stages,
};
use tonic::{Code, Status};

use super::{bodies::RequestBody, transport::CommonName};

/// Name of the first stage of each call: its message arrives, and the handler begins.
const RECEIVING: &str = "receiving";

/// Header with the trace of the client (W3C Trace Context).
const TRACE_PARENT_HEADER: &str = "traceparent";

/// Is informed about unary calls. Implementations must be fast.
pub trait CallObserver: Send + Sync {
    /// Called when the response to a call is complete, or when its client has canceled it.
    fn ended(&self, call: &EndedCall<'_>);

    /// Whether [`EndedCall::trace_parent`] is needed.
    fn needs_trace_parent(&self) -> bool {
        false
    }

    /// Whether [`Self::ended`] is also called for a stream, when it is opened or refused.
    fn needs_streams(&self) -> bool {
        false
    }
}

/// All observers of a port.
pub(super) type Observers = Arc<[Arc<dyn CallObserver>]>;

/// A unary call that has ended.
#[derive(Debug)]
pub struct EndedCall<'a> {
    /// `/package.Service/Method`.
    pub path: &'a str,
    /// Address of the client, if it has one.
    pub remote: Option<SocketAddr>,
    /// The name in the client's certificate.
    pub common_name: Option<&'a CommonName>,
    /// When the headers of the request arrived.
    pub begun: Instant,
    /// When the response was complete.
    pub ended: Instant,
    /// The header `traceparent`, if an observer needs it.
    pub trace_parent: Option<&'a str>,
    /// The stages of the call. The last one lasted until `ended`.
    pub stages: &'a Stages,
    /// Headers of the response, unless the client has canceled the call.
    answer: Option<&'a HeaderMap>,
}

impl EndedCall<'_> {
    /// Why the call has failed, if it has.
    pub fn failure(&self) -> Option<Status> {
        let status = self.answer.map_or_else(
            || Some(Status::cancelled("the client has canceled the call")),
            Status::from_header_map,
        );
        status.filter(|it| it.code() != Code::Ok)
    }

    /// The status code of the response.
    pub fn code(&self) -> Code {
        // The status of a successful response is in its trailers.
        self.answer.map_or(Code::Cancelled, |headers| {
            Status::from_header_map(headers).map_or(Code::Ok, |status| status.code())
        })
    }
}

/// A call in progress. If it is dropped before [`Self::end`], the client has canceled it.
pub(super) struct ObservedCall {
    pub(super) uri: Uri,
    pub(super) stages: Stages,
    /// `None` if the call is not observed, or was already reported.
    observers: Option<Observers>,
    remote: Option<SocketAddr>,
    common_name: Option<CommonName>,
    trace_parent: Option<HeaderValue>,
    begun: Instant,
}

impl ObservedCall {
    pub(super) fn begin(
        observers: Option<Observers>,
        request: &Request<RequestBody>,
        remote: Option<SocketAddr>,
    ) -> Self {
        let begun = clock::now();
        let mut all = observers.iter().flat_map(|observers| observers.iter());
        let trace_parent = match all.any(|observer| observer.needs_trace_parent()) {
            true => request.headers().get(TRACE_PARENT_HEADER).cloned(),
            false => None,
        };
        Self {
            uri: request.uri().clone(),
            stages: Stages::new(RECEIVING, begun),
            observers,
            remote,
            common_name: request.extensions().get().cloned(),
            trace_parent,
            begun,
        }
    }

    pub(super) fn end(mut self, answer: &HeaderMap) {
        self.report(Some(answer));
    }

    fn report(&mut self, answer: Option<&HeaderMap>) {
        let Some(observers) = self.observers.take() else {
            return;
        };
        let trace_parent = self.trace_parent.as_ref();
        let call = EndedCall {
            path: self.uri.path(),
            remote: self.remote,
            common_name: self.common_name.as_ref(),
            begun: self.begun,
            ended: clock::now(),
            trace_parent: trace_parent.and_then(|value| value.to_str().ok()),
            stages: &self.stages,
            answer,
        };
        for observer in &*observers {
            observer.ended(&call);
        }
    }
}

impl Drop for ObservedCall {
    fn drop(&mut self) {
        self.report(None);
    }
}
