//! Converts the data of etcd to that of Quorate.

mod data;
mod election;
mod etcd_dir;
mod etcd_log;
mod fingerprint;

pub use data::{Imported, ImportedValues};
pub use election::{EtcdLog, winner};
pub use etcd_dir::{EtcdDirectory, EtcdPaths, ReadError};
pub use fingerprint::fingerprint;
