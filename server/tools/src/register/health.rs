//! Runs the checks of an instance regularly, and decides on its health.

use std::{cell::RefCell, convert::Infallible, future::pending, mem, time::Duration};

use futures_util::future::join_all;
use quorate_dns::Health;
use quorate_registration::HealthCell;
use quorate_runtime::clock::{self, Instant};

use super::check::{Check, Outcome};
use crate::{Result, cli::ServiceFlags};

/// Minimum time between two updates of the output alone. Each is a write, and some outputs always differ.
const OUTPUT_INTERVAL: Duration = Duration::from_secs(30);

/// Checks that run together: all those of the flags, or one of Consul's file.
pub(super) struct Monitor {
    pub(super) checks: Vec<Check>,
    pub(super) interval: Duration,
    pub(super) timeout: Duration,
    pub(super) thresholds: Thresholds,
    /// Whether there are warnings, and a redirect fails, as in Consul.
    pub(super) judges_as_consul: bool,
}

/// Sets the worst health of all monitors, as soon as each has one.
pub(super) async fn follow(
    monitors: &mut [Monitor],
    cell: &HealthCell,
    warn: &dyn Fn(&str),
) -> Infallible {
    let all = &RefCell::new(vec![None; monitors.len()]);
    let publish = &|| {
        if let Some(known) = all.borrow().iter().cloned().collect() {
            cell.set(worst(known));
        }
    };
    publish();
    let running = monitors.iter_mut().enumerate().map(|(at, monitor)| {
        monitor.run(warn, move |health| {
            all.borrow_mut()[at] = Some(health);
            publish();
        })
    });
    join_all(running).await;
    pending().await
}

/// Of equal ones, returns the first.
fn worst(all: Vec<Health>) -> Health {
    let worst = all
        .into_iter()
        .rev()
        .max_by_key(|it| (it.is_failing(), *it != Health::Passing));
    worst.unwrap_or(Health::Passing)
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
            thresholds: Thresholds::new([flags.rise, flags.fall, flags.fall]),
            judges_as_consul: false,
        })
    }

    async fn run(&mut self, warn: &dyn Fn(&str), set: impl Fn(Health)) {
        let mut has_warned = false;
        loop {
            let began = clock::now();
            let results = join_all(self.checks.iter().map(|it| it.run(self.timeout))).await;
            let judge = |(outcome, output)| match outcome {
                Outcome::Success => Health::Passing,
                Outcome::Warning if self.judges_as_consul => Health::Warning(output),
                Outcome::Redirect if !self.judges_as_consul => {
                    if !mem::replace(&mut has_warned, true) {
                        warn(&format!(
                            "passes on a redirect ({output}); check its target, or give --check-follow-redirects"
                        ));
                    }
                    Health::Passing
                }
                _ => Health::Failing(output),
            };
            let result = worst(results.into_iter().map(judge).collect());
            if let Some(health) = self.thresholds.accept(result, began) {
                set(health);
            }
            clock::sleep_until(began + self.interval).await;
        }
    }
}

/// Keeps single results from changing the health. The first result counts at once.
pub(super) struct Thresholds {
    /// Successes in a row until they count. As in Consul, a warning is a success.
    rise: u32,
    /// Failures in a row until the health is a warning, and until it is failing.
    warn: u32,
    fall: u32,
    /// The last accepted result, and its time.
    accepted: Option<(Health, Instant)>,
    successes: u32,
    failures: u32,
}

impl Thresholds {
    pub(super) fn new([rise, warn, fall]: [u32; 3]) -> Self {
        Self {
            rise,
            warn,
            fall,
            accepted: None,
            successes: 0,
            failures: 0,
        }
    }

    /// Returns the health after this result, if it is to be stored.
    fn accept(&mut self, result: Health, now: Instant) -> Option<Health> {
        (self.successes, self.failures) = match result.is_failing() {
            true => (0, self.failures.saturating_add(1)),
            false => (self.successes.saturating_add(1), 0),
        };
        let is_in_use = self.accepted.as_ref().is_some_and(|it| !it.0.is_failing());
        let health = match result {
            _ if self.accepted.is_none() => result,
            Health::Failing(_) if self.failures >= self.fall => result,
            Health::Failing(output) if is_in_use && self.failures >= self.warn => {
                Health::Warning(output)
            }
            Health::Passing | Health::Warning(_) if self.successes >= self.rise => result,
            _ => return None,
        };
        let is_news = self.accepted.as_ref().is_none_or(|(last, at)| {
            mem::discriminant(last) != mem::discriminant(&health) || now - *at >= OUTPUT_INTERVAL
        });
        is_news.then(|| self.accepted.insert((health, now)).0.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each character is a result, or a stored health: passing, warning or failing. A dot is no change.
    fn changes(thresholds: &mut Thresholds, results: &str, now: Instant) -> String {
        let all = [
            ('+', Health::Passing),
            ('?', Health::Warning(String::new())),
            ('-', Health::Failing(String::new())),
        ];
        let accepted = |sign| {
            let stored =
                thresholds.accept(all.iter().find(|it| it.0 == sign).unwrap().1.clone(), now);
            all.iter()
                .find(|it| Some(&it.1) == stored.as_ref())
                .map_or('.', |it| it.0)
        };
        results.chars().map(accepted).collect()
    }

    #[test]
    fn only_enough_results_in_a_row_change_the_health() {
        let thresholds = &mut Thresholds::new([2, 3, 3]);
        assert_eq!(
            changes(thresholds, "+--+----+-++---", Instant::START),
            "+.....-....+..-"
        );
        assert_eq!(
            changes(thresholds, "-", Instant::START + OUTPUT_INTERVAL),
            "-"
        );
    }

    #[test]
    fn a_check_of_consul_warns_before_it_fails() {
        let thresholds = &mut Thresholds::new([2, 2, 3]);
        assert_eq!(changes(thresholds, "--+?+---", Instant::START), "-..?+.?-");
    }
}
