//! How long it takes until a change is visible in the DNS of all members.

use std::{
    net::{Ipv4Addr, TcpListener},
    process::{Command, Stdio},
    time::Instant,
};

use super::{queries::Resolver, servers::NameServer};
use crate::{
    LoadError,
    bench::{
        process::launch,
        results::{Metric, Section},
        trial::Trial,
    },
    call,
};

pub(in crate::bench) const DELAYS: &str = "until three members answer with the change";
pub(in crate::bench) const VISIBLE_MAX: Metric = "from sending a put, max ms";
pub(super) const VISIBLE_MEDIAN: Metric = "from sending a put, median ms";
const FAILED: Metric = "service stops (interval 200 ms, fall 3), ms";
const DIED: Metric = "quorate register is killed (TTL 2 s), ms";

const CHANGES: usize = 200;

pub(in crate::bench) fn delays(trial: &mut Trial<'_>) -> Result<(), LoadError> {
    if trial.program.is_etcd() {
        return Ok(());
    }
    let server = NameServer::quorate(trial, 3)?;
    let resolvers = server
        .addrs
        .iter()
        .map(|it| Resolver::new(*it))
        .collect::<Result<Vec<_>, _>>()?;
    let ms_until = |since: Instant, service: &str, addresses| {
        resolvers
            .iter()
            .try_for_each(|it| it.wait_for(service, addresses))?;
        Ok::<_, LoadError>(since.elapsed().as_secs_f64() * 1e3)
    };
    let (endpoints, mut times) = (&server.target.endpoints, Vec::new());
    for (number, endpoint) in endpoints.iter().cycle().take(CHANGES).enumerate() {
        let (service, since) = (format!("new{number}"), Instant::now());
        call::put_all(
            endpoint,
            [(
                format!("/services/{service}/1"),
                r#"{"Addr":"127.0.0.1:1"}"#.to_owned(),
            )],
        )?;
        times.push(ms_until(since, &service, 1)?);
    }
    times.sort_by(f64::total_cmp);

    // Each failure comes right after a check and a renewal, which is the worst case.
    let register = |service: &str| {
        let listener =
            TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).map_err(LoadError::system("listen"))?;
        let addr = listener.local_addr().map_err(LoadError::system("listen"))?;
        let mut command = Command::new(&trial.program.path);
        command.args([
            "register",
            service,
            "--check=tcp",
            "--interval=200ms",
            "--fall=3",
            "--ttl=2s",
        ]);
        command.args([
            format!("--address={addr}"),
            format!("--endpoints={}", endpoints.join(",")),
        ]);
        let agent = launch(command.env_clear().stderr(Stdio::null()))?;
        ms_until(Instant::now(), service, 1).map(|_| (listener, agent))
    };
    let (listener, _agent) = register("fails")?;
    drop(listener);
    let failed = ms_until(Instant::now(), "fails", 0)?;
    let (_listener, agent) = register("dies")?;
    drop(agent);
    let died = ms_until(Instant::now(), "dies", 0)?;
    let sample = [
        (VISIBLE_MEDIAN, times[CHANGES / 2]),
        (VISIBLE_MAX, times[CHANGES - 1]),
        (FAILED, failed),
        (DIED, died),
    ];
    trial.add(Section::Dns, DELAYS, &sample);
    Ok(())
}
