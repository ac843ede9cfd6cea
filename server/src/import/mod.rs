//! Converts the data of etcd to that of Quorate. Reads no files, so that the simulator can link it.

mod etcd_log;

pub use etcd_log::{ReplayError, replay as replay_etcd_log};
