//! Shared parts of the programs `basics` and `process`: clients, and processes, directories and ports
//! that are released after the test.

use std::{
    ffi::OsStr,
    fs,
    io::{self, Write as _},
    path::{Path, PathBuf},
    process::Command,
};

mod client;
mod cluster;
mod commands;
mod etcdctl;
pub(crate) mod http2;
mod in_process;
mod name_server;
mod namespace;
mod peers;
mod process;
mod proxy;
mod scenario;
mod small_member;
mod writers;

pub(crate) use client::{Client, Watch, lease_id, put};
pub(crate) use cluster::{Cluster, Member, MemberSpec};
pub(crate) use commands::{creating, execute, save, until_purged};
pub(crate) use etcdctl::{Etcdctl, assert_same};
pub(crate) use in_process::InProcess;
pub(crate) use name_server::NameServer;
pub(crate) use namespace::{is_in_namespace, replace_system_file};
pub(crate) use peers::{Peers, peers, programs, version_flags};
pub(crate) use process::Process;
pub(crate) use proxy::Proxy;
pub(crate) use quorate_launch::{Port, Signal};
pub(crate) use quorate_waiting::{Observed, Seen, eventually, refusal};
pub(crate) use scenario::{in_directory, run, runtime};
pub(crate) use small_member::with_member;
pub(crate) use writers::{Acknowledged, Writers, assert_kept};

/// Short timeouts, so that clusters elect leaders sooner.
pub(crate) const FAST: &[&str] = &["--heartbeat-interval=50", "--election-timeout=500"];

/// For tests which assert that no request fails. On a busy machine, a member can get no CPU time for more than the
/// election timeout of [`FAST`], and the election that follows may fail requests.
pub(crate) const PATIENT: &[&str] = &["--heartbeat-interval=50", "--election-timeout=3000"];

/// Shorter timeouts for a single member, which waits for one election timeout when it starts. With
/// these, the shortest lease is 1 s.
pub(crate) const FAST_ALONE: &[&str] = &["--heartbeat-interval=20", "--election-timeout=100"];

/// Reports that a test cannot run on this machine. `ci/test` lists these lines at its end.
pub(crate) fn skip(what: &str, reason: &str) {
    // The test harness captures only the printing macros. With one write, the line stays whole.
    let line = format!("\nskipped: {what}: {reason}\n");
    let _ = io::stderr().write_all(line.as_bytes());
}

/// Runs a script of `ci/lib` that provides something, and returns its output. If the script says
/// that it is skipped, reports that and returns `None`.
pub(crate) fn provide(script: &str, arguments: &[&OsStr]) -> Option<String> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../ci/lib");
    let output = Command::new(path.join(script)).args(arguments).output();
    let output = output.expect("the script starts");
    assert!(output.status.success(), "ci/lib/{script}: {output:?}");
    let said = String::from_utf8_lossy(&output.stdout).trim().to_owned();
    let Some(skipped) = said.strip_prefix("skipped: ") else {
        return Some(said);
    };
    let (what, reason) = skipped.split_once(": ").unwrap_or((script, skipped));
    skip(what, reason);
    None
}

/// Returns `nginx`, `haproxy` or `busybox`, or reports that the test is skipped.
pub(crate) fn debian_program(name: &str) -> Option<PathBuf> {
    provide("debian-program", &[name.as_ref()]).map(PathBuf::from)
}

/// Copies the files of a data directory that is not in use.
pub(crate) fn copy_directory(from: &Path, to: &Path) {
    fs::create_dir_all(to).expect("writable");
    for entry in fs::read_dir(from).expect("readable").flatten() {
        let (from, to) = (entry.path(), to.join(entry.file_name()));
        match from.is_dir() {
            true => copy_directory(&from, &to),
            false => drop(fs::copy(from, to).expect("copied")),
        }
    }
}

/// Part of each log line with the level `error`.
pub(crate) const ERROR: &str = r#""level":"error""#;

/// Part of each log line with the level `warn`.
pub(crate) const WARN: &str = r#""level":"warn""#;

/// Path of the server binary that cargo has built for these tests.
pub(crate) const QUORATE: &str = env!("CARGO_BIN_EXE_quorate");
