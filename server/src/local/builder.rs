//! The settings of a cluster in this process.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use futures_util::future::try_join_all;
use quorate_config::Config;
use quorate_member::Tuning;
use tempfile::TempDir;

use super::{
    Error, LocalCluster,
    member::{Member, name},
    network::{Network, peer_url},
};

/// Maximum number of members.
pub const MEMBERS_MAX: usize = 9;

/// A new member fills its first segments with zeros, so small ones let it start sooner.
const SEGMENT_BYTES: u64 = 1 << 20;

/// With any other name, a request is from a page whose name was made to resolve to this machine.
const LOCAL_HOSTS: [&str; 3] = ["127.0.0.1", "localhost", "::1"];

/// Prefixes of the flags that affect the whole process, or the files and the founding of a member.
const REFUSED_FLAGS: &[&str] = &[
    "audit-log",
    "backup-to",
    "config-file",
    "data-dir",
    "discovery",
    "enable-log",
    "force-new-cluster",
    "join",
    "log",
    "memory-mlock",
    "wal-dir",
];

/// The settings of a [`LocalCluster`].
///
/// ```
/// use quorate_server::local::LocalCluster;
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let directory = tempfile::tempdir()?;
/// # let path = directory.path();
/// let settings = LocalCluster::builder().directory(path).flag("--auto-compaction-retention=1h");
/// let cluster = settings.start().await?;
/// cluster.client().put("kept", "yes").await?;
/// drop(cluster);
///
/// let cluster = settings.start().await?;
/// assert!(cluster.client().get("kept").await?.is_some());
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
#[must_use]
pub struct Builder {
    members: usize,
    directory: Option<PathBuf>,
    port: u16,
    flags: Vec<String>,
    tune: fn(&mut Tuning),
    refuses_pages: bool,
}

impl Default for Builder {
    fn default() -> Self {
        Self {
            members: 1,
            directory: None,
            port: 0,
            flags: Vec::new(),
            tune: |_| {},
            refuses_pages: false,
        }
    }
}

impl Builder {
    /// Sets the number of members, from 1 to [`MEMBERS_MAX`].
    pub fn members(self, members: usize) -> Self {
        Self { members, ..self }
    }

    /// Keeps the data below this directory. A later cluster with as many members continues with it.
    pub fn directory(self, path: impl Into<PathBuf>) -> Self {
        Self {
            directory: Some(path.into()),
            ..self
        }
    }

    /// Serves clients on this port of 127.0.0.1 and the following ones. 0 selects free ports.
    pub fn port(self, port: u16) -> Self {
        Self { port, ..self }
    }

    /// Adds a flag of `quorate` for all members. Those for names, URLs, data directories, logs and
    /// scheduled backups are refused. Only the first member opens the ports for DNS and metrics.
    pub fn flag(mut self, flag: impl Into<String>) -> Self {
        self.flags.push(flag.into());
        self
    }

    /// Limits all HTTP requests to the hosts `localhost`, `127.0.0.1` and `::1`, unless the flag `--host-whitelist`
    /// names others. So a web page cannot even read the pages that need no `Origin`, such as Consul's API.
    pub fn refuse_web_pages(mut self) -> Self {
        self.refuses_pages = true;
        self
    }

    /// Changes settings that have no flag. For Quorate's own tests; not a stable interface.
    #[doc(hidden)]
    pub fn tune(self, tune: fn(&mut Tuning)) -> Self {
        Self { tune, ..self }
    }

    /// Starts the members, and returns when all serve.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn start(&self) -> Result<LocalCluster, Error> {
        if !(1..=MEMBERS_MAX).contains(&self.members) {
            return Err(Error::Settings(format!(
                "a cluster has 1 to {MEMBERS_MAX} members"
            )));
        }
        let network = Arc::new(Network::reserve(self.members, self.port)?);
        let (directory, temporary) = self.choose_directory()?;
        let member = |number| {
            let mut tuning = Tuning::production().map_err(Error::system("get random numbers"))?;
            tuning.log.segment_bytes = SEGMENT_BYTES;
            tuning.peer_routes = network.routes_from(number);
            (self.tune)(&mut tuning);
            let config = self
                .config(number, &network, &directory)
                .map_err(Error::Settings)?;
            Ok(Member::new(number, config, tuning, network.clone()))
        };
        let members = (0..self.members).map(member).collect::<Result<_, _>>()?;
        let mut cluster = LocalCluster {
            members,
            network,
            directory,
            _temporary: temporary,
        };
        try_join_all(cluster.members.iter_mut().map(Member::start)).await?;
        cluster.elect().await;
        cluster.leader().await?;
        Ok(cluster)
    }

    fn choose_directory(&self) -> Result<(PathBuf, Option<TempDir>), Error> {
        let Some(path) = &self.directory else {
            let temporary = TempDir::with_prefix("quorate-")
                .map_err(Error::system("create a temporary directory"))?;
            return Ok((temporary.path().to_owned(), Some(temporary)));
        };
        let exists = |number: &usize| path.join(name(*number)).exists();
        let found = (0..MEMBERS_MAX).rfind(exists).map_or(0, |last| last + 1);
        let reason = match (0..found).find(|it| !exists(it)) {
            _ if path.join("member").exists() => {
                "is the data directory of a single server; give another one".to_owned()
            }
            Some(missing) => format!(
                "lacks the directory of member {}; move it back, or give another directory",
                name(missing)
            ),
            None if found > 0 && found != self.members => format!(
                "has a cluster of {found}; start as many members, or give another directory"
            ),
            None => return Ok((path.clone(), None)),
        };
        Err(Error::Settings(format!("{} {reason}", path.display())))
    }

    fn config(&self, number: usize, network: &Network, directory: &Path) -> Result<Config, String> {
        let all: Vec<_> = (0..self.members)
            .map(|it| format!("{}={}", name(it), peer_url(it)))
            .collect();
        let [clients, peers] = network.listen_urls(number);
        let own = [
            ("name", name(number)),
            ("listen-client-urls", clients.clone()),
            ("advertise-client-urls", clients),
            ("listen-peer-urls", peers),
            ("initial-advertise-peer-urls", peer_url(number)),
            ("initial-cluster", all.join(",")),
        ];
        let reserved = || own.iter().map(|(flag, _)| flag).chain(REFUSED_FLAGS);
        let given = self.flags.iter().filter_map(|it| {
            it.strip_prefix('-')?
                .trim_start_matches('-')
                .split('=')
                .next()
        });
        if let Some(flag) = given
            .clone()
            .find(|flag| reserved().any(|it| flag.starts_with(it)))
        {
            return Err(format!(
                "--{flag} cannot be set for a member of a local cluster; remove it"
            ));
        }
        let own = own.map(|(flag, value)| format!("--{flag}={value}"));
        let mut config = Config::from_flags(own.iter().chain(&self.flags).map(String::as_str))?;
        config.data_dir = directory.join(name(number));
        config.has_fixed_members = true;
        if self.refuses_pages && !given.clone().any(|it| it == "host-whitelist") {
            config.access.hosts = Some(LOCAL_HOSTS.map(String::from).into());
        }
        // Only one member can listen on these ports.
        if number > 0 {
            (config.dns, config.consul, config.metrics) = (None, None, Vec::new());
        }
        Ok(config)
    }
}
