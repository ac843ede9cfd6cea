//! Keepalive and progress notification intervals.

use std::time::Duration;

use crate::cli::{COMPACT_HASH_CHECK, INITIAL_CORRUPT_CHECK, Options};

/// Defaults of gRPC for Go, which apply if a flag is 0.
const MIN_TIME_UNSET: Duration = Duration::from_secs(5 * 60);
const INTERVAL_UNSET: Duration = Duration::from_secs(2 * 3600);
const TIMEOUT_UNSET: Duration = Duration::from_secs(20);

/// Minimum ping interval of gRPC for Go.
const INTERVAL_MIN: Duration = Duration::from_secs(1);

/// Applies if `--compact-hash-check-time` is 0.
const COMPACT_HASH_CHECK_DEFAULT: Duration = Duration::from_secs(60);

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
    /// etcd has two regular checks, of all keys and of those that were compacted. Here, one serves both.
    pub(super) fn new(options: &Options) -> Self {
        let gates = options.feature_gates();
        let unless_zero = |time: Duration| Some(time).filter(|it| !it.is_zero());
        let of_gate = (options.experimental_compact_hash_check_enabled
            || gates.is_enabled(COMPACT_HASH_CHECK))
        .then(|| {
            unless_zero(options.compact_hash_check_time.0).unwrap_or(COMPACT_HASH_CHECK_DEFAULT)
        });
        let intervals = [unless_zero(options.corrupt_check_time.0), of_gate];
        Self {
            is_initial: options.experimental_initial_corrupt_check
                || gates.is_enabled(INITIAL_CORRUPT_CHECK),
            interval: intervals.into_iter().flatten().min(),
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
