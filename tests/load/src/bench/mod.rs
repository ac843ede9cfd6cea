//! The benchmark: runs the same workloads against Quorate and a peer, usually etcd.
//!
//! Each round of a workload measures a fresh Quorate server and then a fresh peer. Other load on
//! the machine affects both alike, and each round yields one ratio.

mod alarm;
mod attacks;
mod certs;
mod chart;
mod cluster;
#[cfg(target_os = "linux")]
mod conditions;
mod crowd;
mod delay;
mod dns;
mod failover;
mod fleet;
mod gauges;
mod go_client;
mod history;
mod large;
mod largest;
mod leases;
mod meanwhile;
mod members;
mod million;
mod process;
mod results;
mod snapshot;
mod soak;
mod suite;
mod svg;
mod table;
mod targets;
mod trial;
mod turns;

use std::path::PathBuf;

use clap::{Args, value_parser};

use self::{
    cluster::Program,
    process::{Scratch, clean_up_on_signals},
    results::{Results, Side},
    suite::{Cell, ON_THREE, Suite},
    trial::Trial,
};
use crate::{LoadError, attack::Attack};

/// Options of the benchmark.
#[derive(Args, Clone, Debug)]
pub struct Options {
    /// Workloads [default: all but `attacks`, `conditions`, `consul`, `dns`, `fleet`, `go-client`, `largest`, `leases`, `soak`, `turns` and those with large values]
    #[arg(value_enum)]
    workloads: Vec<Suite>,
    /// Number of rounds; each measures both servers once
    #[arg(long, default_value_t = 3)]
    rounds: usize,
    /// Measured time of each cell in seconds
    #[arg(long, default_value_t = 2.0)]
    seconds: f64,
    /// Warm-up time of each cell in seconds
    #[arg(long, default_value_t = 1.0)]
    warmup: f64,
    /// Number of cluster members, 1 or 3 [default: 1; without workloads also put and range on 3]
    #[arg(long, value_parser = ["1", "3"])]
    members: Option<String>,
    /// Numbers of clients, instead of the defaults of each workload
    #[arg(long, value_delimiter = ',')]
    clients: Vec<usize>,
    /// Number of keys for `million`, `crash`, `meanwhile`, `snapshot`, `wide-read`, `fleet`, `leases` and `largest`
    #[arg(long, default_value_t = 1_000_000)]
    keys: u64,
    /// Time to live in `leases`, in seconds; all must be granted and renewed within it
    #[arg(long, default_value_t = 180, value_parser = value_parser!(u32).range(1..))]
    ttl: u32,
    /// Number of puts in `sustained`
    #[arg(long, default_value_t = 300_000, value_parser = value_parser!(u64).range(1..))]
    puts: u64,
    /// Total size of the values in `large-values`, `kubernetes` and `catch-up`
    #[arg(long, default_value_t = 983, value_parser = value_parser!(u64).range(1..))]
    megabytes: u64,
    /// Duration of `kubernetes` and `soak`
    #[arg(long, default_value_t = 2, value_parser = value_parser!(u32).range(1..))]
    minutes: u32,
    /// Sizes of a Lease in `largest`
    #[arg(long, value_delimiter = ',', default_values_t = largest::LEASE_BYTES)]
    lease_bytes: Vec<usize>,
    /// Time between two compactions in `largest`
    #[arg(long, default_value_t = 20, value_parser = value_parser!(u64).range(1..))]
    compaction_seconds: u64,
    /// Run `largest` only at this scale, instead of searching for the highest one; also the scale of `soak`
    #[arg(long, value_parser = largest::scale)]
    scale: Option<f64>,
    /// Run the servers in this control group, which must exist
    #[arg(long, value_name = "DIR")]
    cgroup: Option<PathBuf>,
    /// Requests per second in `meanwhile`, `members`, `dns` and `kubernetes`
    #[arg(long, default_value_t = 1000.0)]
    rate: f64,
    /// Attacks in `attacks` [default: all]
    #[arg(long, value_enum, value_delimiter = ',')]
    only: Vec<Attack>,
    /// Run only the cells whose title contains this text
    #[arg(long, value_name = "TEXT")]
    cell: Option<String>,
    /// Use TLS for all connections; both servers use the same certificates
    #[arg(long)]
    tls: bool,
    /// Also draw the throughput of `put` and `range` as an SVG chart in this file
    #[arg(long, value_name = "FILE")]
    chart: Option<PathBuf>,
    /// The Quorate binary
    #[arg(long, value_name = "PATH")]
    quorate: PathBuf,
    /// The binary to compare with: etcd or another build of Quorate
    #[arg(long, value_name = "PATH")]
    peer: Option<PathBuf>,
    /// The binary of CoreDNS, for `dns`
    #[arg(long, value_name = "PATH")]
    coredns: Option<PathBuf>,
    /// The binary of Consul, for `consul` and `dns`
    #[arg(long, value_name = "PATH")]
    consul: Option<PathBuf>,
    /// The binary of `tests/etcd/go-load`, for `conditions` and `fleet`, and with `--tls` for `go-client`
    #[arg(long, value_name = "PATH")]
    go_load: Option<PathBuf>,
    /// The reason to print if there is no `--peer`
    #[arg(long, value_name = "REASON", default_value = "no binary is given")]
    no_peer: String,
    /// Directory for the servers' data, on the disk to be measured
    #[arg(long, value_name = "DIR")]
    dir: PathBuf,
}

/// Runs the benchmark and returns the results as tables. Progress goes to standard error. A cell
/// that fails becomes a note below the tables. On SIGINT, SIGTERM and SIGHUP, stops the servers,
/// removes their data and exits.
///
/// # Errors
/// Fails if the signal handlers cannot be installed, the directory cannot be created, or it is clear
/// from the start that there can be no chart.
pub fn bench(options: &Options) -> Result<String, LoadError> {
    let cells = options.cells();
    if cells.is_empty() {
        return Err(LoadError(
            "no title matches --cell; a run without it prints them".to_owned(),
        ));
    }
    if let Some(path) = &options.chart {
        chart::check(path, &cells)?;
    }
    let name = format!("bench-{}", std::process::id());
    let scratch = Scratch::create(options.dir.join(name))?;
    let _signals = clean_up_on_signals(&scratch)?;
    let tls_flags = match options.tls {
        true => certs::create(&options.quorate, &scratch.0.join("certs"))?,
        false => Vec::new(),
    };
    let programs = options.programs(&tls_flags);
    let mut results = Results::default();
    for (index, cell) in cells.iter().enumerate() {
        eprintln!("== {} of {}: {}", index + 1, cells.len(), cell.title);
        for round in 0..options.rounds {
            for program in &programs {
                let name = format!("{index}-{round}-{:?}", program.side);
                let mut trial = Trial {
                    options,
                    program,
                    title: &cell.title,
                    round,
                    directory: scratch.0.join(name),
                    results: &mut results,
                };
                if let Err(error) = (cell.measure)(&mut trial) {
                    trial.note(&cell.title, &error.to_string());
                }
            }
        }
    }
    if let Some(path) = &options.chart
        && let Err(error) = chart::write(path, options, &cells, &results)
    {
        results.notes.push(format!("no chart: {error}"));
    }
    Ok(table::render(options, &results))
}

impl Options {
    /// Whether the table of targets concerns anything that is measured.
    fn has_targets(&self) -> bool {
        !matches!(self.workloads[..], [Suite::Attacks | Suite::Conditions])
    }

    fn programs(&self, tls_flags: &[String]) -> Vec<Program> {
        let program = |side, name: &str, path: &PathBuf| Program {
            side,
            name: name.to_owned(),
            path: path.clone(),
            tls_flags: tls_flags.to_vec(),
            flags: Vec::new(),
            files_max: None,
            delay: None,
            has_dns: false,
            has_consul: false,
            cgroup: self.cgroup.clone(),
            hosts: Vec::new(),
        };
        let quorate = program(Side::Quorate, "Quorate", &self.quorate);
        let peer = self.peer.iter();
        let peer = peer.map(|path| program(Side::Peer, &self.peer_name(), path));
        [quorate].into_iter().chain(peer).collect()
    }

    fn peer_name(&self) -> String {
        let file_name = self.peer.as_ref().and_then(|path| path.file_name());
        match file_name.and_then(|name| name.to_str()) {
            None | Some("etcd") => "etcd".to_owned(),
            Some(name) => format!("other {name}"),
        }
    }

    fn cells(&self) -> Vec<Cell> {
        let (on_one, on_three) = match &self.workloads[..] {
            [] => (&Suite::by_default()[..], ON_THREE),
            some => (some, some),
        };
        let runs = match self.members.as_deref() {
            Some("3") => vec![(3, on_three)],
            None if self.workloads.is_empty() => vec![(1, on_one), (3, on_three)],
            _ => vec![(1, on_one)],
        };
        let cells = runs.into_iter().flat_map(|(members, suites)| {
            let cells = suites.iter();
            cells.flat_map(move |suite| match suite {
                Suite::Attacks => attacks::cells(&self.only),
                Suite::Largest => largest::cells(members, &self.lease_bytes),
                suite => suite.cells(members, &self.clients),
            })
        });
        let text = self.cell.as_deref().unwrap_or_default();
        cells.filter(|it| it.title.contains(text)).collect()
    }
}
