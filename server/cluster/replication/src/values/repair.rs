//! Replaces damaged and missing values by those of other members.

use std::{sync::Arc, time::Duration};

use futures_util::{StreamExt as _, stream::FuturesUnordered};
use quorate_core::values::Reference;
use quorate_runtime::clock;
use quorate_storage::Values;

use super::{accept, next_batch, request};
use crate::peers::{PeerClient, Peers};

/// How long another member may send nothing of its answer.
const SILENCE_MAX: Duration = Duration::from_secs(1);

/// It first reads the values, for which it gets another second for this many bytes.
const SLOWEST_BYTES_PER_S: u64 = 1 << 20;

/// Pause before values are requested again that no member has sent.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// How often a repair that waits for the disk checks whether it may go on.
const ROOM_POLL: Duration = Duration::from_millis(20);

/// Number of values that a message names.
const NAMED_MAX: usize = 5;

/// Runs as long as the server.
pub(crate) async fn run(values: Values, peers: Arc<Peers>) {
    let mut reported = Vec::new();
    loop {
        values.until_damaged().await;
        repair_all(&values, &peers).await;
        report_lost(&values, &mut reported);
        if values.damaged().next().is_some() {
            let _ = clock::timeout(RETRY_INTERVAL, values.until_wanted()).await;
        }
    }
}

/// Asks for each damaged value once. Those that a reader waits for come first.
async fn repair_all(values: &Values, peers: &Peers) {
    let mut damaged = values.damaged().peekable();
    loop {
        let mut wanted = values.take_wanted().into_iter().peekable();
        while let Some(batch) = next_batch(&mut wanted) {
            repair(values, peers, &batch).await;
        }
        if !values.has_room_for_repairs() {
            clock::sleep(ROOM_POLL).await;
        } else if let Some(batch) = next_batch(&mut damaged) {
            repair(values, peers, &batch).await;
        } else {
            return;
        }
    }
}

/// Names the first values whose repair keeps failing, unless they are those of the last message.
fn report_lost(values: &Values, reported: &mut Vec<String>) {
    let first = values.damaged().take(NAMED_MAX);
    let lasting = first
        .map(|it| values.unreadable(it))
        .filter(|it| it.is_lasting);
    let named: Vec<String> = lasting.map(|it| it.name()).collect();
    if named.iter().any(|it| !reported.contains(it)) {
        tracing::error!(
            code = "values-not-repaired",
            count = values.usage().damaged,
            first = named.join(", "),
            "no member has sent these damaged values; start the members that are down; if none has the \
             values, overwrite or delete their keys, and then compact at the current revision"
        );
    }
    *reported = named;
}

/// Asks all other members at once, because readers wait and some members may not answer.
async fn repair(values: &Values, peers: &Peers, batch: &[Reference]) {
    let seconds = batch.iter().map(|it| u64::from(it.bytes)).sum::<u64>() / SLOWEST_BYTES_PER_S;
    let silence_max = SILENCE_MAX + Duration::from_secs(seconds);
    let ask = |peer: PeerClient| async move {
        let mut rpc = peer.transfer_rpc();
        peer.meter()
            .while_flowing(silence_max, rpc.values(request(batch)))
            .await
    };
    let mut answers: FuturesUnordered<_> = peers.others().into_iter().map(ask).collect();
    while batch.iter().any(|it| values.is_damaged(*it))
        && let Some(answer) = answers.next().await
    {
        if let Ok(Ok(answer)) = answer {
            accept(values, batch, answer.into_inner());
        }
    }
    drop(answers);
    for &reference in batch {
        if values.is_damaged(reference) {
            values.retry(reference).await;
        }
    }
}
