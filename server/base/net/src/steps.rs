//! Messages that are encoded in steps while the client reads them. So a message that is not read uses
//! little memory, however large it is, and can be discarded when even that is needed.

use std::{
    fmt, mem,
    pin::Pin,
    sync::{Arc, Mutex, MutexGuard, Weak},
    task::{Context, Poll, ready},
    time::Duration,
};

use bytes::Bytes;
use futures_util::{
    Stream, StreamExt as _, TryStreamExt as _,
    stream::{self, BoxStream},
};
use http::HeaderMap;
use http_body::Frame;
use http_body_util::StreamBody;
use quorate_runtime::{
    clock::{self, Instant},
    task,
};
use tonic::{Code, Status, body::Body};

/// Size of the length before a gRPC message.
const PREFIX_BYTES: usize = 5;

/// What the client gets if it continues to read a discarded response.
const DISCARDED: &str = "quorate: the message was discarded, because it was not read for long and there is little memory";

/// The parts of a message that are not encoded yet. None of them may be empty. An error ends the call.
type Parts = BoxStream<'static, Result<Bytes, Status>>;

/// A message. As an extension of a unary response, it replaces that of the response. Clones share it.
#[derive(Clone)]
pub struct Steps(Arc<Mutex<Message>>);

/// A reference to [`Steps`] that does not keep them in memory.
#[derive(Debug)]
pub struct WeakSteps(Weak<Mutex<Message>>);

struct Message {
    prefix: Option<Bytes>,
    is_large: bool,
    is_repeatable: bool,
    rest: Rest,
    /// When the client last read a part.
    read_at: Instant,
}

enum Rest {
    Waiting(Parts),
    /// A part is being encoded, or the message has ended.
    Taken,
    Discarded,
}

impl Steps {
    /// Creates a message of `message_bytes`. `parts` returns the message in parts. If `is_large`, they
    /// are dropped on another thread.
    pub fn new(
        message_bytes: u32,
        is_large: bool,
        parts: impl Stream<Item = Result<Bytes, Status>> + Send + 'static,
    ) -> Self {
        // The first byte means that the message is not compressed.
        let mut prefix = [0; PREFIX_BYTES];
        prefix[1..].copy_from_slice(&message_bytes.to_be_bytes());
        Self(Arc::new(Mutex::new(Message {
            prefix: Some(Bytes::copy_from_slice(&prefix)),
            is_large,
            is_repeatable: false,
            rest: Rest::Waiting(Box::pin(parts)),
            read_at: clock::now(),
        })))
    }

    /// Declares that the call has changed nothing. If a part is then `Unavailable`, the stream is reset as
    /// refused, and clients repeat the call. They would report a status in the middle of a message as `Internal`.
    pub fn allow_repetition(&self) {
        self.lock().is_repeatable = true;
    }

    /// Returns a reference for [`WeakSteps::discard`].
    pub fn downgrade(&self) -> WeakSteps {
        WeakSteps(Arc::downgrade(&self.0))
    }

    /// Returns the body of a page, which has neither the prefix nor the status of gRPC. If the message is discarded,
    /// the body fails.
    pub fn into_page(self) -> Body {
        self.lock().prefix = None;
        let mut sending = Sending::new(self);
        let parts = stream::poll_fn(move |context| sending.poll_part(context));
        Body::new(StreamBody::new(parts.map_ok(Frame::data)))
    }

    pub(super) fn into_body(self) -> Body {
        Body::new(StepsBody {
            message: Some(Sending::new(self)),
        })
    }

    fn lock(&self) -> MutexGuard<'_, Message> {
        self.0.lock().expect("no holder of this lock panics")
    }
}

impl WeakSteps {
    /// Whether the message is still being sent.
    pub fn is_open(&self) -> bool {
        self.0.strong_count() > 0
    }

    /// Discards the rest of the message if the client has not read any of it for `idle`. It gets an
    /// error when it continues.
    pub fn discard(&self, idle: Duration) {
        let Some(steps) = self.0.upgrade().map(Steps) else {
            return;
        };
        let mut message = steps.lock();
        if matches!(message.rest, Rest::Waiting(_)) && message.read_at + idle <= clock::now() {
            let rest = mem::replace(&mut message.rest, Rest::Discarded);
            drop_elsewhere(rest);
        }
    }
}

impl fmt::Debug for Steps {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Steps").finish_non_exhaustive()
    }
}

/// A message that is being sent.
pub(super) struct Sending {
    steps: Steps,
    /// The rest of the message, while its next part is being encoded.
    encoding: Option<Parts>,
}

impl Sending {
    pub(super) fn new(steps: Steps) -> Self {
        Self {
            steps,
            encoding: None,
        }
    }

    /// Returns the next part of the message with its prefix, or `None` at the end.
    pub(super) fn poll_part(
        &mut self,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Bytes, Status>>> {
        if self.encoding.is_none() {
            let mut message = self.steps.lock();
            if let Some(prefix) = message.prefix.take() {
                return Poll::Ready(Some(Ok(prefix)));
            }
            let parts = match mem::replace(&mut message.rest, Rest::Taken) {
                Rest::Waiting(parts) => parts,
                Rest::Taken => return Poll::Ready(None),
                Rest::Discarded => {
                    return Poll::Ready(Some(Err(Status::resource_exhausted(DISCARDED))));
                }
            };
            self.encoding = Some(parts);
        }
        let Some(parts) = &mut self.encoding else {
            return Poll::Ready(None);
        };
        let part = ready!(parts.poll_next_unpin(context));
        if let (Some(rest), Some(Ok(_))) = (self.encoding.take(), &part) {
            let mut message = self.steps.lock();
            message.rest = Rest::Waiting(rest);
            message.read_at = clock::now();
        }
        Poll::Ready(part)
    }
}

/// Dropping the data of a large message takes long, too.
impl Drop for Sending {
    fn drop(&mut self) {
        let mut message = self.steps.lock();
        if message.is_large && matches!(message.rest, Rest::Waiting(_)) {
            drop_elsewhere(mem::replace(&mut message.rest, Rest::Taken));
        }
    }
}

/// The body of a unary response.
struct StepsBody {
    /// `None` after the end of the message.
    message: Option<Sending>,
}

impl http_body::Body for StepsBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let Some(message) = &mut self.message else {
            return Poll::Ready(None);
        };
        let end = match ready!(message.poll_part(context)) {
            Some(Ok(part)) => return Poll::Ready(Some(Ok(Frame::data(part)))),
            Some(Err(mut status))
                if status.code() == Code::Unavailable && message.steps.lock().is_repeatable =>
            {
                self.message = None;
                status.set_source(Arc::new(h2::Error::from(h2::Reason::REFUSED_STREAM)));
                return Poll::Ready(Some(Err(status)));
            }
            Some(Err(status)) => status,
            None => Status::ok(""),
        };
        self.message = None;
        Poll::Ready(Some(trailers(&end)))
    }
}

/// Returns the end of a response.
pub(super) fn trailers(status: &Status) -> Result<Frame<Bytes>, Status> {
    let mut trailers = HeaderMap::new();
    status.add_header(&mut trailers)?;
    Ok(Frame::trailers(trailers))
}

fn drop_elsewhere(rest: Rest) {
    task::spawn(task::run_blocking(move || drop(rest)));
}

/// Only for the normal build: these tests have no simulated node.
#[cfg(all(test, not(madsim)))]
mod tests {
    use http_body_util::BodyExt as _;

    use super::*;

    fn message() -> Steps {
        let parts = ["ab", "c"].map(|part| Bytes::from_static(part.as_bytes()));
        Steps::new(3, false, stream::iter(parts.map(Ok)))
    }

    #[tokio::test]
    async fn a_discarded_message_ends_with_an_error() {
        let steps = message();
        let reference = steps.downgrade();
        let mut body = steps.into_body();
        let prefix = body.frame().await.expect("a frame").expect("no error");
        assert_eq!(prefix.into_data().expect("data").len(), PREFIX_BYTES);
        reference.discard(Duration::from_secs(60));
        let part = body.frame().await.expect("a frame").expect("no error");
        assert_eq!(part.into_data().expect("data"), "ab");
        reference.discard(Duration::ZERO);
        let end = body.frame().await.expect("a frame").expect("no error");
        let trailers = end.into_trailers().expect("the end");
        assert_eq!(trailers[Status::GRPC_STATUS], "8");
        drop(body);
        assert!(!reference.is_open());
    }

    #[tokio::test]
    async fn a_message_follows_its_length_and_ends_with_the_status() {
        let body = message().into_body();
        let collected = body.collect().await.expect("no error");
        let trailers = collected.trailers().expect("there are trailers");
        assert_eq!(trailers[Status::GRPC_STATUS], "0");
        assert_eq!(collected.to_bytes(), "\0\0\0\0\x03abc");
    }
}
