//! Passes wake-ups between threads in batches.
//!
//! One sync of the log completes many requests. If tokio woke each of their tasks on its own, each
//! would need a system call. Each response would need a second one: tokio prefers tasks that their
//! own thread has woken, so a connection sends a response before the next one is produced.
//!
//! ```text
//! wake ──▶ outbox of this thread ──▶ inbox of the task's thread ──▶ tokio
//! ```
//!
//! Both boxes are emptied by [`run`], after the tasks that were ready before. There is no timer, so a
//! single request is not delayed. A thread with an outbox must not block until a task has run.
//! Threads without one, such as that of the log, wake tasks directly.

// The tests compile `boxes` a second time, with the versions of these that `shuttle` can schedule.
use std::{
    sync::{Mutex, MutexGuard},
    thread_local,
};

mod boxes;
#[cfg(test)]
mod tests;

pub(crate) use boxes::{Batched, run};
