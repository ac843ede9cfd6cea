//! Connections that continue with another protocol than HTTP, such as WebSocket.

use std::future::Future;

use http::Request;
use hyper::upgrade::{OnUpgrade, Upgraded};
use hyper_util::rt::TokioIo;
use quorate_runtime::{Signal, Switch, task, turns};
use tracing::debug;

use super::connections::Open;

/// The connection after the change of protocols.
pub type UpgradedStream = TokioIo<Upgraded>;

/// Allows a page to take over the connection of a request. Requests with the header `Upgrade` have
/// it as an extension.
#[derive(Clone, Debug)]
pub struct Upgrade {
    switched: OnUpgrade,
    cut: Signal,
    away: Switch,
    open: Open,
}

impl Upgrade {
    /// Adds the extension if the client asks for another protocol.
    pub(super) fn offer<B>(request: &mut Request<B>, cut: &Signal, away: &Switch, open: &Open) {
        if let Some(switched) = request.extensions_mut().remove::<OnUpgrade>() {
            request.extensions_mut().insert(Self {
                switched,
                cut: cut.clone(),
                away: away.clone(),
                open: open.clone(),
            });
        }
    }

    /// Runs `session` when the response with status 101 has been sent. Like other connections, it is
    /// closed at the end of the grace period, and when the port sends its clients away.
    pub fn spawn<F>(self, session: impl FnOnce(UpgradedStream) -> F + Send + 'static)
    where
        F: Future<Output = ()> + Send,
    {
        task::spawn_for_request(turns::inherit(async move {
            let Self {
                switched,
                cut,
                away,
                open,
            } = self;
            let session = async {
                match switched.await {
                    Ok(stream) => session(TokioIo::new(stream)).await,
                    Err(error) => debug!(%error, "the connection has ended before its upgrade"),
                }
            };
            tokio::select! {
                biased;
                () = away.until(true) => {}
                _ = cut.unless_raised(open.close.unless_raised(session)) => {}
            }
            drop(open);
        }));
    }
}
