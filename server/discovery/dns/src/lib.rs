//! Registrations of services, and the DNS answers that follow from them, as pure functions.

mod catalog;
#[cfg(any(fuzzing, test))]
pub mod fuzz;
mod instance;
mod json;
mod keys;
mod lookup;
mod message;
mod names;
mod records;
mod services;
mod skydns;
#[cfg(test)]
mod tests;

pub use catalog::{Catalog, Settings};
pub use instance::{Address, DEFAULT_WEIGHT, Health, Instance};
pub use json::VALUE_BYTES_MAX;
pub use keys::{InstanceKey, Prefix};
pub use message::{Access, Code, Context, Response, Transport};
pub use names::{Domain, Label};
pub use services::Datacenter;

/// Why a key, a value or a name cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Malformed(String);

impl Malformed {
    fn new(reason: impl ToString) -> Self {
        Self(reason.to_string())
    }

    /// The value has more than [`VALUE_BYTES_MAX`].
    pub fn too_large() -> Self {
        Self(format!("the value has more than {VALUE_BYTES_MAX} bytes"))
    }
}
