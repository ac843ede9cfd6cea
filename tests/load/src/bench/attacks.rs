//! Measures the latency of another client's requests and the memory of the server while clients try to
//! stop it.

use std::{
    thread,
    time::{Duration, Instant},
};

use clap::ValueEnum as _;

use quorate_launch::Port;

use super::{
    alarm,
    cluster::Cluster,
    gauges::Gauges,
    results::{
        BEFORE, DISTURBED_OVER_QUIET, DISTURBED_P99, EXCESS, FAILED, FAILED_PROBES, FILES, PEAK,
        QUIET_P99, SETTLED, Section, THREADS,
    },
    suite::Cell,
    trial::{SETTLE, Trial, load_keys, megabytes},
    turns,
};
use crate::{
    Load, LoadError, Workload,
    attack::{Attack, Failures, LEASE_TTL_S},
    background::raise_file_limit,
    call::{self, Call},
    poll::poll,
    run_while, usage,
};

/// With more, the wide transactions need more memory in etcd than most machines have.
const KEYS: u64 = 20_000;

const CLIENTS: usize = 16;

/// Requests per second. The attacks use most of the machine, so there are fewer than in `meanwhile`.
const PUTS_PER_S: f64 = 200.0;
const LOGINS_PER_S: f64 = 2.0;

/// Duration of most attacks, and of the quiet time before each one.
const ATTACK: Duration = Duration::from_secs(5);

/// Duration of the attacks in which a watcher has time to fail.
const LONG_ATTACK: Duration = Duration::from_secs(15);

/// If fewer requests were answered, the others took at least as long as the attack.
const ANSWERED_MIN: f64 = 0.95;

/// Open files of a server whose connections are used up.
const FILES_MAX: u64 = 1_000;

/// Enough for the values that an attack can put in its time.
const VALUE_FILES_MAX: usize = 200;

/// For attacks that store data.
const QUOTA: &str = "--quota-backend-bytes=64000000";

/// How long the server may need to release memory, and how much it may keep.
const RELEASE_LIMIT: Duration = Duration::from_secs(15);
const KEPT_MAX: f64 = 1.2;

/// Returns a cell for each of these attacks, or for all and for busy writers if there are none.
pub(super) fn cells(only: &[Attack]) -> Vec<Cell> {
    let attacks = match only {
        [] => Attack::value_variants(),
        some => some,
    };
    let cells = attacks.iter().map(|attack| {
        let attack = *attack;
        Cell {
            title: title(attack).to_owned(),
            measure: Box::new(move |trial| measure(trial, attack)),
            shape: None,
        }
    });
    let turns = [1, 3].into_iter().filter(|_| only.is_empty());
    cells.chain(turns.flat_map(turns::cells)).collect()
}

/// Returns the title of the row.
fn title(attack: Attack) -> &'static str {
    match attack {
        Attack::WideTransactions => "127 reads of all keys in a transaction",
        Attack::WideCompares => "compares of all keys in a transaction",
        Attack::ProgressRequests => "progress requests for 50,000 watchers",
        Attack::CancelledLists => "cancelled lists of all keys",
        Attack::UnreadLists => "400 lists that are not read",
        Attack::UnreadJson => "wide transactions as JSON that are not read",
        Attack::SilentWatchers => "100 watchers of all revisions that do not read",
        Attack::ResumingWatchers => "1,000 watchers that resume from the first revision",
        Attack::WatchedDelete => "a delete of 7,000 keys for 700 watchers that do not read",
        Attack::StalledWatchers => "300 watchers that do not read, beside one that does",
        Attack::SmallPages => "8,000 pages of 10 keys at a time",
        Attack::UnreadPuts => "300 puts whose previous values of 1 MB are not read",
        Attack::LargePuts => "400 puts of 500 kB at a time",
        Attack::Leases => "leases up to a quota of 64 MB (reads)",
        Attack::LeasedKeys => "leased keys of 1 MiB up to a quota of 64 MB (reads)",
        Attack::Connections => "as many connections as possible",
        Attack::MetricsConnections => "200 idle connections to the metrics port",
        Attack::UntakenDeletes => "deletes of 3,000 keys in the untaken branch",
        Attack::WideElections => "the leader of an election with all keys",
        Attack::DeleteAtAlarm => "a delete of all keys at the memory alarm (reads)",
        Attack::WrongPasswords => "400 wrong passwords at a time (logins)",
        Attack::FutureTokens => "tokens from the future (logins)",
    }
}

/// Starts the server for an attack, with its data. `metrics` is a free port.
fn prepare(trial: &Trial<'_>, attack: Attack, metrics: &Port) -> Result<Cluster, LoadError> {
    raise_file_limit()?;
    let mut cluster = match attack {
        Attack::Connections => trial.start_with_files(FILES_MAX)?,
        _ => trial.start(1)?,
    };
    let metrics = format!("--listen-metrics-urls=http://{}", metrics.addr());
    let memory_limit = format!("--memory-limit={}", alarm::MEMORY_LIMIT_BYTES);
    let flag = match attack {
        Attack::MetricsConnections => Some(metrics.as_str()),
        _ if attack.needs_memory_limit() => {
            Some(memory_limit.as_str()).filter(|_| !trial.program.is_etcd())
        }
        _ => attack.reaches_quota().then_some(QUOTA),
    };
    if let Some(flag) = flag {
        cluster.restart(&[flag])?;
    }
    load_keys(&cluster.target(), KEYS)?;
    if attack == Attack::DeleteAtAlarm {
        alarm::fill(&cluster.endpoint(), KEYS)?;
    }
    if attack.needs_auth() {
        call::enable_auth(&cluster.endpoint())?;
    }
    Ok(cluster)
}

/// Lets the clients of an attack run for a while, or until they have deleted the keys.
fn strike(attack: Attack, endpoint: &str, failures: &Failures) -> Result<(), LoadError> {
    let (_clients, began) = (attack.start(endpoint, failures)?, Instant::now());
    if attack == Attack::DeleteAtAlarm {
        alarm::empty(endpoint, KEYS)?;
    }
    thread::sleep(duration(attack).saturating_sub(began.elapsed()));
    Ok(())
}

/// Returns the memory of the server after it had time to release what the attack has taken.
fn settle(cluster: &Cluster, attack: Attack, before: u64) -> Result<u64, LoadError> {
    if attack.reaches_quota() {
        // The keys of expired leases remain in the history until it is compacted.
        thread::sleep(Duration::from_secs(LEASE_TTL_S.unsigned_abs()) + SETTLE);
        Call::Compact.ask(&cluster.endpoint())?;
    }
    let released = poll("free memory", RELEASE_LIMIT, || {
        let now = cluster.resident_bytes();
        Ok((now as f64 <= before as f64 * KEPT_MAX).then_some(now))
    });
    Ok(released.unwrap_or_else(|_| cluster.resident_bytes()))
}

/// Returns how many value files the attack may add to the open files of the member. A member keeps all value files open,
/// and with a small `--memory-limit`, each file holds only a few megabytes.
fn value_files(attack: Attack) -> usize {
    match attack.may_be_refused() || attack == Attack::StalledWatchers {
        true => VALUE_FILES_MAX,
        false => 0,
    }
}

fn duration(attack: Attack) -> Duration {
    match attack {
        Attack::ResumingWatchers | Attack::StalledWatchers => LONG_ATTACK,
        _ => ATTACK,
    }
}

fn peak_bytes_max(attack: Attack) -> u64 {
    match attack {
        _ if attack.may_be_refused() => alarm::MEMORY_LIMIT_BYTES,
        _ if attack.needs_memory_limit() => alarm::CONTAINER_BYTES,
        _ => u64::MAX,
    }
}

/// The workload of the other client, and its requests per second.
fn bystander(attack: Attack) -> (Workload, f64) {
    match attack {
        _ if attack.needs_auth() => (Workload::Login, LOGINS_PER_S),
        _ if attack.reaches_quota() => (Workload::Range, PUTS_PER_S),
        Attack::DeleteAtAlarm => (Workload::Range, PUTS_PER_S),
        _ => (Workload::Put, PUTS_PER_S),
    }
}

fn measure(trial: &mut Trial<'_>, attack: Attack) -> Result<(), LoadError> {
    let metrics = Port::reserve().map_err(LoadError::system("find a free port"))?;
    let cluster = prepare(trial, attack, &metrics)?;
    let target = cluster.target();
    let (workload, rate) = bystander(attack);
    let (endpoint, probed) = match attack {
        Attack::MetricsConnections => (metrics.addr().to_string(), Some(metrics.addr())),
        Attack::Connections => (cluster.endpoint(), cluster.endpoint().parse().ok()),
        _ => (cluster.endpoint(), None),
    };
    thread::sleep(SETTLE);
    let before = cluster.resident_bytes();
    for pid in &target.pids {
        usage::forget_peak(*pid).map_err(LoadError::system("reset the peak of memory"))?;
    }
    let load = Load {
        rate: Some(rate),
        keys: KEYS,
        ..trial.timed(Load::new(workload, CLIENTS))
    };
    let failures = Failures::default();
    let (outcome, gauges) = Gauges::during(target.pids[0], probed, || {
        run_while(&target, &load, |timeline| {
            thread::sleep(ATTACK);
            timeline.disturb(|| strike(attack, &endpoint, &failures)).0
        })
    });
    let outcome = outcome?;
    trial.check(trial.title, &outcome);
    let peak = usage::peak_bytes(target.pids[0]);
    let settled = settle(&cluster, attack, before)?;
    let excess = gauges.share_of_bounds(attack.connections() + value_files(attack));
    let excess = excess.max(peak as f64 / peak_bytes_max(attack) as f64);
    let quiet = outcome.quiet.quantile_us(0.99);
    let attacked = &outcome.disturbed;
    let expected = rate * duration(attack).as_secs_f64();
    let disturbed = match (attacked.operations() as f64) < ANSWERED_MIN * expected {
        true => attacked.max_us().max(duration(attack).as_micros() as f64),
        false => attacked.quantile_us(0.99),
    };
    let sample = [
        (QUIET_P99, quiet),
        (DISTURBED_P99, disturbed),
        (DISTURBED_OVER_QUIET, disturbed / quiet.max(1e-9)),
        (BEFORE, megabytes(before)),
        (PEAK, megabytes(peak)),
        (SETTLED, settled as f64 / before.max(1) as f64),
        (THREADS, gauges.peaks[0] as f64),
        (FILES, gauges.peaks[1] as f64),
        (EXCESS, excess),
        (FAILED, (failures.count() + attacked.errors) as f64),
        (FAILED_PROBES, gauges.failed_probes as f64),
    ];
    trial.add(Section::Attack, trial.title, &sample);
    Ok(())
}
