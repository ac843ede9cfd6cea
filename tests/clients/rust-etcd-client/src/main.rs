//! Tests etcd servers with the crate `etcd-client`.
//!
//! The crate does not resume watches and keep-alives after a connection is lost, so users have to
//! open them again. Its locks and elections use the server's services.

mod coordination;
mod lease;
mod secure;
mod store;
mod watch;

use std::{env, fmt::Debug, process::ExitCode, time::Duration};

use etcd_client::{Client, ConnectOptions};
use tokio::{
    io::{AsyncBufReadExt, BufReader, Lines, Stdin},
    time::{Instant, sleep, timeout},
};

/// Maximum time to wait for a condition. It is usually met much earlier.
const PATIENCE: Duration = Duration::from_secs(30);

type Error = Box<dyn std::error::Error + Send + Sync>;
type Result<T = (), E = Error> = std::result::Result<T, E>;

/// The members of the cluster, which the runner controls.
struct Members {
    endpoints: Vec<String>,
    replies: Lines<BufReader<Stdin>>,
}

impl Members {
    /// Kills each member in turn. Calls `meanwhile` with its number while it is down, and then
    /// waits until all members are healthy.
    async fn kill_each(
        &mut self,
        mut meanwhile: impl AsyncFnMut(usize, &mut Self) -> Result,
    ) -> Result {
        for member in 1..=self.endpoints.len() {
            self.ask(&format!("kill {member}")).await?;
            meanwhile(member, self).await?;
        }
        Ok(())
    }

    /// Waits until all members are healthy.
    async fn settle(&mut self) -> Result {
        self.ask("wait").await
    }

    async fn ask(&mut self, what: &str) -> Result {
        println!("members: {what}");
        let reply = self.replies.next_line().await?;
        equal("the runner's reply", reply.as_deref(), Some("done"))
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    let mut members = Members {
        endpoints: endpoints(),
        replies: BufReader::new(tokio::io::stdin()).lines(),
    };
    let mut code = ExitCode::SUCCESS;
    for feature in [
        "kv",
        "txn",
        "watch",
        "burst",
        "watch-kill",
        "lease",
        "lease-kill",
        "lock",
        "election",
        "auth",
        "tls",
    ] {
        match run(feature, &mut members).await {
            Ok(()) => println!("{feature}: ok"),
            Err(error) => {
                let line = error
                    .to_string()
                    .split_whitespace()
                    .collect::<Vec<_>>()
                    .join(" ");
                println!("{feature}: failed: {line}");
                code = ExitCode::FAILURE;
            }
        }
    }
    code
}

async fn run(feature: &str, members: &mut Members) -> Result {
    let client = connect(None).await?;
    match feature {
        "kv" => store::kv(client).await,
        "txn" => store::txn(client).await,
        "watch" => watch::watch(client).await,
        "burst" => watch::burst(client, members).await,
        "watch-kill" => watch::watch_kill(client, members).await,
        "lease" => lease::lease(client).await,
        "lease-kill" => lease::lease_kill(client, members).await,
        "lock" => coordination::lock(client).await,
        "election" => coordination::election(client).await,
        "auth" => store::auth(client).await,
        _ => secure::tls().await,
    }
}

fn endpoints() -> Vec<String> {
    list("ENDPOINTS")
}

/// Returns the endpoints in an environment variable.
fn list(variable: &str) -> Vec<String> {
    let endpoints = env::var(variable).unwrap_or_default();
    endpoints.split(',').map(str::to_owned).collect()
}

async fn connect(user: Option<(&str, &str)>) -> Result<Client> {
    let mut options = ConnectOptions::new().with_connect_timeout(Duration::from_secs(2));
    if let Some((name, password)) = user {
        options = options.with_user(name, password);
    }
    Ok(Client::connect(endpoints(), Some(options)).await?)
}

/// Repeats a call until it succeeds. Each attempt has a timeout, because a call to a killed member
/// may never return.
async fn patiently<T>(what: &str, mut call: impl AsyncFnMut() -> Result<T>) -> Result<T> {
    let deadline = Instant::now() + PATIENCE;
    loop {
        let error = match timeout(Duration::from_secs(3), call()).await {
            Ok(Ok(value)) => return Ok(value),
            Ok(Err(error)) => error,
            Err(elapsed) => elapsed.into(),
        };
        if Instant::now() > deadline {
            return Err(format!("{what}: timeout after {PATIENCE:?}: {error}").into());
        }
        sleep(Duration::from_millis(50)).await;
    }
}

/// Fails unless both values are the same.
fn equal<T: PartialEq + Debug>(what: &str, is: T, expected: T) -> Result {
    if is == expected {
        return Ok(());
    }
    Err(format!("{what}: {is:?}, expected {expected:?}").into())
}

/// Fails unless the result is an error with this text of etcd.
fn refused<T>(what: &str, result: Result<T, etcd_client::Error>, text: &str) -> Result {
    match result {
        Err(etcd_client::Error::GRpcStatus(status)) => equal(what, status.message(), text),
        Err(error) => Err(format!("{what}: {error}, expected {text:?}").into()),
        Ok(_) => Err(format!("{what}: an answer, expected {text:?}").into()),
    }
}

/// The header, which every response of etcd has.
fn there<T>(part: Option<T>) -> Result<T> {
    part.ok_or_else(|| "the response is incomplete".into())
}
