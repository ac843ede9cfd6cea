//! Replaces damaged and missing values by those of other members.

use std::{sync::Arc, time::Duration};

use futures_util::{StreamExt as _, stream::FuturesUnordered};
use quorate_core::values::Reference;
use quorate_runtime::clock;
use quorate_storage::Values;

use super::{accept, next_batch, request};
use crate::peers::{PeerClient, Peers};

/// How long other members have for their answers.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);

/// The time for an answer grows with its size, by a second for this many bytes.
const SLOWEST_BYTES_PER_S: u64 = 1 << 20;

/// Pause before values are requested again that no member has sent.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// Runs as long as the server.
pub(crate) async fn run(values: Values, peers: Arc<Peers>) {
    loop {
        values.until_damaged().await;
        let before = values.metrics().repaired.get();
        let mut damaged = values.damaged().peekable();
        while let Some(batch) = next_batch(&mut damaged) {
            repair(&values, &peers, &batch).await;
        }
        let count = values.metrics().repaired.get() - before;
        if count > 0 {
            tracing::info!(count, "damaged values repaired");
        }
        if values.damaged().next().is_some() {
            clock::sleep(RETRY_INTERVAL).await;
        }
    }
}

/// Asks all other members at once, because readers wait and some members may not answer.
async fn repair(values: &Values, peers: &Peers, batch: &[Reference]) {
    let ask = |peer: PeerClient| async move { peer.rpc().values(request(batch)).await };
    let mut answers: FuturesUnordered<_> = peers.others().into_iter().map(ask).collect();
    let collect = async {
        while batch.iter().any(|it| values.is_damaged(*it))
            && let Some(answer) = answers.next().await
        {
            if let Ok(answer) = answer {
                accept(values, batch, answer.into_inner());
            }
        }
    };
    let seconds = batch.iter().map(|it| u64::from(it.bytes)).sum::<u64>() / SLOWEST_BYTES_PER_S;
    let _ = clock::timeout(ANSWER_TIMEOUT + Duration::from_secs(seconds), collect).await;
    for &reference in batch {
        if values.is_damaged(reference) {
            values.retry(reference).await;
        }
    }
}
