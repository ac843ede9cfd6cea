//! Starts a single member of Quorate or etcd with the settings of a scenario.

use std::{
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use quorate_tests::scenario::Settings;
use tonic::Code;

use crate::harness::{Client, Cluster, Observed as _, Peers, Port, QUORATE, eventually, peers};

/// Time limit for the start of a single member on a slow and busy machine.
const START_LIMIT: Duration = Duration::from_secs(60);

/// Deadline of a call, longer than any call of a scenario should take.
const CALL_TIMEOUT: Duration = Duration::from_secs(30);

/// HMAC secret for `--auth-token=jwt`, so that no key pair is needed.
const JWT_SECRET: &str = "only for tests";

#[derive(Clone)]
pub(crate) enum Program {
    Quorate,
    Etcd(Peers),
}

impl Program {
    /// Quorate, and etcd if it is available.
    pub(crate) fn available() -> impl Iterator<Item = Self> {
        [Self::Quorate].into_iter().chain(peers().map(Self::Etcd))
    }

    pub(crate) fn name(&self) -> &'static str {
        match self {
            Self::Quorate => "Quorate over gRPC",
            Self::Etcd(_) => "etcd over gRPC",
        }
    }

    pub(crate) fn path(&self) -> &Path {
        match self {
            Self::Quorate => Path::new(QUORATE),
            Self::Etcd(peers) => &peers.etcd,
        }
    }

    /// Flags for the settings that differ from the default.
    fn flags(&self, settings: &Settings, directory: &Path) -> Vec<String> {
        let default = Settings::default();
        let mut flags = Vec::new();
        if settings.max_txn_ops != default.max_txn_ops {
            flags.push(format!("--max-txn-ops={}", settings.max_txn_ops));
        }
        if settings.max_request_bytes != default.max_request_bytes {
            flags.push(format!(
                "--max-request-bytes={}",
                settings.max_request_bytes
            ));
        }
        if settings.progress_notify_interval != default.progress_notify_interval {
            let interval = settings.progress_notify_interval.as_millis();
            let prefix = match self {
                Self::Etcd(peers) if !peers.is_3_7 => "experimental-",
                _ => "",
            };
            flags.push(format!(
                "--{prefix}watch-progress-notify-interval={interval}ms"
            ));
        }
        if settings.has_jwt {
            let secret = directory.join("jwt-secret");
            fs::write(&secret, JWT_SECRET).expect("writable");
            let secret = secret.display();
            flags.push(format!(
                "--auth-token=jwt,sign-method=HS256,priv-key={secret},ttl=10m"
            ));
        }
        flags
    }
}

/// A running single member. Dropping it kills the process and keeps the directory.
pub(crate) struct Server {
    cluster: Cluster,
    client: Client,
}

impl Server {
    /// Starts a member with an empty directory, and waits until it is ready.
    pub(crate) async fn start(
        program: &Program,
        directory: &Path,
        settings: &Settings,
        further: &[&str],
    ) -> Self {
        let place: PathBuf = directory.join(program.name().replace(' ', "-"));
        fs::create_dir_all(&place).expect("writable");
        let mut flags = program.flags(settings, &place);
        flags.push("--log-level=error".to_owned());
        // With the default cost, each new user and each login takes 0.1 s.
        flags.push("--bcrypt-cost=4".to_owned());
        flags.extend(further.iter().map(|&flag| flag.to_owned()));
        let flags: Vec<&str> = flags.iter().map(String::as_str).collect();
        let mut cluster = Cluster::new(program.path(), &place, Port::pairs(1), &flags);
        cluster.members[0].start();
        let client = cluster.members[0].client().with_timeout(CALL_TIMEOUT);
        let server = Self { cluster, client };
        server.serves().await;
        server
    }

    /// Stops the member with SIGTERM and starts it again.
    pub(crate) async fn restart(&mut self) {
        let member = &mut self.cluster.members[0];
        let status = member.stop().await;
        // etcd has no exit code, because it is terminated by the signal.
        assert!(status.code().is_none_or(|code| code == 0), "{status}");
        member.start();
        self.serves().await;
    }

    async fn serves(&self) {
        eventually("the server is ready", START_LIMIT, async || {
            match self.client.status().await {
                Ok(status) => status.such_that(|it| it.leader != 0).map(drop),
                // Authentication is enabled.
                Err(status) => status
                    .such_that(|it| it.code() == Code::InvalidArgument)
                    .map(drop),
            }
        })
        .await;
    }

    pub(crate) fn client(&self) -> &Client {
        &self.client
    }
}
