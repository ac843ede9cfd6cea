//! Asks a peer port for its page with the members, which etcd has, too (docs/etcd/server.md §7).

use std::io;

use quorate_replication::peers::PeerClient;
use quorate_runtime::clock;
use serde_json::Value;

use super::ANSWER_TIMEOUT;

/// A header by which the page of Quorate differs from that of etcd.
pub const QUORATE_HEADER: &str = "x-quorate";

/// Limit on the size of the page, in bytes.
const PAGE_BYTES_MAX: usize = 1 << 20;

/// Returns whether a peer runs etcd, and has data.
///
/// # Errors
/// The peer cannot be reached in time, or has no list of members.
pub async fn runs_etcd_with_data(peer: &PeerClient) -> io::Result<bool> {
    let page = clock::timeout(ANSWER_TIMEOUT, peer.page("/members", PAGE_BYTES_MAX)).await;
    let page = page.map_err(|clock::Elapsed| io::ErrorKind::TimedOut)??;
    let has_data = has_data(page.body());
    let has_data =
        has_data.ok_or_else(|| io::Error::other("the answer is not a list of members"))?;
    Ok(has_data && !page.headers().contains_key(QUORATE_HEADER))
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
