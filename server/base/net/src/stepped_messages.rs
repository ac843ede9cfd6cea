//! Messages of a stream that are encoded in steps, between others that are encoded at once.

use std::{
    future::poll_fn,
    pin::Pin,
    sync::{Arc, Mutex, MutexGuard},
    task::{Context, Poll, ready},
};

use bytes::Bytes;
use http::Response;
use http_body::Frame;
use tonic::{Code, Status, body::Body};

use super::steps::{Sending, Steps, trailers};

/// Extension of a streaming response, which sends messages in steps.
#[derive(Clone, Debug, Default)]
pub struct SteppedMessages(Arc<Mutex<Option<Steps>>>);

impl SteppedMessages {
    /// Sends a message after those that the stream has returned. Must be awaited by the stream itself.
    /// Returns when all of the message was sent.
    pub async fn send(&self, message: Steps) {
        *self.next() = Some(message);
        // When the stream is pending, its body takes the message, and polls the stream again only after
        // the message was sent.
        poll_fn(|_| match self.next().is_some() {
            true => Poll::Pending,
            false => Poll::Ready(()),
        })
        .await;
    }

    fn next(&self) -> MutexGuard<'_, Option<Steps>> {
        self.0.lock().expect("no holder of this lock panics")
    }
}

/// Whether [`send_in_steps`] would change anything.
pub(super) fn has_steps(response: &Response<Body>) -> bool {
    let extensions = response.extensions();
    extensions.get::<SteppedMessages>().is_some() || extensions.get::<Steps>().is_some()
}

/// Handles [`SteppedMessages`] and [`Steps`]; other responses pass unchanged.
pub(super) fn send_in_steps(mut response: Response<Body>) -> Response<Body> {
    let extensions = response.extensions_mut();
    if let Some(messages) = extensions.remove::<SteppedMessages>() {
        let sending = None;
        return response.map(|others| {
            Body::new(Messages {
                others,
                messages,
                sending,
            })
        });
    }
    match extensions.remove::<Steps>() {
        Some(steps) => response.map(|_| steps.into_body()),
        None => response,
    }
}

struct Messages {
    others: Body,
    messages: SteppedMessages,
    sending: Option<Sending>,
}

impl http_body::Body for Messages {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        loop {
            if let Some(sending) = &mut self.sending {
                match ready!(sending.poll_part(context)) {
                    Some(Ok(part)) => return Poll::Ready(Some(Ok(Frame::data(part)))),
                    Some(Err(status)) => {
                        self.sending = None;
                        self.others = Body::empty();
                        // Clients resume a stream only after this code.
                        let status = match status.code() {
                            Code::ResourceExhausted => Status::unavailable(status.message()),
                            _ => status,
                        };
                        return Poll::Ready(Some(trailers(&status)));
                    }
                    None => self.sending = None,
                }
            }
            let polled = Pin::new(&mut self.others).poll_frame(context);
            if polled.is_ready() {
                return polled;
            }
            let Some(next) = self.messages.next().take() else {
                return Poll::Pending;
            };
            self.sending = Some(Sending::new(next));
        }
    }
}

/// Only for the normal build: this test has no simulated node.
#[cfg(all(test, not(madsim)))]
mod tests {
    use futures_util::stream;
    use http_body_util::{BodyExt as _, StreamBody};

    use super::*;

    #[tokio::test]
    async fn messages_keep_their_order() {
        let messages = SteppedMessages::default();
        let sender = messages.clone();
        let others = stream::unfold(0_u8, move |number| {
            let sender = sender.clone();
            async move {
                for part in [b'a', b'b'] {
                    let parts = [number, part].map(|byte| Bytes::copy_from_slice(&[byte]));
                    sender
                        .send(Steps::new(2, false, stream::iter(parts.map(Ok))))
                        .await;
                }
                let frame: Result<_, Status> = Ok(Frame::data(Bytes::from_static(b"-")));
                (number < 2).then_some((frame, number + 1))
            }
        });
        let mut response = Response::new(Body::new(StreamBody::new(others)));
        response.extensions_mut().insert(messages);
        assert!(has_steps(&response));
        let body = send_in_steps(response).into_body();
        let collected = body.collect().await.expect("no error").to_bytes();
        let message = |number: u8, part| [0, 0, 0, 0, 2, number, part];
        let both = |number| [message(number, b'a'), message(number, b'b')].concat();
        let expected = [both(0), vec![b'-'], both(1), vec![b'-'], both(2)].concat();
        assert_eq!(collected, expected);
    }
}
