//! The tests of the server binary that plain `cargo test` runs: each main feature once with three
//! processes, and the samples of all data formats. They need no root and no other program.

#![cfg(not(madsim))]

mod failures;
mod format;
#[path = "../harness/mod.rs"]
#[expect(dead_code, unused_imports, reason = "the rest is for `process`")]
mod harness;
mod requests;
mod security;

use std::{
    env,
    path::{Path, PathBuf},
    time::Duration,
};

use harness::{Cluster, Member, QUORATE};

/// Time limit for a step that a test repeats. On a busy machine, any request can meet an election.
const LIMIT: Duration = Duration::from_secs(60);

/// The programs that the members run in turn. The variable `QUORATE_TEST_PROGRAMS` selects others than
/// the one that Cargo has built, separated by colons: a published build, or one for another processor.
fn programs() -> Vec<PathBuf> {
    let paths = env::var_os("QUORATE_TEST_PROGRAMS").unwrap_or(QUORATE.into());
    env::split_paths(&paths).collect()
}

/// Creates three members without starting them.
fn three_members(directory: &Path, flags: &[&str]) -> Cluster {
    let mut cluster = Cluster::stopped(directory, 3, flags);
    for (member, program) in cluster.members.iter_mut().zip(programs().iter().cycle()) {
        member.set_program(program);
    }
    cluster
}

/// Starts all members, and waits until they serve.
async fn start(mut cluster: Cluster) -> Cluster {
    cluster.members.iter_mut().for_each(Member::start);
    cluster.wait_until_caught_up().await;
    cluster
}
