//! Keepalive and progress notification intervals.

use std::time::Duration;

use crate::cli::{Options, is_feature_enabled};

/// Defaults of gRPC for Go, which apply if a flag is 0.
const MIN_TIME_UNSET: Duration = Duration::from_secs(5 * 60);
const INTERVAL_UNSET: Duration = Duration::from_secs(2 * 3600);
const TIMEOUT_UNSET: Duration = Duration::from_secs(20);

/// Minimum ping interval of gRPC for Go.
const INTERVAL_MIN: Duration = Duration::from_secs(1);

const PROGRESS_DEFAULT: Duration = Duration::from_secs(600);
const PROGRESS_MIN: Duration = Duration::from_millis(100);

/// Settings for HTTP/2 pings on client connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeepAlive {
    /// Minimum interval between pings that a client with an open stream may send.
    pub min_time: Duration,
    /// Idle time after which the server sends a ping.
    pub interval: Duration,
    /// How long the server waits for the response to a ping.
    pub timeout: Duration,
}

impl KeepAlive {
    /// Evaluates the flags as etcd does: it passes them to gRPC for Go, which uses its own defaults
    /// for 0. According to etcd's help, 0 disables the pings, but this is not the case.
    pub(super) fn new(options: &Options) -> Self {
        let (interval, timeout) = match (
            options.grpc_keepalive_interval.0,
            options.grpc_keepalive_timeout.0,
        ) {
            (Duration::ZERO, _) | (_, Duration::ZERO) => (INTERVAL_UNSET, TIMEOUT_UNSET),
            (interval, timeout) => (interval.max(INTERVAL_MIN), timeout),
        };
        Self {
            min_time: match options.grpc_keepalive_min_time.0 {
                Duration::ZERO => MIN_TIME_UNSET,
                min_time => min_time,
            },
            interval,
            timeout,
        }
    }
}

/// When the keys of the members are compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CorruptionCheckConfig {
    /// Whether a member compares its keys with those of the others before it serves clients.
    pub is_initial: bool,
    /// How often the leader compares all members. `None` disables this.
    pub interval: Option<Duration>,
}

impl CorruptionCheckConfig {
    pub(super) fn new(options: &Options) -> Self {
        let is_enabled = is_feature_enabled(&options.feature_gates, "InitialCorruptCheck");
        Self {
            is_initial: options.experimental_initial_corrupt_check || is_enabled,
            interval: Some(options.corrupt_check_time.0).filter(|interval| !interval.is_zero()),
        }
    }
}

/// The value of `--watch-progress-notify-interval`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProgressInterval {
    /// The effective interval.
    pub interval: Duration,
    /// Whether the flag was below the minimum.
    pub is_raised: bool,
}

impl ProgressInterval {
    pub(super) fn new(asked: Duration) -> Self {
        let asked = match asked {
            Duration::ZERO => PROGRESS_DEFAULT,
            asked => asked,
        };
        Self {
            interval: asked.max(PROGRESS_MIN),
            is_raised: asked < PROGRESS_MIN,
        }
    }
}
