//! Quorate's replicated state machine.
//!
//! The crate is pure and deterministic: no I/O, clock, randomness, threads or async. The same log
//! produces the same state and the same responses on every replica. Time arrives with each log
//! entry (*cluster time*, in milliseconds).
//!
//! There are three entry points:
//!
//! * [`StateMachine::apply`] is the only way to change replicated state. Every replica calls it for
//!   each committed entry, in log order.
//! * [`watch::Hub`] turns the events of each [`Applied`] into watch responses. It is local to a
//!   member and not replicated.
//! * [`lease::LeaseKeeper`] exists only on the leader. It answers keep-alives from memory and
//!   returns the renewals and expiries to propose.

pub mod alarm;
pub mod auth;
mod checkpoint;
pub mod codec;
pub mod command;
mod deletions;
pub mod error;
mod escape;
mod hashed;
pub mod kv;
pub mod lease;
pub mod limits;
mod machine;
pub mod members;
pub mod outline;
pub mod probe;
pub mod quota;
pub mod raise;
pub mod request;
pub mod response;
mod response_size;
pub mod selection;
pub mod stamp;
mod store;
mod txn;
pub mod validate;
pub mod values;
pub mod version;
pub mod versions;
mod view;
pub mod watch;
mod weight;

pub use checkpoint::{Checkpoint, Forgotten, Import, ImportedAuth, Restore, Summarize, Summary};
pub use command::{Command, Entry};
pub use error::Error;
pub use escape::escape;
pub use lease::LeaseChange;
pub use machine::{Applied, StateMachine};
pub use response::Response;
pub use validate::Valid;
pub use version::Version;
pub use view::View;

/// Compiles and runs the README's example as a doctest.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
