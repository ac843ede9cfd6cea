//! Sends streams as grpc-go does: the headers with the first message, and each message in DATA frames of its own.
//! tonic sends the headers at once, and joins messages. Some clients then lose events (docs/etcd/wire.md).

use std::{
    future::poll_fn,
    ops::ControlFlow::{self, Break, Continue},
    pin::Pin,
    task::{Context, Poll, ready},
    time::Duration,
};

use bytes::Bytes;
use http::Response;
use http_body::{Body as _, Frame};
use quorate_runtime::clock;
use tonic::{Status, body::Body};

use super::{calls::MESSAGE_HEAD_BYTES, deadline, framing::Framing, steps::trailers};

/// With this metadata, a stream gets its headers as soon as it is accepted. A client that waits for them can then
/// open a stream that has no message yet.
pub const EARLY_HEADERS_KEY: &str = "x-quorate-early-headers";

/// Returns the response when its headers are due. It ends after `timeout`.
pub(super) async fn like_grpc_go(
    response: Response<Body>,
    has_early_headers: bool,
    timeout: Option<Duration>,
) -> Response<Body> {
    if response.headers().contains_key(Status::GRPC_STATUS) {
        return response;
    }
    let mut response = response.map(|body| Separated {
        body,
        unsent: Bytes::new(),
        framing: Framing::default(),
        deadline: timeout.map(|it| Box::pin(clock::sleep(it))),
    });
    if !has_early_headers {
        match poll_fn(|context| response.body_mut().poll_fill(context)).await {
            // A stream without a message has its status in the headers.
            Break(Some(Ok(end))) => {
                response
                    .headers_mut()
                    .extend(end.into_trailers().unwrap_or_default());
                return response.map(|_| Body::empty());
            }
            Break(Some(Err(status))) => return status.into_http(),
            Break(None) | Continue(()) => {}
        }
    }
    response.map(Body::new)
}

/// A body in which no frame has parts of two messages.
struct Separated {
    body: Body,
    unsent: Bytes,
    framing: Framing<MESSAGE_HEAD_BYTES>,
    deadline: Option<Pin<Box<clock::Sleep>>>,
}

type Polled = Option<Result<Frame<Bytes>, Status>>;

impl Separated {
    /// Waits until there are unsent bytes, or returns the end of the body.
    fn poll_fill(&mut self, context: &mut Context<'_>) -> Poll<ControlFlow<Polled>> {
        while self.unsent.is_empty() {
            // Clients would report a status in the middle of a message as `Internal`.
            if self.framing.bytes_left() == 0
                && self
                    .deadline
                    .take_if(|it| it.as_mut().poll(context).is_ready())
                    .is_some()
            {
                self.body = Body::empty();
                return Poll::Ready(Break(Some(trailers(&deadline::exceeded()))));
            }
            match ready!(Pin::new(&mut self.body).poll_frame(context)) {
                Some(Ok(frame)) if frame.is_data() => {
                    self.unsent = frame.into_data().unwrap_or_default()
                }
                end => return Poll::Ready(Break(end)),
            }
        }
        Poll::Ready(Continue(()))
    }

    /// Takes the unsent bytes up to the next end of a message.
    fn take(&mut self) -> Bytes {
        let mut end = 0;
        while end < self.unsent.len() {
            let wanted = match self.framing.bytes_left() {
                0 if end > 0 => break,
                0 => MESSAGE_HEAD_BYTES,
                left => left,
            };
            let rest = &self.unsent[end..];
            let part = rest.get(..wanted).unwrap_or(rest);
            self.framing
                .advance(part, |[_, length @ ..]| u32::from_be_bytes(length));
            end += part.len();
        }
        self.unsent.split_to(end)
    }
}

impl http_body::Body for Separated {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Polled> {
        Poll::Ready(match ready!(self.poll_fill(context)) {
            Continue(()) => Some(Ok(Frame::data(self.take()))),
            Break(end) => end,
        })
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use futures_util::{FutureExt as _, stream};
    use http_body_util::{BodyExt as _, StreamBody};

    use super::*;

    #[test]
    fn frames_end_with_each_message_however_they_arrive() {
        const MESSAGES: &[u8] = b"\0\0\0\0\x02ab\0\0\0\0\0\0\0\0\0\x07cdefghi";
        for size in 1..=MESSAGES.len() {
            let frames = MESSAGES
                .chunks(size)
                .map(|it| Ok::<_, Status>(Frame::data(Bytes::from(it))));
            let frames: Vec<_> = frames.collect();
            let response = Response::new(Body::new(StreamBody::new(stream::iter(frames))));
            let mut body = like_grpc_go(response, false, None)
                .now_or_never()
                .unwrap()
                .into_body();
            let (mut sent, mut ends) = (Vec::new(), BTreeSet::from([0]));
            while let Some(frame) = body.frame().now_or_never().unwrap() {
                sent.extend(frame.unwrap().into_data().unwrap());
                ends.insert(sent.len());
            }
            assert_eq!(sent, MESSAGES);
            assert_eq!(
                ends,
                (0..sent.len()).step_by(size).chain([7, 12, 24]).collect()
            );
        }
    }
}
