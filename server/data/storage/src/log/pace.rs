//! How long the log currently needs to make a batch durable.

use std::{
    collections::VecDeque,
    sync::{Mutex, MutexGuard},
    time::Duration,
};

use quorate_runtime::clock::{self, Instant};

/// The pace is the median of this many batches, so that single slow ones do not count.
const BATCHES: usize = 5;

/// Older batches say nothing about the disk now.
const AGE_MAX: Duration = Duration::from_secs(2);

/// The times of the latest batches.
#[derive(Debug, Default)]
pub struct Pace(Mutex<Batches>);

#[derive(Debug, Default)]
struct Batches {
    /// When the batch that is being written was begun.
    begun: Option<Instant>,
    /// When the latest ones ended, and how long they took.
    ended: VecDeque<(Instant, Duration)>,
}

impl Pace {
    fn batches(&self) -> MutexGuard<'_, Batches> {
        self.0.lock().expect("no holder of this lock panics")
    }

    /// Measures the write of a batch, or another write for which the next batch waits.
    pub(super) async fn measure<T>(&self, write: impl Future<Output = T>) -> T {
        self.batches().begun = Some(clock::now());
        let written = write.await;
        self.batches().end(clock::now());
        written
    }

    /// How long the current batch has taken so far. Zero if there is none.
    pub fn waiting(&self) -> Duration {
        let begun = self.batches().begun;
        begun.map_or(Duration::ZERO, Instant::elapsed)
    }

    /// The longest time of the latest batches, including the current one.
    pub fn slowest(&self) -> Duration {
        let batches = self.batches();
        let times = batches.recent(clock::now());
        times
            .chain(batches.begun.map(Instant::elapsed))
            .max()
            .unwrap_or_default()
    }

    /// The median time of the latest batches, however old they are. Zero before the first one.
    pub fn last_known(&self) -> Duration {
        median(self.batches().ended.iter().map(|(_, took)| *took)).unwrap_or_default()
    }

    /// The usual time of the latest batches, or that of the current one if it is longer. `None` if the
    /// log has been idle for this time.
    pub fn sync_time(&self, idle: Duration) -> Option<Duration> {
        let batches = self.batches();
        batches.sync_time(clock::now(), idle)
    }
}

impl Batches {
    fn end(&mut self, now: Instant) {
        if self.ended.len() == BATCHES {
            self.ended.pop_front();
        }
        let begun = self.begun.take();
        self.ended.extend(begun.map(|begun| (now, now - begun)));
    }

    fn recent(&self, now: Instant) -> impl Iterator<Item = Duration> {
        let recent = self.ended.iter().filter(move |(at, _)| now - *at < AGE_MAX);
        recent.map(|(_, took)| *took)
    }

    fn sync_time(&self, now: Instant, idle: Duration) -> Option<Duration> {
        let has_ended_one = self.ended.back().is_some_and(|(at, _)| now - *at < idle);
        if !has_ended_one && self.begun.is_none() {
            return None;
        }
        median(self.recent(now)).max(self.begun.map(|begun| now - begun))
    }
}

fn median(times: impl Iterator<Item = Duration>) -> Option<Duration> {
    let mut times: Vec<Duration> = times.collect();
    times.sort_unstable();
    times.get(times.len().saturating_sub(1) / 2).copied()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ignores_single_and_old_batches_but_not_a_stall() {
        let ms = Duration::from_millis;
        let (mut batches, mut now) = (Batches::default(), Instant::START);
        let paces = [1, 300, 2, 300, 300, 300].map(|took| {
            batches.begun = Some(now);
            now += ms(took);
            batches.end(now);
            batches.sync_time(now, ms(200))
        });
        assert_eq!(paces, [1, 1, 2, 2, 300, 300].map(|took| Some(ms(took))));
        assert_eq!(batches.sync_time(now + ms(200), ms(200)), None);
        now += AGE_MAX;
        batches.begun = Some(now);
        for time in [ms(1), ms(5_000)] {
            assert_eq!(batches.sync_time(now + time, ms(200)), Some(time));
        }
    }
}
