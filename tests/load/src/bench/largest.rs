//! Finds the highest scale of the [largest load of Kubernetes](crate::api_servers) that holds.

use std::time::Duration;

use rustix::process::Signal;

use super::{
    cluster::{Cluster, allocated_bytes},
    failover,
    results::{CPU, DISK, EVENT_P99, Metric, OPERATIONS, P99, RESIDENT, Section},
    suite::Cell,
    trial::{Trial, megabytes},
};
use crate::{
    LoadError, Target,
    api_servers::{ApiServers, Report, Shape},
};

/// Real Leases are on both sides of Quorate's limit for value files.
pub(super) const LEASE_BYTES: [usize; 2] = [450, 600];

const SCALE: Metric = "scale";
const GENERATOR_CPU: Metric = "CPU of the generator, % of a core";
const PAUSE: Metric = "time without a write, s";
const LONGEST_WRITE: Metric = "longest write, s";
const MISSED: Metric = "missed events";

/// The search doubles or halves the scale within these limits. Then it halves the gap this often, on a
/// logarithmic scale, which leaves 9 %.
const SCALE_MIN: f64 = 1.0 / 64.0;
const SCALE_MAX: f64 = 2.0;
const BISECTIONS: usize = 3;
const FIRST_SCALE: f64 = 1.0 / 8.0;

/// The leader is killed at this part of the highest scale, so that the others can catch up.
const FAILOVER_SHARE: f64 = 0.5;

/// Parses a scale.
pub(super) fn scale(text: &str) -> Result<f64, String> {
    let scale = text.parse().ok();
    let scale = scale.filter(|scale| (SCALE_MIN..=SCALE_MAX).contains(scale));
    scale.ok_or_else(|| format!("expected a number from {SCALE_MIN} to {SCALE_MAX}"))
}

pub(super) fn cells(members: usize, lease_bytes: &[usize]) -> Vec<Cell> {
    let cell = |&bytes: &usize| Cell {
        title: match members {
            1 => format!("largest, Leases of {bytes} bytes"),
            _ => format!("largest, Leases of {bytes} bytes, {members} members"),
        },
        measure: Box::new(move |trial| measure(trial, members, bytes)),
        shape: None,
    };
    lease_bytes.iter().map(cell).collect()
}

/// Starts members with the objects of a cluster of this scale.
fn prepare(
    trial: &Trial<'_>,
    members: usize,
    lease_bytes: usize,
    scale: f64,
) -> Result<(Cluster, ApiServers), LoadError> {
    let (cluster, options) = (trial.start(members)?, trial.options);
    let shape = Shape {
        objects: (options.keys as f64 * scale).ceil() as u64,
        lease_bytes,
        compaction_interval: Duration::from_secs(options.compaction_seconds),
    };
    let servers = ApiServers::fill(&cluster.target(), shape)?;
    Ok((cluster, servers))
}

fn measure(trial: &mut Trial<'_>, members: usize, lease_bytes: usize) -> Result<(), LoadError> {
    let options = trial.options;
    let mut attempt = |scale| {
        let (cluster, servers) = prepare(trial, members, lease_bytes, scale)?;
        let report = servers.run(&cluster.target(), scale, None)?;
        show(trial, scale, &report);
        let disk_bytes = allocated_bytes(&cluster.data_dir());
        Ok(report.holds().then_some((report, disk_bytes)))
    };
    let found = match options.scale {
        Some(scale) => attempt(scale)?.map(|report| (scale, report)),
        None => highest(attempt)?,
    };
    let (scale, (report, disk_bytes)) =
        found.ok_or_else(|| LoadError("the load does not hold".to_owned()))?;
    let (usage, writes) = (report.usage, report.writes.operations() as f64);
    let sample = [
        (SCALE, scale),
        (OPERATIONS, writes / usage.seconds),
        (P99, report.writes.quantile_us(0.99)),
        (EVENT_P99, report.events.quantile_us(0.99)),
        (CPU, usage.server_cpu_s * 1e6 / writes),
        (GENERATOR_CPU, usage.client_cpu_s * 100.0 / usage.seconds),
        (RESIDENT, megabytes(usage.resident_bytes)),
        (DISK, megabytes(disk_bytes)),
    ];
    trial.add(Section::Largest, trial.title, &sample);
    match members {
        1 => Ok(()),
        _ => {
            let scale = scale * FAILOVER_SHARE;
            let (cluster, servers) = prepare(trial, members, lease_bytes, scale)?;
            kill_leader(trial, &cluster, &servers, scale)
        }
    }
}

fn show(trial: &mut Trial<'_>, scale: f64, report: &Report) {
    trial.note_others(&report.usage);
    if let Some(error) = &report.events.first_error {
        trial.note(trial.title, error);
    }
    let [writes, events] = [&report.writes, &report.events].map(|it| it.quantile_us(0.99) / 1e3);
    let verdict = match (report.has_given_up, report.holds()) {
        (true, _) => "given up",
        (false, true) => "holds",
        (false, false) => "fails",
    };
    eprintln!(
        "{}, scale {scale:.3}: {verdict}; p99 of writes {writes:.1} ms, of events {events:.1} ms; {} missed",
        trial.program.name, report.missed
    );
}

fn kill_leader(
    trial: &mut Trial<'_>,
    cluster: &Cluster,
    servers: &ApiServers,
    scale: f64,
) -> Result<(), LoadError> {
    let (leader, _) = failover::leader(cluster)?;
    let target = Target {
        pids: failover::followers(cluster, leader).pids,
        ..cluster.target()
    };
    let kill = || cluster.signal(leader, Signal::KILL);
    let report = servers.run(&target, scale, Some(&kill))?;
    show(trial, scale, &report);
    let sample = [
        (PAUSE, report.pause.as_secs_f64()),
        (LONGEST_WRITE, report.writes.max_us() / 1e6),
        (MISSED, report.missed as f64),
    ];
    let title = format!("{}, leader killed", trial.title);
    trial.add(Section::Largest, &title, &sample);
    Ok(())
}

/// Returns the highest scale for which `attempt` has a result, with this result.
fn highest<T>(
    mut attempt: impl FnMut(f64) -> Result<Option<T>, LoadError>,
) -> Result<Option<(f64, T)>, LoadError> {
    let (mut best, mut too_high, mut bisections) = (None, None, 0);
    let mut scale = FIRST_SCALE;
    while (SCALE_MIN..=SCALE_MAX).contains(&scale) && bisections <= BISECTIONS {
        match attempt(scale)? {
            Some(result) => best = Some((scale, result)),
            None => too_high = Some(scale),
        }
        scale = match (&best, too_high) {
            (Some((low, _)), Some(high)) => {
                bisections += 1;
                (low * high).sqrt()
            }
            (Some(_), None) => scale * 2.0,
            (None, _) => scale / 2.0,
        };
    }
    Ok(best)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn search(capacity: f64) -> Option<f64> {
        let found = highest(|scale| Ok((scale <= capacity).then_some(())));
        found.unwrap().map(|(scale, ())| scale)
    }

    #[test]
    fn finds_a_scale_just_below_the_capacity() {
        for capacity in [0.02, 0.3, 0.99, 1.0, 1.7] {
            let share = search(capacity).unwrap() / capacity;
            assert!((0.91..=1.0).contains(&share), "{capacity}: {share}");
        }
        assert_eq!((search(0.01), search(1e9)), (None, Some(SCALE_MAX)));
    }
}
