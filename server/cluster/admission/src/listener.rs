//! Finds out which program listens at a peer URL, by the page with the members. etcd has that page, too
//! (docs/etcd/server.md §7).

use std::{io, net::Ipv4Addr, time::Duration};

use bytes::Bytes;
use http::{Response, StatusCode, header};
use quorate_net::url::Url;
use quorate_proto::{peer::StandingRequest, refusal::Refusal};
use quorate_replication::peers::PeerClient;
use quorate_runtime::{clock, task};
use serde_json::Value;

use super::ANSWER_TIMEOUT;

/// A header by which the page of Quorate differs from that of etcd.
pub const QUORATE_HEADER: &str = "x-quorate";

/// What helps against a proxy that does not forward HTTP/2.
pub const PROXY_REMEDY: &str = "let the proxy forward TCP instead, which also works with etcd: in nginx, move `proxy_pass` \
                                into a `stream` block; in HAProxy, set `mode tcp`";

const PAGE: &str = "/members";

/// Limit on the size of the page, in bytes.
const PAGE_BYTES_MAX: usize = 1 << 20;

/// A member closes the connection like this if the caller's certificate is not valid for the caller's address.
const CLOSED_AFTER_HANDSHAKE: &str =
    "the server closes the connection after the TLS handshake; its log has the reason";

/// A member is silent like this while it looks up the names of the caller's address.
pub(super) const SILENT_AFTER_HANDSHAKE: &str =
    "the server completes the handshake, but does not answer; it may be waiting for a name server";

/// Debian gives the name of the machine this address in `/etc/hosts`.
const OWN_NAME_ON_DEBIAN: Ipv4Addr = Ipv4Addr::new(127, 0, 1, 1);

/// What listens at a peer URL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Listener {
    /// A member of Quorate, which answers calls.
    Quorate,
    /// A member of Quorate whose pages arrive, while calls do not. So a proxy forwards only HTTP/1.
    QuorateBehindProxy,
    /// A member of etcd.
    Etcd {
        /// Whether its cluster has data.
        has_data: bool,
        /// How an HTTP proxy in front of it has shown itself.
        proxy: Option<String>,
    },
    /// A server with which TLS fails, for this reason.
    FailingTls(String),
    /// Nothing, or no member. The text is the error.
    Unknown(String),
}

impl Listener {
    /// Asks the peer, and waits at most `limit` for each answer.
    pub async fn of(peer: &PeerClient, limit: Duration) -> Self {
        let page = match peer.page(PAGE, PAGE_BYTES_MAX, limit).await {
            Ok(page) => Ok(page),
            Err(error) => match peer.tls_error() {
                Some(reason) => return Self::FailingTls(reason),
                None if error.kind() == io::ErrorKind::NotConnected => {
                    return Self::Unknown(error.to_string());
                }
                None if error.kind() == io::ErrorKind::TimedOut && peer.uses_tls() => {
                    return Self::FailingTls(SILENT_AFTER_HANDSHAKE.to_owned());
                }
                None => Err(error),
            },
        };
        if let Ok(page) = &page
            && let Some(has_data) = etcd_has_data(page)
        {
            let proxy = sign_of_proxy(peer, page, limit).await;
            return Self::Etcd { has_data, proxy };
        }
        // A member of release 0.3 has no such page while it waits for a takeover.
        let mut rpc = peer.clone().dialed().await.takeover_rpc();
        match clock::timeout(limit, rpc.standing(StandingRequest {})).await {
            Ok(Ok(_)) => return Self::Quorate,
            Ok(Err(status)) if Refusal::of(&status).is_some() => return Self::Quorate,
            Ok(Err(_)) => {}
            Err(clock::Elapsed) => return Self::Unknown("no answer in time".to_owned()),
        }
        // The call has also failed if the member has stopped meanwhile.
        let is_still_there = async || {
            let again = peer.page(PAGE, PAGE_BYTES_MAX, limit).await;
            again.is_ok_and(|it| is_of_quorate(&it))
        };
        match page {
            Ok(page) if is_of_quorate(&page) && is_still_there().await => Self::QuorateBehindProxy,
            Ok(page) if is_error_of_proxy(page.status()) && !is_of_quorate(&page) => {
                Self::Unknown(format!(
                    "an HTTP proxy answers with {}; {PROXY_REMEDY}",
                    page.status()
                ))
            }
            Ok(page) => Self::Unknown(format!(
                "the answer ({}) is not a list of members",
                page.status()
            )),
            Err(_) if peer.uses_tls() => Self::FailingTls(CLOSED_AFTER_HANDSHAKE.to_owned()),
            Err(error) => Self::Unknown(error.to_string()),
        }
    }

    /// Whether a member has refused its own call to these URLs only because the call came from the loopback address.
    /// That says nothing about the calls from other machines.
    pub async fn refuses_only_loopback(&self, own_urls: &[String]) -> bool {
        if !matches!(self, Self::FailingTls(reason) if reason == CLOSED_AFTER_HANDSHAKE) {
            return false;
        }
        let urls: Vec<Url> = own_urls.iter().flat_map(|it| Url::parse(it)).collect();
        task::run_blocking(move || {
            let mut addresses = urls.iter().flat_map(Url::addresses).flatten();
            addresses.any(|it| it.ip() == OWN_NAME_ON_DEBIAN)
        })
        .await
    }

    /// Says why Quorate cannot call this member, now or after its switch from etcd.
    pub fn obstacle(&self) -> Option<String> {
        match self {
            Self::Quorate | Self::Etcd { proxy: None, .. } => None,
            Self::QuorateBehindProxy => Some(format!(
                "an HTTP proxy does not forward HTTP/2, which Quorate needs between its members; {PROXY_REMEDY}"
            )),
            Self::Etcd { proxy: Some(_), .. } => Some(format!(
                "etcd is behind an HTTP proxy, which may not forward the HTTP/2 of Quorate; {PROXY_REMEDY}"
            )),
            Self::FailingTls(error) | Self::Unknown(error) => Some(error.clone()),
        }
    }
}

/// Whether a peer runs etcd, and has data.
pub async fn runs_etcd_with_data(peer: &PeerClient) -> bool {
    let page = peer.page(PAGE, PAGE_BYTES_MAX, ANSWER_TIMEOUT).await;
    page.is_ok_and(|page| etcd_has_data(&page) == Some(true))
}

/// Proxies answer like this while the server behind them is stopped.
fn is_error_of_proxy(status: StatusCode) -> bool {
    matches!(
        status,
        StatusCode::BAD_GATEWAY | StatusCode::SERVICE_UNAVAILABLE | StatusCode::GATEWAY_TIMEOUT
    )
}

fn is_of_quorate(page: &Response<Bytes>) -> bool {
    page.headers().contains_key(QUORATE_HEADER)
}

/// Returns `None` if this is not the page of etcd.
fn etcd_has_data(page: &Response<Bytes>) -> Option<bool> {
    has_data(page.body()).filter(|_| page.status().is_success() && !is_of_quorate(page))
}

/// etcd's peer port names no server, and serves its pages only with HTTP/1.
async fn sign_of_proxy(
    peer: &PeerClient,
    page: &Response<Bytes>,
    limit: Duration,
) -> Option<String> {
    for name in [header::SERVER, header::VIA] {
        if let Some(value) = page.headers().get(&name) {
            return Some(format!("the answer has the header {name}: {value:?}"));
        }
    }
    let has_page = clock::timeout(limit, peer.has_page_over_http2(PAGE)).await;
    let sign = "the URL answers with HTTP/2, which etcd's peer port does not speak";
    has_page.unwrap_or(false).then(|| sign.to_owned())
}

/// As in etcd, a cluster has data as soon as a member has published its client URLs.
fn has_data(page: &[u8]) -> Option<bool> {
    let members: Vec<Value> = serde_json::from_slice(page).ok()?;
    let has_started = |member: &Value| member["clientURLs"][0].is_string();
    let is_list = members.iter().all(|member| member["id"].is_u64());
    is_list.then(|| members.iter().any(has_started))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_list_with_a_started_member_means_data() {
        for (page, expected) in [
            (
                r#"[{"id":1},{"id":2,"clientURLs":["http://a:1"]}]"#,
                Some(true),
            ),
            (r#"[{"id":1,"clientURLs":[]}]"#, Some(false)),
            (r#"[{"id":"a"}]"#, None),
            ("[1]", None),
            ("<html>", None),
        ] {
            assert_eq!(has_data(page.as_bytes()), expected, "{page}");
        }
    }
}
