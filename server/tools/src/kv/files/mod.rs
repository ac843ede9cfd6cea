//! Keys as one file: JSON, YAML, or the format of Consul.

pub(super) mod directory;
#[cfg(test)]
mod tests;

use std::{
    collections::BTreeMap,
    fmt,
    fs::{self, File},
    io::{self, Read, Write as _},
    path::Path,
};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use bytes::Bytes;
use serde::{
    Deserialize, Deserializer,
    de::{self, MapAccess, Visitor},
};
use serde_json::{Map, Value, json};

use super::show::{line, quoted};
use crate::{
    Result,
    cli::KeysFormat,
    text::{escape, unescape},
};

/// Maximum size of all that is imported at once, in bytes.
const IMPORT_BYTES_MAX: u64 = 2 << 30;

/// Values by their keys, without the prefix.
pub(super) type Entries = BTreeMap<Bytes, Bytes>;

/// Returns a value as text if a terminal and an editor would keep it intact, and otherwise in Base64.
pub(super) fn value_json(value: &[u8]) -> Value {
    let is_plain = |part: &str| line(part.as_bytes()) == part;
    match str::from_utf8(value) {
        Ok(text) if text.split(['\n', '\r']).all(is_plain) => text.into(),
        _ => json!({"base64": STANDARD.encode(value)}),
    }
}

pub(super) fn format_of(path: &Path) -> Option<KeysFormat> {
    match path.extension()?.to_str()?.to_lowercase().as_str() {
        "json" => Some(KeysFormat::Json),
        "yaml" | "yml" => Some(KeysFormat::Yaml),
        _ => None,
    }
}

pub(super) fn encode(entries: &Entries, format: KeysFormat) -> Result<String> {
    let named = || {
        entries
            .iter()
            .map(|(key, value)| (escape(key), value_json(value)))
    };
    Ok(match format {
        KeysFormat::Yaml => yaml_serde::to_string(&Map::from_iter(named()))?,
        KeysFormat::Json | KeysFormat::Directory => format!("{:#}\n", Value::from_iter(named())),
        KeysFormat::Consul => {
            let entry = |(key, value): (&Bytes, &Bytes)| {
                let text = str::from_utf8(key).ok().filter(|it| line(key) == *it);
                let text = text.ok_or_else(|| {
                    format!(
                        "the key {} is no text, as Consul needs; choose another format",
                        quoted(key)
                    )
                })?;
                Ok(json!({"key": text, "flags": 0, "value": STANDARD.encode(value)}))
            };
            format!(
                "{:#}\n",
                entries
                    .iter()
                    .map(entry)
                    .collect::<Result<Value, String>>()?
            )
        }
    })
}

/// Writes a file. If that fails, an earlier one stays as it is.
pub(super) fn replace(path: &Path, content: &[u8]) -> io::Result<()> {
    let (path, old) = (
        fs::canonicalize(path).unwrap_or(path.to_owned()),
        fs::metadata(path).ok(),
    );
    if old.as_ref().is_some_and(|it| !it.is_file()) {
        return fs::write(path, content);
    }
    let mut file = tempfile::NamedTempFile::new_in(path.parent().unwrap_or(Path::new("")))?;
    file.write_all(content)?;
    old.map(|it| file.as_file().set_permissions(it.permissions()))
        .transpose()?;
    file.as_file().sync_all()?;
    Ok(file.persist(path).map(drop)?)
}

/// Reads a file, or standard input for `-`.
pub(super) fn read(path: &Path, drops_flags: bool) -> Result<Entries> {
    let source: Box<dyn Read> = match path == Path::new("-") {
        true => Box::new(io::stdin()),
        false => Box::new(File::open(path)?),
    };
    decode(
        &read_within(source, IMPORT_BYTES_MAX)?,
        format_of(path),
        drops_flags,
    )
}

fn read_within(source: impl Read, bytes_max: u64) -> Result<Vec<u8>> {
    let mut content = Vec::new();
    match source.take(bytes_max + 1).read_to_end(&mut content)? as u64 > bytes_max {
        true => Err(format!(
            "an import has at most {} GiB; divide it",
            IMPORT_BYTES_MAX >> 30
        )
        .into()),
        false => Ok(content),
    }
}

fn decode(content: &[u8], format: Option<KeysFormat>, drops_flags: bool) -> Result<Entries> {
    let text = str::from_utf8(content).ok().filter(|it| !it.contains('\0'));
    let text = text.ok_or("the file is not in UTF-8; convert it")?;
    let text = text.strip_prefix('\u{feff}').unwrap_or(text);
    // The messages of the parsers may quote the file.
    let failed = |kind: &str, error: &dyn fmt::Display| {
        format!(
            "cannot read it as {kind}: {}",
            line(error.to_string().as_bytes())
        )
    };
    let Document(entries) = match (text.trim_start().chars().next(), format) {
        (None, _) => return Err("the file is empty".into()),
        (Some('['), None | Some(KeysFormat::Json)) => {
            return from_consul(
                serde_json::from_str(text).map_err(|it| failed("an export of Consul", &it))?,
                drops_flags,
            );
        }
        (Some('{'), None) | (_, Some(KeysFormat::Json)) => {
            serde_json::from_str(text).map_err(|it| failed("JSON", &it))?
        }
        _ => {
            // The parser would take this tag's Base64 as the value, but refuses tags that it does not know.
            if text.contains("!!binary") {
                yaml_serde::from_str::<Document>(&text.replace("!!binary", "!binary"))
                    .map_err(|it| failed("YAML", &it))?;
            }
            yaml_serde::from_str(text).map_err(|it| failed("YAML", &it))?
        }
    };
    Ok(entries)
}

fn insert(entries: &mut Entries, key: Bytes, value: Bytes) -> Result<(), String> {
    match entries.insert(key.clone(), value) {
        Some(_) => Err(format!("the key {} appears twice", quoted(&key))),
        None => Ok(()),
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "an entry of consul kv export")]
struct ConsulEntry {
    key: String,
    #[serde(default)]
    flags: u64,
    /// Null stands for an empty one.
    #[serde(deserialize_with = "Option::deserialize")]
    value: Option<String>,
}

fn from_consul(list: Vec<ConsulEntry>, drops_flags: bool) -> Result<Entries> {
    let mut entries = Entries::new();
    for ConsulEntry { key, flags, value } in list {
        let name = quoted(key.as_bytes());
        if flags != 0 && !drops_flags {
            return Err(format!(
                "the key {name} has flags, which cannot be stored; give --drop-flags"
            )
            .into());
        }
        let value = STANDARD.decode(value.unwrap_or_default());
        let value = value.map_err(|_| format!("the value of {name} is not in Base64"))?;
        insert(&mut entries, key.into(), value.into())?;
    }
    Ok(entries)
}

/// A map from names to [`Written`] values, in which no name is repeated.
struct Document(Entries);

impl<'de> Deserialize<'de> for Document {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_any(Self(Entries::new()))
    }
}

impl<'de> Visitor<'de> for Document {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a map from keys to values; `quorate kv put` stores a whole file")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Self, A::Error> {
        while let Some((name, Written(value))) = map.next_entry::<String, _>()? {
            let key = unescape(name.as_ref()).map_err(de::Error::custom)?;
            insert(&mut self.0, key, value).map_err(de::Error::custom)?;
        }
        Ok(self)
    }
}

/// A value as in [`value_json`]. Numbers are refused, because parsers turn `1.10` into `1.1`.
struct Written(Bytes);

impl<'de> Deserialize<'de> for Written {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_any(Self(Bytes::new()))
    }
}

impl<'de> Visitor<'de> for Written {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a text in quotes, or {\"base64\": \"…\"}")
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Self, E> {
        Ok(Self(Bytes::copy_from_slice(text.as_bytes())))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self, A::Error> {
        let nested = || {
            de::Error::custom(
                "values cannot be nested; write \"a/b\" as the key, or the value as a text",
            )
        };
        if map.next_key::<String>()?.as_deref() != Some("base64") {
            return Err(nested());
        }
        let value = STANDARD.decode(map.next_value::<String>()?);
        let value = value.map_err(|_| de::Error::custom("the value is not in Base64"))?;
        map.next_key::<String>()?
            .map_or(Ok(Self(value.into())), |_| Err(nested()))
    }
}
