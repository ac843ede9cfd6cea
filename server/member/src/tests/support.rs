//! Starts the member under test and provides clients.

use std::{
    future::Future,
    io,
    net::SocketAddr,
    sync::{Arc, Mutex},
    time::Duration,
};

use bytes::Bytes;
use futures_util::Stream;
use quorate_auth::audit::{AuditLog, QUEUE_BYTES_MAX};
use quorate_config::{Config, InitialMember};
use quorate_core::{Import, StateMachine, members::Role};
use quorate_ids::DirectoryId;
use quorate_net::{Channel, ChannelOptions};
use quorate_proto::etcdserverpb::{
    cluster_client::ClusterClient, kv_client::KvClient, lease_client::LeaseClient,
    maintenance_client::MaintenanceClient, watch_client::WatchClient, *,
};
use quorate_replication::raft;
use quorate_runtime::{clock, disk::memory::MemoryDisk};
use quorate_storage::{Directory, LogOptions, Owner, StorageError, ValueOptions};
use quorate_waiting::eventually;
use tokio::sync::mpsc;
use tonic::{Code, Status};

use crate::{Hooks, RunningMember, Tuning};

/// Ends a scenario that hangs. A busy machine can take twenty times as long as an idle one.
const SCENARIO_TIMEOUT: Duration = Duration::from_secs(600);

/// Time limit for a state that a scenario waits for.
pub(super) const WAIT_LIMIT: Duration = Duration::from_secs(60);

/// The ID of the data directory.
const DIRECTORY_ID: u64 = 1;

/// With this flag, the member writes to [`Member::audit_file`].
const AUDIT_FLAG: &str = "--audit-log=memory";

/// The member under test.
pub(super) struct Member {
    pub(super) server: RunningMember,
    pub(super) addr: SocketAddr,
    pub(super) disk: Arc<MemoryDisk>,
    pub(super) audit_file: AuditFile,
}

/// An audit log in memory.
#[derive(Clone, Default)]
pub(super) struct AuditFile(pub(super) Arc<Mutex<Vec<u8>>>);

impl io::Write for AuditFile {
    fn write(&mut self, lines: &[u8]) -> io::Result<usize> {
        self.0.lock().unwrap().write(lines)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Member {
    async fn start(ip: &str, port: u16, flags: &[&str]) -> Self {
        let client_url = format!("--listen-client-urls=http://{ip}:{port}");
        let peer_url = format!("--listen-peer-urls=http://{ip}:{port}").replace("2379", "2380");
        let mut all = vec![
            client_url.as_str(),
            "--advertise-client-urls=http://clients:2379",
        ];
        all.extend([
            peer_url.as_str(),
            "--initial-advertise-peer-urls=http://one:2380",
        ]);
        all.extend(flags);
        let config = Config::from_flags(all).expect("valid flags");
        let disk = Arc::new(MemoryDisk::new(|_| 0));
        take_part(&config, disk.clone()).await;
        let audit_file = AuditFile::default();
        let start_log = || AuditLog::start(audit_file.clone(), QUEUE_BYTES_MAX).expect("a thread");
        let hooks = Hooks {
            observer: None,
            traffic: None,
            audit: None,
            audit_log: flags.contains(&AUDIT_FLAG).then(start_log),
            on_fatal: Arc::new(|reason| panic!("the member has to stop: {reason}")),
        };
        let tuning = Tuning {
            log: log_options(),
            ..Tuning::production().expect("random numbers")
        };
        let server = crate::start(&config, disk.clone(), tuning, hooks)
            .await
            .expect("the member starts");
        let addr = server.client_addrs()[0].tcp().expect("not a Unix socket");
        Self {
            server,
            addr,
            disk,
            audit_file,
        }
    }

    pub(super) fn channel(&self) -> Channel {
        Channel::new(self.addr, ChannelOptions::for_clients())
    }

    pub(super) fn kv(&self) -> KvClient<Channel> {
        KvClient::new(self.channel())
    }

    pub(super) fn watch(&self) -> WatchClient<Channel> {
        WatchClient::new(self.channel())
    }

    pub(super) fn lease(&self) -> LeaseClient<Channel> {
        LeaseClient::new(self.channel())
    }

    pub(super) fn cluster(&self) -> ClusterClient<Channel> {
        ClusterClient::new(self.channel())
    }

    pub(super) fn maintenance(&self) -> MaintenanceClient<Channel> {
        MaintenanceClient::new(self.channel())
    }

    async fn leads(&self) {
        eventually("a leader", WAIT_LIMIT, async || {
            self.server.node().leader().ok_or("none")
        })
        .await;
        // A scenario that stalls the disk before this would never get an answer.
        self.server.ready().await;
    }
}

/// The disks of all scenarios stay in memory until the process ends. With the segments of production, they would need
/// gigabytes.
fn log_options() -> LogOptions {
    LogOptions {
        segment_bytes: 256 << 10,
        ..LogOptions::new(1)
    }
}

/// Marks the data directory as that of an admitted member, so that it does not wait for others.
async fn take_part(config: &Config, disk: Arc<MemoryDisk>) {
    let cluster = config.initial.cluster().expect("consistent flags");
    let owner = Owner {
        member_id: cluster.member_id,
        cluster_id: cluster.cluster_id,
        name: config.name.clone(),
    };
    let mut directory = Directory::claim(disk, &owner, DirectoryId(DIRECTORY_ID))
        .await
        .expect("a new directory");
    let on_fatal = Arc::new(|error: &StorageError| panic!("{error}"));
    let storage = directory
        .open(log_options(), ValueOptions::default(), on_fatal)
        .await;
    let storage = storage.expect("a new directory");
    // A member serves without a leader only if it has once caught up with one.
    if cluster.members.len() > 1 {
        let member = |member: &InitialMember| quorate_core::members::Member {
            id: member.id.get(),
            role: Role::Voter,
            peer_urls: member.peer_urls.iter().map(ToString::to_string).collect(),
            name: member.name.clone(),
            client_urls: Vec::new(),
            instance: DIRECTORY_ID,
        };
        let members = cluster.members.iter().map(member).collect();
        let state = Import::of(&StateMachine::new()).finish(members);
        let (files, read) = (storage.state_files(), |_| {
            unreachable!("there are no values")
        });
        let founded = raft::found_with(&files, raft::FOUNDING_TERM, state.expect("valid"), &read);
        founded.await.expect("a checkpoint");
    }
    storage.log.close().await.expect("it closes");
}

/// Runs a scenario against a cluster of one member, once it is the leader.
pub(super) fn run<F>(scenario: impl FnOnce(Member) -> F + Send + 'static)
where
    F: Future<Output = ()> + Send + 'static,
{
    run_member(
        &["--initial-cluster=default=http://one:2380"],
        |member| async move {
            member.leads().await;
            scenario(member).await;
        },
    );
}

/// The same, with fast password hashing, an audit log and a quota of one megabyte.
pub(super) fn run_with_cheap_passwords<F>(scenario: impl FnOnce(Member) -> F + Send + 'static)
where
    F: Future<Output = ()> + Send + 'static,
{
    run_member(
        &[
            "--initial-cluster=default=http://one:2380",
            "--bcrypt-cost=4",
            AUDIT_FLAG,
            "--quota-backend-bytes=1000000",
        ],
        |member| async move {
            member.leads().await;
            scenario(member).await;
        },
    );
}

/// The same, with limits that few requests reach.
pub(super) fn run_with_low_limits<F>(scenario: impl FnOnce(Member) -> F + Send + 'static)
where
    F: Future<Output = ()> + Send + 'static,
{
    run_member(
        &[
            "--initial-cluster=default=http://one:2380",
            "--memory-limit=1",
            "--max-txn-keys=2",
        ],
        |member| async move {
            member.leads().await;
            scenario(member).await;
        },
    );
}

/// Runs a scenario against a member whose two peers are not running.
pub(super) fn run_one_of_three<F>(scenario: impl FnOnce(Member) -> F + Send + 'static)
where
    F: Future<Output = ()> + Send + 'static,
{
    let three = "--initial-cluster=default=http://one:2380,b=http://two:2380,c=http://three:2380";
    run_member(&[three], scenario);
}

#[cfg(not(madsim))]
fn run_member<F>(flags: &[&str], scenario: impl FnOnce(Member) -> F)
where
    F: Future<Output = ()> + Send + 'static,
{
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    runtime.expect("a runtime").block_on(async {
        let member = Member::start("127.0.0.1", 0, flags).await;
        clock::timeout(SCENARIO_TIMEOUT, scenario(member))
            .await
            .expect("in time");
    });
}

#[cfg(madsim)]
fn run_member<F>(flags: &[&'static str], scenario: impl FnOnce(Member) -> F)
where
    F: Future<Output = ()> + Send + 'static,
{
    use madsim::runtime::{Handle, Runtime};

    clock::reset_clocks();
    let flags = flags.to_vec();
    Runtime::with_seed_and_config(1, Default::default()).block_on(async move {
        let handle = Handle::current();
        let server = handle
            .create_node()
            .name("server")
            .ip([10, 0, 0, 1].into())
            .build();
        let client = handle
            .create_node()
            .name("client")
            .ip([10, 0, 0, 2].into())
            .build();
        let member = server.spawn(async move { Member::start("10.0.0.1", 2379, &flags).await });
        let member = member.await.expect("the member starts");
        let scenario = clock::timeout(SCENARIO_TIMEOUT, client.spawn(scenario(member)));
        scenario.await.expect("in time").expect("no panic");
    });
}

/// A request stream that stays open until its sender is dropped.
pub(super) fn requests<T: Send + 'static>()
-> (mpsc::Sender<T>, impl Stream<Item = T> + Send + 'static) {
    let (sender, mut receiver) = mpsc::channel(64);
    (
        sender,
        futures_util::stream::poll_fn(move |cx| receiver.poll_recv(cx)),
    )
}

pub(super) fn put(key: &'static str, value: impl Into<Bytes>) -> PutRequest {
    PutRequest {
        key: key.into(),
        value: value.into(),
        ..Default::default()
    }
}

pub(super) fn get(key: &'static str) -> RangeRequest {
    RangeRequest {
        key: key.into(),
        ..Default::default()
    }
}

pub(super) fn delete(key: &'static str) -> DeleteRangeRequest {
    DeleteRangeRequest {
        key: key.into(),
        ..Default::default()
    }
}

/// Returns the header's revision.
pub(super) fn revision(header: Option<&ResponseHeader>) -> i64 {
    header.expect("a header").revision
}

/// Asserts that a call failed with this code and text.
pub(super) fn assert_refused<T>(result: Result<T, Status>, code: Code, text: &str) {
    let status = result.err().expect("an error");
    assert_eq!((status.code(), status.message()), (code, text));
}

/// A request for a stream that is open before its first response.
pub(super) fn with_early_headers<T>(message: T) -> tonic::Request<T> {
    let mut request = tonic::Request::new(message);
    let metadata = request.metadata_mut();
    metadata.insert(
        quorate_net::EARLY_HEADERS_KEY,
        "true".parse().expect("ASCII"),
    );
    request
}
