//! The reading calls of Consul's HTTP API, as pure functions.

mod agent;
mod catalog;
mod changes;
mod keys;
mod parameters;
mod refusal;
mod registry;
mod request;
mod shapes;
#[cfg(test)]
mod tests;

use std::hash::{DefaultHasher, Hash, Hasher as _};

pub use agent::{Agent, AgentCall};
pub use catalog::{Answer, CatalogQuery};
pub use changes::{Changed, Subject};
pub use keys::{Deletions, KeyQuery, Listing, Page};
pub use refusal::Refusal;
pub use registry::Registry;
pub use request::{Call, Demand, Query, Request};

/// Whether a reader may see a key. Others seem not to exist.
pub type MayRead<'a> = &'a dyn Fn(&[u8]) -> bool;

/// Returns a number that differs between results, and is smaller to keep.
pub fn digest(result: &impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    result.hash(&mut hasher);
    hasher.finish()
}

/// Returns the JSON of an answer with line breaks, for `?pretty`.
pub fn indent(json: &[u8]) -> Vec<u8> {
    let value: serde_json::Value = serde_json::from_slice(json).expect("answers are JSON");
    format!("{value:#}\n").into()
}

fn to_json(value: &impl serde::Serialize) -> Vec<u8> {
    serde_json::to_vec(value).expect("the keys of all maps are text")
}
