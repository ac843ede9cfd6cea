//! The bodies of requests and responses, whose messages are counted.

use std::{
    error::Error,
    pin::Pin,
    task::{Context, Poll},
};

use bytes::Bytes;
use http::Response;
use http_body::{Frame, SizeHint};
use hyper::body::Incoming;
use tonic::{Status, body::Body};

use super::{
    calls::{Call, Messages},
    grpc_status,
    request_memory::Arrival,
};

/// The body of a request.
#[derive(Debug)]
pub struct RequestBody {
    source: Source,
    pub(super) messages: Option<Messages>,
    pub(super) memory: Option<Arrival>,
}

#[derive(Debug)]
enum Source {
    /// Arrives on a connection.
    Received(Incoming),
    /// Created by this process, for example by a gateway.
    Local(Body),
}

impl RequestBody {
    /// Creates a request of this process.
    pub fn local(body: Body) -> Self {
        Self {
            source: Source::Local(body),
            messages: None,
            memory: None,
        }
    }

    pub(super) fn received(body: Incoming) -> Self {
        Self {
            source: Source::Received(body),
            messages: None,
            memory: None,
        }
    }
}

impl http_body::Body for RequestBody {
    type Data = Bytes;
    type Error = Box<dyn Error + Send + Sync>;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Self::Error>>> {
        let polled: Poll<Option<Result<_, Self::Error>>> = match &mut self.source {
            Source::Received(body) => Pin::new(body).poll_frame(context).map_err(Into::into),
            Source::Local(body) => Pin::new(body).poll_frame(context).map_err(Into::into),
        };
        if let Poll::Ready(Some(Ok(frame))) = &polled
            && let Some(data) = frame.data_ref()
        {
            let announced_bytes = self.messages.as_mut().map(|it| it.received(data));
            if let Some(memory) = &mut self.memory {
                memory.advance(announced_bytes.unwrap_or(0))?;
            }
        } else if let (Poll::Pending, Some(memory)) = (&polled, &mut self.memory) {
            memory.wait(context)?;
        }
        polled
    }

    fn is_end_stream(&self) -> bool {
        match &self.source {
            Source::Received(body) => body.is_end_stream(),
            Source::Local(body) => body.is_end_stream(),
        }
    }

    fn size_hint(&self) -> SizeHint {
        match &self.source {
            Source::Received(body) => body.size_hint(),
            Source::Local(body) => body.size_hint(),
        }
    }
}

/// The body of a response.
#[derive(Debug, Default)]
pub struct ResponseBody {
    body: Body,
    call: Option<Call>,
}

impl ResponseBody {
    /// Counts the rest of `call` in the body of its response.
    pub(super) fn of(mut response: Response<Body>, mut call: Option<Call>) -> Response<Self> {
        grpc_status::respell(response.headers_mut());
        if let Some(call) = &mut call {
            // A response without a body has its status in the headers.
            call.ended_by(response.headers());
        }
        response.map(|body| Self { body, call })
    }
}

impl From<Body> for ResponseBody {
    fn from(body: Body) -> Self {
        Self { body, call: None }
    }
}

impl http_body::Body for ResponseBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let mut polled = Pin::new(&mut self.body).poll_frame(context);
        if let Poll::Ready(Some(Ok(frame))) = &mut polled
            && let Some(trailers) = frame.trailers_mut()
        {
            grpc_status::respell(trailers);
        }
        if let (Poll::Ready(Some(Ok(frame))), Some(call)) = (&polled, &mut self.call) {
            if let Some(data) = frame.data_ref() {
                call.messages.sent(data);
            } else if let Some(trailers) = frame.trailers_ref() {
                call.ended_by(trailers);
            }
        }
        polled
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
