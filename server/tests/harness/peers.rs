//! Finds the binaries of etcd.

use std::{env, iter, path::PathBuf, process::Command, sync::OnceLock};

use super::{QUORATE, provide};

/// Environment variable with a directory that has `etcd` and its tools, of another version than the reference.
const OTHER_ETCD: &str = "QUORATE_ETCD";

/// Paths of the binaries of etcd.
#[derive(Clone)]
pub(crate) struct Peers {
    pub(crate) etcd: PathBuf,
    pub(crate) etcdctl: PathBuf,
    /// Whether their version is 3.7, and not that of the reference.
    pub(crate) is_3_7: bool,
}

/// The binaries in [`OTHER_ETCD`], or those that `ci/lib/peers` finds or downloads. If there are none, prints that
/// and returns `None`.
pub(crate) fn peers() -> Option<Peers> {
    static FOUND: OnceLock<Option<Peers>> = OnceLock::new();
    FOUND.get_or_init(find).clone()
}

/// Names and paths of Quorate and, if it is available, of etcd.
pub(crate) fn programs() -> impl Iterator<Item = (&'static str, PathBuf)> {
    let etcd = peers().map(|peers| ("etcd", peers.etcd));
    iter::once(("quorate", PathBuf::from(QUORATE))).chain(etcd)
}

/// Returns the flags with which the program of this name reports the version of the reference.
pub(crate) fn version_flags(name: &str) -> &'static [&'static str] {
    match name {
        "quorate" => &["--report-version=3.5.30"],
        _ => &[],
    }
}

fn find() -> Option<Peers> {
    let directory = match env::var_os(OTHER_ETCD) {
        Some(other) => PathBuf::from(other),
        None => PathBuf::from(provide("peers", &[])?),
    };
    let version = Command::new(directory.join("etcd"))
        .arg("--version")
        .output();
    Some(Peers {
        is_3_7: version
            .expect("etcd starts")
            .stdout
            .starts_with(b"etcd Version: 3.7."),
        etcd: directory.join("etcd"),
        etcdctl: directory.join("etcdctl"),
    })
}
