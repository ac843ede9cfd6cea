//! Converts the data of etcd to that of Quorate.

mod data;
mod etcd_dir;
mod etcd_log;
mod fingerprint;

pub use data::{Imported, ImportedValues};
pub use etcd_dir::{EtcdDirectory, EtcdPaths, ReadError, absolute_wal_dir};
pub use fingerprint::fingerprint;
