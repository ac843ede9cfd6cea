//! Lets a client rest between the [bursts](crate::plan::Bursts) of its plan.

use std::{collections::VecDeque, time::Duration};

use madsim::time::{TimeHandle, sleep};

use crate::plan::{Burst, Plan, Stream};

/// How often, in percent, the first request of a burst is aimed to be in progress at its moment. Otherwise
/// up to half of the burst comes before.
const AIMED_PERCENT: u64 = 60;

/// The longest rest after the faults of a client that has no bursts, in milliseconds.
const CALM_REST_MS: u64 = 1_000;

pub(super) struct Pace {
    /// When the client begins each remaining burst, and its number of operations.
    bursts: VecDeque<(Duration, u64)>,
    /// Operations until the next rest.
    left: u64,
    /// `None` if the client never rests during the faults.
    rest_ms: Option<u64>,
    end: Duration,
    calm: Duration,
    stream: Stream,
}

impl Pace {
    pub(super) fn of(plan: &Plan, client: u64) -> Self {
        let write_us = plan.cluster.write_us();
        let begin = |Burst { at_ms, operations }| {
            let stream = &mut Stream::new(plan.seed, &format!("burst/{at_ms}/c{client}"));
            let early_us = match stream.chance(AIMED_PERCENT) {
                true => write_us,
                false => (write_us + plan.workload.think_us.max() / 2)
                    .saturating_mul(operations.div_ceil(2)),
            };
            let early = Duration::from_micros(stream.between(0, early_us));
            (
                Duration::from_millis(at_ms).saturating_sub(early),
                operations,
            )
        };
        let mut bursts: Vec<_> = plan.bursts().into_iter().map(begin).collect();
        bursts.retain(|(at, _)| *at >= TimeHandle::current().elapsed());
        bursts.sort_unstable();
        Self {
            bursts: bursts.into(),
            left: 0,
            rest_ms: plan.workload.bursts.map(|it| it.rest_ms),
            end: Duration::from_millis(plan.schedule.run_ms),
            calm: Duration::from_millis(plan.schedule.calm_ms),
            stream: Stream::new(plan.seed, &format!("rest/c{client}")),
        }
    }

    /// Waits until the next operation is due. A client that has missed a burst makes up for it.
    pub(super) async fn wait(&mut self) {
        let now = TimeHandle::current().elapsed();
        let is_calm = now > self.end && !self.calm.is_zero();
        let Some(rest_ms) = self.rest_ms.or(is_calm.then_some(CALM_REST_MS)) else {
            return;
        };
        if self.left == 0 {
            let mut until = now + Duration::from_millis(self.stream.between(0, rest_ms));
            self.left = 1;
            if let Some(burst) = self.bursts.pop_front_if(|(at, _)| *at <= until) {
                (until, self.left) = burst;
            }
            if let Some(end) = [self.end, self.end + self.calm]
                .into_iter()
                .find(|it| now < *it)
            {
                until = until.min(end);
            }
            sleep(until.saturating_sub(now)).await;
        }
        self.left -= 1;
    }
}
