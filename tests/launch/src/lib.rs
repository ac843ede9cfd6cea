//! Starts members of Quorate or etcd as processes on the loopback interface.

mod member;
mod port;
mod process;

pub use member::{Place, initial_cluster};
pub use port::Port;
pub use process::{NoStarts, Process};
pub use rustix::process::Signal;
