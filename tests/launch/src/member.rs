//! The name, files and ports of a member.

use std::{
    env, fs,
    path::{Path, PathBuf},
    process::Command,
};

use crate::Port;

/// Where a member runs. Its ports stay reserved while it is down.
pub struct Place {
    /// The name of the member.
    pub name: String,
    /// Contains its data directory and its log.
    pub directory: PathBuf,
    /// For clients.
    pub client_port: Port,
    /// For other members.
    pub peer_port: Port,
    /// Whether its URLs have `https`.
    pub has_tls: bool,
}

impl Place {
    /// The place of member `m{number}`, without TLS.
    pub fn new(directory: &Path, number: usize, client_port: Port, peer_port: Port) -> Self {
        Self {
            name: format!("m{number}"),
            directory: directory.to_owned(),
            client_port,
            peer_port,
            has_tls: false,
        }
    }

    /// The URL for clients.
    pub fn client_url(&self) -> String {
        self.url(&self.client_port)
    }

    /// The URL for other members.
    pub fn peer_url(&self) -> String {
        self.url(&self.peer_port)
    }

    /// The URL of a port of this member.
    pub fn url(&self, port: &Port) -> String {
        let scheme = if self.has_tls { "https" } else { "http" };
        format!("{scheme}://{}", port.addr())
    }

    /// The value of `--data-dir`.
    pub fn data_dir(&self) -> PathBuf {
        self.directory.join(&self.name)
    }

    /// The file for the output of the member.
    pub fn log_path(&self) -> PathBuf {
        self.directory.join(format!("{}.log", self.name))
    }

    /// The output since the first start.
    pub fn log(&self) -> String {
        String::from_utf8_lossy(&fs::read(self.log_path()).unwrap_or_default()).into_owned()
    }

    /// The flags that a restore needs, too.
    pub fn identity_flags(&self, initial_cluster: &str) -> [String; 4] {
        [
            format!("--name={}", self.name),
            format!("--data-dir={}", self.data_dir().display()),
            format!("--initial-advertise-peer-urls={}", self.peer_url()),
            format!("--initial-cluster={initial_cluster}"),
        ]
    }

    /// Makes `program` start the member here. It inherits only the environment variable `QUORATE_BUG`,
    /// which `cargo mutations` sets to select a planted bug.
    pub fn command(&self, mut program: Command, initial_cluster: &str) -> Command {
        program
            .env_clear()
            .envs(env::vars_os().filter(|(name, _)| name == "QUORATE_BUG"))
            .args(self.identity_flags(initial_cluster));
        program.arg(format!("--listen-client-urls={}", self.client_url()));
        program.arg(format!("--advertise-client-urls={}", self.client_url()));
        program.arg(format!("--listen-peer-urls={}", self.peer_url()));
        program
    }
}

/// The value of `--initial-cluster` for these members.
pub fn initial_cluster<'a>(places: impl IntoIterator<Item = &'a Place>) -> String {
    let entry = |place: &Place| format!("{}={}", place.name, place.peer_url());
    places.into_iter().map(entry).collect::<Vec<_>>().join(",")
}
