//! Reads YAML with each number and boolean as the text that is written, which `0x1F` and `1.10` would lose.

use std::fmt;

use quorate_config::file_kind::decode;
use serde::de::{self, Deserialize as _, DeserializeSeed, MapAccess, SeqAccess, Visitor};
use yaml_serde::{Deserializer, Mapping, Value};

/// Returns the content of a file that [`yaml::parse`](quorate_config::cli::yaml::parse) has accepted.
///
/// # Errors
/// A key is repeated.
pub(super) fn parse(file: &[u8]) -> Result<Value, String> {
    let text = decode(file)?;
    let read = || {
        let shape = yaml_serde::from_str(&text)?;
        let mut value = Shaped(&shape).deserialize(Deserializer::from_str(&text))?;
        value.apply_merge().map(|()| value)
    };
    read().map_err(|error| error.to_string())
}

/// The parser tells the text of a value only if it is asked for text. So a first pass finds out where that is possible.
#[derive(Clone, Copy)]
struct Shaped<'a>(&'a Value);

impl<'de> DeserializeSeed<'de> for Shaped<'_> {
    type Value = Value;

    fn deserialize<D: de::Deserializer<'de>>(self, source: D) -> Result<Value, D::Error> {
        match self.0 {
            Value::Bool(_) | Value::Number(_) => String::deserialize(source).map(Value::String),
            Value::Sequence(_) | Value::Mapping(_) => source.deserialize_any(self),
            _ => Value::deserialize(source),
        }
    }
}

impl<'de> Visitor<'de> for Shaped<'_> {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list or a map")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut source: A) -> Result<Value, A::Error> {
        let mut items = Vec::new();
        for shape in self.0.as_sequence().into_iter().flatten() {
            items.extend(source.next_element_seed(Shaped(shape))?);
        }
        Ok(Value::Sequence(items))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut source: A) -> Result<Value, A::Error> {
        let mut pairs = Mapping::new();
        for (key, value) in self.0.as_mapping().into_iter().flatten() {
            pairs.extend(source.next_entry_seed(Shaped(key), Shaped(value))?);
        }
        Ok(Value::Mapping(pairs))
    }
}
