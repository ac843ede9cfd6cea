//! Tracing of Raft messages between members, for diagrams of simulated runs. Without an observer,
//! nothing is counted, formatted or added to a call.
//!
//! [`TracedPeer`] and [`TracedService`] are the two ends of each call. All of Raft's messages pass
//! through them.

mod audit;
mod client;
mod service;
mod text;

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering},
};

use tonic::{Request, metadata::MetadataMap};

pub(super) use self::client::TracedPeer;
pub use self::{
    audit::{Audit, Audited, Auditor, Basis, Confirmation, Moment},
    service::TracedService,
};

/// Metadata key for the number of a call. It is only sent if there is an observer.
const CALL_KEY: &str = "x-quorate-call";

/// Observes sent and received messages. Implementations must be fast and must not call back into
/// the server.
pub trait Traffic: Send + Sync {
    /// Called when this member starts a call to the peer with this name. Returns a number for the
    /// call that is unique in the cluster.
    fn call(&self, peer: &str) -> u64;

    /// Called when this member sends a message. `text` begins with the kind of the message.
    fn sent(&self, message: Message, text: String);

    /// Called when a message arrives at this member.
    fn arrived(&self, message: Message);
}

/// Identifies a message of a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Message {
    /// Number of the call.
    pub call: u64,
    /// Whether the message is an answer.
    pub is_answer: bool,
    /// Position of the message among the requests or the answers of the call.
    pub position: u64,
}

/// The observers of this member's messages, if there are any.
#[derive(Clone, Default)]
pub struct Tap {
    traffic: Option<Arc<dyn Traffic>>,
    audit: Option<Arc<dyn Audit>>,
}

impl Tap {
    /// Creates a tap for these observers.
    pub fn new(traffic: Option<Arc<dyn Traffic>>, audit: Option<Arc<dyn Audit>>) -> Self {
        Self { traffic, audit }
    }

    /// Starts tracing a call that this member makes.
    fn call(&self, peer: &str) -> End {
        self.end(|traffic| Some(traffic.call(peer)), true)
    }

    /// Starts tracing a call that this member has received with this metadata.
    fn answer(&self, metadata: &MetadataMap) -> End {
        let number = || metadata.get(CALL_KEY)?.to_str().ok()?.parse().ok();
        self.end(|_| number(), false)
    }

    fn end(&self, number: impl FnOnce(&dyn Traffic) -> Option<u64>, is_caller: bool) -> End {
        let ends = self.traffic.as_ref().and_then(|traffic| {
            Some(Watched {
                call: number(traffic.as_ref())?,
                traffic: traffic.clone(),
                is_caller,
                sent: AtomicU64::new(0),
                arrived: AtomicU64::new(0),
            })
        });
        End(ends.map(Arc::new))
    }
}

/// One end of a call. Clones share it.
#[derive(Clone)]
struct End(Option<Arc<Watched>>);

struct Watched {
    traffic: Arc<dyn Traffic>,
    call: u64,
    is_caller: bool,
    sent: AtomicU64,
    arrived: AtomicU64,
}

impl Watched {
    fn next(&self, counter: &AtomicU64, is_answer: bool) -> Message {
        Message {
            call: self.call,
            is_answer,
            position: counter.fetch_add(1, Ordering::Relaxed),
        }
    }
}

impl End {
    /// Creates a request for `message` that contains the number of the call.
    fn request<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        if let Some(watched) = &self.0 {
            request.metadata_mut().insert(CALL_KEY, watched.call.into());
        }
        request
    }

    /// Records that this end sends the next message.
    fn sent(&self, text: impl FnOnce() -> String) {
        if let Some(watched) = &self.0 {
            let message = watched.next(&watched.sent, !watched.is_caller);
            watched.traffic.sent(message, text());
        }
    }

    /// Records that the next message has arrived at this end.
    fn arrived(&self) {
        if let Some(watched) = &self.0 {
            let message = watched.next(&watched.arrived, watched.is_caller);
            watched.traffic.arrived(message);
        }
    }
}
