//! Starts each kind of name server with the same instances.

use std::{
    fs,
    io::{self, Read as _, Write as _},
    net::{SocketAddr, TcpStream},
    path::Path,
    process::{Command, Stdio},
    time::Duration,
};

use quorate_launch::{Port, Process};
use serde_json::{Value, json};

use super::{INSTANCES_EACH, SERVICES, queries::Resolver};
use crate::{
    LoadError, Target,
    bench::{
        cluster::{Cluster, Program},
        process::{Scratch, launch},
        trial::Trial,
    },
    call,
    poll::poll,
};

const START_LIMIT: Duration = Duration::from_secs(60);

/// The port of all instances.
const PORT: u16 = 8080;

/// Dropping it ends its processes.
pub(super) struct NameServer {
    pub(super) addrs: Vec<SocketAddr>,
    /// The endpoints of the store, and all processes.
    pub(super) target: Target,
    _process: Option<(Process, Scratch)>,
    _cluster: Option<Cluster>,
}

/// The service, the ID and the IP address of each instance.
fn instances() -> impl Iterator<Item = (String, String, String)> {
    (0..SERVICES * INSTANCES_EACH).map(|it| {
        (
            format!("s{}", it / INSTANCES_EACH),
            format!("i{it}"),
            format!("127.1.{}.{}", it / 256, it % 256),
        )
    })
}

impl NameServer {
    pub(super) fn quorate(trial: &Trial<'_>, members: usize) -> Result<Self, LoadError> {
        let program = Program {
            has_dns: true,
            ..trial.program.clone()
        };
        let cluster = Cluster::start(&program, trial.directory.clone(), members)?;
        let pairs = instances().map(|(service, id, ip)| {
            (
                format!("/services/{service}/{id}"),
                json!({ "Op": 0, "Addr": format!("{ip}:{PORT}") }).to_string(),
            )
        });
        call::put_all(&cluster.endpoint(), pairs)?;
        Self::ready(cluster.dns_addrs(), None, Some(cluster))
    }

    /// It has no cache, so that changes are visible at once, as with the others.
    pub(super) fn coredns(trial: &Trial<'_>) -> Result<Self, LoadError> {
        let cluster = trial.start(1)?;
        let pairs = instances().map(|(service, id, ip)| {
            (
                format!("/skydns/quorate/service/{service}/{id}"),
                json!({ "host": ip, "port": PORT }).to_string(),
            )
        });
        call::put_all(&cluster.endpoint(), pairs)?;
        let ([addr], endpoint) = (free_addrs()?, cluster.endpoint());
        let config = format!(
            "quorate:{} {{\nbind {}\netcd {{\nendpoint http://{endpoint}\n}}\n}}\n",
            addr.port(),
            addr.ip()
        );
        let process = start(
            trial,
            "coredns",
            trial.options.coredns.as_deref(),
            &["-conf"],
            &config,
        )?;
        Self::ready(vec![addr], Some(process), Some(cluster))
    }

    /// A single server that keeps its data in memory.
    pub(super) fn consul(trial: &Trial<'_>) -> Result<Self, LoadError> {
        let [dns, http, lan, server] = free_addrs()?;
        let config = json!({
            "bind_addr": dns.ip(),
            "client_addr": dns.ip(),
            "disable_update_check": true,
            "domain": "quorate",
            "log_level": "err",
            "ports": {
                "dns": dns.port(), "http": http.port(), "serf_lan": lan.port(), "server": server.port(),
                "serf_wan": -1, "grpc": -1,
            },
        });
        let arguments = ["agent", "-dev", "-config-format=json", "-config-file"];
        let process = start(
            trial,
            "consul",
            trial.options.consul.as_deref(),
            &arguments,
            &config.to_string(),
        )?;
        for (service, id, ip) in instances() {
            let instance = json!({ "Node": id, "Address": ip, "Service": { "Service": service, "Port": PORT } });
            poll("a registration in Consul", START_LIMIT, || {
                Ok(register(http, &instance).ok())
            })?;
        }
        Self::ready(vec![dns], Some(process), None)
    }

    fn ready(
        addrs: Vec<SocketAddr>,
        process: Option<(Process, Scratch)>,
        cluster: Option<Cluster>,
    ) -> Result<Self, LoadError> {
        for addr in &addrs {
            Resolver::new(*addr)?.wait_for(&format!("s{}", SERVICES - 1), INSTANCES_EACH)?;
        }
        let none = Target {
            endpoints: Vec::new(),
            pids: Vec::new(),
        };
        let mut target = cluster.as_ref().map_or(none, Cluster::target);
        target
            .pids
            .extend(process.as_ref().map(|(server, _)| server.id()));
        Ok(Self {
            addrs,
            target,
            _process: process,
            _cluster: cluster,
        })
    }
}

/// Starts a program whose last argument is its configuration file.
fn start(
    trial: &Trial<'_>,
    name: &str,
    program: Option<&Path>,
    arguments: &[&str],
    config: &str,
) -> Result<(Process, Scratch), LoadError> {
    let program = program.ok_or_else(|| LoadError(format!("skipped: give --{name} PATH")))?;
    let scratch = Scratch::create(trial.directory.with_extension(name))?;
    let file = scratch.0.join("config");
    fs::write(&file, config).map_err(LoadError::system("write a configuration"))?;
    let mut command = Command::new(program);
    command
        .args(arguments)
        .arg(file)
        .env_clear()
        .stdin(Stdio::null())
        .stdout(Stdio::null());
    Ok((launch(&mut command)?, scratch))
}

fn free_addrs<const N: usize>() -> Result<[SocketAddr; N], LoadError> {
    let ports: io::Result<Vec<_>> = (0..N).map(|_| Port::reserve()).collect();
    let ports = ports.map_err(LoadError::system("find a free port"))?;
    Ok(std::array::from_fn(|at| ports[at].addr()))
}

fn register(consul: SocketAddr, instance: &Value) -> io::Result<()> {
    let (mut stream, body, mut response) = (
        TcpStream::connect(consul)?,
        instance.to_string(),
        String::new(),
    );
    let request = format!(
        "PUT /v1/catalog/register HTTP/1.0\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    );
    stream.write_all(request.as_bytes())?;
    stream.read_to_string(&mut response)?;
    match response.starts_with("HTTP/1.0 200") {
        true => Ok(()),
        false => Err(io::Error::other(response)),
    }
}
