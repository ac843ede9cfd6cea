//! Reads the rest of an HTTP/2 request before it is refused. Otherwise the stream is reset after the
//! response. HTTP/2 allows that, but some clients, such as curl 7.88, then report an error instead.

use std::{
    pin::Pin,
    task::{Context, Poll},
    time::Duration,
};

use bytes::Bytes;
use http_body::{Body, Frame, SizeHint};
use http_body_util::BodyExt as _;
use quorate_runtime::clock;
use tokio::sync::oneshot;

use super::RequestBody;

/// How long a refusal waits for the end of its request.
const DISCARD_TIME: Duration = Duration::from_secs(5);

/// The body of a request. If the handler drops it, the unread rest is sent to [`Unread`].
pub(super) struct Lent(Option<(RequestBody, oneshot::Sender<RequestBody>)>);

/// What a handler has left of a body.
pub(super) struct Unread(oneshot::Receiver<RequestBody>);

pub(super) fn lend(body: RequestBody) -> (Lent, Unread) {
    let (sender, receiver) = oneshot::channel();
    (Lent(Some((body, sender))), Unread(receiver))
}

impl Unread {
    /// Does nothing if the handler still has the body.
    pub(super) async fn discard(mut self) {
        if let Ok(mut body) = self.0.try_recv() {
            let rest = async { while let Some(Ok(_)) = body.frame().await {} };
            let _ = clock::timeout(DISCARD_TIME, rest).await;
        }
    }
}

impl Drop for Lent {
    fn drop(&mut self) {
        if let Some((body, lender)) = self.0.take().filter(|(body, _)| !body.is_end_stream()) {
            // The response may have been sent already.
            let _ = lender.send(body);
        }
    }
}

impl Body for Lent {
    type Data = Bytes;
    type Error = <RequestBody as Body>::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Self::Error>>> {
        match &mut self.0 {
            Some((body, _)) => Pin::new(body).poll_frame(context),
            None => Poll::Ready(None),
        }
    }

    fn is_end_stream(&self) -> bool {
        self.0.as_ref().is_none_or(|(body, _)| body.is_end_stream())
    }

    fn size_hint(&self) -> SizeHint {
        let body = self.0.as_ref();
        body.map(|(body, _)| body.size_hint()).unwrap_or_default()
    }
}
