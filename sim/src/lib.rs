//! Deterministic simulation of Quorate clusters: `Seed → Plan → History → Verdict`.
//!
//! A seed only generates a [`plan::Plan`]. The plan is data: it can be saved, edited and run again.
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
#[cfg(madsim)]
pub mod workload;
