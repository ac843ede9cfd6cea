//! Reads the metrics of members.

use std::{sync::Arc, time::Duration};

use madsim::time::{TimeHandle, sleep};
use quorate_member::Metrics;

use crate::{alerts::Scrape, recorder::Recorder};

/// Records the metrics of a member at the requested times, as long as this process runs.
pub(super) async fn read(member: u64, metrics: Arc<Metrics>, recorder: Recorder) {
    for at_ms in recorder.metrics_at_ms().into_iter().flatten() {
        let elapsed = TimeHandle::current().elapsed();
        let Some(time_left) = Duration::from_millis(at_ms).checked_sub(elapsed) else {
            continue;
        };
        sleep(time_left).await;
        let page = metrics.render();
        recorder.scraped(Scrape {
            member,
            at_ms,
            page,
        });
    }
}
