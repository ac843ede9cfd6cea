//! Runs the checks of an instance regularly, and decides on its health.

use std::{convert::Infallible, time::Duration};

use futures_util::future::join_all;
use quorate_dns::Health;
use quorate_member::registration::HealthCell;
use quorate_runtime::clock::{self, Instant};

use super::check::Check;
use crate::{Result, cli::ServiceFlags};

/// Minimum time between two updates of the output alone. Each is a write, and some outputs always differ.
const OUTPUT_INTERVAL: Duration = Duration::from_secs(30);

pub(super) struct Monitor {
    checks: Vec<Check>,
    interval: Duration,
    timeout: Duration,
    thresholds: Thresholds,
}

impl Monitor {
    pub(super) fn new(flags: &ServiceFlags) -> Result<Self> {
        let checks = flags.checks.iter().map(|text| Check::new(text, flags));
        let checks = checks.collect::<Result<Vec<_>>>()?;
        Check::use_all(&checks, flags)?;
        Ok(Self {
            checks,
            interval: flags.interval,
            timeout: flags.timeout,
            thresholds: Thresholds {
                rise: flags.rise,
                fall: flags.fall,
                ..Thresholds::default()
            },
        })
    }

    pub(super) async fn run(&mut self, cell: &HealthCell) -> Infallible {
        loop {
            let began = clock::now();
            let results = join_all(self.checks.iter().map(|it| it.run(self.timeout))).await;
            let failure = results.into_iter().find(|it| *it != Health::Passing);
            if self.thresholds.accept(failure.is_none(), began) {
                cell.set(failure.unwrap_or(Health::Passing));
            }
            clock::sleep_until(began + self.interval).await;
        }
    }
}

/// Keeps single results from changing the health.
#[derive(Default)]
struct Thresholds {
    rise: u32,
    fall: u32,
    /// Whether the last accepted check has passed, and its time.
    accepted: Option<(bool, Instant)>,
    /// Number of results in a row that contradict it.
    streak: u32,
}

impl Thresholds {
    /// Returns whether this result becomes the health of the instance. The first one does.
    fn accept(&mut self, passes: bool, now: Instant) -> bool {
        let is_accepted = match self.accepted {
            None => true,
            Some((passed, at)) if passed == passes => {
                self.streak = 0;
                now - at >= OUTPUT_INTERVAL
            }
            Some(_) => {
                self.streak += 1;
                self.streak >= if passes { self.rise } else { self.fall }
            }
        };
        if is_accepted {
            (self.accepted, self.streak) = (Some((passes, now)), 0);
        }
        is_accepted
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_enough_results_in_a_row_change_the_health() {
        let mut thresholds = Thresholds {
            rise: 2,
            fall: 3,
            ..Thresholds::default()
        };
        let accepted = |it| {
            if thresholds.accept(it == '+', Instant::START) {
                it
            } else {
                '.'
            }
        };
        let changes: String = "+--+----+-++---".chars().map(accepted).collect();
        assert_eq!(changes, "+.....-....+..-");
        assert!(thresholds.accept(false, Instant::START + OUTPUT_INTERVAL));
    }
}
