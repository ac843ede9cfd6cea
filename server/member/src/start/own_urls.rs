//! Compares the peer URLs in the flags with those that the cluster has for this member. `copies.rs` in
//! [`quorate_admission`] has the reasons.

use std::{pin::pin, sync::Arc, time::Duration};

use quorate_admission::{Admission, AdmissionError};
use quorate_config::Config;
use quorate_core::members::Members;
use quorate_net::url::Url;
use quorate_probe::probe;
use quorate_runtime::clock;

use super::serving::Gates;
use crate::http::Activity;

/// A member that no call has reached says so after this time.
const WARNING_DELAY: Duration = Duration::from_secs(3);

const UNLISTED: &str = "this member has not joined the cluster yet: its data ends before it was added, and no call has \
                        reached it; start the other members, and check its peer URL with `etcdctl member list`";

/// Lets the member announce its address if the URLs agree. If they differ, or its data has none for it yet, waits until
/// it is known to be no copy.
pub(super) async fn check(
    config: &Config,
    members: &Members,
    admission: &Admission,
    gates: &mut Gates,
) -> Result<(), AdmissionError> {
    let id = admission.member_id();
    let stored = match members.get(id.get()) {
        Some(own) => &own.peer_urls[..],
        None if members.is_removed(id.get()) => &[],
        None => {
            probe!(StartsUnlisted);
            let warn = || {
                tracing::warn!(code = "not-joined", "{UNLISTED}");
                UNLISTED.to_owned()
            };
            // No majority needs this member yet, so it can wait even if it has moved.
            wait(admission, false, gates, warn).await?;
            admission.announce(config.peer_address);
            return Ok(());
        }
    };
    let is_configured = |url: Url| {
        config
            .initial
            .advertised()
            .iter()
            .any(|it| it.is_equivalent(&url))
    };
    if stored.is_empty()
        || stored
            .iter()
            .flat_map(|it| Url::parse(it))
            .any(is_configured)
    {
        admission.announce(config.peer_address);
        return Ok(());
    }
    // Single members often move without an update. In a StatefulSet they do not, and a copy would share the backups.
    if members.len() == 1 && config.generation.is_none() {
        return Ok(());
    }
    // These flags are for members whose URLs never change.
    let may_have_moved = config.peer_address.is_none() && !config.auto_joins;
    let warn = || {
        // An update to the URL of a copy would take the original out of the majority.
        let remedy = match may_have_moved {
            true => "the original still answers at that URL; to move the member, stop the original, and copy its directory again".to_owned(),
            false => format!(
                "if it has moved, run `etcdctl member update {id:x} --peer-urls=URL` while a majority runs without it"
            ),
        };
        let reason = format!(
            "this member may be a copy: its cluster knows it at {}, which is not in --initial-advertise-peer-urls, and no \
             call has reached it; {remedy}; to use a copy as a separate cluster, give it another --backup-to, and restore \
             it with `quorate export` and `quorate restore`, or as the survivor of a new generation",
            stored.join(",")
        );
        tracing::warn!(code = "possible-copy", "{reason}");
        reason
    };
    wait(admission, may_have_moved, gates, warn).await
}

/// Waits for a call. If that takes long, `warn` logs the reason, and returns it for the health pages.
async fn wait(
    admission: &Admission,
    may_have_moved: bool,
    gates: &mut Gates,
    warn: impl FnOnce() -> String,
) -> Result<(), AdmissionError> {
    let mut reached = pin!(admission.wait_until_reached(may_have_moved));
    if let Ok(ended) = clock::timeout(WARNING_DELAY, &mut reached).await {
        return ended;
    }
    let activity = Arc::new(Activity::default());
    activity.set(&warn());
    gates.serve_pages(&activity);
    reached.await
}
