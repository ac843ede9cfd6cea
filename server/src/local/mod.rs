//! A real cluster inside this process, for tests and for programs that embed the store.
//!
//! ```
//! use quorate_server::local::LocalCluster;
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let mut cluster = LocalCluster::start(3).await?;
//! let client = cluster.client();
//! client.put("greeting", "hello").await?;
//!
//! let leader = cluster.leader().await?;
//! cluster.kill(leader);
//! assert_ne!(cluster.leader().await?, leader);
//! assert!(client.get("greeting").await?.is_some());
//! cluster.restart(leader).await?;
//! # Ok(())
//! # }
//! ```
//!
//! Members have their own threads, real files and ports on loopback. No signal handler, logger or allocator
//! is installed; members log through `tracing`.

mod builder;
mod member;
mod network;

use std::{
    io,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use quorate_client::{CallOptions, Client};
use quorate_core::members::majority;
use quorate_net::ChannelOptions;
use quorate_runtime::clock;
use tempfile::TempDir;

pub use self::builder::{Builder, MEMBERS_MAX};
use self::{member::Member, network::Network};

/// How long [`LocalCluster::leader`] waits, and how often it looks.
const LEADER_TIMEOUT: Duration = Duration::from_secs(60);
const LEADER_POLL: Duration = Duration::from_millis(2);

/// How long to wait before each attempt of the first election.
const ELECTION_PAUSES_MS: [u64; 4] = [10, 50, 100, 200];

/// Why a cluster or a member does not run.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The settings cannot work.
    #[error("{0}")]
    Settings(String),
    /// The operating system has refused a port, a thread or a directory.
    #[error("cannot {action}: {error}")]
    System {
        /// What was attempted.
        action: String,
        /// The error of the system.
        error: io::Error,
    },
    /// A member has not started, or has ended by itself.
    #[error("member {name}: {reason}")]
    Member {
        /// Its name.
        name: String,
        /// The cause, and what to do.
        reason: String,
    },
    /// No majority has agreed on a leader.
    #[error("there is no leader; restart or reconnect a majority of the members")]
    NoLeader,
}

impl Error {
    fn system(action: impl Into<String>) -> impl FnOnce(io::Error) -> Self {
        move |error| Self::System {
            action: action.into(),
            error,
        }
    }
}

/// Members in this process. They are numbered from 0, like their [endpoints](Self::endpoints), and named
/// `m0`, `m1` and so on. Methods panic for any other number, and the async ones need a runtime of tokio.
///
/// Dropping the cluster kills all members, and removes a temporary directory.
pub struct LocalCluster {
    members: Vec<Member>,
    network: Arc<Network>,
    directory: PathBuf,
    /// Comes last, so that it is removed after the members have ended.
    _temporary: Option<TempDir>,
}

impl LocalCluster {
    /// Starts members on free ports, with their data in a temporary directory. Returns when all serve.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn start(members: usize) -> Result<Self, Error> {
        Self::builder().members(members).start().await
    }

    /// Returns the settings for a single member, to be changed.
    pub fn builder() -> Builder {
        Builder::default()
    }

    /// The client URLs of all members. They stay the same across restarts.
    pub fn endpoints(&self) -> Vec<String> {
        self.network
            .client_addrs()
            .map(|addr| format!("http://{addr}"))
            .collect()
    }

    /// The URL of the first member's web console, unless a flag has turned it off.
    pub fn console(&self) -> Option<String> {
        self.members[0]
            .config()
            .wants_console
            .then(|| format!("{}{}", self.endpoints()[0], quorate_console::PATH))
    }

    /// Returns a new client of all members.
    pub fn client(&self) -> Client {
        Client::new(
            self.network.client_addrs(),
            ChannelOptions::for_clients(),
            CallOptions::default(),
        )
    }

    /// The directory that has the data directories of the members.
    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// Waits until all members that run and are not isolated serve clients with the same leader, and returns
    /// its number.
    ///
    /// # Errors
    /// These members are no majority, one has failed, or they have not agreed within a minute.
    pub async fn leader(&self) -> Result<usize, Error> {
        let deadline = clock::now() + LEADER_TIMEOUT;
        loop {
            self.check()?;
            let connected = self
                .members
                .iter()
                .enumerate()
                .filter(|(number, _)| !self.network.is_isolated(*number));
            let connected: Vec<_> = connected
                .filter_map(|(number, it)| Some((number, it.serving()?)))
                .collect();
            if connected.len() < majority(self.members.len()) || clock::now() >= deadline {
                return Err(Error::NoLeader);
            }
            let leads = |id| {
                connected
                    .iter()
                    .all(|(_, it)| it.ready.is_raised() && it.node.leader() == Some(id))
            };
            if let Some((number, _)) = connected.iter().find(|(_, it)| leads(it.node.member_id())) {
                return Ok(*number);
            }
            clock::sleep(LEADER_POLL).await;
        }
    }

    /// Members that start together split the vote, and would then wait for an election timeout.
    async fn elect(&self) {
        let nodes = || {
            self.members
                .iter()
                .filter_map(|it| Some(&it.serving()?.node))
        };
        for (attempt, pause_ms) in ELECTION_PAUSES_MS.into_iter().enumerate() {
            let _ = clock::timeout(Duration::from_millis(pause_ms), self.leader()).await;
            let candidate = nodes().nth(attempt % self.members.len());
            match candidate
                .filter(|_| nodes().all(|it| it.consensus().status.leading_term().is_none()))
            {
                Some(node) => node.consensus().leaders.elect().await,
                None => return,
            }
        }
    }

    /// Checks that no member has ended by itself.
    ///
    /// # Errors
    /// One has, for example because its disk has failed. It stays down until it is restarted.
    pub fn check(&self) -> Result<(), Error> {
        self.members
            .iter()
            .find_map(Member::failure)
            .map_or(Ok(()), Err)
    }

    /// Stops a member as SIGTERM would: it hands its leadership over, and finishes its calls.
    pub async fn stop(&mut self, member: usize) {
        self.members[member].stop().await;
    }

    /// Ends a member as SIGKILL would. Blocks until its current disk operations have returned.
    pub fn kill(&mut self, member: usize) {
        self.members[member].kill();
    }

    /// Starts a member again with its data; one that runs is stopped first. Returns when its ports are open.
    /// [`Self::leader`] waits until it has caught up.
    ///
    /// # Errors
    /// The member cannot start.
    pub async fn restart(&mut self, member: usize) -> Result<(), Error> {
        self.stop(member).await;
        self.members[member].start().await
    }

    /// Lets nothing pass between a member and the others. Clients still reach it.
    pub fn isolate(&self, member: usize) {
        self.network.set_isolated(member, true);
    }

    /// Undoes [`Self::isolate`]. A linearizable read from the member waits until it has caught up.
    pub fn reconnect(&self, member: usize) {
        self.network.set_isolated(member, false);
    }
}
