//! Logs requests that take too long, with the time of each stage.

use std::{sync::Mutex, time::Duration};

use quorate_net::{CallObserver, EndedCall};
use quorate_proto::insight::SlowRequest;
use quorate_runtime::clock::{self, Instant};

/// Stage in which a write is applied to the state of this member.
pub(crate) const APPLYING: &str = "applying";

/// Stage in which keys are read from the state.
pub const READING: &str = "reading";

/// Calls that wait for other clients, and may therefore take any time.
const WAITING: [&str; 2] = ["/v3lockpb.Lock/Lock", "/v3electionpb.Election/Campaign"];

/// The calls of the console. Some wait for members that are down, and an open page would fill the log.
const INSIGHT: &str = "/quoratepb.Insight/";

/// Maximum number of requests that are logged per [`PERIOD`]. Without a leader, all requests of all
/// clients would be logged.
const LOGGED_MAX: u32 = 10;
const PERIOD: Duration = Duration::from_secs(1);

/// Maximum length of a key in the log, bytes.
const KEY_BYTES_MAX: usize = 256;

/// Durations from which requests are logged.
#[derive(Clone, Copy, Debug)]
pub struct SlowRequestLimits {
    /// For applying a write, or reading a range.
    pub apply: Duration,
    /// For the whole request.
    pub total: Duration,
}

/// Logs slow requests.
pub struct SlowRequests {
    limits: SlowRequestLimits,
    budget: Mutex<Budget>,
    /// Keeps the logged requests for the console.
    keep: Box<dyn Fn(SlowRequest) + Send + Sync>,
}

/// How many requests may still be logged.
struct Budget {
    period_begun: Instant,
    logged: u32,
    omitted: u64,
}

impl SlowRequests {
    /// Passes each request that it logs to `keep`, too.
    pub fn new(
        limits: SlowRequestLimits,
        keep: impl Fn(SlowRequest) + Send + Sync + 'static,
    ) -> Self {
        let budget = Budget {
            period_begun: Instant::START,
            logged: 0,
            omitted: 0,
        };
        Self {
            limits,
            budget: Mutex::new(budget),
            keep: Box::new(keep),
        }
    }

    /// Returns etcd's message about the limit that the call has exceeded.
    fn complaint(&self, call: &EndedCall<'_>) -> Option<&'static str> {
        let took = call.ended - call.begun;
        let is_exempt = || WAITING.contains(&call.path) || call.path.starts_with(INSIGHT);
        if took < self.limits.total.min(self.limits.apply) || is_exempt() {
            return None;
        }
        let totals = call.stages.totals(call.ended);
        let mut work = totals
            .iter()
            .filter(|(name, _)| [APPLYING, READING].contains(name));
        if work.any(|(_, took)| *took >= self.limits.apply) {
            return Some("apply request took too long");
        }
        (took >= self.limits.total).then_some("request stats")
    }
}

impl CallObserver for SlowRequests {
    fn ended(&self, call: &EndedCall<'_>) {
        let Some(message) = self.complaint(call) else {
            return;
        };
        let mut budget = self.budget.lock().expect("no holder of this lock panics");
        let Some(omitted) = budget.take(call.ended) else {
            return;
        };
        drop(budget);
        (self.keep)(described(call));
        let remote = call.remote.map(tracing::field::display);
        let key = call.stages.key().map(shown_key);
        tracing::warn!(
            code = ?call.code(),
            method = call.path.trim_start_matches('/'),
            key,
            took = ?rounded(call.ended - call.begun),
            stages = shown_stages(&call.stages.totals(call.ended)),
            remote,
            omitted = (omitted > 0).then_some(omitted),
            "{message}"
        );
    }
}

impl Budget {
    /// Returns the number of requests that were omitted since the last one that was logged, or
    /// `None` if this one must be omitted, too.
    fn take(&mut self, now: Instant) -> Option<u64> {
        if now - self.period_begun >= PERIOD {
            self.period_begun = now;
            self.logged = 0;
        }
        if self.logged == LOGGED_MAX {
            self.omitted += 1;
            return None;
        }
        self.logged += 1;
        Some(std::mem::take(&mut self.omitted))
    }
}

fn described(call: &EndedCall<'_>) -> SlowRequest {
    let key = call.stages.key().unwrap_or_default();
    SlowRequest {
        ended_at_ms: clock::wall_ms(),
        method: call.path.trim_start_matches('/').to_owned(),
        key: key[..key.len().min(KEY_BYTES_MAX)].to_vec().into(),
        took_s: (call.ended - call.begun).as_secs_f64(),
        stages: shown_stages(&call.stages.totals(call.ended)),
        code: format!("{:?}", call.code()),
        remote: call.remote.map(|it| it.to_string()).unwrap_or_default(),
    }
}

/// Returns `consensus 1.2s, applying 3ms`. The longest stage is the first one.
fn shown_stages(totals: &[(&str, Duration)]) -> String {
    let mut totals = totals.to_vec();
    totals.sort_by_key(|(_, took)| std::cmp::Reverse(*took));
    let shown = totals
        .iter()
        .map(|(name, took)| format!("{name} {:?}", rounded(*took)));
    shown.collect::<Vec<_>>().join(", ")
}

fn shown_key(key: &[u8]) -> String {
    let shown = &key[..key.len().min(KEY_BYTES_MAX)];
    let rest = if shown.len() < key.len() { "…" } else { "" };
    format!("{}{rest}", shown.escape_ascii())
}

/// Rounds down to milliseconds, or to microseconds if the time is shorter.
fn rounded(time: Duration) -> Duration {
    match time.as_millis() {
        0 => Duration::from_micros(time.as_micros() as u64),
        ms => Duration::from_millis(ms as u64),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    #[test]
    fn omits_requests_when_there_are_too_many() {
        let mut budget = Budget {
            period_begun: Instant::START,
            logged: 0,
            omitted: 0,
        };
        let mut log = |at: Duration| budget.take(Instant::START + at);
        for _ in 0..LOGGED_MAX {
            assert_eq!(log(MS), Some(0));
        }
        assert_eq!((log(2 * MS), log(3 * MS)), (None, None));
        assert_eq!((log(PERIOD), log(PERIOD)), (Some(2), Some(0)));
    }

    #[test]
    fn the_longest_stage_comes_first() {
        let stages = [
            ("receiving", MS / 2),
            (APPLYING, 3 * MS),
            ("consensus", 1200 * MS),
        ];
        assert_eq!(
            shown_stages(&stages),
            "consensus 1.2s, applying 3ms, receiving 500µs"
        );
    }

    #[test]
    fn long_and_binary_keys_are_readable() {
        assert_eq!(shown_key(b"/a\0"), r"/a\x00");
        assert_eq!(shown_key(&[b'a'; 300]).chars().count(), KEY_BYTES_MAX + 1);
    }
}
