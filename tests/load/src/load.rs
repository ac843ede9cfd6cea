//! Definition of a load.

use std::time::Duration;

use clap::{Parser, ValueEnum, builder::TypedValueParser as _};

/// Number of clients that share a connection, unless that exceeds [`CONNECTIONS_MAX`].
const CLIENTS_PER_CONNECTION: usize = 16;
const CONNECTIONS_MAX: usize = 32;

/// The kind of operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Workload {
    /// Writes each key once, several per transaction, and then ends
    Load,
    /// Puts a random key
    Put,
    /// Puts a new key, in ascending order
    PutSeq,
    /// Reads a random key linearizably; the key must exist
    Range,
    /// Reads a random key serializably: the member answers from its local state
    RangeSer,
    /// Nine linearizable reads for each put
    Mixed,
    /// Puts one of the client's own keys if its revision is the last one seen
    Cas,
    /// Reads the revision of one of the client's own keys, and puts the key if it is unchanged
    Update,
    /// Grants a lease
    LeaseGrant,
    /// Renews the client's own lease over its keep-alive stream
    LeaseKeepalive,
    /// Opens a connection and reads a key over it serializably
    Connect,
    /// Logs in as the user `root` with the password `root`
    Login,
}

/// Parameters of a load.
#[derive(Clone, Debug, Parser)]
pub struct Load {
    /// Kind of operation
    #[arg(value_enum)]
    pub workload: Workload,
    /// Number of clients; each waits for the response before its next request
    #[arg(long, default_value_t = 64)]
    pub clients: usize,
    /// Number of connections, distributed over the endpoints [default: one per 16 clients, at most
    /// 32]
    #[arg(long)]
    pub connections: Option<usize>,
    /// Number of generator threads; each additional thread needs a core of its own
    #[arg(long, default_value_t = 1)]
    pub threads: usize,
    /// Measured time in seconds
    #[arg(long, default_value_t = 5.0)]
    pub seconds: f64,
    /// Warm-up time in seconds
    #[arg(long, default_value_t = 1.0)]
    pub warmup: f64,
    /// End after this many operations of all clients together, instead of after a time; there is no
    /// warm-up
    #[arg(long)]
    pub operations: Option<u64>,
    /// Number of keys
    #[arg(long, default_value_t = 100_000)]
    pub keys: u64,
    /// Length of a key in bytes
    #[arg(long, default_value_t = 16, value_parser = clap::value_parser!(u16).map(usize::from))]
    pub key_bytes: usize,
    /// Length of a value in bytes
    #[arg(long, default_value_t = 256)]
    pub value_bytes: usize,
    /// Let the length of values depend on their keys, from `--value-bytes` up to this one
    #[arg(long)]
    pub value_bytes_max: Option<usize>,
    /// Keys per transaction of `load`
    #[arg(long, default_value_t = 100)]
    pub batch: u64,
    /// Operations per second of all clients together, even if the server falls behind: latency is
    /// measured from the time at which an operation was due [default: unlimited]
    #[arg(long)]
    pub rate: Option<f64>,
    /// Start each value with the time of its put, so that watchers can measure the latency of
    /// events
    #[arg(long)]
    pub stamped: bool,
    /// The token to send with each call
    #[arg(long)]
    pub token: Option<String>,
    /// Seed of the random keys
    #[arg(long, default_value_t = 1)]
    pub seed: u64,
}

impl Load {
    /// Returns a load with the defaults of the command line.
    pub fn new(workload: Workload, clients: usize) -> Self {
        Self {
            workload,
            clients,
            ..Self::parse_from(["load", "put"])
        }
    }

    pub(crate) fn connections(&self) -> usize {
        let by_clients = self.clients.div_ceil(CLIENTS_PER_CONNECTION);
        self.connections
            .unwrap_or(by_clients.min(CONNECTIONS_MAX))
            .max(self.threads())
    }

    pub(crate) fn threads(&self) -> usize {
        self.threads.max(1)
    }

    /// Returns the interval between two operations of one client, or `None` without a fixed rate.
    pub(crate) fn interval(&self) -> Option<Duration> {
        let interval = Duration::try_from_secs_f64(self.clients as f64 / self.rate?).ok()?;
        (!interval.is_zero()).then_some(interval)
    }

    /// Whether the load ends after a fixed amount of work instead of a fixed time.
    pub(crate) fn ends_by_itself(&self) -> bool {
        self.workload == Workload::Load || self.operations.is_some()
    }
}
