//! Clients that make much work for a server with few and small requests.

mod connection;
mod crowds;

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use bytes::Bytes;
use clap::ValueEnum;
use futures_util::future::{join_all, try_join_all};
use h2::client::ResponseFuture;
use prost::Message;
use quorate_proto::etcdserverpb::{
    AuthenticateRequest, Compare, DeleteRangeRequest, LeaseGrantRequest, PutRequest, RequestOp,
    TxnRequest, WatchCreateRequest, WatchProgressRequest, WatchRequest,
    compare::{CompareResult, CompareTarget, TargetUnion},
    request_op::Request as Operation,
    watch_request::RequestUnion,
};
use quorate_proto::v3electionpb::LeaderRequest;
use tokio::{io::AsyncWriteExt as _, net::TcpStream, time::sleep};

use self::connection::{Connection, finish, send};
use crate::{LoadError, background::Background, channel::BoxError, data};

/// What the clients do. Each needs only one thread and little memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Attack {
    /// Transactions with a put that read all keys 127 times. The responses are not read.
    WideTransactions,
    /// Transactions with a put that compare all keys thousands of times.
    WideCompares,
    /// Thousands of progress requests at once, on a stream with many watchers.
    ProgressRequests,
    /// Lists of all keys that are cancelled at once.
    CancelledLists,
    /// Lists of all keys that are not read.
    UnreadLists,
    /// Wide transactions through the JSON gateway. The responses are not read.
    UnreadJson,
    /// Watchers of the whole history that do not read.
    SilentWatchers,
    /// A thousand streams that each watch one key from the first revision on.
    ResumingWatchers,
    /// A delete of 7,000 keys for 700 watchers that do not read.
    WatchedDelete,
    /// 300 watchers of large values that do not read, and one watcher of other keys that reads.
    StalledWatchers,
    /// Thousands of small pages of all keys at a time.
    SmallPages,
    /// Puts that return previous values of 1 MB. The responses are not read.
    UnreadPuts,
    /// Hundreds of puts of 500 kB at a time.
    LargePuts,
    /// Leases without keys, until the quota is reached.
    Leases,
    /// Leases with a key of 1 MiB each, until the quota is reached.
    LeasedKeys,
    /// Idle connections, as many as the server accepts.
    Connections,
    /// Idle connections to the port for metrics and probes.
    MetricsConnections,
    /// Transactions whose untaken branch deletes 3,000 keys.
    UntakenDeletes,
    /// Questions for the leader of an election whose name is the prefix of all keys.
    WideElections,
    /// A delete of all keys at the memory alarm, and the parts that its refusal advises.
    DeleteAtAlarm,
    /// Many logins at a time with a wrong password. Needs the user `root`.
    WrongPasswords,
    /// Requests with tokens that seem to be issued in the future. Needs authentication.
    FutureTokens,
}

/// Counts the failed requests of the crowds, which are ordinary clients. Clones share the count.
#[derive(Clone, Debug, Default)]
pub struct Failures(Arc<AtomicU64>);

impl Failures {
    /// The number of failures so far.
    pub fn count(&self) -> u64 {
        self.0.load(Relaxed)
    }

    fn note<E>(&self, result: Result<(), E>) {
        self.0.fetch_add(result.is_err().into(), Relaxed);
    }
}

/// Operations in a branch of a transaction, which is the limit of all servers.
const TXN_OPS: usize = 128;

/// Operations and compares on both levels of a nested transaction.
const NESTED_OPS: usize = 63;

const WATCHERS: usize = 50_000;
const PROGRESS_REQUESTS: usize = 10_000;
const CANCELLED_AT_ONCE: usize = 20;
const UNREAD: usize = 400;
const UNREAD_ON_CONNECTION: usize = 50;
const UNREAD_JSON: usize = 2;
const SILENT_WATCHERS: usize = 100;
const LEASES_AT_ONCE: usize = 32;
const LEASED_KEY_BYTES: usize = 1 << 20;

/// Time to live of the leases, seconds. They expire soon after the attack.
pub(crate) const LEASE_TTL_S: i64 = 6;

const METRICS_CONNECTIONS: usize = 200;
const BUSY_CLIENTS: usize = 8;
const UNTAKEN_KEYS: u64 = 3_000;

const LOGINS: usize = 400;
const CONNECTIONS_MAX: usize = 2_000;

/// Methods without a package are in `etcdserverpb`.
const ELECTION_LEADER: &str = "v3electionpb.Election/Leader";

/// Pause between two rounds.
const PAUSE: Duration = Duration::from_millis(20);

/// How long a request that is cancelled waits for its response.
const PATIENCE: Duration = Duration::from_millis(10);

impl Attack {
    /// Whether authentication must be enabled.
    pub fn needs_auth(self) -> bool {
        matches!(self, Self::WrongPasswords | Self::FutureTokens)
    }

    /// Whether the clients store data until all writes are refused.
    pub fn reaches_quota(self) -> bool {
        matches!(self, Self::Leases | Self::LeasedKeys)
    }

    /// Whether the server gets a small memory limit.
    pub fn needs_memory_limit(self) -> bool {
        self.may_be_refused() || matches!(self, Self::DeleteAtAlarm | Self::StalledWatchers)
    }

    /// Whether the server may refuse the requests in order to stay within its memory limit.
    pub(crate) fn may_be_refused(self) -> bool {
        matches!(self, Self::UnreadPuts | Self::LargePuts)
    }

    /// The most connections that the clients have.
    pub(crate) fn connections(self) -> usize {
        match self {
            Self::Connections => CONNECTIONS_MAX,
            Self::MetricsConnections => METRICS_CONNECTIONS,
            Self::SilentWatchers => SILENT_WATCHERS,
            Self::StalledWatchers => crowds::STALLED_WATCHERS,
            _ => BUSY_CLIENTS,
        }
    }

    /// Starts the clients. They continue until the result is dropped, and connect again if the server
    /// closes their connections.
    ///
    /// # Errors
    /// Fails if there is no connection.
    pub fn start(self, endpoint: &str, failures: &Failures) -> Result<Background, LoadError> {
        let (endpoint, failures) = (endpoint.to_owned(), failures.clone());
        Background::start(async {
            let connected = Connection::open(&endpoint).await;
            let first = connected.map_err(LoadError::connect(&endpoint))?;
            tokio::spawn(async move {
                let mut next = Some(first);
                loop {
                    if let Some(connection) = next.take() {
                        // The server may close the connection of such a client.
                        let _ = self.run(connection, &endpoint, &failures).await;
                    }
                    sleep(PAUSE).await;
                    next = Connection::open(&endpoint).await.ok();
                }
            });
            Ok(())
        })
    }

    async fn run(
        self,
        mut connection: Connection,
        endpoint: &str,
        failures: &Failures,
    ) -> Result<(), BoxError> {
        match self {
            Self::WideTransactions => connection.repeat("KV/Txn", &wide_txn()).await,
            Self::WideCompares => connection.repeat("KV/Txn", &wide_compares()).await,
            Self::ProgressRequests => connection.request_progress().await,
            Self::CancelledLists => loop {
                let mut calls = Vec::new();
                for _ in 0..CANCELLED_AT_ONCE {
                    calls.push(connection.call("KV/Range", &data::get_all(), None).await?);
                }
                sleep(PATIENCE).await;
            },
            Self::UnreadLists => leave_lists_unread(endpoint).await,
            Self::UnreadJson => request_json(endpoint).await,
            Self::SilentWatchers => watch_silently(endpoint).await,
            Self::ResumingWatchers => crowds::resume_watchers(endpoint, failures).await,
            Self::WatchedDelete => crowds::delete_for_watchers(endpoint, failures).await,
            Self::StalledWatchers => crowds::stall_watchers(endpoint, failures).await,
            Self::SmallPages => crowds::read_pages(endpoint, failures).await,
            Self::UnreadPuts => crowds::leave_puts_unread(endpoint).await,
            Self::LargePuts => crowds::put_large_values(endpoint).await,
            Self::Leases => connection.grant_leases().await,
            Self::LeasedKeys => connection.put_leased_keys().await,
            Self::Connections | Self::MetricsConnections => {
                let mut open = Vec::new();
                while open.len() < self.connections() {
                    open.push(TcpStream::connect(endpoint).await?);
                }
                std::future::pending().await
            }
            Self::UntakenDeletes => keep_busy(endpoint, "KV/Txn", &untaken_delete()).await,
            Self::WideElections => {
                let name = data::all_keys().0.slice(..1);
                keep_busy(endpoint, ELECTION_LEADER, &LeaderRequest { name }).await
            }
            // `bench` deletes, because it has to wait for the end.
            Self::DeleteAtAlarm => std::future::pending().await,
            Self::WrongPasswords => loop {
                let login = AuthenticateRequest {
                    name: "root".to_owned(),
                    password: "wrong".to_owned(),
                };
                let mut calls = Vec::new();
                for _ in 0..LOGINS {
                    calls.push(connection.call("Auth/Authenticate", &login, None).await?);
                }
                join_all(calls.into_iter().map(|call| call.response)).await;
            },
            Self::FutureTokens => loop {
                let mut calls = Vec::new();
                for _ in 0..CANCELLED_AT_ONCE {
                    let token = Some("abcdefghijklmnop.4000000000");
                    calls.push(connection.call("KV/Range", &data::get_all(), token).await?);
                }
                sleep(PATIENCE).await;
            },
        }
    }
}

/// Lets several clients repeat a call without a pause.
async fn keep_busy(endpoint: &str, method: &str, message: &impl Message) -> Result<(), BoxError> {
    let repeat = async |_| -> Result<(), BoxError> {
        let mut connection = Connection::open(endpoint).await?;
        loop {
            finish(connection.call(method, message, None).await?.response).await?;
        }
    };
    try_join_all((0..BUSY_CLIENTS).map(repeat)).await.map(drop)
}

async fn leave_lists_unread(endpoint: &str) -> Result<(), BoxError> {
    let mut open = Vec::new();
    while open.len() < UNREAD {
        let mut connection = Connection::open(endpoint).await?;
        for _ in 0..UNREAD_ON_CONNECTION {
            let call = connection.call("KV/Range", &data::get_all(), None).await?;
            open.push((connection.clone(), call));
        }
    }
    std::future::pending().await
}

fn untaken_delete() -> TxnRequest {
    let delete = Operation::RequestDeleteRange(DeleteRangeRequest {
        key: data::all_keys().0,
        range_end: data::key(UNTAKEN_KEYS, data::KEY_BYTES),
        prev_kv: false,
    });
    TxnRequest {
        failure: vec![operation(delete)],
        ..Default::default()
    }
}

async fn request_json(endpoint: &str) -> Result<(), BoxError> {
    // The range of all keys, in base64.
    let reads = [r#"{"request_range":{"key":"AA==","range_end":"AA=="}}"#; TXN_OPS].join(",");
    let body = format!(r#"{{"success":[{reads}]}}"#);
    let request = format!(
        "POST /v3/kv/txn HTTP/1.1\r\nHost: {endpoint}\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    );
    let mut open = Vec::new();
    while open.len() < UNREAD_JSON {
        let mut stream = TcpStream::connect(endpoint).await?;
        stream.write_all(request.as_bytes()).await?;
        open.push(stream);
    }
    std::future::pending().await
}

async fn watch_silently(endpoint: &str) -> Result<(), BoxError> {
    let (key, range_end) = data::all_keys();
    let create = WatchRequest::from(WatchCreateRequest {
        key,
        range_end,
        start_revision: 1,
        ..Default::default()
    });
    let mut open = Vec::new();
    while open.len() < SILENT_WATCHERS {
        let mut connection = Connection::open(endpoint).await?;
        let mut call = connection.begin("Watch/Watch", None).await?;
        call.requests.send_data(data::frame(&create), false)?;
        open.push((connection, call));
    }
    std::future::pending().await
}

/// Reads all keys in each operation but the first.
fn wide_txn() -> TxnRequest {
    let read = || Operation::RequestRange(data::get_all());
    let reads = (1..TXN_OPS).map(|_| read());
    TxnRequest {
        success: [put()].into_iter().chain(reads).map(operation).collect(),
        ..Default::default()
    }
}

/// Compares all keys, which takes as long as possible, because the comparison holds for each of them.
fn wide_compares() -> TxnRequest {
    let (key, range_end) = data::all_keys();
    let compare = Compare {
        result: CompareResult::Greater.into(),
        target: CompareTarget::Version.into(),
        key,
        range_end,
        target_union: Some(TargetUnion::Version(0)),
    };
    let nested = TxnRequest {
        compare: vec![compare; NESTED_OPS],
        ..Default::default()
    };
    let nested = vec![Operation::RequestTxn(nested); NESTED_OPS];
    TxnRequest {
        success: [put()].into_iter().chain(nested).map(operation).collect(),
        ..Default::default()
    }
}

fn put() -> Operation {
    Operation::RequestPut(PutRequest {
        key: "attack".into(),
        ..Default::default()
    })
}

fn operation(request: Operation) -> RequestOp {
    RequestOp {
        request: Some(request),
    }
}

impl Connection {
    /// Makes the same call again and again. Waits for the start of each response.
    async fn repeat(&mut self, method: &str, message: &impl Message) -> Result<(), BoxError> {
        loop {
            let call = self.call(method, message, None).await?;
            let _unread = call.response.await?;
            sleep(PATIENCE).await;
        }
    }

    async fn grant_lease(&mut self, id: i64) -> Result<ResponseFuture, BoxError> {
        let ttl = LEASE_TTL_S;
        let grant = LeaseGrantRequest { id, ttl };
        Ok(self.call("Lease/LeaseGrant", &grant, None).await?.response)
    }

    async fn grant_leases(&mut self) -> Result<(), BoxError> {
        loop {
            let mut responses = Vec::new();
            for _ in 0..LEASES_AT_ONCE {
                responses.push(self.grant_lease(0).await?);
            }
            for response in responses {
                finish(response).await?;
            }
        }
    }

    async fn put_leased_keys(&mut self) -> Result<(), BoxError> {
        for lease in 1.. {
            finish(self.grant_lease(lease).await?).await?;
            let mut key = format!("attack/{lease}/").into_bytes();
            key.resize(LEASED_KEY_BYTES, b'k');
            let put = PutRequest {
                key: key.into(),
                lease,
                ..Default::default()
            };
            finish(self.call("KV/Put", &put, None).await?.response).await?;
            sleep(PAUSE).await;
        }
        Ok(())
    }

    async fn request_progress(&mut self) -> Result<(), BoxError> {
        let mut call = self.begin("Watch/Watch", None).await?;
        let frame = |request| {
            data::frame(&WatchRequest {
                request_union: Some(request),
            })
        };
        let create = frame(RequestUnion::CreateRequest(WatchCreateRequest {
            key: "attack".into(),
            ..Default::default()
        }));
        tokio::spawn(async move {
            let mut responses = call.response.await.ok()?.into_body();
            while let Some(Ok(received)) = responses.data().await {
                let _ = responses.flow_control().release_capacity(received.len());
            }
            Some(())
        });
        send(&mut call.requests, create.repeat(WATCHERS).into()).await?;
        let progress = frame(RequestUnion::ProgressRequest(WatchProgressRequest {}));
        let burst = Bytes::from(progress.repeat(PROGRESS_REQUESTS));
        loop {
            send(&mut call.requests, burst.clone()).await?;
            sleep(PAUSE).await;
        }
    }
}
