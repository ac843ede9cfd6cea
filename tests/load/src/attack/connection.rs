//! Makes gRPC calls directly with the `h2` crate, so that an attack can leave responses unread.

use bytes::{Buf as _, Bytes, BytesMut};
use h2::{
    RecvStream, SendStream,
    client::{ResponseFuture, SendRequest},
};
use http::Request;
use prost::Message;
use tokio::net::TcpStream;

use crate::{channel::BoxError, data};

/// An HTTP/2 connection without the usual conveniences. Clones share it.
#[derive(Clone)]
pub(super) struct Connection(SendRequest<Bytes>);

/// A call in progress. Dropping it cancels the call.
pub(super) struct Call {
    pub(super) response: ResponseFuture,
    pub(super) requests: SendStream<Bytes>,
}

impl Connection {
    pub(super) async fn open(endpoint: &str) -> Result<Self, BoxError> {
        let stream = TcpStream::connect(endpoint).await?;
        stream.set_nodelay(true)?;
        // By default, h2 would end the attack after a hundred small responses that are not read.
        let (connection, driver) = h2::client::Builder::new()
            .data_frame_budget(usize::MAX)
            .handshake(stream)
            .await?;
        tokio::spawn(async move {
            let _ = driver.await;
        });
        Ok(Self(connection))
    }

    pub(super) async fn call(
        &mut self,
        method: &str,
        message: &impl Message,
        token: Option<&str>,
    ) -> Result<Call, BoxError> {
        let mut call = self.begin(method, token).await?;
        call.requests.send_data(data::frame(message), true)?;
        Ok(call)
    }

    pub(super) async fn begin(
        &mut self,
        method: &str,
        token: Option<&str>,
    ) -> Result<Call, BoxError> {
        let package = if method.contains('.') {
            ""
        } else {
            "etcdserverpb."
        };
        let mut request = Request::post(format!("http://server/{package}{method}"))
            .header("content-type", "application/grpc")
            .header("te", "trailers");
        if let Some(token) = token {
            request = request.header("token", token);
        }
        let mut ready = self.0.clone().ready().await?;
        let (response, requests) = ready.send_request(request.body(())?, false)?;
        Ok(Call { response, requests })
    }
}

/// Waits for the end of a small response.
pub(super) async fn finish(response: ResponseFuture) -> Result<(), BoxError> {
    let mut body = response.await?.into_body();
    while body.data().await.transpose()?.is_some() {}
    Ok(())
}

/// Sends data as fast as the server reads it.
pub(super) async fn send(stream: &mut SendStream<Bytes>, mut data: Bytes) -> Result<(), BoxError> {
    while !data.is_empty() {
        stream.reserve_capacity(data.len());
        let capacity = std::future::poll_fn(|cx| stream.poll_capacity(cx)).await;
        let capacity = capacity.ok_or("the stream has ended")??;
        let next = data.split_to(capacity.min(data.len()));
        stream.send_data(next, false)?;
    }
    Ok(())
}

/// Like [`finish`], but fails if the call has failed.
pub(super) async fn succeed(response: ResponseFuture) -> Result<(), BoxError> {
    let (head, mut body) = response.await?.into_parts();
    while let Some(received) = body.data().await.transpose()? {
        body.flow_control().release_capacity(received.len())?;
    }
    let trailers = body.trailers().await?.unwrap_or(head.headers);
    match trailers.get("grpc-status").is_some_and(|it| it == "0") {
        true => Ok(()),
        false => Err("the call has failed".into()),
    }
}

/// The messages of a streaming call.
pub(super) struct Responses {
    body: RecvStream,
    unread: BytesMut,
}

impl Responses {
    pub(super) async fn of(response: ResponseFuture) -> Result<Self, BoxError> {
        let (body, unread) = (response.await?.into_body(), BytesMut::new());
        Ok(Self { body, unread })
    }

    /// Fails if the call has ended.
    pub(super) async fn next<M: Message + Default>(&mut self) -> Result<M, BoxError> {
        // The first byte says whether the message is compressed, and the next four are its length.
        let length = self.take(5).await?.split_off(1).get_u32();
        Ok(M::decode(self.take(length as usize).await?)?)
    }

    async fn take(&mut self, bytes: usize) -> Result<BytesMut, BoxError> {
        while self.unread.len() < bytes {
            let received = self.body.data().await.ok_or("the call has ended")??;
            self.body.flow_control().release_capacity(received.len())?;
            self.unread.extend_from_slice(&received);
        }
        Ok(self.unread.split_to(bytes))
    }
}
