//! Tests of the state machine through its public items.

mod entries;
mod members;
mod memory;
mod pages;
mod quotas;
mod raise;
mod stamps;
mod values;
