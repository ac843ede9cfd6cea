//! Converts between the protobuf messages and the types of the core, one file per direction.
//!
//! Converted requests share the buffer that they were received in. They do not keep it in memory
//! for long: a command is encoded when it is proposed and decoded into new allocations when it is
//! applied, and the watch hub copies what it keeps.

mod encoding;
mod from_wire;
mod to_wire;

pub(super) use encoding::{Encoding, STEP_BYTES};
pub(super) use from_wire::{create, is_serializable, range};
pub use from_wire::{delete_range, put, txn};
pub(super) use to_wire::{
    delete_range_response, key_value, member, put_response, range_response, txn_response,
    watch_response,
};

#[cfg(test)]
mod tests;
