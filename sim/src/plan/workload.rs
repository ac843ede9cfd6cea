//! The workload of the clients.

use serde::{Deserialize, Serialize};

use super::{Bursts, Span, Stream};

/// Default for plans without this field: more than a run needs.
fn window_bytes() -> u32 {
    2 << 20
}

/// The workload of the clients.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Workload {
    /// Number of clients that read and write, each with one operation at a time.
    pub clients: u64,
    /// Number of keys that they share.
    pub keys: u64,
    /// How often, in percent, an operation uses the first tenth of the keys.
    pub hot_percent: u64,
    /// Length of a value with padding, in bytes. Every put has a unique value.
    pub value_bytes: Span,
    /// Pause of a client between two operations, in microseconds.
    pub think_us: Span,
    /// Request timeout of a client, in milliseconds.
    pub timeout_ms: u64,
    /// Flow-control window of a stream, in bytes: how much a member can send before the client has
    /// read any of it. The rest of a slow watcher's events waits in the member.
    #[serde(default = "window_bytes")]
    pub window_bytes: u32,
    /// How often, in percent, a client switches to another member for its next operation.
    pub switch_percent: u64,
    /// How often, in percent, a client repeats a request with an unknown outcome, as a separate
    /// operation.
    #[serde(default)]
    pub retry_percent: u64,
    /// How often, in percent, a client stays with a member after a failed request.
    #[serde(default)]
    pub stay_percent: u64,
    /// Maximum backoff of a client after repeated refusals, in milliseconds. If it is set, clients
    /// also skip machines that were never started.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backoff_ms: Option<u64>,
    /// Number of clients that watch keys, and resume broken watches.
    pub watchers: u64,
    /// Maximum number of watches that such a client has on its stream. If this is set, the client also
    /// creates and cancels watches while the stream is open, and asks for progress notifications.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub watches_per_stream: Option<u64>,
    /// How often, in percent, a watcher is slow to read its events.
    pub slow_watch_percent: u64,
    /// Number of clients that hold one lease after another, with keys attached.
    pub lease_holders: u64,
    /// Time to live of the leases, in seconds. Members raise it to their minimum.
    pub lease_ttl_s: Span,
    /// How often, in percent, a holder abandons its lease instead of keeping it alive.
    pub lease_abandon_percent: u64,
    /// How often, in percent, a holder revokes its lease instead of keeping it alive.
    pub lease_revoke_percent: u64,
    /// Number of clients that contend for locks and elections, with leases of the same time to
    /// live.
    #[serde(default)]
    pub contenders: u64,
    /// Another client, whose commands are as large as the largest ones of users.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub large: Option<Large>,
    /// Pause in milliseconds between two requests of another client, which makes much work for the
    /// members with few requests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub greedy_gap_ms: Option<Span>,
    /// When the clients work. Without it, they never rest.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bursts: Option<Bursts>,
    /// Relative frequency of each operation.
    pub weights: Weights,
}

/// A client that sends commands of several megabytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Large {
    /// Length of a value, in bytes.
    pub value_bytes: Span,
    /// Pause between two commands, in milliseconds.
    pub gap_ms: Span,
}

/// Relative frequency of each operation. 0 means never.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Weights {
    /// Put one key.
    pub put: u64,
    /// Delete one key.
    pub delete: u64,
    /// Delete a few neighbouring keys.
    pub delete_range: u64,
    /// Read a key, then replace it if it is unchanged.
    pub compare_and_swap: u64,
    /// A transaction with several writes and reads.
    pub txn: u64,
    /// Read one key.
    pub get: u64,
    /// Read a few neighbouring keys, with or without a limit.
    pub range: u64,
    /// Read the member's own state (serializable read).
    pub serializable: u64,
    /// Read at an earlier revision.
    pub historical: u64,
    /// Read a few neighbouring keys in parts (`RangeStream`).
    #[serde(default)]
    pub streamed: u64,
}

impl Weights {
    /// Returns the weights in the order of the fields.
    pub fn as_array(&self) -> [u64; 10] {
        [
            self.put,
            self.delete,
            self.delete_range,
            self.compare_and_swap,
            self.txn,
            self.get,
            self.range,
            self.serializable,
            self.historical,
            self.streamed,
        ]
    }

    /// Leaves some operations out, and makes others up to eight times as frequent as the rarest
    /// one. Puts and gets are always included, since nothing is tested without them.
    fn generate(stream: &mut Stream) -> Self {
        let mut weight = |least: u64| {
            let drawn = 1 << stream.between(0, 3);
            if stream.chance(35) { least } else { drawn }
        };
        Self {
            put: weight(2),
            delete: weight(0),
            delete_range: weight(0),
            compare_and_swap: weight(0),
            txn: weight(0),
            get: weight(2),
            range: weight(0),
            serializable: weight(0),
            historical: weight(0),
            streamed: weight(0),
        }
    }
}

impl Workload {
    pub(super) fn generate(stream: &mut Stream) -> Self {
        let value_min = stream.magnitude(8, 64);
        let think_min = stream.magnitude(2_000, 20_000);
        let ttl_min = stream.pick(&[1, 1, 2, 3, 6]);
        let mut workload = Self {
            clients: stream.between(2, 8),
            keys: stream.magnitude(2, 100),
            hot_percent: stream.pick(&[0, 30, 80]),
            value_bytes: Span(value_min, value_min * stream.pick(&[1, 4, 32])),
            think_us: Span(think_min, think_min * stream.between(2, 10)),
            timeout_ms: stream.pick(&[300, 800, 2_000, 8_000]),
            // etcd's clients use 64 KiB.
            window_bytes: stream.pick(&[4 << 10, 64 << 10, 2 << 20]),
            switch_percent: stream.pick(&[0, 5, 50]),
            retry_percent: stream.pick(&[0, 0, 50, 100]),
            stay_percent: stream.pick(&[0, 0, 50, 95]),
            watchers: stream.between(0, 4),
            slow_watch_percent: stream.pick(&[0, 0, 20, 80]),
            lease_holders: stream.between(0, 4),
            lease_ttl_s: Span(ttl_min, ttl_min + stream.between(0, 4)),
            lease_abandon_percent: stream.pick(&[0, 10, 30]),
            lease_revoke_percent: stream.pick(&[0, 10, 30]),
            weights: Weights::generate(stream),
            backoff_ms: None,
            watches_per_stream: None,
            contenders: 0,
            large: None,
            bursts: None,
            greedy_gap_ms: None,
        };
        if stream.chance(40) {
            workload.contenders = stream.between(2, 5);
        }
        let large = Large {
            value_bytes: Span(512 << 10, stream.pick(&[1 << 20, 4 << 20, 8 << 20])),
            gap_ms: Span(500, 4_000),
        };
        workload.large = Some(large).filter(|_| stream.chance(15));
        workload.greedy_gap_ms = Some(Span(50, 500)).filter(|_| stream.chance(25));
        workload.backoff_ms = Some(stream.pick(&[200, 500, 1_000]));
        workload.watches_per_stream = stream.pick(&[None, Some(3), Some(3), Some(8), Some(20)]);
        workload
    }
}

#[cfg(test)]
mod tests {
    use crate::plan::{Focus, Plan, Workload};

    #[test]
    fn clients_and_operations_are_sometimes_left_out_and_sometimes_frequent() {
        let plans = (0..).map(|seed| Plan::generate(seed, Focus::Everything));
        // Programs take the place of most clients.
        let plans = plans.filter(|plan| plan.programs.is_none()).take(300);
        let workloads: Vec<Workload> = plans.map(|plan| plan.workload).collect();
        let percent = |has: &dyn Fn(&Workload) -> bool| {
            workloads.iter().filter(|workload| has(workload)).count() / 3
        };
        for operation in 0..10 {
            let weighs = |weight| percent(&|load| load.weights.as_array()[operation] == weight);
            // Nothing would be tested without puts and gets.
            let without = if [0, 5].contains(&operation) {
                0..1
            } else {
                20..50
            };
            assert!(without.contains(&weighs(0)), "{operation}: {}", weighs(0));
            assert!((10..33).contains(&weighs(8)), "{operation}: {}", weighs(8));
        }
        assert!(percent(&|workload| workload.watchers == 0) > 10);
        assert!(percent(&|workload| workload.lease_holders == 0) > 10);
        assert!((50..75).contains(&percent(&|workload| workload.contenders == 0)));
        assert_eq!(percent(&|workload| workload.clients < 2), 0);
    }
}
