//! Network layer: hyper serves tonic's services and axum's routes, and hyper's HTTP/2 client
//! carries calls to other members. tonic's own transport is not used.
//!
//! Only `real.rs` and `simulated.rs` differ between the two builds: they contain the listener, the
//! stream and the dialing code. (`links.rs` lets the simulator delay, hold and reset streams.)
//! HTTP/2 itself, with flow control, half-close and cancellation, is the same code in both.

// Both sides of a connection share many modules.
#![cfg_attr(not(feature = "server"), allow(dead_code))]

mod authority;
mod authority_fix;
mod bodies;
#[cfg(feature = "server")]
mod caller_address;
mod calls;
mod channel;
mod channel_options;
mod connections;
mod deadline;
#[cfg(feature = "server")]
pub mod dns;
mod endpoint;
mod frames;
mod framing;
#[cfg(any(fuzzing, all(test, not(madsim))))]
pub mod fuzz;
mod gathered;
mod grpc_status;
mod half_close;
mod heads;
mod huffman;
mod hyper_rt;
#[cfg(madsim)]
mod links;
mod meter;
mod observer;
mod peeked;
mod ping_limiter;
mod pings;
#[cfg(not(madsim))]
mod real;
mod refusals;
#[cfg(feature = "server")]
mod request_memory;
mod security;
#[cfg(madsim)]
mod send_buffer;
#[cfg(feature = "server")]
mod serve;
#[cfg(feature = "server")]
mod services;
#[cfg(madsim)]
mod simulated;
#[cfg(not(madsim))]
mod socket;
mod stepped_messages;
mod steps;
mod streams;
#[cfg(test)]
mod tests;
mod transport;
mod unread;
mod upgrade;
pub mod url;

pub use bodies::{RequestBody, ResponseBody};
#[cfg(feature = "server")]
pub use caller_address::{AddressError, check_address};
pub use calls::{CallMetrics, MethodKind, MethodMetrics};
pub use channel::{Channel, MISDIRECTED_KEY, NotSent};
pub use channel_options::{CLIENT_STREAM_WINDOW_BYTES, ChannelOptions};
pub use connections::ConnectionLimit;
pub use endpoint::{Endpoint, EndpointError};
pub use grpc_status::to_grpc_go_status;
pub use meter::Meter;
pub use observer::{CallObserver, EndedCall};
#[cfg(not(madsim))]
use real as net;
#[cfg(feature = "server")]
pub use request_memory::RequestMemory;
pub use security::Security;
#[cfg(feature = "server")]
pub use serve::{Disconnect, PortSignals, ServeOptions, serve};
#[cfg(feature = "server")]
pub use services::{GRPC_REFUSED, GrpcServices, Origin, Services};
#[cfg(madsim)]
use simulated as net;
pub use stepped_messages::SteppedMessages;
pub use steps::{Steps, WeakSteps};
pub use streams::EARLY_HEADERS_KEY;
pub use transport::CommonName;
pub use upgrade::{Upgrade, UpgradedStream};

#[cfg(madsim)]
pub use links::{
    OpenConnections, Side, packets_sent, reset_connections, set_cannot_dial, set_link_bandwidth,
    set_link_delay, set_link_held, set_link_refused, set_misdirected, set_send_buffers,
    swallow_link,
};
pub use net::{Listener, ignored_proxy_variable};
