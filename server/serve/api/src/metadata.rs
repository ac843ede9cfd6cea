//! Handles the metadata that a client sends with a request.

use std::{future::Future, pin::Pin, sync::Arc};

use quorate_node::{Node, NodeError};
use quorate_runtime::clock;
use tonic::{Code, Request, metadata::MetadataMap};

use super::{caller::Caller, context::Context, errors::ApiError};

/// The release of a Go client, such as `3.7`.
const VERSION_KEY: &str = "client-api-version";

/// Number of election timeouts without a leader after which a stream that requires one ends.
const LEADERLESS_PERIODS_MAX: u32 = 3;

/// Checks the metadata of a call, in etcd's order, and returns the caller.
///
/// # Errors
/// This member is a learner that does not serve, `client-api-version` is not UTF-8, or the caller requires
/// a leader and there is none.
pub(super) fn check<T>(context: &Context, request: &Request<T>) -> Result<Caller, ApiError> {
    if context.node.refuses_clients() {
        return Err(ApiError::NotSupportedForLearner(changed_code(
            request.metadata(),
        )));
    }
    check_at_learner(context, request)
}

/// Like [`check`], for the few calls that learners answer (docs/etcd/api.md §1).
pub(super) fn check_at_learner<T>(
    context: &Context,
    request: &Request<T>,
) -> Result<Caller, ApiError> {
    check_values(request.metadata(), || counts_as_led(&context.node))?;
    Ok(Caller::of(request))
}

/// A leader that has stopped or crashed still counts for one election timeout, as a crashed leader does in etcd. Its
/// successor is usually elected within milliseconds, so calls wait for the successor instead of failing. That matters most
/// for streams, because Go's client gives up a stream that is refused.
fn counts_as_led(node: &Node) -> bool {
    let condition = node.condition();
    (condition.has_leader() || node.has_just_had_leader()) && !condition.cannot_follow()
}

/// Returns the code for the errors whose code changed in etcd 3.6. A Go client recognizes them only with
/// the code of its own release. Other clients get the earlier one, after which they try again.
pub(super) fn changed_code(metadata: &MetadataMap) -> Code {
    let release = || -> Option<(u32, u32)> {
        let mut numbers = metadata.get(VERSION_KEY)?.to_str().ok()?.split('.');
        Some((numbers.next()?.parse().ok()?, numbers.next()?.parse().ok()?))
    };
    match release() >= Some((3, 6)) {
        true => Code::FailedPrecondition,
        false => Code::Unavailable,
    }
}

fn check_values(metadata: &MetadataMap, has_leader: impl FnOnce() -> bool) -> Result<(), ApiError> {
    let version = metadata.get(VERSION_KEY);
    if version.is_some_and(|version| std::str::from_utf8(version.as_bytes()).is_err()) {
        return Err(ApiError::InvalidClientApiVersion);
    }
    if requires_leader(metadata) && !has_leader() {
        return Err(NodeError::NoLeader.into());
    }
    Ok(())
}

/// Completes when a stream must end, with the reason.
pub(super) type StreamEnd = Pin<Box<dyn Future<Output = NodeError> + Send>>;

/// Returns the end of a stream that was opened with this metadata. The stream ends when the server
/// stops and, if the caller requires a leader, when there has been none for too long.
pub(super) fn stream_end(context: &Context, metadata: &MetadataMap) -> StreamEnd {
    let (node, stop) = (Arc::clone(&context.node), context.stop.clone());
    let requires_leader = requires_leader(metadata);
    Box::pin(async move {
        let leader_lost = async {
            if !requires_leader {
                return std::future::pending().await;
            }
            leader_lost(&node).await;
        };
        tokio::select! {
            biased;
            () = stop.raised() => NodeError::Stopped,
            () = leader_lost => NodeError::NoLeader,
        }
    })
}

/// Returns whether the caller wants an error from a member without a leader.
fn requires_leader(metadata: &MetadataMap) -> bool {
    metadata
        .get("hasleader")
        .is_some_and(|value| value.as_bytes() == b"true")
}

/// Completes when the node has had no leader for [`LEADERLESS_PERIODS_MAX`] election timeouts, or cannot follow it.
pub async fn leader_lost(node: &Node) {
    let period = node.election_timeout();
    let mut leaderless_periods = 0;
    while leaderless_periods < LEADERLESS_PERIODS_MAX {
        clock::sleep(period).await;
        match node.condition() {
            it if it.cannot_follow() => return,
            it if it.has_leader() => leaderless_periods = 0,
            _ => leaderless_periods += 1,
        }
    }
}

#[cfg(test)]
mod tests {
    use http::{HeaderMap, HeaderValue};

    use super::*;

    #[test]
    fn the_changed_code_is_that_of_the_release_of_the_client() {
        assert_eq!(changed_code(&MetadataMap::new()), Code::Unavailable);
        for (versions, code) in [
            (["3.5", "3.4.23", "unknown"], Code::Unavailable),
            (["3.6", "3.10", "4.0"], Code::FailedPrecondition),
        ] {
            for version in versions {
                let mut metadata = MetadataMap::new();
                metadata.insert(VERSION_KEY, version.parse().unwrap());
                assert_eq!(changed_code(&metadata), code, "{version}");
            }
        }
    }

    fn metadata(key: &'static str, value: &[u8]) -> MetadataMap {
        let mut headers = HeaderMap::new();
        headers.insert(key, HeaderValue::from_bytes(value).expect("a header value"));
        MetadataMap::from_headers(headers)
    }

    #[test]
    fn a_required_leader_must_exist() {
        let required = metadata("hasleader", b"true");
        assert_eq!(
            check_values(&required, || false),
            Err(NodeError::NoLeader.into())
        );
        assert_eq!(check_values(&required, || true), Ok(()));
        assert_eq!(check_values(&metadata("hasleader", b"1"), || false), Ok(()));
        assert_eq!(check_values(&MetadataMap::new(), || false), Ok(()));
    }

    #[test]
    fn the_client_version_must_be_utf_8() {
        assert_eq!(
            check_values(&metadata("client-api-version", b"3.7"), || false),
            Ok(())
        );
        assert_eq!(
            check_values(&metadata("client-api-version", "ü".as_bytes()), || false),
            Ok(())
        );
        let garbage = metadata("client-api-version", b"\xff\xfe");
        assert_eq!(
            check_values(&garbage, || false),
            Err(ApiError::InvalidClientApiVersion)
        );
    }
}
