//! Clusters whose members are processes that can be stopped, killed and restarted.

use std::{
    env,
    fmt::Write as _,
    net::{Ipv4Addr, SocketAddr},
    path::{Path, PathBuf},
    process::{Command, ExitStatus},
    time::{Duration, Instant},
};

use quorate_client::CallOptions;
use quorate_launch::{Place, initial_cluster};
use quorate_net::ChannelOptions;
use quorate_proto::etcdserverpb::StatusResponse;
use tonic::Status;

use super::{Client, Observed as _, Port, Process, QUORATE, Signal, eventually};

/// Time limit for an election. Usually it takes a few election timeouts, but on a busy machine many attempts can fail.
const ELECTION_LIMIT: Duration = Duration::from_secs(120);

/// A start includes loading the data. With 50 MB, that can take more than 30 s on a busy machine.
const START_LIMIT: Duration = Duration::from_secs(120);

/// Time limit for a started member to catch up.
const CATCH_UP_LIMIT: Duration = Duration::from_secs(120);

/// Time limit for a clean stop.
const STOP_LIMIT: Duration = Duration::from_secs(60);

/// Program and flags of a member.
pub(crate) struct MemberSpec {
    pub(crate) program: PathBuf,
    pub(crate) name: String,
    pub(crate) directory: PathBuf,
    /// Value of `--initial-cluster`.
    pub(crate) initial_cluster: String,
    pub(crate) flags: Vec<String>,
}

/// Members inherit this variable, and no other.
const VALUE_LIMITS: &str = "QUORATE_TEST_VALUE_LIMITS";

/// A member, running or not. Its ports stay reserved until it is dropped.
pub(crate) struct Member {
    place: Place,
    program: PathBuf,
    initial_cluster: String,
    flags: Vec<String>,
    client: Client,
    process: Option<Process>,
    working_directory: Option<PathBuf>,
    value_limits: Option<String>,
    variables: Vec<(String, String)>,
}

impl Member {
    pub(crate) fn new(spec: MemberSpec, client_port: Port, peer_port: Port) -> Self {
        let place = Place {
            name: spec.name,
            directory: spec.directory,
            client_port,
            peer_port,
            has_tls: false,
        };
        Self::at(place, spec.program, spec.initial_cluster, spec.flags)
    }

    fn at(place: Place, program: PathBuf, initial_cluster: String, flags: Vec<String>) -> Self {
        Self {
            client: Client::new(place.client_port.number()),
            place,
            program,
            initial_cluster,
            flags,
            process: None,
            working_directory: None,
            value_limits: env::var(VALUE_LIMITS).ok(),
            variables: Vec::new(),
        }
    }

    /// Replaces the client that is used for requests to this member.
    pub(crate) fn set_client(&mut self, client: Client) {
        self.client = client;
    }

    /// Sets the program for the next starts.
    pub(crate) fn set_program(&mut self, program: &Path) {
        self.program = program.to_owned();
    }

    /// Sets the working directory for the next starts.
    pub(crate) fn run_in(&mut self, directory: &Path) {
        self.working_directory = Some(directory.to_owned());
    }

    /// Sets an environment variable for the next starts.
    pub(crate) fn set_variable(&mut self, name: &str, value: &str) {
        self.variables.push((name.to_owned(), value.to_owned()));
    }

    /// From the next start on, no value is stored in a file.
    pub(crate) fn keep_values_in_memory(&mut self) {
        self.value_limits = Some(format!("{0},{0}", u32::MAX));
    }

    pub(crate) fn name(&self) -> &str {
        &self.place.name
    }

    pub(crate) fn client(&self) -> &Client {
        &self.client
    }

    /// A client for the HTTP endpoints of the peer port.
    pub(crate) fn peer_client(&self) -> Client {
        Client::new(self.place.peer_port.number())
    }

    pub(crate) fn client_url(&self) -> String {
        self.place.client_port.url()
    }

    pub(crate) fn peer_url(&self) -> String {
        self.place.peer_port.url()
    }

    pub(crate) fn client_port(&self) -> u16 {
        self.place.client_port.number()
    }

    pub(crate) fn peer_port(&self) -> u16 {
        self.place.peer_port.number()
    }

    /// Resident memory of the process.
    pub(crate) fn resident_bytes(&self) -> u64 {
        let process = self.process.as_ref().expect("the process is running");
        process.resident_bytes()
    }

    /// See [`Process::cpu_time`].
    pub(crate) fn cpu_time(&self) -> Duration {
        self.process.as_ref().expect("the member runs").cpu_time()
    }

    /// The name and the niceness of each thread of the process.
    pub(crate) fn threads(&self) -> Vec<(String, i32)> {
        self.process.as_ref().expect("the member runs").threads()
    }

    pub(crate) fn data_dir(&self) -> PathBuf {
        self.place.data_dir()
    }

    /// The directory with its files.
    pub(crate) fn files(&self) -> PathBuf {
        self.data_dir().join("member")
    }

    /// The log output since the first start.
    pub(crate) fn log(&self) -> String {
        self.place.log()
    }

    /// The command that starts the member.
    pub(crate) fn command(&self) -> Command {
        let mut command = self
            .place
            .command(Command::new(&self.program), &self.initial_cluster);
        command.envs(self.value_limits.iter().map(|it| (VALUE_LIMITS, it)));
        command.envs(self.variables.clone()).args(&self.flags);
        if let Some(directory) = &self.working_directory {
            command.current_dir(directory);
        }
        command
    }

    /// Adds flags for the next starts. They override earlier flags.
    pub(crate) fn add_flags(&mut self, flags: &[&str]) {
        let flags = flags.iter().map(|&flag| flag.to_owned());
        self.flags.extend(flags);
    }

    /// Starts the process. Does not wait until the member is ready.
    pub(crate) fn start(&mut self) {
        assert!(
            self.process.is_none(),
            "{} is already running",
            self.place.name
        );
        self.process = Some(Process::spawn(&mut self.command(), &self.place.log_path()));
    }

    /// Kills the process with SIGKILL and waits for its end.
    pub(crate) fn kill(&mut self) {
        self.process.take().expect("the process is running").kill();
    }

    /// Kills the process with SIGKILL and starts a new one without waiting for the end of the old
    /// one.
    pub(crate) fn kill_and_start_at_once(&mut self) {
        let old = self.process.take().expect("the process is running");
        old.signal(Signal::KILL);
        self.start();
    }

    /// Kills the process, starts it again, and waits until the member is ready.
    pub(crate) async fn crash(&mut self) {
        self.kill();
        self.start();
        self.serves().await;
    }

    /// Stops the process with SIGTERM.
    pub(crate) async fn stop(&mut self) -> ExitStatus {
        self.stop_with_signal(Signal::TERM).await
    }

    /// Sends a signal, such as `TERM`, and waits for the end of the process.
    pub(crate) async fn stop_with_signal(&mut self, signal: Signal) -> ExitStatus {
        let process = self.process.take().expect("the process is running");
        process.signal(signal);
        process.end(STOP_LIMIT).await
    }

    /// Waits until the process ends by itself.
    pub(crate) async fn ends(&mut self, limit: Duration) -> ExitStatus {
        let process = self.process.take().expect("the process is running");
        process.end(limit).await
    }

    /// Starts the process. Returns whether it serves clients; otherwise it has ended.
    pub(crate) async fn starts_serving(&mut self, limit: Duration) -> bool {
        self.start();
        let what = format!("{} is ready or ends", self.place.name);
        let is_ready = eventually(&what, limit, async || {
            if self.process.as_ref().and_then(Process::ended).is_some() {
                return Ok(false);
            }
            let status = self.client.status().await?;
            status.such_that(|status| status.leader != 0).map(|_| true)
        });
        let is_ready = is_ready.await;
        if !is_ready {
            self.process = None;
        }
        is_ready
    }

    /// Starts the process with `--join`, again and again until the cluster's connections are stable
    /// enough to add it.
    pub(crate) async fn join(&mut self, peer_url: &str) {
        self.add_flags(&["--initial-cluster=", &format!("--join={peer_url}")]);
        let deadline = Instant::now() + CATCH_UP_LIMIT;
        while !self.starts_serving(CATCH_UP_LIMIT).await {
            assert!(Instant::now() < deadline, "{}", self.log());
        }
    }

    /// Starts the process, which must exit with 1. Returns the last line of its log.
    pub(crate) async fn fails_to_start(&mut self) -> String {
        self.start();
        let process = self.process.take().expect("the process was started");
        let status = process.end(CATCH_UP_LIMIT).await;
        let log = self.log();
        assert_eq!(status.code(), Some(1), "{log}");
        log.lines().last().unwrap_or_default().to_owned()
    }

    /// Waits until the log contains this text.
    pub(crate) async fn wait_for_log(&self, text: &str) {
        let what = format!("{} logs {text:?}", self.place.name);
        eventually(&what, CATCH_UP_LIMIT, async || self.log().containing(text)).await;
    }

    /// Sends a signal that does not end the process, such as `HUP`.
    pub(crate) fn signal(&self, signal: Signal) {
        self.process
            .as_ref()
            .expect("the process is running")
            .signal(signal);
    }

    /// Stops the process with `SIGSTOP`.
    pub(crate) async fn freeze(&self) {
        let process = self.process.as_ref().expect("the process is running");
        process.freeze(STOP_LIMIT).await;
    }

    pub(crate) fn is_running(&self) -> bool {
        self.process.is_some()
    }

    /// The status of the member. Panics if the process has exited.
    pub(crate) async fn status(&self) -> Result<StatusResponse, Status> {
        if let Some(ended) = self.process.as_ref().and_then(Process::ended) {
            panic!("{} has ended: {ended}", self.place.name);
        }
        self.client.status().await
    }

    /// Waits until the member answers and has a leader.
    pub(crate) async fn serves(&self) -> StatusResponse {
        let what = format!("{} is ready", self.place.name);
        eventually(&what, START_LIMIT, async || {
            self.status().await?.such_that(|status| status.leader != 0)
        })
        .await
    }

    /// Waits until the member knows no leader. The log may not say so, because it omits a leadership that ends quickly.
    pub(crate) async fn loses_its_leader(&self) {
        let what = format!("{} has no leader", self.place.name);
        eventually(&what, ELECTION_LIMIT, async || {
            self.status().await?.such_that(|status| status.leader == 0)
        })
        .await;
    }

    /// The id of the member, which must be running.
    pub(crate) async fn id(&self) -> u64 {
        let header = self.serves().await.header;
        header.expect("every response has a header").member_id
    }

    /// Waits until the member has applied the entry at `index`.
    pub(crate) async fn wait_until_applied(&self, index: u64) -> StatusResponse {
        let what = format!("{} applies entry {index}", self.place.name);
        eventually(&what, CATCH_UP_LIMIT, async || {
            self.status()
                .await?
                .such_that(|status| status.raft_applied_index >= index)
        })
        .await
    }
}

/// The members of one cluster.
pub(crate) struct Cluster {
    pub(crate) members: Vec<Member>,
}

impl Cluster {
    /// Starts `count` members of Quorate, and waits until all have a leader and their names are
    /// published.
    pub(crate) async fn start(directory: &Path, count: usize, flags: &[&str]) -> Self {
        Self::start_program(Path::new(QUORATE), directory, count, flags).await
    }

    /// Like [`Cluster::start`], with another program that has etcd's flags.
    pub(crate) async fn start_program(
        program: &Path,
        directory: &Path,
        count: usize,
        flags: &[&str],
    ) -> Self {
        Self::start_on(program, directory, Port::pairs(count), flags).await
    }

    /// Like [`Cluster::start_program`], on the given pairs of client port and peer port.
    pub(crate) async fn start_on(
        program: &Path,
        directory: &Path,
        ports: Vec<(Port, Port)>,
        flags: &[&str],
    ) -> Self {
        let mut cluster = Self::new(program, directory, ports, flags);
        cluster.members.iter_mut().for_each(Member::start);
        cluster.serves().await;
        cluster
    }

    /// Starts one member, and adds the others with `--join`.
    pub(crate) async fn grow(
        program: &Path,
        directory: &Path,
        count: usize,
        flags: &[&str],
    ) -> Self {
        let mut cluster = Self::new(program, directory, Port::pairs(count), flags);
        let founder = &mut cluster.members[0];
        let url = founder.peer_url();
        founder.add_flags(&[&format!("--initial-cluster={}={url}", founder.name())]);
        founder.start();
        founder.serves().await;
        for member in &mut cluster.members[1..] {
            member.join(&url).await;
        }
        cluster.serves().await;
        cluster
    }

    /// Creates `count` members of Quorate without starting them.
    pub(crate) fn stopped(directory: &Path, count: usize, flags: &[&str]) -> Self {
        Self::new(Path::new(QUORATE), directory, Port::pairs(count), flags)
    }

    /// Creates members without starting them. `ports` are pairs of client port and peer port.
    pub(crate) fn new(
        program: &Path,
        directory: &Path,
        ports: Vec<(Port, Port)>,
        flags: &[&str],
    ) -> Self {
        let place = |(number, (client, peer))| Place::new(directory, number, client, peer);
        let places: Vec<Place> = (1..).zip(ports).map(place).collect();
        let founders = initial_cluster(&places);
        let flags: Vec<String> = flags.iter().map(|&flag| flag.to_owned()).collect();
        let member = |place| Member::at(place, program.to_owned(), founders.clone(), flags.clone());
        Self {
            members: places.into_iter().map(member).collect(),
        }
    }

    /// Waits until all members have a leader and their names are published.
    pub(super) async fn serves(&self) {
        self.leader().await;
        for member in &self.members {
            member.serves().await;
        }
        eventually(
            "all members have published their names",
            ELECTION_LIMIT,
            async || {
                let known = self.members[0].client.member_list().await?;
                known.such_that(|known| known.iter().all(|member| !member.name.is_empty()))
            },
        )
        .await;
    }

    /// A client of each member.
    pub(crate) fn clients(&self) -> Vec<Client> {
        self.members
            .iter()
            .map(|member| member.client.clone())
            .collect()
    }

    /// A client of all members, which uses `first` until that fails.
    pub(crate) fn client(&self, first: usize) -> quorate_client::Client {
        let members = self.members[first..].iter().chain(&self.members[..first]);
        let addrs = members.map(|member| (Ipv4Addr::LOCALHOST, member.client_port()));
        let addrs = addrs.map(SocketAddr::from);
        let options = CallOptions::default();
        quorate_client::Client::new(addrs, ChannelOptions::for_clients(), options)
    }

    /// The running members.
    pub(crate) fn running(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().filter(|member| member.is_running())
    }

    /// Waits until a running member reports itself as leader and a majority of the cluster agrees.
    /// Returns its index in `members`.
    pub(crate) async fn leader(&self) -> usize {
        eventually("a leader", ELECTION_LIMIT, async || self.leader_now().await).await
    }

    async fn leader_now(&self) -> Result<usize, String> {
        let mut leading = None;
        let (mut said, mut seen) = (Vec::new(), String::new());
        let members = self.members.iter().enumerate();
        for (index, member) in members.filter(|(_, member)| member.is_running()) {
            let status = member.status().await;
            let view = status.as_ref().map(|it| (it.raft_term, it.leader));
            let _ = write!(
                seen,
                "{}: term and leader {:x?}; ",
                member.name(),
                view.map_err(Status::message)
            );
            let Ok(status) = status else {
                continue;
            };
            let id = status.header.map_or(0, |header| header.member_id);
            if status.leader == id {
                leading = leading.max(Some((status.raft_term, index, id)));
            }
            said.push((status.raft_term, status.leader));
        }
        let agreed = leading.filter(|&(term, _, id)| {
            said.iter().filter(|said| **said == (term, id)).count() > self.members.len() / 2
        });
        agreed.map(|(_, index, _)| index).ok_or(seen)
    }

    /// Waits until all members have applied the entries that the leader has applied now.
    pub(crate) async fn wait_until_caught_up(&self) {
        let leader = self.leader().await;
        let index = self.members[leader].serves().await.raft_applied_index;
        for member in &self.members {
            member.wait_until_applied(index).await;
        }
    }

    /// Kills all members. Returns their ports, which stay reserved.
    pub(crate) fn into_ports(self) -> Vec<(Port, Port)> {
        let ports = |member: Member| (member.place.client_port, member.place.peer_port);
        self.members.into_iter().map(ports).collect()
    }
}
