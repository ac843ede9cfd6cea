//! Deterministic simulation of Quorate clusters, and of the programs that use them.
//!
//! [`Simulation`] tests your own program. The items at the root of this crate are stable.
//!
//! The modules are the parts of `cargo sim`, and may change: `Seed → Plan → History → Verdict`. A seed
//! only generates a [`plan::Plan`]. The plan is data: it can be saved, edited and run again.
//! [`run::run`] carries it out and returns a [`history::History`] of what clients and members saw.
//! The [`oracles`] judge the history, which may also come from a real cluster.

pub mod alerts;
pub mod cli;
#[cfg(madsim)]
pub mod cluster;
#[cfg(madsim)]
pub mod disk;
#[cfg(madsim)]
pub mod faults;
pub mod fnv;
pub mod history;
pub mod mutants;
pub mod oracles;
pub mod plan;
pub mod programs;
#[cfg(madsim)]
pub mod recorder;
pub mod report;
pub mod run;
pub mod shrink;
mod simulation;
#[cfg(madsim)]
pub mod workload;

pub use plan::{Fault, FileKind, NodeFault, Release, Side, Span, Target};
pub use programs::{Channel, Node, Result};
pub use simulation::Simulation;
