//! The workloads of the benchmark and their cells.

use clap::ValueEnum;

use super::{
    attacks, crowd, dns, failover, fleet, go_client, history, large, largest, leases, meanwhile,
    members, million,
    results::{CPU, OPERATIONS, P50, P99, RESIDENT, Section, WRITTEN},
    snapshot, soak,
    trial::{Trial, load_keys, megabytes},
    turns,
};
use crate::{Load, LoadError, Workload, run};

/// A workload on the command line. All run on one member by default.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Suite {
    /// Puts to random keys
    Put,
    /// 2,000 puts per second to random keys: CPU time
    PutPaced,
    /// Puts to new keys in ascending order
    PutSeq,
    /// Linearizable reads of single keys
    Range,
    /// Serializable reads of single keys
    RangeSer,
    /// Nine linearizable reads for each put
    Mixed,
    /// Compare-and-swap transactions
    Cas,
    /// Puts with values of 64 KiB
    Put64k,
    /// Lease grants
    LeaseGrant,
    /// Lease keep-alives
    LeaseKeepalive,
    /// New connections with one read each
    Connect,
    /// The official Go client with TLS, on one member and on three, beside the current etcd
    GoClient,
    /// 10,000 Go clients with a watcher and a session each: a rolling restart, a killed leader and a compaction
    Fleet,
    /// A million keys: load time, memory, disk usage, restart time
    Million,
    /// Restart time after a million keys were written twice and the server was killed
    Crash,
    /// Memory after an equal number of puts
    Sustained,
    /// Latency while a million keys are read, counted, compacted or deleted, or a checkpoint is
    /// written
    Meanwhile,
    /// A snapshot of a million keys: time, latency meanwhile, time to restore it
    Snapshot,
    /// Latency of events with 100 watchers of the same keys
    WatchFanOut,
    /// 100,000 watchers: memory, and speed of puts to watched keys
    WatchMany,
    /// Watchers that do not read: memory, and effect on other clients
    WatchSilent,
    /// 10,000 idle connections: memory, and effect on another client
    Idle,
    /// Memory while a million keys are read with one request
    WideRead,
    /// Time without writes after the leader is killed or suspended, number of elections, and latency
    /// while its syncs are slow (needs strace)
    Failover,
    /// A million leases on three members: keep-alives, a killed leader, and their expiry
    Leases,
    /// Latency of puts while members are added, replaced and removed
    Members,
    /// Values of 8 KiB, then small puts: memory, disk, restart, paged lists
    LargeValues,
    /// Updates of values of 1 to 10 KB with a watcher, lists and compactions; then a snapshot, a restart
    /// and a new member
    Kubernetes,
    /// The load of the largest Kubernetes clusters: the highest rate that holds, and a killed leader
    Largest,
    /// That load on three members with backups, and a fault each minute: lost writes, and growth of resources
    Soak,
    /// What a member writes to catch up after it has missed 1 % of the large values
    CatchUp,
    /// DNS with 10,000 instances, beside CoreDNS on etcd and beside Consul
    Dns,
    /// Blocking queries of Consul's API for 1,000 services, beside Consul
    Consul,
    /// Clients that try to stop the server: latency of other clients, and memory
    Attacks,
    /// 100 puts per second beside very many writers; part of `attacks`
    Turns,
    /// Go's client while members are far apart, short of CPU or on small disks; use `ci/conditions`
    Conditions,
}

/// Workloads that also run on three members by default.
pub(super) const ON_THREE: &[Suite] = &[Suite::Put, Suite::Range];

/// Default numbers of clients on one member and on three.
const LADDER: &[usize] = &[1, 16, 64, 256, 1000];
const LADDER_ON_THREE: &[usize] = &[1, 64, 1000];

/// Puts per second in [`Suite::PutPaced`].
const PACED_RATE: f64 = 2_000.0;

type Measure = dyn Fn(&mut Trial<'_>) -> Result<(), LoadError>;

/// A part of a workload that is measured on a fresh server.
pub(super) struct Cell {
    pub(super) title: String,
    pub(super) measure: Box<Measure>,
    /// `None` unless the cell is a load at full speed.
    pub(super) shape: Option<Shape>,
}

/// What distinguishes the loads at full speed.
#[derive(Clone, Copy)]
pub(super) struct Shape {
    pub(super) suite: Suite,
    pub(super) members: usize,
    pub(super) clients: usize,
}

impl Suite {
    /// Returns the workloads that run if none is given.
    pub(super) fn by_default() -> Vec<Self> {
        let all = Self::value_variants().iter().copied();
        let is_long = |suite: &Self| {
            matches!(
                suite,
                Self::Leases
                    | Self::LargeValues
                    | Self::Kubernetes
                    | Self::Largest
                    | Self::Soak
                    | Self::CatchUp
                    | Self::Dns
                    | Self::Consul
                    | Self::Attacks
                    | Self::Turns
                    | Self::Conditions
                    | Self::GoClient
                    | Self::Fleet
            )
        };
        all.filter(|suite| !is_long(suite)).collect()
    }

    /// Returns the cells for these numbers of clients, or for the defaults if `clients` is empty.
    pub(super) fn cells(self, members: usize, clients: &[usize]) -> Vec<Cell> {
        let ladder = match members {
            1 => LADDER,
            _ => LADDER_ON_THREE,
        };
        let (workload, own_clients) = match self {
            Self::Million => return single(million::TITLE, million::load),
            Self::Crash => return single(history::CRASH, history::crash),
            Self::Sustained => return single(history::SUSTAINED, history::sustained),
            Self::Meanwhile => return single("meanwhile", meanwhile::measure),
            Self::Snapshot => return single("snapshot", snapshot::measure),
            Self::WatchFanOut => return single(crowd::FAN_OUT, crowd::fan_out),
            Self::WatchMany => return single(crowd::MANY, crowd::many),
            Self::WatchSilent => return single(crowd::SILENT, crowd::silent),
            Self::Idle => return single(crowd::IDLE, crowd::idle),
            Self::WideRead => return single("all keys in one response", million::read),
            Self::Failover => return single("failover", failover::measure),
            Self::Leases => return single(leases::TITLE, leases::measure),
            Self::Members => return single("members", members::measure),
            Self::LargeValues => return single(large::SMALL_PUTS, large::small_puts),
            Self::Kubernetes => return single(large::KUBERNETES, large::kubernetes),
            Self::Largest => return largest::cells(members, &largest::LEASE_BYTES),
            Self::CatchUp => return single(large::CATCH_UP, large::catch_up),
            Self::Soak => return single(soak::TITLE, soak::measure),
            Self::GoClient => return go_client::cells(),
            Self::Fleet => return fleet::cells(clients),
            Self::Dns => return dns_cells(),
            Self::Consul => return single(dns::BLOCKING, dns::blocking_queries),
            Self::Attacks => return attacks::cells(&[]),
            Self::Turns => return turns::cells(members),
            #[cfg(target_os = "linux")]
            Self::Conditions => return super::conditions::cells(),
            #[cfg(not(target_os = "linux"))]
            Self::Conditions => return Vec::new(),
            Self::Put => (Workload::Put, ladder),
            Self::PutPaced => (Workload::Put, &[16][..]),
            Self::PutSeq => (Workload::PutSeq, ladder),
            Self::Range => (Workload::Range, ladder),
            Self::RangeSer => (Workload::RangeSer, ladder),
            Self::Mixed => (Workload::Mixed, &[64, 1000][..]),
            Self::Cas => (Workload::Cas, &[64, 1000][..]),
            Self::Put64k => (Workload::Put, &[1, 16, 64][..]),
            Self::LeaseGrant => (Workload::LeaseGrant, &[64][..]),
            Self::Connect => (Workload::Connect, &[64][..]),
            Self::LeaseKeepalive => (Workload::LeaseKeepalive, &[64, 1000][..]),
        };
        let clients = match clients {
            [] => own_clients,
            _ => clients,
        };
        let cell = |clients: &usize| {
            let mut load = Load::new(workload, *clients);
            match self {
                Self::Put64k => load.value_bytes = 64 << 10,
                Self::PutPaced => load.rate = Some(PACED_RATE),
                _ => {}
            }
            Cell {
                title: self.title(*clients, members),
                measure: Box::new(move |trial| steady(trial, members, &load)),
                shape: Some(Shape {
                    suite: self,
                    members,
                    clients: *clients,
                }),
            }
        };
        clients.iter().map(cell).collect()
    }

    fn title(self, clients: usize, members: usize) -> String {
        let value = self.to_possible_value();
        let name = value.as_ref().map_or("", |value| value.get_name());
        let plural = if clients == 1 { "" } else { "s" };
        match members {
            1 => format!("{name}, {clients} client{plural}"),
            _ => format!("{name}, {clients} client{plural}, {members} members"),
        }
    }
}

fn dns_cells() -> Vec<Cell> {
    let cells = [
        single("DNS beside CoreDNS", dns::beside_coredns),
        single("DNS beside Consul", dns::beside_consul),
        single(dns::DELAYS, dns::delays),
    ];
    cells.into_iter().flatten().collect()
}

fn single(title: &str, measure: fn(&mut Trial<'_>) -> Result<(), LoadError>) -> Vec<Cell> {
    vec![Cell {
        title: title.to_owned(),
        measure: Box::new(measure),
        shape: None,
    }]
}

/// Measures a steady load.
fn steady(trial: &mut Trial<'_>, members: usize, load: &Load) -> Result<(), LoadError> {
    let cluster = trial.start(members)?;
    let reads = [Workload::Range, Workload::RangeSer, Workload::Mixed];
    if reads.contains(&load.workload) {
        load_keys(&cluster.target(), load.keys)?;
    }
    let outcome = run(&cluster.target(), &trial.timed(load.clone()))?;
    trial.check(trial.title, &outcome);
    let operations = outcome.quiet.operations().max(1) as f64;
    let sample = [
        (OPERATIONS, outcome.operations_per_s()),
        (P50, outcome.quiet.quantile_us(0.50)),
        (P99, outcome.quiet.quantile_us(0.99)),
        (CPU, outcome.cpu_us_per_operation()),
        (WRITTEN, outcome.usage.written_bytes as f64 / operations),
        (RESIDENT, megabytes(outcome.usage.resident_bytes)),
    ];
    trial.add(Section::Steady, trial.title, &sample);
    Ok(())
}
