//! Replicates the state: consensus between the members, and this member's copy of the state.

pub mod leadership;
pub mod peers;
pub mod raft;
pub mod replica;
pub mod values;
