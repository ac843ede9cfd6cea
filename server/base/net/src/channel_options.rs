//! The time limits and the flow control of connections to members.

use std::time::Duration;

/// The default flow control window of a stream, which the peer port has. A stream carries at most one window in each
/// round trip, so this allows 40 MB/s to a member that is 200 ms away.
pub(super) const STREAM_WINDOW_BYTES: u32 = 8 << 20;

/// The window for clients. A request of the largest default size fits, so it needs no further round trip.
pub const CLIENT_STREAM_WINDOW_BYTES: u32 = 2 << 20;

/// Time limits and flow control of a [`Channel`](super::Channel).
#[derive(Clone, Copy, Debug)]
pub struct ChannelOptions {
    /// Time limit for connecting to the peer's addresses, and again for the HTTP/2 handshake.
    pub connect_timeout: Duration,
    /// Longest pause between failed dials. Calls during the pause fail at once.
    pub backoff_max: Duration,
    /// Idle time after which the peer is pinged.
    pub keep_alive_interval: Duration,
    /// How long the peer may take to answer a ping before the connection counts as lost.
    pub keep_alive_timeout: Duration,
    /// Whether pings are sent while no call is in progress. A client port does not allow that.
    pub keep_alive_while_idle: bool,
    /// Flow control window of a stream in bytes.
    pub stream_window_bytes: u32,
}

impl ChannelOptions {
    /// Options for a client port, which limits the rate of pings.
    pub fn for_clients() -> Self {
        Self {
            // Leaves enough time to try another member.
            connect_timeout: Duration::from_secs(2),
            keep_alive_interval: Duration::from_secs(10),
            keep_alive_while_idle: false,
            stream_window_bytes: CLIENT_STREAM_WINDOW_BYTES,
            ..Self::default()
        }
    }
}

impl Default for ChannelOptions {
    /// Options for the peer port of another member.
    fn default() -> Self {
        Self {
            connect_timeout: Duration::from_secs(5),
            backoff_max: Duration::from_secs(1),
            keep_alive_interval: Duration::from_secs(2),
            keep_alive_timeout: Duration::from_secs(4),
            keep_alive_while_idle: true,
            stream_window_bytes: STREAM_WINDOW_BYTES,
        }
    }
}
