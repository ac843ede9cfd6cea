//! The sockets of a name server. The simulator has only TCP.

use std::{
    io,
    net::{IpAddr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use quorate_runtime::{clock, task};
use tokio::sync::Semaphore;

use super::stream;
use crate::{ConnectionLimit, Listener, net::Accepted, serve::ACCEPT_RETRY_PAUSE};

/// Maximum number of open connections of a port. Further clients wait.
const CONNECTIONS_MAX: usize = 256;

/// Time in which a client must send its next query and receive the response.
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);

/// Answers queries. `asked` is the address to which one was sent. `None` drops it.
pub trait Responder: Send + Sync + 'static {
    /// Answers a query that has arrived over UDP.
    fn respond_to_datagram(&self, query: &[u8], asked: IpAddr) -> Option<Vec<u8>>;

    /// Answers a query that has arrived over TCP.
    fn respond_to_stream(&self, query: &[u8], asked: IpAddr) -> Option<Vec<u8>>;
}

/// An address that is bound for UDP and TCP.
pub struct Port {
    addr: SocketAddr,
    listener: Listener,
    #[cfg(not(madsim))]
    datagrams: super::datagrams::Datagrams,
}

impl Port {
    /// Binds both sockets; port 0 selects a free port.
    ///
    /// # Errors
    /// See [`Listener::bind`].
    pub async fn bind(addr: SocketAddr) -> io::Result<Self> {
        let listener = Listener::bind(addr).await?;
        let addr = listener.local_addr().tcp().unwrap_or(addr);
        Ok(Self {
            addr,
            listener,
            #[cfg(not(madsim))]
            datagrams: super::datagrams::Datagrams::bind(addr)?,
        })
    }

    /// The bound address.
    pub fn local_addr(&self) -> SocketAddr {
        self.addr
    }

    /// Answers queries on the current thread until the future is dropped. Connections also count towards
    /// `limit`.
    pub async fn serve(self, responder: Arc<dyn Responder>, limit: ConnectionLimit) {
        let serving = accept(self.listener, &responder, limit);
        #[cfg(not(madsim))]
        let serving = futures_util::future::join(serving, self.datagrams.serve(&*responder));
        serving.await;
    }
}

async fn accept(listener: Listener, responder: &Arc<dyn Responder>, limit: ConnectionLimit) {
    let places = Arc::new(Semaphore::new(CONNECTIONS_MAX));
    loop {
        let place = (places.clone().acquire_owned().await, limit.place().await);
        match listener.accept().await {
            Ok(accepted) => {
                let responder = responder.clone();
                task::spawn_for_request(async move {
                    converse(accepted, &*responder).await;
                    drop(place);
                });
            }
            Err(error) => {
                tracing::warn!(
                    code = "accept-failed",
                    %error,
                    "cannot accept a DNS connection; retrying"
                );
                clock::sleep(ACCEPT_RETRY_PAUSE).await;
            }
        }
    }
}

/// Answers the queries of a connection until it fails, is idle, or sends something else.
async fn converse(accepted: Accepted, responder: &dyn Responder) -> Option<()> {
    let asked = accepted.local()?.ip().to_canonical();
    let mut connection = accepted.into_stream().ok()?;
    loop {
        let exchange = async {
            let query = stream::read(&mut connection).await.ok()?;
            stream::write(
                &mut connection,
                &responder.respond_to_stream(&query, asked)?,
            )
            .await
            .ok()
        };
        clock::timeout(IDLE_TIMEOUT, exchange).await.ok()??;
        // A client that sends many queries at once must not delay the others.
        tokio::task::yield_now().await;
    }
}
