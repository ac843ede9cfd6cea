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
use serde_json::json;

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
    /// The address of Consul's API, if it is served.
    pub(super) api: Option<SocketAddr>,
    /// The endpoints of the store, and all processes.
    pub(super) target: Target,
    _process: Option<(Process, Scratch)>,
    _cluster: Option<Cluster>,
}

/// How Consul runs.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Consul {
    /// In development mode, which writes nothing, but indents its JSON.
    InMemory,
    Durable,
}

/// The service, the ID and the IP address.
type Instance = (String, String, String);

pub(super) fn instances() -> impl Iterator<Item = Instance> {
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
            has_consul: trial.title == super::BLOCKING,
            ..trial.program.clone()
        };
        let cluster = Cluster::start(&program, trial.directory.clone(), members)?;
        let pairs = instances().map(|it| registration(&it, PORT));
        call::put_all(&cluster.endpoint(), pairs)?;
        let api = program.has_consul.then(|| cluster.consul_addr());
        let server = Self::ready(cluster.dns_addrs(), None, Some(cluster))?;
        Ok(Self { api, ..server })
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

    /// A single server.
    pub(super) fn consul(trial: &Trial<'_>, mode: Consul) -> Result<Self, LoadError> {
        let [dns, http, lan, server] = free_addrs()?;
        let config = json!({
            "bind_addr": dns.ip(),
            "client_addr": dns.ip(),
            "disable_update_check": true,
            "domain": "quorate",
            "limits": { "http_max_conns_per_client": 2 * SERVICES },
            "log_level": "err",
            "ports": {
                "dns": dns.port(), "http": http.port(), "serf_lan": lan.port(), "server": server.port(),
                "serf_wan": -1, "grpc": -1,
            },
        });
        let data = trial.directory.with_extension("consul").join("data");
        let data = format!("-data-dir={}", data.display());
        let mode = match mode {
            Consul::InMemory => &["-dev"][..],
            Consul::Durable => &["-server", "-bootstrap", &data],
        };
        let arguments = [&["agent"], mode, &["-config-format=json", "-config-file"]].concat();
        let process = start(
            trial,
            "consul",
            trial.options.consul.as_deref(),
            &arguments,
            &config.to_string(),
        )?;
        for instance in instances() {
            poll("a registration in Consul", START_LIMIT, || {
                Ok(register(http, &instance, PORT).ok())
            })?;
        }
        let (server, api) = (Self::ready(vec![dns], Some(process), None)?, Some(http));
        Ok(Self { api, ..server })
    }

    /// Gives an instance another port.
    pub(super) fn change(&self, instance: &Instance) -> Result<(), LoadError> {
        match (self.target.endpoints.first(), self.api) {
            (Some(endpoint), _) => call::put_all(endpoint, [registration(instance, PORT + 1)]),
            (None, api) => register(api.expect("it is Consul"), instance, PORT + 1)
                .map_err(LoadError::system("register in Consul")),
        }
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
            api: None,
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

fn registration((service, id, ip): &Instance, port: u16) -> (String, String) {
    let value = json!({ "Op": 0, "Addr": format!("{ip}:{port}") });
    (format!("/services/{service}/{id}"), value.to_string())
}

fn register(consul: SocketAddr, (service, id, ip): &Instance, port: u16) -> io::Result<()> {
    let instance =
        json!({ "Node": id, "Address": ip, "Service": { "Service": service, "Port": port } });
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
