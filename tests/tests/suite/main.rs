//! The tests that need no server.

mod differential;
mod scenarios;
mod tidy;
