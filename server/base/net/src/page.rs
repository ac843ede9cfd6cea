//! Fetches one page with HTTP/1.1.

use std::{io, pin::pin};

use bytes::Bytes;
use futures_util::future::{Either, select};
use http::{Request, Response, header, uri::Authority};
use http_body_util::{BodyExt as _, Empty, Limited};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;

use super::{net, transport::Transport};

/// Returns the response with any status, if its body has at most `bytes_max`.
pub(super) async fn get(
    stream: Transport<net::Stream>,
    authority: &Authority,
    path: &str,
    bytes_max: usize,
) -> io::Result<Response<Bytes>> {
    let handshake = http1::handshake(TokioIo::new(stream)).await;
    let (mut sender, connection) = handshake.map_err(io::Error::other)?;
    let request = Request::get(path).header(header::HOST, authority.as_str());
    let request = request
        .body(Empty::<Bytes>::new())
        .map_err(io::Error::other)?;
    let fetch = pin!(async {
        let response = sender
            .send_request(request)
            .await
            .map_err(io::Error::other)?;
        let (head, body) = response.into_parts();
        let body = Limited::new(body, bytes_max).collect().await;
        Ok(Response::from_parts(
            head,
            body.map_err(io::Error::other)?.to_bytes(),
        ))
    });
    match select(fetch, connection).await {
        Either::Left((page, _)) => page,
        // What has arrived before the end of the connection can still be read.
        Either::Right((_, fetch)) => fetch.await,
    }
}
