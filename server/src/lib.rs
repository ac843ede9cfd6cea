//! The Quorate server as a library: [`local`] runs a cluster inside this process.

#[cfg(not(madsim))]
pub mod local;
