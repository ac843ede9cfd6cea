//! Reads keys in JSON. Values stay raw text at first, which keeps the spelling of numbers and gives their positions.

use std::fmt;

use bytes::Bytes;
use serde::{
    Deserialize, Deserializer,
    de::{MapAccess, Visitor},
};
use serde_json::value::RawValue;

use super::{
    Imported, NESTED, NO_BASE64, NO_MAP, NO_VALUE, Source, from_base64, insert, insert_named,
};

/// The fields that `consul kv export` writes for each key, and those that `?recurse` writes.
const EXPORT_FIELDS: [&str; 3] = ["key", "flags", "value"];
const RECURSE_FIELDS: [&str; 6] = [
    "Key",
    "Flags",
    "Value",
    "LockIndex",
    "CreateIndex",
    "ModifyIndex",
];

/// The fields that only some of their entries have, in lower case.
const OPTIONAL_FIELDS: [&str; 3] = ["session", "namespace", "partition"];

/// Only Consul's own fields prove that the values are in Base64, because many words, such as `prod`, are valid Base64.
const NOT_OF_CONSUL: &str = "a list must come from consul kv export, with key, flags and value in each entry, or from \
                             Consul's ?recurse; write other keys as a map, as in {\"KEY\": \"VALUE\"}";

/// A part of the file, and what is wrong with it.
type Mistake<'a> = (&'a RawValue, &'static str);

pub(super) fn decode(text: &str, drops_flags: bool) -> Result<Imported, String> {
    // Errors of syntax quote nothing.
    let root: &RawValue = serde_json::from_str(text).map_err(|it| {
        format!("{it}; JSON allows no comment, no comma at an end, and no text around it")
    })?;
    let read = match (parse::<Vec<_>>(root), parse::<Members<'_>>(root)) {
        (Some(list), _) => of_consul(list, drops_flags),
        (_, Some(members)) if members.is_answer_of_etcd() => of_etcd(&members, root),
        (_, Some(members)) => of_export(members),
        _ => Err((root, NO_MAP)),
    };
    read.map_err(|(part, reason)| {
        let before = &text[..part.get().as_ptr().addr() - text.as_ptr().addr()];
        let column = before.chars().rev().take_while(|it| *it != '\n').count() + 1;
        format!(
            "line {}, column {column}: {reason}",
            before.matches('\n').count() + 1
        )
    })
}

fn parse<'a, T: Deserialize<'a>>(part: &'a RawValue) -> Option<T> {
    serde_json::from_str(part.get()).ok()
}

fn of_export(members: Members<'_>) -> Result<Imported, Mistake<'_>> {
    let mut read = Imported::new(Source::Export);
    for (name, part) in members.0 {
        let value = match part.get().as_bytes() {
            b"null" => return Err((part, NO_VALUE)),
            [b'"', ..] => parse::<String>(part)
                .ok_or((part, "the text has half of a surrogate pair"))?
                .into(),
            [b'[' | b'{', ..] => match &parse::<Members<'_>>(part).unwrap_or_default().0[..] {
                [(label, text)] if label == "base64" => base64(Some(text))?,
                _ => return Err((part, NESTED)),
            },
            literal => Bytes::copy_from_slice(literal),
        };
        insert_named(&mut read.entries, &name, value).map_err(|it| (part, it))?;
    }
    Ok(read)
}

fn of_consul(list: Vec<&RawValue>, drops_flags: bool) -> Result<Imported, Mistake<'_>> {
    let mut read = Imported::new(Source::Consul);
    for part in list {
        let mut entry = parse::<Members<'_>>(part).unwrap_or_default();
        if entry.is_of_consul(&RECURSE_FIELDS) {
            read.source = Source::Dump;
        } else if !entry.is_of_consul(&EXPORT_FIELDS) {
            return Err((part, NOT_OF_CONSUL));
        }
        entry
            .0
            .iter_mut()
            .for_each(|(name, _)| name.make_ascii_lowercase());
        let key = entry.get("key").and_then(parse::<String>);
        let key = key.ok_or((part, NOT_OF_CONSUL))?;
        if entry.get("flags").is_some() && !drops_flags {
            return Err((
                part,
                "the key has flags, which cannot be stored; give --drop-flags",
            ));
        }
        add(&mut read, key.into(), &entry, part)?;
    }
    Ok(read)
}

fn of_etcd<'a>(answer: &Members<'a>, root: &'a RawValue) -> Result<Imported, Mistake<'a>> {
    const EXPECTED: &str = "expected the output of etcdctl get -w json";
    let mut read = Imported::new(Source::Dump);
    let list = answer.get("kvs").map_or(Some(Vec::new()), parse);
    for part in list.ok_or((root, EXPECTED))? {
        let entry = parse::<Members<'_>>(part)
            .filter(|it| it.get("key").is_some())
            .ok_or((part, EXPECTED))?;
        add(&mut read, base64(entry.get("key"))?, &entry, part)?;
    }
    if answer.get("more").is_some() || answer.get("count").is_some() && read.entries.is_empty() {
        return Err((
            root,
            "the dump lacks keys; make it without --limit and --count-only",
        ));
    }
    Ok(read)
}

/// Adds an entry of etcd or Consul.
fn add<'a>(
    read: &mut Imported,
    key: Bytes,
    entry: &Members<'a>,
    part: &'a RawValue,
) -> Result<(), Mistake<'a>> {
    if entry.get("lease").or(entry.get("session")).is_some() {
        read.leased.insert(key.clone());
    }
    insert(&mut read.entries, key, base64(entry.get("value"))?).map_err(|it| (part, it))
}

/// A missing value is an empty one.
fn base64(part: Option<&RawValue>) -> Result<Bytes, Mistake<'_>> {
    let Some(part) = part else {
        return Ok(Bytes::new());
    };
    let text = parse::<String>(part).ok_or((part, NO_BASE64))?;
    from_base64(text.as_bytes()).map_err(|it| (part, it))
}

/// An object, with the names that it repeats.
#[derive(Default)]
struct Members<'a>(Vec<(String, &'a RawValue)>);

impl<'a> Members<'a> {
    /// Returns a field, unless it has a value that stands for none.
    fn get(&self, wanted: &str) -> Option<&'a RawValue> {
        let (_, part) = self.0.iter().find(|(name, _)| name == wanted)?;
        let is_none = match wanted {
            "key" | "value" => part.get() == "null",
            _ => ["null", "0", "0.0", "false", r#""""#, r#""0""#].contains(&part.get()),
        };
        (!is_none).then_some(part)
    }

    /// Whether the object has each of these fields once, and otherwise only [`OPTIONAL_FIELDS`].
    fn is_of_consul(&self, fields: &[&str]) -> bool {
        let names = self.0.iter().map(|(name, _)| name.as_str());
        let names = names.filter(|it| !OPTIONAL_FIELDS.contains(&&*it.to_ascii_lowercase()));
        let names: Vec<&str> = names.collect();
        names.len() == fields.len() && fields.iter().all(|it| names.contains(it))
    }

    fn is_answer_of_etcd(&self) -> bool {
        self.get("header")
            .and_then(parse::<Self>)
            .is_some_and(|it| it.get("revision").or(it.get("cluster_id")).is_some())
    }
}

impl<'de> Deserialize<'de> for Members<'de> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_map(Self::default())
    }
}

impl<'de> Visitor<'de> for Members<'de> {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Self, A::Error> {
        while let Some(member) = map.next_entry()? {
            self.0.push(member);
        }
        Ok(self)
    }
}
