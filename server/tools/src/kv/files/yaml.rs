//! Reads and writes keys in YAML. The reader takes one event at a time, so it stops at the first nested value.

use std::collections::BTreeMap;

use bytes::Bytes;
use saphyr_parser::{Event, Marker, Parser, ScalarStyle, StrInput};
use serde_json::Value;

use super::{Entries, NESTED, NO_MAP, NO_VALUE, from_base64, insert_named};

/// Aliases may stand for this many times the size of the file, and for at least this many bytes.
const EXPANSION_MAX: usize = 16;
const EXPANDED_BYTES_MIN: usize = 1 << 20;

/// A longer key needs a `?`.
const SIMPLE_KEY_BYTES_MAX: usize = 1000;

/// The words that some readers do not take as text, in lower case.
const KEYWORDS: [&str; 9] = ["false", "n", "no", "null", "off", "on", "true", "y", "yes"];

pub(super) fn decode(text: &str) -> Result<Entries, String> {
    let mut reader = Reader {
        parser: Parser::new_from_str(text),
        at: Marker::default(),
        anchors: BTreeMap::new(),
        room_bytes: text
            .len()
            .saturating_mul(EXPANSION_MAX)
            .max(EXPANDED_BYTES_MIN),
    };
    let read = reader.stream();
    read.map_err(|reason| {
        format!(
            "line {}, column {}: {reason}",
            reader.at.line(),
            reader.at.col() + 1
        )
    })
}

struct Reader<'a> {
    parser: Parser<'a, StrInput<'a>>,
    /// The position of the last event.
    at: Marker,
    anchors: BTreeMap<usize, Bytes>,
    /// What further aliases may stand for.
    room_bytes: usize,
}

impl<'a> Reader<'a> {
    fn next(&mut self) -> Result<Event<'a>, String> {
        let next = self.parser.next_event().ok_or(NO_MAP)?;
        self.at = next
            .as_ref()
            .map_or_else(|error| *error.marker(), |(_, span)| span.start);
        next.map(|(event, _)| event)
            .map_err(|error| error.info().to_owned())
    }

    /// All documents but one must be empty.
    fn stream(&mut self) -> Result<Entries, String> {
        let mut found = None;
        loop {
            match self.next()? {
                Event::StreamStart | Event::DocumentStart(_) | Event::DocumentEnd => {}
                Event::StreamEnd => return Ok(found.ok_or(NO_MAP)?),
                event if is_null(&event) => {}
                _ if found.is_some() => {
                    return Err("the file has more than one document; import each by itself".into());
                }
                Event::MappingStart(..) => found = Some(self.entries()?),
                _ => return Err(NO_MAP.into()),
            }
        }
    }

    fn entries(&mut self) -> Result<Entries, String> {
        let mut entries = Entries::new();
        loop {
            let name = match self.next()? {
                Event::MappingEnd => return Ok(entries),
                event => self.scalar(event)?,
            };
            let name =
                str::from_utf8(&name).map_err(|_| r"the key is no text; write a byte as \xNN")?;
            let value = match self.next()? {
                event if is_null(&event) => return Err(NO_VALUE.into()),
                Event::MappingStart(anchor, _) => self.base64(anchor)?,
                event => self.scalar(event)?,
            };
            insert_named(&mut entries, name, value)?;
        }
    }

    /// Reads the rest of `{base64: …}`.
    fn base64(&mut self, anchor: usize) -> Result<Bytes, String> {
        if !matches!(self.next()?, Event::Scalar(label, ..) if label == "base64") {
            return Err(NESTED.into());
        }
        let text = self.next()?;
        let value = from_base64(&self.scalar(text)?)?;
        self.anchors.insert(anchor, value.clone());
        match self.next()? {
            Event::MappingEnd => Ok(value),
            _ => Err(NESTED.into()),
        }
    }

    /// Numbers and booleans are the text that was written.
    fn scalar(&mut self, event: Event<'_>) -> Result<Bytes, String> {
        match event {
            Event::Scalar(text, _, anchor, tag) => {
                let value = match tag {
                    Some(tag) if !tag.is_yaml_core_schema() => {
                        return Err("put text that begins with ! in quotes".into());
                    }
                    Some(tag) if tag.suffix == "binary" => from_base64(text.as_bytes())?,
                    _ => text.into_owned().into(),
                };
                self.anchors.insert(anchor, value.clone());
                Ok(value)
            }
            Event::Alias(anchor) => {
                let value = self.anchors.get(&anchor).ok_or(NESTED)?;
                let too_large = || {
                    format!(
                        "aliases make the file more than {EXPANSION_MAX} times as large; write their values"
                    )
                };
                self.room_bytes = self
                    .room_bytes
                    .checked_sub(value.len())
                    .ok_or_else(too_large)?;
                Ok(value.clone())
            }
            _ => Err(NESTED.into()),
        }
    }
}

fn is_null(event: &Event<'_>) -> bool {
    matches!(event, Event::Scalar(text, ScalarStyle::Plain, _, None) if ["", "~", "null", "Null", "NULL"].contains(&&**text))
}

/// Takes names with the results of [`value_json`](super::value_json). Readers of YAML 1.1 and 1.2 agree about the result,
/// which they do not for that of libraries: these leave `no` and `12:30` without quotes.
pub(super) fn encode(entries: impl ExactSizeIterator<Item = (String, Value)>) -> String {
    if entries.len() == 0 {
        return "{}\n".to_owned();
    }
    let entry = |(name, value): (String, Value)| {
        let value = match value.as_str() {
            Some(text) => block(text).unwrap_or_else(|| scalar(text)),
            None => format!("{{base64: {}}}", value["base64"]),
        };
        match scalar(&name) {
            name if name.len() > SIMPLE_KEY_BYTES_MAX => format!("? {name}\n: {value}\n"),
            name => format!("{name}: {value}\n"),
        }
    };
    entries.map(entry).collect()
}

fn scalar(text: &str) -> String {
    let is_plain = text.starts_with(|it: char| it.is_ascii_alphabetic() || it == '/')
        && text
            .chars()
            .all(|it| it.is_ascii_alphanumeric() || "/._-".contains(it))
        && !KEYWORDS.iter().any(|it| it.eq_ignore_ascii_case(text));
    match is_plain {
        true => text.to_owned(),
        // JSON allows these two, but YAML does not.
        false => Value::from(text)
            .to_string()
            .replace('\u{fffe}', "\\ufffe")
            .replace('\u{ffff}', "\\uffff"),
    }
}

/// Returns a text of several lines as it is, unless its white space would need further indicators.
fn block(text: &str) -> Option<String> {
    let (lines, indicator) = text.strip_suffix('\n').map_or((text, "|-"), |it| (it, "|"));
    let is_simple = text.contains('\n')
        && !lines.is_empty()
        && lines.trim() == lines
        && !text.contains(['\r', '\u{fffe}', '\u{ffff}']);
    let indented = lines
        .split('\n')
        .flat_map(|it| [if it.is_empty() { "\n" } else { "\n  " }, it]);
    is_simple.then(|| [indicator].into_iter().chain(indented).collect())
}
