//! Runs three members for a long time, with the load of Kubernetes, backups, and a fault each minute.

use std::{fs, path::Path, process::Command, thread, time::Duration};

use rustix::process::Signal;

use super::{
    cluster::{Cluster, Program, allocated_bytes},
    failover,
    results::{DISK, Metric, Section},
    trial::{Trial, megabytes},
};
use crate::{
    LoadError,
    api_servers::{ApiServers, Report, Shape},
    usage,
};

pub(super) const TITLE: &str = "soak";

/// A cluster of 2,600 nodes, with 300 writes per second.
const DEFAULT_SCALE: f64 = 0.02;
const LEASE_BYTES: usize = 600;

/// Makes a run of the load last a minute.
const COMPACTION_INTERVAL: Duration = Duration::from_millis(13_333);

/// When a fault begins in its minute, and how long it lasts. Watchers must be back before the next compaction.
const FAULT_AT: Duration = Duration::from_secs(25);
const FAULT: Duration = Duration::from_secs(5);

const MEMBERS: usize = 3;

/// The member whose resources are measured. It keeps running, because a restart would hide a leak.
const MEASURED: usize = 0;

/// The signals of each minute, with their members.
const FAULTS: &[&[(Signal, usize)]] = &[
    &[(Signal::KILL, 1)],
    &[(Signal::STOP, MEASURED)],
    &[(Signal::TERM, 2)],
    &[(Signal::KILL, 1), (Signal::KILL, 2)],
    &[(Signal::STOP, 1)],
    &[(Signal::STOP, MEASURED), (Signal::KILL, 2)],
    &[(Signal::TERM, 1), (Signal::STOP, 2)],
];

/// A backup can be incremental only if no compaction has passed the previous one.
const BACKUP_FLAGS: [&str; 3] = [
    "--backup-interval=5s",
    "--backup-full-interval=4m",
    "--backup-retention=8m",
];

const RESOURCES: [Metric; 4] = ["anonymous memory MB", "descriptors", DISK, "backups MB"];

/// The table has the peaks of each part of the run.
const PARTS: usize = 4;

pub(super) fn measure(trial: &mut Trial<'_>) -> Result<(), LoadError> {
    if trial.program.is_etcd() {
        return Ok(());
    }
    let backups = trial.directory.join("backups");
    let mut program = trial.program.clone();
    program
        .flags
        .push(format!("--backup-to={}", backups.display()));
    program.flags.extend(BACKUP_FLAGS.map(String::from));
    let mut cluster = Cluster::start(&program, trial.directory.clone(), MEMBERS)?;
    let scale = trial.options.scale.unwrap_or(DEFAULT_SCALE);
    let shape = Shape {
        objects: (trial.options.keys as f64 * scale).ceil() as u64,
        lease_bytes: LEASE_BYTES,
        compaction_interval: COMPACTION_INTERVAL,
    };
    let servers = ApiServers::fill(&cluster.target(), shape)?;
    let mut samples = Vec::new();
    for (minute, fault) in (1..=trial.options.minutes).zip(FAULTS.iter().cycle()) {
        let (leader, _) = failover::leader(&cluster)?;
        eprintln!("minute {minute}: member {leader} leads; {fault:?}");
        let report = run_with_fault(&mut cluster, &servers, scale, fault)?;
        trial.note_others(&report.usage);
        servers.verify(&cluster.target())?;
        let sample = resources(&cluster, &backups)?;
        eprintln!(
            "  {:.1?} without a write; {RESOURCES:?}: {sample:.0?}",
            report.pause
        );
        samples.push(sample);
    }
    for (part, samples) in samples.chunks(samples.len().div_ceil(PARTS)).enumerate() {
        let peak = |at: usize| samples.iter().map(|it| it[at]).fold(0.0, f64::max);
        let peaks: Vec<_> = RESOURCES.into_iter().zip((0..).map(peak)).collect();
        let title = format!("{TITLE}, peaks of part {}", part + 1);
        trial.add(Section::Largest, &title, &peaks);
    }
    cluster.stop(Signal::TERM)?;
    verify_backups(&program, &backups)
}

/// Fails if a watcher misses an event, or if a member ends by itself.
fn run_with_fault(
    cluster: &mut Cluster,
    servers: &ApiServers,
    scale: f64,
    fault: &[(Signal, usize)],
) -> Result<Report, LoadError> {
    let mut target = cluster.target();
    target.pids = vec![target.pids[MEASURED]];
    let report = thread::scope(|scope| {
        let disturbing = scope.spawn(|| disturb(cluster, fault));
        let report = servers.run(&target, scale, Some(&|| Ok(())));
        disturbing
            .join()
            .expect("a fault does not panic")
            .and(report)
    })?;
    match (&report.events.first_error, report.missed) {
        (Some(error), _) => Err(LoadError(error.clone())),
        (None, 0) => Ok(report),
        (None, missed) => Err(LoadError(format!("watchers have missed {missed} events"))),
    }
}

fn disturb(cluster: &mut Cluster, fault: &[(Signal, usize)]) -> Result<(), LoadError> {
    thread::sleep(FAULT_AT);
    (0..MEMBERS).try_for_each(|member| cluster.check_running(member))?;
    for &(signal, member) in fault {
        cluster.signal(member, signal)?;
    }
    thread::sleep(FAULT);
    (0..MEMBERS).try_for_each(|member| cluster.signal(member, Signal::CONT))?;
    for member in 0..MEMBERS {
        match fault
            .iter()
            .any(|it| it.1 == member && it.0 != Signal::STOP)
        {
            true => cluster.wait_for_end(member)?,
            false => cluster.check_running(member)?,
        }
    }
    cluster.launch(&[])
}

/// Returns the values of [`RESOURCES`].
fn resources(cluster: &Cluster, backups: &Path) -> Result<[f64; RESOURCES.len()], LoadError> {
    let pid = cluster.target().pids[MEASURED];
    let descriptors = fs::read_dir(format!("/proc/{pid}/fd"));
    let descriptors = descriptors.map_err(LoadError::system("count the descriptors"))?;
    Ok([
        megabytes(usage::anonymous_bytes(pid)),
        descriptors.count() as f64,
        megabytes(allocated_bytes(&cluster.data_dir())),
        megabytes(allocated_bytes(backups)),
    ])
}

fn verify_backups(program: &Program, backups: &Path) -> Result<(), LoadError> {
    let mut command = Command::new(&program.path);
    let output = command.args(["backup", "verify"]).arg(backups).output();
    let output = output.map_err(LoadError::system("verify the backups"))?;
    eprint!("{}", String::from_utf8_lossy(&output.stdout));
    match output.status.success() {
        true => Ok(()),
        false => Err(LoadError::ended(
            "backup verify",
            output.status,
            &output.stderr,
        )),
    }
}
