//! Runs the servers under test: one or three processes with empty data directories, on free ports
//! of the loopback interface.

use std::{
    fs, io,
    net::{Ipv4Addr, SocketAddr},
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
    process::Command,
    time::{Duration, Instant},
};

use quorate_launch::{Place, Port, Process, Signal, initial_cluster};

use super::{
    delay::{self, Delay},
    process::Scratch,
    results::Side,
};
use crate::{LoadError, Target, background::Background, call, poll::poll, usage};

/// Maximum time for the start of a cluster, for an election and for the end of a process.
pub(super) const WAIT_LIMIT: Duration = Duration::from_secs(600);

/// How much of the end of a server's log is part of an error message.
const LOG_TAIL_BYTES: usize = 600;

/// Flags of all servers. The default quota of 2 GiB is too small for some workloads.
const FLAGS: &[&str] = &["--quota-backend-bytes=34359738368", "--log-level=error"];

/// A server binary that accepts etcd's flags.
#[derive(Clone, Debug)]
pub(super) struct Program {
    pub(super) side: Side,
    /// Column heading in the tables.
    pub(super) name: String,
    pub(super) path: PathBuf,
    /// Flags that enable TLS on all connections, or none.
    pub(super) tls_flags: Vec<String>,
    /// Further flags for each start.
    pub(super) flags: Vec<String>,
    /// Limit of open files, if it differs from that of this process.
    pub(super) files_max: Option<u64>,
    pub(super) delay: Option<Delay>,
    /// Whether it answers DNS queries.
    pub(super) has_dns: bool,
    /// Whether it serves Consul's API.
    pub(super) has_consul: bool,
    /// Directory of the control group in which it runs.
    pub(super) cgroup: Option<PathBuf>,
    /// Where each member runs. If this is empty, all use the loopback interface.
    pub(super) hosts: Vec<Host>,
}

/// A network namespace with its address.
#[derive(Clone, Copy, Debug)]
pub(super) struct Host {
    pub(super) address: Ipv4Addr,
    /// A process in the namespace.
    pub(super) namespace_pid: u32,
}

impl Program {
    /// Returns the command that starts the member with this index.
    fn command_of(&self, member: usize) -> Command {
        let command = self.command();
        let Some(host) = self.hosts.get(member) else {
            return command;
        };
        let mut entering = Command::new("nsenter");
        entering.arg(format!("--net=/proc/{}/ns/net", host.namespace_pid));
        entering.arg(command.get_program()).args(command.get_args());
        entering
    }

    fn command(&self) -> Command {
        let mut steps = Vec::from_iter(self.files_max.map(|files| format!("ulimit -n {files}")));
        if self.cgroup.is_some() {
            steps.push("echo $$ >\"$0/cgroup.procs\"".to_owned());
        }
        match self.delay {
            // The server keeps its process ID, and its other system calls their speed.
            Some(Delay::Sync(time)) => steps.push(format!(
                "exec strace --daemonize --seccomp-bpf --output=/dev/null {} \"$@\"",
                delay::strace_flags(time).join(" ")
            )),
            _ if steps.is_empty() => return Command::new(&self.path),
            _ => steps.push("exec \"$@\"".to_owned()),
        }
        let mut shell = Command::new("/bin/sh");
        shell.arg("-c").arg(steps.join(" && "));
        shell.arg(self.cgroup.as_deref().unwrap_or(Path::new("sh")));
        shell.arg(&self.path);
        shell
    }

    /// etcd has no checkpoints and no `RangeStream`.
    pub(super) fn is_etcd(&self) -> bool {
        self.name == "etcd"
    }
}

/// A running cluster. Dropping it kills the members and removes their data.
pub(super) struct Cluster {
    program: Program,
    members: Vec<Member>,
    /// Number of the next member.
    next: usize,
    scratch: Scratch,
}

struct Member {
    place: Place,
    dns_port: Port,
    consul_port: Port,
    /// If etcd serves HTTP and gRPC with TLS on one port, it needs up to twice the CPU time.
    http_port: Port,
    /// The port at which it listens behind a slow link.
    link: Option<(Port, Background)>,
    server: Option<Process>,
}

impl Cluster {
    /// Starts `count` members in a new directory and waits until all of them serve requests.
    pub(super) fn start(program: &Program, dir: PathBuf, count: usize) -> Result<Self, LoadError> {
        let members = (1..=count).map(|number| Member::new(program, &dir, number));
        let members = members.collect::<io::Result<_>>();
        let mut cluster = Self {
            program: program.clone(),
            members: members.map_err(LoadError::system("find a free port"))?,
            next: count + 1,
            scratch: Scratch::create(dir)?,
        };
        cluster.launch(&[])?;
        Ok(cluster)
    }

    /// Returns the endpoints and process ids of the members.
    pub(super) fn target(&self) -> Target {
        let servers = self.members.iter().filter_map(|m| m.server.as_ref());
        Target {
            endpoints: self.members.iter().map(Member::endpoint).collect(),
            pids: servers.map(Process::id).collect(),
        }
    }

    /// Returns host and port of the first member.
    pub(super) fn endpoint(&self) -> String {
        self.members[0].endpoint()
    }

    pub(super) fn dns_addrs(&self) -> Vec<SocketAddr> {
        self.members.iter().map(|it| it.dns_port.addr()).collect()
    }

    /// Returns the address of Consul's API at the first member.
    pub(super) fn consul_addr(&self) -> SocketAddr {
        self.members[0].consul_port.addr()
    }

    /// Returns the data directory of the first member.
    pub(super) fn data_dir(&self) -> PathBuf {
        self.members[0].place.data_dir()
    }

    /// Returns the resident memory of all members in bytes.
    pub(super) fn resident_bytes(&self) -> u64 {
        let pids = self.target().pids;
        pids.into_iter().map(usage::resident_bytes).sum()
    }

    /// Like [`Self::resident_bytes`], without what is backed by files.
    pub(super) fn anonymous_bytes(&self) -> u64 {
        let pids = self.target().pids;
        pids.into_iter().map(usage::anonymous_bytes).sum()
    }

    /// Stops all members one after the other and starts them with additional flags. Returns the
    /// time from the start of the processes until all members have answered a linearizable read.
    pub(super) fn restart(&mut self, flags: &[&str]) -> Result<Duration, LoadError> {
        self.restart_after(Signal::TERM, flags)
    }

    /// Like [`Self::restart`], but kills the members.
    pub(super) fn crash(&mut self) -> Result<Duration, LoadError> {
        self.restart_after(Signal::KILL, &[])
    }

    fn restart_after(&mut self, signal: Signal, flags: &[&str]) -> Result<Duration, LoadError> {
        self.stop(signal)?;
        let start = Instant::now();
        self.launch(flags)?;
        Ok(start.elapsed())
    }

    pub(super) fn stop(&self, signal: Signal) -> Result<(), LoadError> {
        for member in &self.members {
            member.signal(signal)?;
            member.wait_for_end()?;
        }
        Ok(())
    }

    pub(super) fn wait_for_end(&self, member: usize) -> Result<(), LoadError> {
        self.members[member].wait_for_end()
    }

    /// Replaces the data of the only member by a snapshot. Returns the time from the start of the
    /// restore until the member has answered a linearizable read.
    pub(super) fn restore(&mut self, snapshot: &Path) -> Result<Duration, LoadError> {
        self.stop(Signal::TERM)?;
        let member = &self.members[0];
        fs::remove_dir_all(member.place.data_dir())
            .map_err(LoadError::system("remove the data"))?;
        let (program, arguments) = match self.program.is_etcd() {
            true => (
                self.program.path.with_file_name("etcdutl"),
                ["snapshot", "restore"],
            ),
            false => (self.program.path.clone(), ["restore", "--bump-revision=0"]),
        };
        let flags = member
            .place
            .identity_flags(&initial_cluster([&member.place]));
        let mut command = Command::new(program);
        command.args(arguments).arg(snapshot).args(flags);
        let start = Instant::now();
        let restored = command.output().map_err(LoadError::system("restore"))?;
        if !restored.status.success() {
            return Err(LoadError::ended(
                "restore",
                restored.status,
                &restored.stderr,
            ));
        }
        self.launch(&[])?;
        Ok(start.elapsed())
    }

    /// Returns the ID of a member.
    pub(super) fn id(&self, member: usize) -> Result<u64, LoadError> {
        let others = self.members.iter().enumerate();
        let mut others = others.filter(|(index, _)| *index != member);
        let other = others.next().map_or(member, |(index, _)| index);
        call::member_id(
            &self.members[other].endpoint(),
            &self.members[member].place.name,
        )
    }

    /// Adds a member, starts it, and waits until it serves requests.
    pub(super) fn add(&mut self) -> Result<(), LoadError> {
        let member = Member::new(&self.program, &self.scratch.0, self.next);
        let member = member.map_err(LoadError::system("find a free port"))?;
        self.next += 1;
        call::add_member(&self.endpoint(), &member.place.peer_url())?;
        self.members.push(member);
        self.launch(&["--initial-cluster-state=existing"])
    }

    /// Removes a member, which may have failed, and stops it.
    pub(super) fn remove(&mut self, member: usize) -> Result<(), LoadError> {
        let id = self.id(member)?;
        let removed = self.members.remove(member);
        call::remove_member(&self.endpoint(), id)?;
        removed.wait_for_end()
    }

    /// Sends a signal to a member's process.
    pub(super) fn signal(&self, member: usize, signal: Signal) -> Result<(), LoadError> {
        self.members[member].signal(signal)
    }

    /// Continues or restarts a member that was suspended or killed, and waits until all members
    /// serve requests.
    pub(super) fn revive(&mut self, member: usize) -> Result<(), LoadError> {
        self.signal(member, Signal::CONT)?;
        self.launch(&[])
    }

    /// Starts the members that are not running, and waits until all members answer a linearizable
    /// read.
    pub(super) fn launch(&mut self, flags: &[&str]) -> Result<(), LoadError> {
        let founders = initial_cluster(self.members.iter().map(|it| &it.place));
        for (index, member) in self.members.iter_mut().enumerate() {
            if let Some(server) = &member.server
                && server.ended().is_none()
            {
                continue;
            }
            let mut command = member
                .place
                .command(self.program.command_of(index), &founders);
            command
                .args(FLAGS)
                .args(&self.program.tls_flags)
                .args(&self.program.flags)
                .args(flags);
            if let Some((port, _)) = &member.link {
                command.arg(format!("--listen-peer-urls={}", member.place.url(port)));
            }
            if self.program.is_etcd() && member.place.has_tls {
                let url = member.place.url(&member.http_port);
                command.arg(format!("--listen-client-http-urls={url}"));
            }
            if self.program.has_dns {
                command.arg(format!("--listen-dns={}", member.dns_port.addr()));
            }
            if self.program.has_consul {
                command.arg(format!("--listen-consul={}", member.consul_port.addr()));
            }
            let started = Process::start_with_log(&mut command, &member.place.log_path());
            let what = format!("start {}", self.program.path.display());
            member.server = Some(started.map_err(LoadError::system(what))?);
        }
        for (index, member) in self.members.iter().enumerate() {
            let what = format!("the start of {} ({})", member.place.name, self.program.name);
            poll(&what, WAIT_LIMIT, || {
                self.check_running(index)?;
                Ok(call::read_first(&member.endpoint()).ok())
            })?;
        }
        Ok(())
    }

    pub(super) fn check_running(&self, member: usize) -> Result<(), LoadError> {
        let member = &self.members[member];
        let Some(status) = member.server.as_ref().and_then(Process::ended) else {
            return Ok(());
        };
        let name = format!("{} ({})", member.place.name, self.program.name);
        let log = member.place.log().into_bytes();
        let tail = &log[log.len().saturating_sub(LOG_TAIL_BYTES)..];
        Err(LoadError::ended(&name, status, tail))
    }
}

impl Member {
    fn new(program: &Program, dir: &Path, number: usize) -> io::Result<Self> {
        let port = |usual: u16| match program.hosts.get(number - 1) {
            Some(host) => Ok(Port::elsewhere((host.address, usual).into())),
            None => Port::reserve(),
        };
        let mut place = Place::new(dir, number, port(2379)?, port(2380)?);
        place.has_tls = !program.tls_flags.is_empty();
        let mut link = None;
        if let Some(Delay::RoundTrip(time)) = program.delay {
            let port = Port::reserve()?;
            let running = delay::link(place.peer_port.addr(), port.addr(), time);
            link = Some((port, running.map_err(io::Error::other)?));
        }
        Ok(Self {
            place,
            link,
            dns_port: port(8600)?,
            consul_port: port(8500)?,
            http_port: port(2382)?,
            server: None,
        })
    }

    fn endpoint(&self) -> String {
        self.place
            .client_url()
            .trim_start_matches("http://")
            .to_owned()
    }

    fn wait_for_end(&self) -> Result<(), LoadError> {
        if let Some(server) = &self.server {
            let what = format!("the end of {}", self.place.name);
            poll(&what, WAIT_LIMIT, || Ok(server.ended()))?;
        }
        Ok(())
    }

    fn signal(&self, signal: Signal) -> Result<(), LoadError> {
        let sent = self.server.as_ref().map_or(Ok(()), |it| it.signal(signal));
        sent.map_err(LoadError::system("signal a server"))
    }
}

/// Returns the disk space allocated to the files below a directory. It can differ from their
/// lengths. A block of `st_blocks` has 512 bytes.
pub(super) fn allocated_bytes(directory: &Path) -> u64 {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let entries = entries.map(|entry| match entry.metadata() {
        Ok(metadata) if metadata.is_dir() => allocated_bytes(&entry.path()),
        Ok(metadata) => metadata.blocks() * 512,
        Err(_) => 0,
    });
    entries.sum()
}
