//! Keys as one file: JSON, YAML, or a dump of etcdctl or Consul. A file may have passwords, so errors give a position
//! and quote nothing.

pub(super) mod directory;
mod json;
#[cfg(test)]
mod tests;
mod yaml;

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, File},
    io::{self, Read, Write as _},
    path::Path,
};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use bytes::Bytes;
use serde_json::{Value, json};

use super::show::line;
use crate::{
    Result,
    advice::quoted,
    cli::KeysFormat,
    text::{escape, unescape},
};

const NO_MAP: &str =
    "expected a map from keys to values; `quorate kv put KEY <FILE` stores a whole file";
const NO_VALUE: &str = "the key has no value; write \"\" for an empty one, and null in quotes";
const NESTED: &str = "values cannot be nested; write \"a/b\" as the key, or the value as a text";
const NO_BASE64: &str = "the value is not in Base64";
const ASSIGNMENTS: &str = "it has lines NAME=VALUE as in a .env file, which cannot be imported, because programs \
                           disagree about its quotes and $; write NAME: \"VALUE\" instead. If it is YAML, begin it \
                           with a line ---";

/// Maximum size of all that is imported at once, in bytes.
const IMPORT_BYTES_MAX: u64 = 2 << 30;

/// Values by their keys, without the prefix.
pub(super) type Entries = BTreeMap<Bytes, Bytes>;

/// The keys of a file or a directory.
#[derive(Debug)]
pub(super) struct Imported {
    pub(super) source: Source,
    pub(super) entries: Entries,
    /// The names of the entries that had a lease or a session.
    pub(super) leased: BTreeSet<Bytes>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Source {
    /// A map from names to values.
    Export,
    Directory,
    /// The format of `consul kv export`.
    Consul,
    /// An answer of etcd or of Consul's API, which has whole keys.
    Dump,
}

impl Imported {
    pub(super) fn new(source: Source) -> Self {
        Self {
            source,
            entries: Entries::new(),
            leased: BTreeSet::new(),
        }
    }

    /// Removes the prefix from the keys of a dump of that prefix, so that they return to their place.
    pub(super) fn strip(&mut self, prefix: &Bytes) -> Result<(), &'static str> {
        let within = self
            .entries
            .keys()
            .filter(|it| it.starts_with(prefix))
            .count();
        if self.source == Source::Dump && within > 0 {
            if within < self.entries.len() {
                return Err(
                    "only some keys of the dump begin with this prefix; give one that all of them have, such as ''",
                );
            }
            let name = |key: &Bytes| key.slice(prefix.len()..);
            self.entries = self
                .entries
                .iter()
                .map(|(key, value)| (name(key), value.clone()))
                .collect();
            self.leased = self.leased.iter().map(name).collect();
        }
        Ok(())
    }

    /// Whether a name would have been left out. Its absence then does not mean that its key is to be deleted.
    pub(super) fn ignores(&self, name: &[u8]) -> bool {
        match self.source {
            Source::Export => false,
            Source::Directory => name.split(|it| *it == b'/').any(|it| it.starts_with(b".")),
            Source::Consul => name.is_empty(),
            Source::Dump => self.leased.contains(name),
        }
    }
}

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
        KeysFormat::Yaml => yaml::encode(named()),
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
pub(super) fn read(path: &Path, drops_flags: bool) -> Result<Imported> {
    let source: Box<dyn Read> = match path == Path::new("-") {
        true => Box::new(io::stdin()),
        false => Box::new(File::open(path)?),
    };
    decode(&read_within(source, IMPORT_BYTES_MAX)?, path, drops_flags)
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

fn decode(content: &[u8], path: &Path, drops_flags: bool) -> Result<Imported> {
    quorate_config::file_kind::expect_text(content)?;
    let text = quorate_config::file_kind::decode(content)?;
    match (text.trim_start().chars().next(), format_of(path)) {
        (None, _) => Err("the file is empty".into()),
        (Some('[' | '{'), None) | (_, Some(KeysFormat::Json)) => {
            json::decode(&text, drops_flags).map_err(|it| format!("as JSON, {it}").into())
        }
        (_, format) => match yaml::decode(&text) {
            Ok(_) if format.is_none() && is_env_file(&text, path) => Err(ASSIGNMENTS.into()),
            Ok(entries) => Ok(Imported {
                entries,
                ..Imported::new(Source::Export)
            }),
            Err(_) if variables(&text).next().flatten().is_some() => Err(ASSIGNMENTS.into()),
            Err(error) => Err(format!("as YAML, {error}").into()),
        },
    }
}

/// Returns `NAME` for each line `NAME=VALUE`, and `None` for other lines. Skips empty lines and comments.
fn variables(text: &str) -> impl Iterator<Item = Option<&str>> {
    let lines = text
        .lines()
        .map(str::trim)
        .filter(|it| !it.is_empty() && !it.starts_with('#'));
    lines.map(|line| {
        let name = line
            .trim_start_matches("export ")
            .split_once('=')?
            .0
            .trim_end();
        (!name.is_empty()
            && name
                .chars()
                .all(|it| it.is_ascii_alphanumeric() || "_.-".contains(it)))
        .then_some(name)
    })
}

/// `BANNER=Note: closed` is valid YAML, too. But so is an export of the key `cn=admin`.
fn is_env_file(text: &str, path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let is_named_so = name
        .split('.')
        .any(|it| ["env", "envrc", "ini", "properties"].contains(&it));
    let mut variables = variables(text);
    match is_named_so {
        true => variables.next().flatten().is_some(),
        false => variables.all(|name| name.is_some_and(|it| it == it.to_uppercase())),
    }
}

fn insert(entries: &mut Entries, key: Bytes, value: Bytes) -> Result<(), &'static str> {
    entries
        .insert(key, value)
        .map_or(Ok(()), |_| Err("this key appears twice"))
}

/// Like [`insert`], for a name with escapes.
fn insert_named(entries: &mut Entries, name: &str, value: Bytes) -> Result<(), &'static str> {
    let key = unescape(name.as_ref())
        .map_err(|_| r"in a key, write a backslash as \\, and a byte as \xNN")?;
    insert(entries, key, value)
}

/// Programs wrap long lines of Base64.
fn from_base64(text: &[u8]) -> Result<Bytes, &'static str> {
    let joined: Vec<u8> = text
        .iter()
        .copied()
        .filter(|it| !it.is_ascii_whitespace())
        .collect();
    STANDARD
        .decode(joined)
        .map(Bytes::from)
        .map_err(|_| NO_BASE64)
}
