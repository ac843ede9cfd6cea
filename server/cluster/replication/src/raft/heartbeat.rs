//! Heartbeats of a leader.
//!
//! openraft uses its heartbeat interval as the time limit for answers, too. On links between continents,
//! a round trip takes longer than the default `--heartbeat-interval`, and etcd works there. Therefore,
//! openraft's own heartbeats are disabled, and [`send`] sends them. openraft's interval is set to
//! 0.4 election timeouts, and serves only as the time limit (see [`config`](super::config)).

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
