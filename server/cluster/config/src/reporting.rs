//! What a member logs and traces.

use std::time::Duration;

/// Minimum level of logged messages, with the names of etcd.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum LogLevel {
    /// Details for developers.
    Debug,
    /// Normal operation.
    #[value(alias = "")]
    Info,
    /// Problems that may need attention.
    #[value(alias = "warning")]
    Warn,
    /// Failures.
    Error,
    /// Same as `error`.
    #[value(alias = "dpanic", hide = true)]
    Panic,
    /// Same as `error`.
    #[value(hide = true)]
    Fatal,
}

/// Format of the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum LogFormat {
    /// Readable lines, with colours on a terminal.
    Console,
    /// One JSON object per line.
    #[value(alias = "")]
    Json,
}

/// Durations from which requests are logged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SlowRequestLimits {
    /// For applying a write, or reading a range.
    pub apply: Duration,
    /// For the whole request.
    pub total: Duration,
}

/// Which requests are traced, and where the traces are sent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TraceConfig {
    /// `HOST:PORT` of the collector, without TLS.
    pub address: http::uri::Authority,
    /// The attribute `service.name`.
    pub service_name: String,
    /// The attribute `service.instance.id`.
    pub instance_id: String,
    /// How many of a million requests are traced. If a request belongs to the trace of a client, the
    /// client decides.
    pub sampled_per_million: u32,
}
