//! Counts gRPC calls and their messages, by method.

use std::{
    cmp::Ordering,
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use http::{HeaderMap, HeaderName, Request};
use quorate_runtime::{
    clock::{self, Instant},
    metrics::{Counter, Histogram, Sharded},
};
use tonic::Code;

use super::{bodies::RequestBody, framing::Framing};

/// Number of status codes of gRPC, which begin at 0.
const CODES: usize = 17;

/// Length of the header of a message: a flag and the length of the message.
pub(super) const MESSAGE_HEAD_BYTES: usize = 5;

/// Header with the version of an etcd client.
const CLIENT_VERSION_HEADER: HeaderName = HeaderName::from_static("client-api-version");

/// Header or trailer with the status of a call.
const STATUS_HEADER: HeaderName = HeaderName::from_static("grpc-status");

/// Maximum number of client versions that each thread counts. All others count as
/// [`UNKNOWN_VERSION`], so that a client cannot use up memory.
const CLIENT_VERSIONS_MAX: usize = 100;

const UNKNOWN_VERSION: &str = "unknown";

/// Upper bounds of the time that a call takes, in milliseconds: the defaults of Prometheus.
const CALL_TIME_BOUNDS_MS: [u64; 11] = [5, 10, 25, 50, 100, 250, 500, 1000, 2500, 5000, 10000];

/// All calls so far.
#[derive(Debug)]
pub struct CallMetrics {
    /// Ordered by the length of the paths and then by the paths, which makes [`Self::find`] fast:
    /// most paths begin alike.
    methods: Vec<Method>,
    has_times: bool,
    counts: Sharded<Counts>,
}

/// The calls that one thread has served.
#[derive(Debug)]
struct Counts {
    methods: Vec<Arc<MethodMetrics>>,
    clients: Mutex<ClientVersions>,
}

/// Number of unary calls and of streams, by version of the client.
type ClientVersions = BTreeMap<String, [u64; 2]>;

#[derive(Debug)]
struct Method {
    path: String,
    kind: MethodKind,
}

/// Which sides of a call send a stream of messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MethodKind {
    /// The client sends any number of messages.
    pub is_client_streaming: bool,
    /// The server sends any number of messages.
    pub is_server_streaming: bool,
}

/// The calls of a method.
#[derive(Debug)]
pub struct MethodMetrics {
    /// Calls that were started.
    pub started: Counter,
    /// Calls that have ended, by status code.
    pub handled: [Counter; CODES],
    /// Messages that were received.
    pub received: Counter,
    /// Messages that were sent.
    pub sent: Counter,
    /// Size of the received messages.
    pub received_bytes: Counter,
    /// Size of the sent messages.
    pub sent_bytes: Counter,
    /// How long the calls took, if this is measured.
    pub times: Option<Histogram>,
}

impl Default for CallMetrics {
    /// Counts nothing.
    fn default() -> Self {
        Self::new([], false)
    }
}

impl CallMetrics {
    /// Counts the calls of these methods, which are named by their paths. `has_times` also measures
    /// how long they take.
    pub fn new(methods: impl IntoIterator<Item = (String, MethodKind)>, has_times: bool) -> Self {
        let methods = methods
            .into_iter()
            .map(|(path, kind)| Method { path, kind });
        let mut methods: Vec<Method> = methods.collect();
        methods.sort_by(|one, other| by_length(&one.path, &other.path));
        let metrics = |_| Arc::new(MethodMetrics::new(has_times));
        let counts = || Counts {
            methods: (0..methods.len()).map(metrics).collect(),
            clients: Mutex::default(),
        };
        Self {
            counts: Sharded::new(counts),
            methods,
            has_times,
        }
    }

    /// Returns the calls of each method so far, with its path.
    pub fn methods(&self) -> impl Iterator<Item = (&str, MethodKind, MethodMetrics)> {
        self.methods.iter().enumerate().map(|(number, method)| {
            let total = MethodMetrics::new(self.has_times);
            for counts in self.counts.all() {
                total.absorb(&counts.methods[number]);
            }
            (method.path.as_str(), method.kind, total)
        })
    }

    /// Number of unary calls and of streams, by version of the client.
    pub fn clients(&self) -> BTreeMap<String, [u64; 2]> {
        let mut total = ClientVersions::new();
        for counts in self.counts.all() {
            for (version, [unary, streams]) in &*counts.lock_clients() {
                let sums = total.entry(version.clone()).or_default();
                *sums = [sums[0] + unary, sums[1] + streams];
            }
        }
        total
    }

    fn find(&self, path: &str) -> Option<usize> {
        let method = |method: &Method| by_length(&method.path, path);
        self.methods.binary_search_by(method).ok()
    }

    /// Starts to count a call, unless its method is unknown.
    pub(super) fn start(&self, request: &mut Request<RequestBody>) -> Option<Call> {
        let number = self.find(request.uri().path())?;
        let kind = self.methods[number].kind;
        let counts = self.counts.here();
        let method = &counts.methods[number];
        method.started.increment();
        counts.count_client(request.headers(), kind);
        request.body_mut().messages = Some(Messages::of(method.clone()));
        Some(Call {
            is_unary: !kind.is_client_streaming && !kind.is_server_streaming,
            messages: Messages::of(method.clone()),
            started: method.times.as_ref().map(|_| clock::now()),
            has_ended: false,
        })
    }
}

fn by_length(one: &str, other: &str) -> Ordering {
    let lengths = one.len().cmp(&other.len());
    lengths.then_with(|| one.cmp(other))
}

impl Counts {
    fn lock_clients(&self) -> MutexGuard<'_, ClientVersions> {
        self.clients.lock().expect("no holder of this lock panics")
    }

    fn count_client(&self, headers: &HeaderMap, kind: MethodKind) {
        let version = headers.get(&CLIENT_VERSION_HEADER);
        let version = version.and_then(|version| version.to_str().ok());
        let version = version.unwrap_or(UNKNOWN_VERSION);
        let is_stream = kind.is_client_streaming || kind.is_server_streaming;
        let mut clients = self.lock_clients();
        if let Some(counts) = clients.get_mut(version) {
            counts[usize::from(is_stream)] += 1;
            return;
        }
        let is_full = clients.len() >= CLIENT_VERSIONS_MAX;
        let version = if is_full { UNKNOWN_VERSION } else { version };
        clients.entry(version.to_owned()).or_default()[usize::from(is_stream)] += 1;
    }
}

impl MethodMetrics {
    fn new(has_times: bool) -> Self {
        let times =
            || Histogram::of_times(CALL_TIME_BOUNDS_MS.into_iter().map(Duration::from_millis));
        Self {
            started: Counter::new(),
            handled: [const { Counter::new() }; CODES],
            received: Counter::new(),
            sent: Counter::new(),
            received_bytes: Counter::new(),
            sent_bytes: Counter::new(),
            times: has_times.then(times),
        }
    }

    fn absorb(&self, other: &Self) {
        let pairs = [
            (&self.started, &other.started),
            (&self.received, &other.received),
            (&self.sent, &other.sent),
            (&self.received_bytes, &other.received_bytes),
            (&self.sent_bytes, &other.sent_bytes),
        ];
        for (sum, more) in pairs
            .into_iter()
            .chain(self.handled.iter().zip(&other.handled))
        {
            sum.add(more.get());
        }
        if let (Some(times), Some(more)) = (&self.times, &other.times) {
            times.absorb(more);
        }
    }
}

/// Counts the messages of a request or a response.
#[derive(Debug)]
pub(super) struct Messages {
    method: Arc<MethodMetrics>,
    framing: Framing<MESSAGE_HEAD_BYTES>,
}

impl Messages {
    fn of(method: Arc<MethodMetrics>) -> Self {
        Self {
            method,
            framing: Framing::default(),
        }
    }

    /// Returns the size of the messages that begin in `data`.
    pub(super) fn received(&mut self, data: &[u8]) -> u64 {
        let (messages, bytes) = self.advance(data);
        self.method.received.add(messages);
        self.method.received_bytes.add(bytes);
        bytes
    }

    pub(super) fn sent(&mut self, data: &[u8]) {
        let (messages, bytes) = self.advance(data);
        self.method.sent.add(messages);
        self.method.sent_bytes.add(bytes);
    }

    /// Returns the number of messages that begin in `data`, and their size in bytes.
    fn advance(&mut self, data: &[u8]) -> (u64, u64) {
        let (mut messages, mut bytes) = (0, 0);
        self.framing.advance(data, |[_, length @ ..]| {
            let length = u32::from_be_bytes(length);
            messages += 1;
            bytes += u64::from(length);
            length
        });
        (messages, bytes)
    }
}

/// A call in progress. If it is dropped before it has ended, the client has canceled it.
#[derive(Debug)]
pub(super) struct Call {
    pub(super) is_unary: bool,
    pub(super) messages: Messages,
    started: Option<Instant>,
    has_ended: bool,
}

impl Call {
    /// Counts the end of the call if these headers or trailers contain its status.
    pub(super) fn ended_by(&mut self, headers: &HeaderMap) {
        if let Some(code) = headers.get(&STATUS_HEADER) {
            self.ended(Code::from_bytes(code.as_bytes()));
        }
    }

    fn ended(&mut self, code: Code) {
        if std::mem::replace(&mut self.has_ended, true) {
            return;
        }
        let method = &self.messages.method;
        method.handled[code as usize].increment();
        if let (Some(times), Some(started)) = (&method.times, self.started) {
            times.observe_time(started.elapsed());
        }
    }
}

impl Drop for Call {
    fn drop(&mut self) {
        self.ended(Code::Cancelled);
    }
}
