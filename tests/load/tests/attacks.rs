//! Runs the attacks briefly against a member in this process. Other clients must be served meanwhile, and
//! the memory of the process must stay limited. `ci/attack` measures both.

mod member;

use std::{
    fs, thread,
    time::{Duration, Instant},
};

use clap::ValueEnum as _;
use quorate_load::{
    Load, Workload,
    attack::{Attack, Failures},
    call, run, run_while,
};

use self::member::start;

/// All keys together have 5 MB. The response to a single wide transaction has 650 MB, and 400 lists have
/// 2 GB.
const KEYS: u64 = 5_000;
const VALUE_BYTES: usize = 1_000;

const DURATION: Duration = Duration::from_secs(1);

/// An attack goes on until another client has been served, which takes longer on a busy machine.
const SERVED_LIMIT: Duration = Duration::from_secs(10);
const POLL: Duration = Duration::from_millis(20);

/// Memory limit for the attackers, the other clients and the member.
const RESIDENT_MAX_BYTES: u64 = 400 << 20;

#[cfg(target_os = "linux")]
#[test]
fn other_clients_are_served_during_attacks() {
    let (target, _member) = start();
    let load = |workload| Load {
        keys: KEYS,
        value_bytes: VALUE_BYTES,
        warmup: 0.0,
        ..Load::new(workload, 2)
    };
    run(&target, &load(Workload::Load)).expect("it loads");
    let endpoint = &target.endpoints[0];
    let mut has_auth = false;
    // Connections are limited by the number of open files, which the clients here also need. The
    // quota, the memory limit and the port for metrics have tests of their own.
    let is_left_out = |attack: &Attack| {
        matches!(attack, Attack::Connections | Attack::MetricsConnections)
            || attack.needs_memory_limit()
            || attack.reaches_quota()
    };
    for &attack in Attack::value_variants()
        .iter()
        .filter(|it| !is_left_out(it))
    {
        if attack.needs_auth() && !has_auth {
            call::enable_auth(endpoint).expect("it is enabled");
            has_auth = true;
        }
        let workload = match has_auth {
            true => Workload::Login,
            false => Workload::Put,
        };
        let outcome = run_while(&target, &load(workload), |timeline| {
            let (attacked, _) = timeline.disturb(|| {
                let _clients = attack.start(endpoint, &Failures::default())?;
                thread::sleep(DURATION);
                let deadline = Instant::now() + SERVED_LIMIT;
                while timeline.disturbed_operations() == 0 && Instant::now() < deadline {
                    thread::sleep(POLL);
                }
                Ok(())
            });
            attacked
        });
        let others = outcome.expect("it runs").disturbed;
        assert_eq!(others.first_error, None, "{attack:?}");
        assert!(others.operations() > 0, "{attack:?}");
        let peak = peak_bytes();
        assert!(peak < RESIDENT_MAX_BYTES, "{attack:?}: {peak} bytes");
    }
}

/// Returns the highest memory use of this process so far.
fn peak_bytes() -> u64 {
    let status = fs::read_to_string("/proc/self/status").expect("it is readable");
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
    let kib = line.and_then(|line| line.split_whitespace().next()?.parse::<u64>().ok());
    kib.expect("it contains VmHWM") * 1024
}
