//! Reads YAML as etcd does: in UTF-8 or UTF-16, with merge keys, and with keys in any letter case.

use std::{cell::Cell, collections::BTreeMap, fmt};

use serde::de::{self, DeserializeSeed, MapAccess, SeqAccess, Visitor};

/// Maximum size of a file. That of etcd's sample, with all its comments, is 4 KiB.
pub const FILE_BYTES_MAX: usize = 256 << 10;

/// Maximum number of `[` and `{` in a file. The parser's time grows with the square of their
/// nesting, and it reports nothing before it has read all of them.
pub(super) const BRACKETS_MAX: usize = 1000;

/// Maximum nesting of lists and maps.
pub(super) const DEPTH_MAX: usize = 16;

/// Maximum size after aliases are replaced. Each value counts as at least one byte.
const EXPANDED_BYTES_MAX: usize = 2 * FILE_BYTES_MAX;

const MERGE_KEY: &str = "<<";

/// A value in a file.
#[derive(Clone, Debug, PartialEq)]
pub enum Node {
    /// No value.
    Null,
    /// `true` or `false`.
    Bool(bool),
    /// A whole number.
    Integer(i128),
    /// Any other number.
    Float(f64),
    /// Includes what only YAML 1.1 reads as a number or boolean, such as `1_000` and `yes`.
    Text(String),
    /// A sequence.
    List(Vec<Node>),
    /// Each key occurs once, in lower case.
    Map(Vec<(String, Node)>),
}

/// Returns the only document of a file.
///
/// # Errors
/// The file is invalid, ambiguous, or exceeds a limit.
pub fn parse(file: &[u8]) -> Result<Node, String> {
    if file.len() > FILE_BYTES_MAX {
        return Err(format!("it is larger than {} KiB", FILE_BYTES_MAX >> 10));
    }
    crate::file_kind::expect_text(file)?;
    let text = crate::file_kind::decode(file)?;
    if text.matches(['[', '{']).count() > BRACKETS_MAX {
        return Err(format!("it has more than {BRACKETS_MAX} opening brackets"));
    }
    let reader = Reader {
        depth: 0,
        bytes_left: &Cell::new(EXPANDED_BYTES_MAX),
    };
    let mut first = None;
    for document in yaml_serde::Deserializer::from_str(&text) {
        let node = reader.deserialize(document);
        match (&first, node.map_err(|error| error.to_string())?) {
            (None, node) => first = Some(node),
            (Some(_), Node::Null) => {}
            (Some(_), _) => {
                return Err(
                    "it has more than one document; etcd ignores everything after a line \
                            with ---, so remove that line or the rest"
                        .to_owned(),
                );
            }
        }
    }
    Ok(first.unwrap_or(Node::Null))
}

/// Reads one value.
#[derive(Clone, Copy)]
struct Reader<'a> {
    depth: usize,
    bytes_left: &'a Cell<usize>,
}

impl Reader<'_> {
    fn count<E: de::Error>(self, bytes: usize) -> Result<(), E> {
        let left = self.bytes_left.get().checked_sub(bytes).ok_or_else(|| {
            let kib = EXPANDED_BYTES_MAX >> 10;
            E::custom(format!("aliases make the file larger than {kib} KiB"))
        })?;
        self.bytes_left.set(left);
        Ok(())
    }

    fn nested<E: de::Error>(self) -> Result<Self, E> {
        if self.depth == DEPTH_MAX {
            return Err(E::custom(format!(
                "more than {DEPTH_MAX} levels of nesting"
            )));
        }
        let depth = self.depth + 1;
        Ok(Self { depth, ..self })
    }
}

impl<'de> DeserializeSeed<'de> for Reader<'_> {
    type Value = Node;

    fn deserialize<D: de::Deserializer<'de>>(self, source: D) -> Result<Node, D::Error> {
        self.count(1)?;
        source.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Reader<'_> {
    type Value = Node;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value without a tag; put text that begins with ! in quotes")
    }

    fn visit_unit<E>(self) -> Result<Node, E> {
        Ok(Node::Null)
    }

    fn visit_none<E>(self) -> Result<Node, E> {
        Ok(Node::Null)
    }

    fn visit_bool<E>(self, value: bool) -> Result<Node, E> {
        Ok(Node::Bool(value))
    }

    fn visit_i64<E>(self, value: i64) -> Result<Node, E> {
        Ok(Node::Integer(value.into()))
    }

    fn visit_u64<E>(self, value: u64) -> Result<Node, E> {
        Ok(Node::Integer(value.into()))
    }

    fn visit_i128<E>(self, value: i128) -> Result<Node, E> {
        Ok(Node::Integer(value))
    }

    fn visit_u128<E>(self, value: u128) -> Result<Node, E> {
        Ok(Node::Text(value.to_string()))
    }

    fn visit_f64<E>(self, value: f64) -> Result<Node, E> {
        Ok(Node::Float(value))
    }

    fn visit_str<E: de::Error>(self, value: &str) -> Result<Node, E> {
        self.count(value.len())?;
        Ok(Node::Text(value.to_owned()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut source: A) -> Result<Node, A::Error> {
        let (reader, mut values) = (self.nested()?, Vec::new());
        while let Some(value) = source.next_element_seed(reader)? {
            values.push(value);
        }
        Ok(Node::List(values))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut source: A) -> Result<Node, A::Error> {
        let (reader, mut keys) = (self.nested()?, Keys::default());
        while let Some(key) = source.next_key::<String>()? {
            self.count(key.len())?;
            let value = source.next_value_seed(reader)?;
            let added = match key.as_str() {
                MERGE_KEY => keys.merge(value),
                _ => keys.set(key, value),
            };
            added.map_err(de::Error::custom)?;
        }
        let keys = keys.0.into_iter().map(|(key, (_, value))| (key, value));
        Ok(Node::Map(keys.collect()))
    }
}

/// The keys of a map so far. Those that are not merged have their spelling.
#[derive(Default)]
struct Keys(BTreeMap<String, (Option<String>, Node)>);

impl Keys {
    /// As in etcd, the last value of a repeated key counts.
    fn set(&mut self, key: String, value: Node) -> Result<(), String> {
        let lower = key.to_lowercase();
        if let Some((Some(other), earlier)) = self.0.get(&lower)
            && (*other != key && *earlier != value)
        {
            return Err(format!(
                "{other:?} and {key:?} are the same key, with different values; remove one"
            ));
        }
        self.0.insert(lower, (Some(key), value));
        Ok(())
    }

    /// Adds the keys of a map, or of a list of maps, of which the first ones take precedence.
    fn merge(&mut self, value: Node) -> Result<(), String> {
        let maps = match value {
            Node::List(maps) => maps,
            map => vec![map],
        };
        let mut merged = BTreeMap::new();
        for map in maps.into_iter().rev() {
            let Node::Map(keys) = map else {
                return Err(format!("{MERGE_KEY} needs a map or a list of maps"));
            };
            merged.extend(keys);
        }
        for (key, value) in merged {
            // YAML keeps the key that is written out, but etcd takes the later one.
            if let Some((Some(written), earlier)) = self.0.get(&key)
                && *earlier != value
            {
                return Err(format!(
                    "{written:?} is followed by a {MERGE_KEY} with another value for it, which \
                     etcd would use; move the {MERGE_KEY} before the other keys"
                ));
            }
            self.0.insert(key, (None, value));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refusal(text: &str) -> String {
        parse(text.as_bytes()).expect_err(text)
    }

    #[test]
    fn earlier_maps_and_written_keys_take_precedence() {
        let merged = "<<: [{a: 1, b: 1}, {b: 2, c: 2, d: 2}]\nD: 3";
        assert_eq!(parse(merged.as_bytes()), parse(b"{a: 1, b: 1, c: 2, d: 3}"));
    }

    #[test]
    fn ambiguous_files_are_refused_with_the_cause() {
        for (text, cause) in [
            ("a: 1\n<<: {a: 2}", "move the << before the other keys"),
            ("a: 1\nA: 2", "are the same key, with different values"),
            ("a: 1\n---\na: 2", "more than one document"),
            ("<<: 1", "<< needs a map"),
            ("a: !secret b", "put text that begins with ! in quotes"),
        ] {
            assert!(refusal(text).contains(cause), "{}", refusal(text));
        }
        let latin1 = parse(b"# caf\xe9").expect_err("no Unicode");
        assert!(latin1.ends_with("save it as UTF-8"), "{latin1}");
    }

    #[test]
    fn limits_are_enforced() {
        let large = "x".repeat(FILE_BYTES_MAX / 2);
        for (text, cause) in [
            ("[".repeat(100_000), "more than 1000 opening brackets"),
            ("- ".repeat(50_000), "more than 16 levels"),
            ("#".repeat(FILE_BYTES_MAX + 1), "larger than 256 KiB"),
            (format!("[&a {large}, *a, *a, *a, *a]"), "aliases make"),
            ("&a [*a]".to_owned(), "more than 16 levels"),
        ] {
            let found = parse(text.as_bytes()).expect_err(cause);
            assert!(found.contains(cause), "{found}");
        }
    }
}
