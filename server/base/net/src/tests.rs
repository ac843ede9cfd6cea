//! End-to-end tests of the network layer. Each scenario runs over loopback in the normal build, and
//! between two simulated nodes in the simulated one.

#[cfg(madsim)]
mod faults;
mod scenarios;
mod service;

use std::{future::Future, io, net::SocketAddr, sync::Arc, time::Duration};

use http::uri::Authority;
use quorate_runtime::{
    Signal, clock,
    task::{JoinHandle, Workers, spawn},
};
use quorate_waiting::{Observed as _, eventually};

use super::{endpoint::Address, *};
use service::Probe;

/// Time limit for a scenario.
const SCENARIO_TIMEOUT: Duration = Duration::from_secs(60);

/// The server's grace period: much longer than the slow call takes.
const GRACE: Duration = Duration::from_secs(3);

/// A running server.
struct Fixture {
    addr: SocketAddr,
    probe: Probe,
    stop: Signal,
    served: JoinHandle<()>,
}

impl Fixture {
    /// Serves the test service at `addr`.
    async fn start(addr: SocketAddr) -> Self {
        let phases = PortSignals::default();
        phases.ready.raise();
        Self::listen(addr, phases).await
    }

    /// The same, but calls are served only when the port is ready.
    async fn listen(addr: SocketAddr, phases: PortSignals) -> Self {
        let listener = Listener::bind(addr).await.expect("a free port");
        let addr = listener.local_addr().tcp().expect("not a Unix socket");
        let (probe, stop) = (Probe::default(), phases.stop.clone());
        let workers = Workers::start(std::num::NonZeroUsize::MIN).expect("a worker");
        let options = ServeOptions {
            grace: GRACE,
            ..Default::default()
        };
        let served = spawn(serve(
            listener,
            Arc::new(service::services(&probe)),
            workers,
            phases,
            options,
        ));
        Self {
            addr,
            probe,
            stop,
            served,
        }
    }

    fn channel(&self) -> Channel {
        channel(self.addr)
    }
}

fn channel(addr: SocketAddr) -> Channel {
    Channel::new(authority(addr), ChannelOptions::default())
}

/// Opens a connection without HTTP.
async fn connect(addr: SocketAddr) -> io::Result<net::Stream> {
    net::connect(&Address::Host(authority(addr)), None, GRACE).await
}

fn authority(addr: SocketAddr) -> Authority {
    let authority = addr.to_string().parse();
    authority.expect("an address is an authority")
}

/// Waits until the server has `count` calls or streams that have not ended.
async fn until_live(probe: &Probe, count: usize) {
    let what = format!("{count} calls are live");
    eventually(&what, SCENARIO_TIMEOUT, async || {
        probe.live().equal_to(count)
    })
    .await;
}

#[cfg(not(madsim))]
fn run<F: Future<Output = ()> + Send + 'static>(scenario: impl FnOnce(Fixture) -> F) {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    runtime.expect("a runtime").block_on(async {
        let fixture = Fixture::start(SocketAddr::from(([127, 0, 0, 1], 0))).await;
        clock::timeout(SCENARIO_TIMEOUT, scenario(fixture))
            .await
            .expect("in time");
    });
}

#[cfg(madsim)]
fn run<F: Future<Output = ()> + Send + 'static>(scenario: impl FnOnce(Fixture) -> F) {
    use madsim::runtime::{Handle, Runtime};

    clock::reset_clocks();
    let addr = SocketAddr::from(([10, 0, 0, 1], 2379));
    Runtime::with_seed_and_config(1, Default::default()).block_on(async move {
        let handle = Handle::current();
        let server = handle.create_node().name("server").ip(addr.ip()).build();
        let client = handle
            .create_node()
            .name("client")
            .ip([10, 0, 0, 2].into())
            .build();
        let fixture = server
            .spawn(Fixture::start(addr))
            .await
            .expect("the server starts");
        let scenario = clock::timeout(SCENARIO_TIMEOUT, client.spawn(scenario(fixture)));
        scenario.await.expect("in time").expect("no panic");
    });
}

macro_rules! scenarios {
    ($($name:ident),* $(,)?) => {
        $(
            #[test]
            fn $name() {
                run(scenarios::$name);
            }
        )*
    };
}

scenarios! {
    unary_calls_return_responses_and_errors,
    accepts_messages_of_several_mebibytes,
    reads_a_server_stream_to_its_end,
    flow_control_limits_the_server_if_the_client_reads_slowly,
    responses_continue_after_the_request_stream_has_ended,
    a_deadline_ends_the_call_on_both_ends,
    dropping_a_call_cancels_its_handler,
    serves_http_and_grpc_on_the_same_port,
    a_refused_dial_returns_unavailable_and_is_delayed,
    a_stopped_server_finishes_calls_and_accepts_no_new_ones,
    a_stopped_server_closes_streams_after_the_grace_period,
    many_calls_can_be_canceled_at_once,
    accepts_calls_with_large_metadata,
}

// These start a second server on the node of the first. In a simulation, `faults.rs` restarts the node
// instead.
#[cfg(not(madsim))]
scenarios! {
    a_channel_reconnects_to_a_restarted_server,
    a_port_that_stops_before_it_is_ready_says_that_no_call_was_handled,
}
