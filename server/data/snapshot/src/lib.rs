//! Reads and writes the files of etcd (docs/etcd/snapshot.md).

mod bolt;
mod buckets;
mod digest;
mod export;
#[cfg(any(fuzzing, test))]
pub mod fuzz;
mod import;
mod members;
mod wal;

pub use bolt::MAGIC;
pub use bolt::{
    read::FileError,
    write::{ExportError, KEY_BYTES_MAX as NAME_BYTES_MAX},
};
pub use digest::{DIGEST_BYTES, DigestCheck, DigestError};
pub use export::{Export, ReadValue, SNAPSHOT_VERSION};
pub use import::{ImportError, Snapshot};
pub use members::{EtcdMembers, V2Store};
pub use wal::{Wal, WalEntry, WalError, WalOwner, WalPosition, WalState, WalWriter};
