//! Compares service discovery with Consul, and with CoreDNS backed by etcd, for 10,000 instances.

mod blocking;
mod delays;
mod queries;
mod servers;

use std::{
    sync::atomic::{AtomicBool, Ordering::Relaxed},
    thread,
    time::{Duration, Instant},
};

use hickory_proto::rr::RecordType;

pub(super) use self::{
    blocking::{BLOCKING, blocking_queries},
    delays::{DELAYS, VISIBLE_MAX, delays},
};
use self::{
    queries::Resolver,
    servers::{Consul, NameServer},
};
use super::{
    results::{CPU, Metric, OPERATIONS, P50, P99, Section, Side},
    trial::Trial,
};
use crate::{Load, LoadError, Workload, run, usage::Usage};

pub(super) const COREDNS: [&str; 2] = ["A, beside CoreDNS", "SRV, beside CoreDNS"];
pub(super) const CONSUL: [&str; 2] = ["A, beside Consul", "SRV, beside Consul"];
pub(super) const PUTS: &str = "puts during 5,000 queries/s, beside CoreDNS";

const ANSWERED: Metric = "answered queries/s";

const SERVICES: usize = 1_000;
const INSTANCES_EACH: usize = 10;

/// Queries per second while puts are measured, and the clients that send the puts.
const QUERY_RATE: f64 = 5_000.0;
const PUT_CLIENTS: usize = 16;

pub(super) fn beside_coredns(trial: &mut Trial<'_>) -> Result<(), LoadError> {
    let server = match trial.program.is_etcd() {
        true => NameServer::coredns(trial)?,
        false => NameServer::quorate(trial, 1)?,
    };
    throughput(trial, &server, COREDNS)?;
    let load = Load {
        rate: Some(trial.options.rate),
        ..trial.timed(Load::new(Workload::Put, PUT_CLIENTS))
    };
    let (resolver, is_over, began) = (
        Resolver::new(server.addrs[0])?,
        AtomicBool::new(false),
        Instant::now(),
    );
    let (outcome, answered) = thread::scope(|scope| {
        let asking =
            scope.spawn(|| resolver.flood(RecordType::A, QUERY_RATE, || is_over.load(Relaxed)));
        let outcome = run(&server.target, &load);
        is_over.store(true, Relaxed);
        (outcome, asking.join().expect("queries do not panic"))
    });
    let (outcome, rate) = (outcome?, answered? / began.elapsed().as_secs_f64());
    trial.check(PUTS, &outcome);
    let sample = [
        (P50, outcome.quiet.quantile_us(0.50)),
        (P99, outcome.quiet.quantile_us(0.99)),
        (ANSWERED, rate),
    ];
    trial.add(Section::Dns, PUTS, &sample);
    Ok(())
}

pub(super) fn beside_consul(trial: &mut Trial<'_>) -> Result<(), LoadError> {
    let server = match trial.program.side {
        Side::Quorate => NameServer::quorate(trial, 1)?,
        Side::Peer => NameServer::consul(trial, Consul::InMemory)?,
    };
    throughput(trial, &server, CONSUL)
}

fn throughput(
    trial: &mut Trial<'_>,
    server: &NameServer,
    titles: [&str; 2],
) -> Result<(), LoadError> {
    for (title, kind) in titles.into_iter().zip([RecordType::A, RecordType::SRV]) {
        let flood = |seconds| {
            let end = Instant::now() + Duration::from_secs_f64(seconds);
            Resolver::new(server.addrs[0])?.flood(kind, f64::INFINITY, || Instant::now() >= end)
        };
        flood(trial.options.warmup)?;
        let before = Usage::totals(&server.target.pids);
        let answered = flood(trial.options.seconds)?;
        let usage = Usage::totals(&server.target.pids).since(before);
        let sample = [
            (OPERATIONS, answered / usage.seconds),
            (CPU, usage.server_cpu_s * 1e6 / answered),
        ];
        trial.add(Section::Dns, title, &sample);
    }
    Ok(())
}
