//! The examples of the manual. `ci/steps/simulation` adds the one that needs `protoc`.

#![cfg(madsim)]

#[path = "../../../docs/examples/simulation/cache.rs"]
mod cache;
#[path = "../../../docs/examples/simulation/counter.rs"]
mod counter;
#[path = "../../../docs/examples/simulation/lock.rs"]
mod lock;
