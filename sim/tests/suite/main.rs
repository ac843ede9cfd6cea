//! Tests of the simulator through its public items.

mod examples;
#[cfg(not(madsim))]
mod page;
mod simulation;
