//! Heartbeats of a leader.
//!
//! openraft waits for the answer to a heartbeat only until the next one is due. If a round trip
//! takes longer than that, no heartbeat ever counts: an idle leader can confirm no reads, and
//! appears to have lost its majority. This happens on links between continents with the default
//! `--heartbeat-interval`, where etcd works. Therefore, openraft's own heartbeats are disabled, and
//! [`send`] sends them. openraft's interval only serves as the timeout for answers; it is 0.4
//! election timeouts (see [`config`](super::config)).

use std::time::Duration;

use quorate_runtime::clock;

use super::consensus::Consensus;

/// Sends a heartbeat at each interval while this member leads, until Raft stops.
pub(super) async fn send(consensus: Consensus, interval: Duration) {
    while !consensus.leaders.is_stopped() {
        clock::sleep(interval).await;
        if consensus.leading_term().is_some() {
            let _ = consensus.raft.trigger().heartbeat().await;
            consensus.end_impossible_transfer().await;
        }
    }
}
