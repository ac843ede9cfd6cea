//! Reads JSON as the Go programs do that write and read the same values.

use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

use crate::Malformed;

/// Maximum size of a registration or a record.
pub const VALUE_BYTES_MAX: usize = 16 << 10;

pub(crate) fn parse<T: DeserializeOwned>(value: &[u8]) -> Result<T, Malformed> {
    if value.len() > VALUE_BYTES_MAX {
        return Err(Malformed::too_large());
    }
    let object = serde_json::from_slice(value);
    convert(object.map_err(|error| Malformed(format!("the value is no JSON object: {error}")))?)
}

/// Names have any letter case, and `null` counts as missing.
pub(crate) fn convert<T: DeserializeOwned>(object: Map<String, Value>) -> Result<T, Malformed> {
    let fields = object.into_iter().filter(|(_, value)| !value.is_null());
    let fields = fields.map(|(name, value)| (name.to_ascii_lowercase(), value));
    serde_json::from_value(fields.collect()).map_err(Malformed::new)
}
