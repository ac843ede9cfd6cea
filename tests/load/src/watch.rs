//! Watchers that run during a load and measure the latency of events.

use std::{
    mem,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use bytes::Bytes;
use futures_util::{future::try_join_all, stream::poll_fn};
use quorate_proto::etcdserverpb::{
    WatchCreateRequest, WatchRequest, WatchResponse, watch_client::WatchClient,
    watch_request::RequestUnion,
};
use tokio::sync::mpsc;
use tonic::{Status, Streaming};

use crate::{LoadError, Recorder, background::Background, channel::Channel, data, poll::poll};

/// Number of watchers and their distribution.
#[derive(Clone, Copy, Debug)]
pub struct Crowd {
    /// Number of connections.
    pub connections: usize,
    /// Number of streams, distributed over the connections.
    pub streams: usize,
    /// Number of watchers on each stream, each of a different key. By default, a stream has one
    /// watcher of all keys.
    pub keys_per_stream: Option<usize>,
    /// Whether events have the previous version of their key, too.
    pub prev_kv: bool,
}

/// Running watchers, which stop on drop.
pub struct Watchers {
    events: Arc<Mutex<Recorder>>,
    _streams: Background,
}

impl Watchers {
    /// Starts the watchers and returns when all are created.
    ///
    /// # Errors
    /// Fails if there is no connection or if the server returns an error.
    pub fn start(endpoint: &str, crowd: Crowd) -> Result<Self, LoadError> {
        let events = Arc::new(Mutex::new(Recorder::default()));
        let streams = Background::start(async {
            for stream in open(endpoint, crowd).await? {
                tokio::spawn(receive(stream, events.clone()));
            }
            Ok(())
        })?;
        Ok(Self {
            events,
            _streams: streams,
        })
    }

    /// Returns the events since the last call. Latency is measured from the time at which the put
    /// was sent, so the values must be stamped.
    pub fn take(&self) -> Recorder {
        mem::take(&mut *lock(&self.events))
    }

    /// Waits until `count` events have arrived since the last call of [`take`](Self::take), and
    /// returns them.
    ///
    /// # Errors
    /// Fails if the events do not arrive within `limit`.
    pub fn take_at_least(&self, count: u64, limit: Duration) -> Result<Recorder, LoadError> {
        let arrived = || lock(&self.events).operations();
        let complete = poll("", limit, || Ok((arrived() >= count).then(|| self.take())));
        complete.map_err(|_| {
            let what = format!("{count} events, of which {} have come,", arrived());
            LoadError::late(&what, limit)
        })
    }
}

fn lock(events: &Mutex<Recorder>) -> MutexGuard<'_, Recorder> {
    events.lock().unwrap_or_else(PoisonError::into_inner)
}

async fn open(endpoint: &str, crowd: Crowd) -> Result<Vec<Streaming<WatchResponse>>, LoadError> {
    let connections = (0..crowd.connections.max(1)).map(|_| Channel::connect(endpoint));
    let channels = try_join_all(connections).await?;
    let streams = (0..crowd.streams).map(|index| {
        let channel = channels[index % channels.len()].clone();
        open_stream(channel, crowd, index)
    });
    let opened = try_join_all(streams).await;
    opened.map_err(LoadError::call("watch"))
}

/// Opens a stream and waits until its watchers are created.
async fn open_stream(
    channel: Channel,
    crowd: Crowd,
    index: usize,
) -> Result<Streaming<WatchResponse>, Status> {
    let requests = match crowd.keys_per_stream {
        None => vec![create(data::all_keys(), crowd.prev_kv)],
        Some(count) => {
            let keys = (index * count..).take(count);
            let keys = keys.map(|number| data::key(number as u64, data::KEY_BYTES));
            keys.map(|key| create((key, Bytes::new()), crowd.prev_kv))
                .collect()
        }
    };
    let count = requests.len();
    // The queue is short because a burst of requests would increase the server's memory.
    let (sender, mut queue) = mpsc::channel(64);
    tokio::spawn(async move {
        for request in requests {
            let _ = sender.send(request).await;
        }
        // The end of the requests would end the watchers.
        sender.closed().await;
    });
    let mut client = WatchClient::new(channel);
    let requests = poll_fn(move |cx| queue.poll_recv(cx));
    let mut responses = client.watch(requests).await?.into_inner();
    let mut created = 0;
    while created < count {
        match responses.message().await? {
            Some(response) if response.canceled => {
                return Err(Status::aborted(response.cancel_reason));
            }
            Some(response) => created += usize::from(response.created),
            None => return Err(Status::unavailable("the stream has ended")),
        }
    }
    Ok(responses)
}

async fn receive(mut responses: Streaming<WatchResponse>, recorder: Arc<Mutex<Recorder>>) {
    loop {
        let received = responses.message().await;
        let now = data::uptime();
        let mut recorder = lock(&recorder);
        match received {
            Ok(Some(response)) => {
                let values = response.events.iter().filter_map(|event| event.kv.as_ref());
                for kv in values {
                    recorder.succeeded(now.saturating_sub(data::stamp(&kv.value)), 1);
                }
            }
            Ok(None) => return recorder.failed("a stream has ended"),
            Err(error) => return recorder.failed(error),
        }
    }
}

/// Returns a request that creates a watcher of a key or a range.
pub(crate) fn create((key, range_end): (Bytes, Bytes), prev_kv: bool) -> WatchRequest {
    let create = WatchCreateRequest {
        key,
        range_end,
        prev_kv,
        ..Default::default()
    };
    WatchRequest {
        request_union: Some(RequestUnion::CreateRequest(create)),
    }
}
