//! Reports members whose release is too old to work together with this one.

use std::{sync::Arc, time::Duration};

use quorate_proto::insight::{ReportRequest, ReportResponse};
use quorate_replication::peers::{PeerClient, Peers, TOO_OLD_REMEDY};
use quorate_runtime::clock;
use tonic::{Code, Response, Status};

/// How the numbers of these releases begin.
const TOO_OLD: [&str; 3] = ["0.1.", "0.2.", "0.3."];

/// How often the members are asked, and how long each may take to answer.
const INTERVAL: Duration = Duration::from_secs(60);

/// Runs as long as the server.
pub(crate) async fn report_old_releases(peers: Arc<Peers>) {
    loop {
        let next = clock::now() + INTERVAL;
        let check = async |peer: PeerClient| {
            let mut rpc = peer.rpc();
            let answer = clock::timeout(INTERVAL, rpc.report(ReportRequest::default())).await;
            if let Some(release) = answer
                .ok()
                .and_then(|it| old_release(it.map(Response::into_inner)))
            {
                let peer = peer.describe(&release);
                tracing::warn!(code = "peer-too-old", peer, "{TOO_OLD_REMEDY}");
            }
        };
        futures_util::future::join_all(peers.others().into_iter().map(check)).await;
        clock::sleep_until(next).await;
    }
}

/// Returns the release of the member that has given this answer, if that release is too old.
fn old_release(answer: Result<ReportResponse, Status>) -> Option<String> {
    match answer {
        Ok(report) => {
            let release = report.details?.version;
            let is_too_old = TOO_OLD.iter().any(|it| release.starts_with(it));
            is_too_old.then(|| format!("release {release}"))
        }
        Err(status) => {
            (status.code() == Code::Unimplemented).then(|| "release 0.1.0 or earlier".to_owned())
        }
    }
}

#[cfg(test)]
mod tests {
    use quorate_proto::insight::Details;

    use super::*;

    #[test]
    fn only_releases_before_the_previous_one_are_too_old() {
        let report = |version: &str| {
            let version = version.to_owned();
            let details = Some(Details {
                version,
                ..Details::default()
            });
            Ok(ReportResponse {
                details,
                ..ReportResponse::default()
            })
        };
        for (answer, expected) in [
            (
                Err(Status::unimplemented("")),
                Some("release 0.1.0 or earlier"),
            ),
            (report("0.3.0"), Some("release 0.3.0")),
            (report("0.4.0"), None),
            (report("0.10.0"), None),
            (Err(Status::unavailable("it is down")), None),
        ] {
            assert_eq!(old_release(answer).as_deref(), expected);
        }
    }
}
