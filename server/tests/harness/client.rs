//! A client of one member. Each call is a single attempt, so that tests see every failure.

use std::{
    net::{Ipv4Addr, SocketAddr},
    ops::Deref,
    sync::Arc,
    time::{Duration, Instant},
};

use quorate_client::{BidiStream, CallOptions, Credentials, prefix_range};
use quorate_net::{ChannelOptions, Endpoint, url::Url};
use quorate_proto::{
    etcdserverpb::*,
    mvccpb::{Event, KeyValue},
};
use quorate_tls::Tls;
use tokio::{io::AsyncReadExt as _, io::AsyncWriteExt as _, net::TcpStream};
use tonic::Status;

/// Deadline of a call. On a busy machine, a member can take many seconds to become ready or to read a large request.
const CALL_TIMEOUT: Duration = Duration::from_secs(30);

/// Time limit for the next message of a stream.
const MESSAGE_TIMEOUT: Duration = Duration::from_secs(20);

/// Maximum time between two attempts to connect.
const DIAL_PAUSE_MAX: Duration = Duration::from_millis(100);

/// A client of one member, with short forms of the calls that tests need most. Clones share a
/// connection.
#[derive(Clone)]
pub(crate) struct Client {
    port: u16,
    client: quorate_client::Client,
}

impl Deref for Client {
    type Target = quorate_client::Client;

    fn deref(&self) -> &Self::Target {
        &self.client
    }
}

impl Client {
    pub(crate) fn new(port: u16) -> Self {
        let addr = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        Self::of(port, addr.into())
    }

    /// A client that uses TLS.
    pub(crate) fn secure(port: u16, tls: &Arc<Tls>) -> Self {
        let url = Url::parse(&format!("https://127.0.0.1:{port}")).expect("a URL");
        Self::of(port, Endpoint::of(&url, Some(tls)).expect("an endpoint"))
    }

    fn of(port: u16, endpoint: Endpoint) -> Self {
        let channel_options = ChannelOptions {
            // A new member answers a TLS handshake only after it has joined its cluster. Later calls
            // wait for the same handshake, so it must not time out before they do.
            connect_timeout: MESSAGE_TIMEOUT,
            backoff_max: DIAL_PAUSE_MAX,
            ..ChannelOptions::for_clients()
        };
        let options = CallOptions {
            timeout: CALL_TIMEOUT,
            retries: false,
            ..CallOptions::default()
        };
        Self {
            port,
            client: quorate_client::Client::new([endpoint], channel_options, options),
        }
    }

    fn with(&self, change: impl FnOnce(&mut CallOptions)) -> Self {
        Self {
            port: self.port,
            client: self.client.with(change),
        }
    }

    /// Sends this token, or none, with all requests.
    pub(crate) fn with_token(&self, token: Option<&str>) -> Self {
        let token = token.map(|token| token.parse().expect("a token is a metadata value"));
        self.with(|options| {
            options.credentials = token.map_or(Credentials::None, Credentials::Token)
        })
    }

    pub(crate) fn with_timeout(&self, timeout: Duration) -> Self {
        self.with(|options| options.timeout = timeout)
    }

    /// Requires that the member has a leader. Otherwise, it refuses calls and ends streams.
    pub(crate) fn requiring_leader(&self) -> Self {
        self.with(|options| options.requires_leader = true)
    }

    /// Reads all keys with this prefix from the local state of the member (serializable).
    pub(crate) async fn local(&self, prefix: &str) -> Result<Vec<KeyValue>, Status> {
        let (key, range_end) = prefix_range(prefix);
        let request = RangeRequest {
            key,
            range_end,
            serializable: true,
            ..Default::default()
        };
        Ok(self.call(request).await?.kvs)
    }

    /// Puts these keys with a lease, or none for 0, in transactions of 128 keys or 1 MB. Returns the last revision.
    pub(crate) async fn put_all(
        &self,
        keys: impl IntoIterator<Item = String>,
        value: &str,
        lease: i64,
    ) -> Result<i64, Status> {
        let (mut keys, mut revision) = (keys.into_iter().peekable(), 0);
        while let Some(first) = keys.peek() {
            let count = (1_000_000 / (first.len() + value.len())).clamp(1, 128);
            let puts = keys.by_ref().take(count).map(|key| RequestOp {
                request: Some(request_op::Request::RequestPut(PutRequest {
                    lease,
                    ..put(&key, value)
                })),
            });
            let txn = TxnRequest {
                success: puts.collect(),
                ..Default::default()
            };
            revision = self.call(txn).await?.header.map_or(0, |it| it.revision);
        }
        Ok(revision)
    }

    /// Deletes the keys from `first` up to `end`. Returns their number and the revision.
    pub(crate) async fn delete_between(
        &self,
        first: &str,
        end: &str,
    ) -> Result<(i64, i64), Status> {
        let request = DeleteRangeRequest {
            key: first.to_owned().into(),
            range_end: end.to_owned().into(),
            prev_kv: false,
        };
        let done = self.call(request).await?;
        Ok((done.deleted, done.header.map_or(0, |it| it.revision)))
    }

    /// Compacts, and waits until the old versions are removed.
    pub(crate) async fn compact_physically(&self, revision: i64) -> Result<(), Status> {
        let physical = true;
        self.call(CompactionRequest { revision, physical })
            .await
            .map(drop)
    }

    /// The status of the member.
    pub(crate) async fn status(&self) -> Result<StatusResponse, Status> {
        self.call(StatusRequest {}).await
    }

    /// The active alarms.
    pub(crate) async fn alarms(&self) -> Result<Vec<AlarmMember>, Status> {
        Ok(self.call(AlarmRequest::default()).await?.alarms)
    }

    /// The members of the cluster (linearizable).
    pub(crate) async fn member_list(&self) -> Result<Vec<Member>, Status> {
        let request = MemberListRequest { linearizable: true };
        Ok(self.call(request).await?.members)
    }

    /// Transfers leadership to the member with this id.
    pub(crate) async fn move_leader(&self, target_id: u64) -> Result<(), Status> {
        self.call(MoveLeaderRequest { target_id }).await.map(drop)
    }

    /// Returns a token of a user.
    pub(crate) async fn log_in(&self, user: &str, password: &str) -> Result<String, Status> {
        let (name, password) = (user.to_owned(), password.to_owned());
        let request = AuthenticateRequest { name, password };
        Ok(self.call(request).await?.token)
    }

    /// Grants a lease. With id 0 the server chooses the id.
    pub(crate) async fn grant(&self, id: i64, ttl_s: i64) -> Result<LeaseGrantResponse, Status> {
        self.call(LeaseGrantRequest { ttl: ttl_s, id }).await
    }

    /// The remaining TTL of a lease, with its keys.
    pub(crate) async fn time_to_live(&self, id: i64) -> Result<LeaseTimeToLiveResponse, Status> {
        self.call(LeaseTimeToLiveRequest { id, keys: true }).await
    }

    /// Keeps a lease alive once. Returns the new TTL; 0 if the lease does not exist.
    pub(crate) async fn keep_alive_once(&self, id: i64) -> Result<i64, Status> {
        let mut stream = self.call(LeaseKeepAliveRequest { id }).await?;
        Ok(stream.message().await?.ttl)
    }

    /// Watches all keys with this prefix, starting at a revision (0: the next one). Returns when
    /// the server has created the watcher. The watch is not resumed after a failure.
    pub(crate) async fn watch(&self, prefix: &str, from: i64) -> Result<Watch, Status> {
        self.watch_with(prefix, from, false).await
    }

    /// Like [`Self::watch`], with or without the previous values.
    pub(crate) async fn watch_with(
        &self,
        prefix: &str,
        from: i64,
        prev_kv: bool,
    ) -> Result<Watch, Status> {
        let (key, range_end) = prefix_range(prefix);
        let create = WatchCreateRequest {
            prev_kv,
            key,
            range_end,
            start_revision: from,
            // The default interval is ten minutes, so only tests that shorten it see these
            // responses.
            progress_notify: true,
            ..Default::default()
        };
        let mut watch = Watch(self.call(WatchRequest::from(create)).await?);
        let created = watch.response().await?;
        assert!(created.created && !created.canceled, "{created:?}");
        Ok(watch)
    }

    /// The port of the member.
    pub(crate) fn port(&self) -> u16 {
        self.port
    }

    /// The sum of all samples of a metric; 0 if there are none.
    pub(crate) async fn metric(&self, name: &str) -> f64 {
        let (_, page) = self.http_get("/metrics").await;
        let samples = page.lines().filter_map(|line| line.strip_prefix(name));
        let samples = samples.filter(|rest| rest.starts_with(['{', ' ']));
        let value = |rest: &str| rest.rsplit(' ').next()?.parse::<f64>().ok();
        samples.map(|rest| value(rest).expect("a number")).sum()
    }

    /// Sends a request with HTTP/1.0, whose response has no chunks and ends with the connection. Each header ends with CRLF.
    pub(crate) async fn http_post(&self, path: &str, headers: &str, body: &str) -> TcpStream {
        let mut stream = TcpStream::connect(("127.0.0.1", self.port))
            .await
            .expect("connect");
        let request = format!(
            "POST {path} HTTP/1.0\r\n{headers}Content-Length: {}\r\n\r\n{body}",
            body.len()
        );
        stream
            .write_all(request.as_bytes())
            .await
            .expect("send the request");
        stream
    }

    /// Sends a GET request with HTTP/1.1. Returns status line and body.
    pub(crate) async fn http_get(&self, path: &str) -> (String, String) {
        let mut stream = TcpStream::connect(("127.0.0.1", self.port))
            .await
            .expect("connect");
        let request = format!("GET {path} HTTP/1.1\r\nHost: quorate\r\nConnection: close\r\n\r\n");
        stream
            .write_all(request.as_bytes())
            .await
            .expect("send the request");
        let mut response = String::new();
        stream
            .read_to_string(&mut response)
            .await
            .expect("read the response");
        let (head, body) = response
            .split_once("\r\n\r\n")
            .expect("an empty line after the headers");
        (
            head.lines().next().unwrap_or_default().to_owned(),
            body.to_owned(),
        )
    }
}

/// An open watch.
pub(crate) struct Watch(BidiStream<WatchRequest, WatchResponse>);

impl Watch {
    /// Waits for the next response.
    pub(crate) async fn response(&mut self) -> Result<WatchResponse, Status> {
        let response = tokio::time::timeout(MESSAGE_TIMEOUT, self.0.message()).await;
        response.unwrap_or_else(|_| Err(Status::deadline_exceeded("no response on the watch")))
    }

    /// Waits for the end of a watch that gets no events.
    pub(crate) async fn end(&mut self, limit: Duration) -> Status {
        let response = tokio::time::timeout(limit, self.0.message()).await;
        response
            .expect("the watch ends")
            .expect_err("no response comes first")
    }

    /// Waits for at least `count` events.
    pub(crate) async fn events(&mut self, count: usize) -> Result<Vec<Event>, Status> {
        let start = Instant::now();
        let mut events = Vec::new();
        while events.len() < count && start.elapsed() < MESSAGE_TIMEOUT {
            events.extend(self.response().await?.events);
        }
        match events.len() < count {
            true => Err(Status::deadline_exceeded(format!(
                "only {} of {count} events; the last is {:?}",
                events.len(),
                events.last()
            ))),
            false => Ok(events),
        }
    }
}

/// A put request.
pub(crate) fn put(key: &str, value: &str) -> PutRequest {
    PutRequest {
        key: key.to_owned().into(),
        value: value.to_owned().into(),
        ..Default::default()
    }
}

/// The id of a granted lease.
pub(crate) fn lease_id(granted: Result<LeaseGrantResponse, Status>) -> i64 {
    granted.expect("the lease is granted").id
}
