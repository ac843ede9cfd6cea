//! Fetches plain HTTP pages from the server of a channel.

use std::{io, pin::pin, time::Duration};

use bytes::Bytes;
use futures_util::future::{Either, select};
use http::{Request, Response, Version, header, uri::Authority};
use http_body_util::{BodyExt as _, Empty, Limited};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use quorate_runtime::{BoxFuture, clock};
use tonic::body::Body;

use super::{Channel, NO_ANSWER};
use crate::{net, transport::Transport};

impl Channel {
    /// Fetches a page of at most `bytes_max` with HTTP/1.1, on a connection of its own.
    ///
    /// # Errors
    /// There is no connection, or no such page.
    pub fn page<'a>(
        &'a self,
        path: &'a str,
        bytes_max: usize,
    ) -> BoxFuture<'a, io::Result<Response<Bytes>>> {
        Box::pin(async move {
            let page = self.page_or_refusal(path, bytes_max, None).await?;
            match page.status() {
                status if status.is_success() => Ok(page),
                status => Err(io::Error::other(format!("{path}: {status}"))),
            }
        })
    }

    /// Like [`Self::page`], but also returns a response with the status of an error. The `limit` begins when the
    /// connection is open, so a slow name server does not use it up.
    ///
    /// # Errors
    /// [`io::ErrorKind::NotConnected`], [`io::ErrorKind::TimedOut`], or the reason why there is no complete response.
    pub fn page_or_refusal<'a>(
        &'a self,
        path: &'a str,
        bytes_max: usize,
        limit: Option<Duration>,
    ) -> BoxFuture<'a, io::Result<Response<Bytes>>> {
        Box::pin(async move {
            let connected = self.0.connect(Version::HTTP_11).await;
            let (stream, at) =
                connected.map_err(|error| io::Error::new(io::ErrorKind::NotConnected, &*error))?;
            let authority = self.0.endpoints[at].authority();
            let page = get(stream, &authority, path, bytes_max);
            let Some(limit) = limit else {
                return page.await;
            };
            let late = |clock::Elapsed| io::Error::new(io::ErrorKind::TimedOut, NO_ANSWER);
            clock::timeout(limit, page).await.map_err(late)?
        })
    }

    /// Whether the server has this page over HTTP/2.
    pub async fn has_page_over_http2(&self, path: &str) -> bool {
        let Ok(request) = Request::get(path).body(Body::empty()) else {
            return false;
        };
        let response = self.clone().call(request).await;
        // A server that has only gRPC may refuse the request with the status 200.
        response
            .is_ok_and(|it| it.status().is_success() && !it.headers().contains_key("grpc-status"))
    }
}

/// Returns the response with any status, if its body has at most `bytes_max`.
async fn get(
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
