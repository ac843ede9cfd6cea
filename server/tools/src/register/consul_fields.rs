//! An object in one of Consul's files. `tls_skip_verify` and `TLSSkipVerify` are the same key.

use std::{collections::BTreeMap, time::Duration};

use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::{Result, cli::service_time};

/// The fields that are not taken yet, by their normal key, each with its key as it was written.
#[derive(Clone)]
pub(super) struct Fields(BTreeMap<String, (String, Value)>);

fn normal(key: &str) -> String {
    key.replace('_', "").to_ascii_lowercase()
}

/// Programs in Go write these for fields that are not set.
fn is_unset(value: &Value) -> bool {
    match value {
        Value::Null | Value::Bool(false) => true,
        Value::String(text) => text.is_empty(),
        Value::Array(items) => items.is_empty(),
        Value::Object(fields) => fields.is_empty() || fields.values().all(|it| *it == false),
        Value::Bool(true) | Value::Number(_) => false,
    }
}

/// Consul reads all numbers as floats, so `8080.0` is a valid port.
fn as_integer(value: Value) -> Value {
    let float = value.as_f64().filter(|_| value.is_f64());
    // Rust prints a whole float without a decimal point.
    let whole = float.and_then(|it| it.to_string().parse::<i64>().ok());
    whole.map_or(value, Value::from)
}

impl Fields {
    pub(super) fn of(value: Value) -> Result<Self> {
        let Value::Object(object) = value else {
            return Err(format!("expected an object, but found {value}").into());
        };
        let mut fields = BTreeMap::new();
        for (key, value) in object.into_iter().filter(|it| !is_unset(&it.1)) {
            if let Some((key, _)) = fields.insert(normal(&key), (key, as_integer(value))) {
                return Err(format!("{key:?} occurs twice, in two spellings; remove one").into());
            }
        }
        Ok(Self(fields))
    }

    pub(super) fn has(&self, key: &str) -> bool {
        self.0.contains_key(&normal(key))
    }

    pub(super) fn take<T: DeserializeOwned>(&mut self, key: &str) -> Result<Option<T>> {
        let convert = |(key, value)| {
            serde_json::from_value(value).map_err(|it| format!("{key:?}: {it}").into())
        };
        self.0.remove(&normal(key)).map(convert).transpose()
    }

    pub(super) fn take_or_default<T: DeserializeOwned + Default>(
        &mut self,
        key: &str,
    ) -> Result<T> {
        Ok(self.take(key)?.unwrap_or_default())
    }

    /// Takes an object. A file that was converted from HCL has it as the only item of a list.
    pub(super) fn take_map<T: DeserializeOwned>(&mut self, key: &str) -> Result<Option<T>> {
        if let Some((_, value)) = self.0.get_mut(&normal(key))
            && let Some([only]) = value.as_array_mut().map(Vec::as_mut_slice)
        {
            *value = only.take();
        }
        self.take(key)
    }

    /// A number counts nanoseconds, and zero is the same as none.
    pub(super) fn take_time(&mut self, key: &str) -> Result<Option<Duration>> {
        let text = match self.take(key)? {
            None => return Ok(None),
            Some(Value::String(text)) => text,
            Some(number) => format!("{number}ns"),
        };
        let time = (text.trim_end_matches(char::is_alphabetic) != "0").then(|| service_time(&text));
        Ok(time.transpose().map_err(|it| format!("{key:?}: {it}"))?)
    }

    /// Takes the objects of `key` and of its plural. Each may have one, or a list.
    pub(super) fn take_objects(&mut self, key: &str) -> Result<Vec<Self>> {
        let values = [self.take(key)?, self.take(&format!("{key}s"))?];
        let items = values.into_iter().flatten().flat_map(|value| match value {
            Value::Array(items) => items,
            single => vec![single],
        });
        let objects = items.filter(|it| !is_unset(it)).map(Self::of);
        Ok(objects
            .collect::<Result<_>>()
            .map_err(|it| format!("{key:?}: {it}"))?)
    }

    /// Returns a key whose object, or whose first one, has the field `inner`.
    pub(super) fn key_with(&self, inner: &str) -> Option<&str> {
        let has =
            |it: &Value| Self::of(it.get(0).unwrap_or(it).clone()).is_ok_and(|it| it.has(inner));
        self.0.values().find(|it| has(&it.1)).map(|it| &*it.0)
    }

    /// Returns the remaining keys.
    pub(super) fn rest(self) -> impl Iterator<Item = String> {
        self.0.into_values().map(|(key, _)| key)
    }

    /// Like [`Self::rest`], but refuses keys that are not `harmless`.
    pub(super) fn finish(self, harmless: &[&str], advice: &str) -> Result<Vec<String>> {
        let judge = |key: String| match harmless.iter().any(|it| normal(it) == normal(&key)) {
            true => Ok(key),
            false => Err(format!("{key:?} is not supported; {advice}").into()),
        };
        self.rest().map(judge).collect()
    }
}
