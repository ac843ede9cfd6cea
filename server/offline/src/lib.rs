//! Reads data that no running member has open: the directories of etcd, and those of stopped members.

pub mod import;
pub mod stopped;
