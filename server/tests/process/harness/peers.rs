//! Finds the binaries of etcd.

use std::{iter, path::PathBuf, sync::OnceLock};

use super::{QUORATE, provide};

/// Paths of the binaries of etcd.
#[derive(Clone)]
pub(crate) struct Peers {
    pub(crate) etcd: PathBuf,
    pub(crate) etcdctl: PathBuf,
}

/// The binaries that `ci/lib/peers` finds or downloads. If there are none, prints that and returns
/// `None`.
pub(crate) fn peers() -> Option<Peers> {
    static FOUND: OnceLock<Option<Peers>> = OnceLock::new();
    FOUND.get_or_init(find).clone()
}

/// Names and paths of Quorate and, if it is available, of etcd.
pub(crate) fn programs() -> impl Iterator<Item = (&'static str, PathBuf)> {
    let etcd = peers().map(|peers| ("etcd", peers.etcd));
    iter::once(("quorate", PathBuf::from(QUORATE))).chain(etcd)
}

fn find() -> Option<Peers> {
    let directory = PathBuf::from(provide("peers", &[])?);
    Some(Peers {
        etcd: directory.join("etcd"),
        etcdctl: directory.join("etcdctl"),
    })
}
