//! Clients that run on a thread of their own during a load, and connections without traffic.

use std::thread;

use bytes::Bytes;
use http::Request;
use rustix::process::{Resource, getrlimit, setrlimit};
use tokio::{io, net::TcpStream, sync::oneshot};

use crate::{
    LoadError, call,
    channel::{BoxError, Channel},
    data,
    run::runtime,
    watch,
};

/// Maximum size of an HTTP/2 flow-control window.
const WINDOW_MAX: u32 = (1 << 31) - 1;

/// A thread that runs the tasks of some clients. It ends and closes their connections when this is
/// dropped.
pub struct Background {
    _stop: oneshot::Sender<()>,
}

impl Background {
    /// Waits for `open`, then runs the tasks that it has spawned on a new thread. The thread also
    /// keeps the result, for example connections.
    ///
    /// # Errors
    /// Fails if `open` fails.
    pub fn start<T: Send + 'static>(
        open: impl Future<Output = Result<T, LoadError>>,
    ) -> Result<Self, LoadError> {
        let runtime = runtime()?;
        let opened = runtime.block_on(open)?;
        let (stop, stopped) = oneshot::channel::<()>();
        thread::spawn(move || {
            let _ = runtime.block_on(stopped);
            drop(opened);
        });
        Ok(Self { _stop: stop })
    }
}

/// Opens `count` connections without traffic. Reads a key over each to make sure that the server
/// has accepted it.
///
/// # Errors
/// Fails if there is no connection or if the server returns an error.
pub fn idle(endpoint: &str, count: usize) -> Result<Background, LoadError> {
    Background::start(async {
        let mut channels = Vec::new();
        for _ in 0..count {
            let channel = Channel::connect(endpoint).await?;
            let read = call::read_first_on(channel.clone()).await;
            read.map_err(LoadError::call("read a key"))?;
            channels.push(channel);
        }
        Ok(channels)
    })
}

/// Opens `count` connections, each with one watcher of all keys, and never reads from them. Half of
/// them have the largest windows, so that only TCP limits the server. The others are limited by
/// HTTP/2 flow control.
///
/// # Errors
/// Fails if there is no connection.
pub fn silent(endpoint: &str, count: usize) -> Result<Background, LoadError> {
    Background::start(async {
        for number in 0..count {
            let opened = watch_silently(endpoint, number % 2 == 0).await;
            opened.map_err(LoadError::connect(endpoint))?;
        }
        Ok(())
    })
}

async fn watch_silently(endpoint: &str, has_wide_window: bool) -> Result<(), BoxError> {
    let mut builder = h2::client::Builder::new();
    if has_wide_window {
        builder
            .initial_window_size(WINDOW_MAX)
            .initial_connection_window_size(WINDOW_MAX);
    }
    // `h2` writes to the connection, but reads from a pipe that stays empty.
    let (empty, pipe) = io::duplex(1);
    let stream = io::join(empty, TcpStream::connect(endpoint).await?);
    let (mut connection, driver) = builder.handshake::<_, Bytes>(stream).await?;
    let request = Request::post("http://silent/etcdserverpb.Watch/Watch")
        .header("content-type", "application/grpc")
        .header("te", "trailers")
        .body(())?;
    let (response, mut body) = connection.send_request(request, false)?;
    body.send_data(data::frame(&watch::create(data::all_keys(), false)), false)?;
    tokio::spawn(async move {
        let _open = (pipe, connection, response, body);
        let _ = driver.await;
    });
    Ok(())
}

/// Raises the limit of open files for this process and its future children to the hard limit.
///
/// # Errors
/// Fails if the limit cannot be changed.
pub fn raise_file_limit() -> Result<(), LoadError> {
    let mut limit = getrlimit(Resource::Nofile);
    limit.current = limit.maximum;
    let raised = setrlimit(Resource::Nofile, limit).map_err(Into::into);
    raised.map_err(LoadError::system("raise the limit of open files"))
}
