//! Measures the CPU time of the servers for requests of the official Go client, which `tests/etcd/go-load` sends.

use std::{
    io::{self, BufRead as _, BufReader},
    process::Command,
};

use quorate_launch::Process;

use super::{
    results::{CPU, OPERATIONS, P50, P99, Section},
    suite::Cell,
    trial::Trial,
};
use crate::{LoadError, Usage};

pub(super) const PUTS: &str = "Go: puts, 64 clients";
pub(super) const GETS: &str = "Go: gets of 8 KiB, 64 clients";
pub(super) const PAGES: &str = "Go: pages of 500 × 8 KiB, 1 client";
pub(super) const LONE_PUTS: &str = "Go: puts, 1 client, 3 members";
pub(super) const PACED: &str = "Go: 1,000 transactions/s of 600 B, 3 members";
pub(super) const TRANSACTIONS: &str = "Go: transactions of 8 KiB, 48 clients, 3 members";

/// The title, the number of members, and the flags of `go-load`.
const CELLS: [(&str, usize, &str); 6] = [
    (PUTS, 1, "-work=put -clients=64"),
    (GETS, 1, "-work=get -clients=64 -value-bytes=8192"),
    (PAGES, 1, "-work=list -value-bytes=8192"),
    (LONE_PUTS, 3, "-work=put"),
    (
        PACED,
        3,
        "-work=txn -clients=48 -value-bytes=600 -rate=1000",
    ),
    (TRANSACTIONS, 3, "-work=txn -clients=48 -value-bytes=8192"),
];

pub(super) fn cells() -> Vec<Cell> {
    let cell = |(title, members, flags): (&str, _, _)| Cell {
        title: title.to_owned(),
        measure: Box::new(move |trial| measure(trial, members, flags)),
        shape: None,
    };
    CELLS.map(cell).into()
}

fn measure(trial: &mut Trial<'_>, members: usize, flags: &str) -> Result<(), LoadError> {
    let (options, cluster) = (trial.options, trial.start(members)?);
    let (program, target) = (options.go_load.as_ref(), cluster.target());
    let program = program.ok_or_else(|| LoadError("give --go-load, or use ci/bench".to_owned()))?;
    let (output, writer) = io::pipe().map_err(LoadError::system("create a pipe"))?;
    let started = Process::start(
        Command::new(program)
            .args(flags.split(' '))
            .arg(format!("-warmup={}s", options.warmup))
            .arg(format!("-duration={}s", options.seconds))
            .args(&target.endpoints)
            .stdout(writer),
    );
    let _process = started.map_err(LoadError::system("start go-load"))?;
    let mut lines = BufReader::new(output).lines().map_while(Result::ok);
    let (_warm, before) = (lines.next(), Usage::totals(&target.pids));
    let result = lines.next().unwrap_or_default();
    let mut usage = Usage::totals(&target.pids).since(before);
    let numbers: Vec<f64> = result.split(' ').flat_map(str::parse).collect();
    let [requests, p50, p99, client_cpu_s] = numbers[..] else {
        return Err(LoadError(
            "go-load has failed; its error is in the progress".to_owned(),
        ));
    };
    usage.other_cpu_s = (usage.other_cpu_s - client_cpu_s).max(0.0);
    trial.note_others(&usage);
    let sample = [
        (OPERATIONS, requests / options.seconds),
        (P50, p50),
        (P99, p99),
        (CPU, usage.server_cpu_s * 1e6 / requests),
    ];
    trial.add(Section::Steady, trial.title, &sample);
    Ok(())
}
