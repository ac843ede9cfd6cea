//! A CPU limit that stops whichever member is the busiest. The packets that a member sends stand for its work.

use std::{sync::Arc, time::Duration};

use madsim::time::sleep;
use quorate_net::packets_sent;

use super::{Cluster, member_ip};
use crate::plan::CPU_PERIOD_MS;

/// The busiest member is chosen again after this many periods.
const PERIODS_PER_CHOICE: u64 = 10;

/// Stops the busiest member for `throttled_ms` in each period, until the run ends.
pub async fn limit_cpu(cluster: Arc<Cluster>, throttled_ms: u64) {
    let sent = || (1..=cluster.len()).map(|it| packets_sent(member_ip(it)));
    let mut busiest = None;
    loop {
        let before: Vec<u64> = sent().collect();
        for _ in 0..PERIODS_PER_CHOICE {
            sleep(Duration::from_millis(CPU_PERIOD_MS - throttled_ms)).await;
            let member = busiest.map(|number| cluster.member(number));
            member.inspect(|it| it.pause());
            sleep(Duration::from_millis(throttled_ms)).await;
            member.inspect(|it| it.resume());
        }
        let counts = sent().zip(before).map(|(now, before)| now - before);
        busiest = counts.zip(1..).max().map(|(_, number)| number);
    }
}
