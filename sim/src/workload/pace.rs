//! Lets a client rest between the [bursts](crate::plan::Bursts) of its plan.

use std::{collections::VecDeque, time::Duration};

use madsim::time::{TimeHandle, sleep};

use crate::plan::{Burst, Plan, Stream};

/// How often, in percent, the first request of a burst is aimed to be in progress at its moment. Otherwise
/// up to half of the burst comes before.
const AIMED_PERCENT: u64 = 60;

pub(super) struct Pace {
    /// When the client begins each remaining burst, and its number of operations.
    bursts: VecDeque<(Duration, u64)>,
    /// Operations until the next rest.
    left: u64,
    rest_ms: u64,
    end: Duration,
    stream: Stream,
}

impl Pace {
    /// Returns `None` if the clients of the plan never rest.
    pub(super) fn of(plan: &Plan, client: u64) -> Option<Self> {
        let rest_ms = plan.workload.bursts?.rest_ms;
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
        Some(Self {
            bursts: bursts.into(),
            left: 0,
            rest_ms,
            end: Duration::from_millis(plan.schedule.run_ms),
            stream: Stream::new(plan.seed, &format!("rest/c{client}")),
        })
    }

    /// Waits until the next operation is due. A client that has missed a burst makes up for it.
    pub(super) async fn wait(&mut self) {
        if self.left == 0 {
            let now = TimeHandle::current().elapsed();
            let mut until = now + Duration::from_millis(self.stream.between(0, self.rest_ms));
            self.left = 1;
            if let Some(burst) = self.bursts.pop_front_if(|(at, _)| *at <= until) {
                (until, self.left) = burst;
            }
            if now < self.end {
                until = until.min(self.end);
            }
            sleep(until.saturating_sub(now)).await;
        }
        self.left -= 1;
    }
}
