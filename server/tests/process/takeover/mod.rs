//! Quorate is started on the directories of etcd, and the procedures of etcd's operators are used on it.

mod doctor;
mod forcing;
mod kills;
mod mistakes;
mod networks;
mod obstacles;
mod permissions;
mod proxies;
mod refusals;
mod runbooks;
mod switching;
mod upgrade;
mod wildcards;

use std::{
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

use quorate_proto::etcdserverpb::HashKvRequest;

use crate::{
    harness::{
        Acknowledged, Cluster, FAST, Member, Observed as _, Port, QUORATE, assert_kept, creating,
        eventually, execute, peers,
    },
    snapshots::text,
};

const LIMIT: Duration = Duration::from_secs(30);

/// Part of the log and of `/readyz` while a member waits for others.
const WAITING: &str = "waiting until a majority of etcd's members runs Quorate";

/// The programs of etcd.
pub(crate) struct Etcd {
    server: PathBuf,
    restorer: PathBuf,
}

impl Etcd {
    pub(crate) fn find() -> Option<Self> {
        let directory = peers()?.etcd.parent()?.to_owned();
        let tools = ["etcdutl", "etcdctl"].map(|name| directory.join(name));
        Some(Self {
            server: directory.join("etcd"),
            restorer: tools.into_iter().find(|tool| tool.exists())?,
        })
    }

    pub(crate) async fn start(&self, directory: &Path, count: usize, flags: &[&str]) -> Cluster {
        Cluster::start_program(&self.server, directory, count, &[FAST, flags].concat()).await
    }

    fn stopped(&self, directory: &Path, count: usize) -> Cluster {
        Cluster::new(&self.server, directory, Port::pairs(count), FAST)
    }

    /// Returns the command that restores a snapshot for this member.
    fn restore(&self, file: &Path, member: &Member) -> Command {
        creating(
            &[text(&self.restorer), "snapshot", "restore", text(file)],
            member,
        )
    }

    /// Checks that etcd does not start with the directory of a stopped member.
    async fn assert_refuses(&self, member: &mut Member) {
        member.set_program(&self.server);
        member.start();
        assert!(!member.ends(LIMIT).await.success());
        member.set_program(QUORATE.as_ref());
    }
}

/// Starts a cluster whose members advertise these URLs.
async fn start_with(cluster: &mut Cluster, urls: &[Vec<String>]) {
    advertise(cluster, urls);
    cluster.members.iter_mut().for_each(Member::start);
    for member in &cluster.members[1..] {
        member.serves().await;
    }
}

/// Gives each member its peer URLs, and those of the others.
fn advertise(cluster: &mut Cluster, urls: &[Vec<String>]) {
    let entries = cluster.members.iter().zip(urls);
    let entries = entries
        .flat_map(|(member, urls)| urls.iter().map(|url| format!("{}={url}", member.name())));
    let list = format!(
        "--initial-cluster={}",
        entries.collect::<Vec<_>>().join(",")
    );
    for (member, urls) in cluster.members.iter_mut().zip(urls) {
        member.add_flags(&[
            &list,
            &format!("--initial-advertise-peer-urls={}", urls.join(",")),
        ]);
    }
}

/// Kills a member, and starts Quorate with the same flags.
fn switch(member: &mut Member) {
    member.kill();
    member.set_program(QUORATE.as_ref());
    member.start();
}

/// Checks that the directory still has only the files of etcd.
fn assert_untouched(member: &Member) {
    assert!(member.files().join("snap/db").exists(), "{}", member.log());
    assert!(
        !member.files().join("identity").exists(),
        "{}",
        member.log()
    );
}

/// Runs `quorate export`. Returns what it has printed.
async fn export(members: &[Member], file: &Path, flags: &[&str]) -> Result<String, String> {
    let mut command = Command::new(QUORATE);
    command
        .arg("export")
        .args(members.iter().map(Member::data_dir));
    command.args(["--output", text(file)]).args(flags);
    execute(command).await
}

/// Checks that all members have the acknowledged writes and the same keys.
async fn assert_all_kept(acknowledged: &Acknowledged, cluster: &Cluster) {
    cluster.wait_until_caught_up().await;
    eventually("the hashes are equal", LIMIT, async || {
        let mut hashes = Vec::new();
        for member in &cluster.members {
            // A learner answers only reads.
            if member.status().await?.is_learner {
                continue;
            }
            let hashed = member.client().call(HashKvRequest::default()).await?;
            hashes.push((hashed.header.unwrap_or_default().revision, hashed.hash));
        }
        hashes.such_that(|hashes| hashes.iter().all(|hash| *hash == hashes[0]))
    })
    .await;
    for member in &cluster.members {
        assert_kept(acknowledged, member).await;
    }
}
