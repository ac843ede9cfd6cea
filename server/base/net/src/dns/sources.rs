//! Where records come from: a name server, or the hosts file.
//!
//! hickory's complete `Resolver` is not used, because it differs from Go's: it answers `localhost` for every address
//! in 127.0.0.0/8 without asking, and a dead name server uses up the time limit of the next one.

use std::{io, net::SocketAddr, sync::Arc, time::Duration};

use hickory_proto::{
    op::{DnsRequestOptions, Query},
    rr::Record,
};
use hickory_resolver::{
    Hosts, NameServerPool, PoolContext, TlsConfig,
    config::{NameServerConfig, ResolverOpts},
    net::{
        NetError,
        runtime::TokioRuntimeProvider,
        xfer::{DnsHandle as _, FirstAnswer as _},
    },
};

/// Asks one name server, over TCP if the answer does not fit into a datagram. Returns no records if the name does not
/// exist.
pub(super) async fn name_server(
    server: SocketAddr,
    query: Query,
    timeout: Duration,
) -> io::Result<Vec<Record>> {
    let mut config = NameServerConfig::udp_and_tcp(server.ip());
    for connection in &mut config.connections {
        connection.port = server.port();
    }
    let mut options = ResolverOpts::default();
    options.timeout = timeout;
    let context = PoolContext::new(options, TlsConfig::new().map_err(io::Error::other)?);
    let pool =
        NameServerPool::from_config([config], Arc::new(context), TokioRuntimeProvider::default());
    let answers = pool.lookup(query, DnsRequestOptions::default());
    match answers.first_answer().await {
        Ok(answer) => Ok(answer.into_message().answers),
        Err(error) if error.is_no_records_found() => Ok(Vec::new()),
        Err(NetError::Timeout) => Err(io::ErrorKind::TimedOut.into()),
        Err(NetError::Dns(_)) => Err(io::Error::other("server misbehaving")),
        Err(error) => Err(io::Error::other(error)),
    }
}

/// Returns the records that `/etc/hosts` has for a query. As in Go, an unreadable file has none.
pub(super) fn hosts_file(query: &Query) -> Vec<Record> {
    let hosts = Hosts::from_system().unwrap_or_default();
    let found = hosts.lookup_static_host(query);
    found.map(|it| it.answers().to_vec()).unwrap_or_default()
}
