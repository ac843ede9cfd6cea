//! The environment of the server: tasks, time, files and metrics.
//!
//! Production builds use tokio and the operating system. The simulator replaces them by
//! deterministic ones; all other code is the same in both builds.

use std::{future::Future, pin::Pin};

pub mod backoff;
mod changes;
pub mod clock;
pub mod disk;
mod garbage;
#[cfg(not(madsim))]
mod group;
pub mod memory;
pub mod metrics;
pub mod process;
mod signal;
pub mod stages;
mod switch;
pub mod task;
pub mod turns;
mod vital;
#[cfg(not(madsim))]
mod wake;

pub use changes::Changes;
#[cfg(not(madsim))]
pub use group::Group;
pub use signal::Signal;
pub use switch::Switch;

/// A future with its type erased.
///
/// The body of an `async fn` is compiled again in each crate that awaits it, together with everything
/// that it awaits. Functions with much code below them return this type instead, so that they are
/// compiled once. Frequent calls avoid it, because it needs an allocation.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;
