//! Reads YAML as etcd does: in UTF-8 or UTF-16, with merge keys, and with keys in any letter case.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeSet,
    fmt,
};

use indexmap::IndexMap;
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
    /// Each key occurs once. [`parse`] sorts the keys, and returns them in lower case.
    Map(Vec<(String, Node)>),
}

/// Returns the only document of a file.
///
/// # Errors
/// The file is invalid, ambiguous, or exceeds a limit.
pub fn parse(file: &[u8]) -> Result<Node, String> {
    read(file, &RefCell::default(), false)
}

/// Returns the result of [`parse`], and the same document as it is written. There, numbers and booleans are text, which
/// keeps `0x1F` and `1.10`, and keys have their spelling and their order, with merged keys last.
///
/// # Errors
/// Those of [`parse`], or a key is repeated.
pub fn parse_with_text(file: &[u8]) -> Result<(Node, Node), String> {
    let scalars = RefCell::default();
    Ok((read(file, &scalars, false)?, read(file, &scalars, true)?))
}

fn read(
    file: &[u8],
    scalars: &RefCell<BTreeSet<usize>>,
    is_verbatim: bool,
) -> Result<Node, String> {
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
        position: &Cell::new(0),
        scalars,
        is_verbatim,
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
    /// The number of values that have begun.
    position: &'a Cell<usize>,
    /// The parser tells the text of a value only if it is asked for text. The first pass notes the positions at which that
    /// is possible, and the verbatim pass asks.
    scalars: &'a RefCell<BTreeSet<usize>>,
    is_verbatim: bool,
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
        let position = self.position.replace(self.position.get() + 1);
        if self.scalars.borrow().contains(&position) {
            return source.deserialize_str(self);
        }
        let node = source.deserialize_any(self)?;
        if !matches!(node, Node::Null | Node::List(_) | Node::Map(_)) {
            self.scalars.borrow_mut().insert(position);
        }
        Ok(node)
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
                _ => keys.set(key, value, self.is_verbatim),
            };
            added.map_err(de::Error::custom)?;
        }
        match self.is_verbatim {
            true => keys.0.sort_by_key(|_, (spelling, _)| spelling.is_none()),
            false => keys.0.sort_keys(),
        }
        let keys = keys.0.into_iter().map(|(key, (_, value))| (key, value));
        Ok(Node::Map(keys.collect()))
    }
}

/// The keys of a map so far. Those that are not merged have their spelling.
#[derive(Default)]
struct Keys(IndexMap<String, (Option<String>, Node)>);

impl Keys {
    /// As in etcd, the last value of a repeated key counts. The verbatim pass refuses such a key.
    fn set(&mut self, key: String, value: Node, is_verbatim: bool) -> Result<(), String> {
        let name = if is_verbatim {
            key.clone()
        } else {
            key.to_lowercase()
        };
        if let Some((Some(other), earlier)) = self.0.get(&name) {
            if is_verbatim {
                return Err(format!("duplicate key {key:?}; remove one"));
            }
            if *other != key && *earlier != value {
                return Err(format!(
                    "{other:?} and {key:?} are the same key, with different values; remove one"
                ));
            }
        }
        self.0.insert(name, (Some(key), value));
        Ok(())
    }

    /// Adds the keys of a map, or of a list of maps, of which the first ones take precedence.
    fn merge(&mut self, value: Node) -> Result<(), String> {
        let maps = match value {
            Node::List(maps) => maps,
            map => vec![map],
        };
        let mut merged = IndexMap::new();
        for map in maps {
            let Node::Map(keys) = map else {
                return Err(format!("{MERGE_KEY} needs a map or a list of maps"));
            };
            for (key, value) in keys {
                merged.entry(key).or_insert(value);
            }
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
    fn the_text_of_values_survives_aliases_and_merges() {
        let written = |text: &str| parse_with_text(text.as_bytes()).expect(text).1;
        assert_eq!(
            written("Z: &z {b: 0x1F, A: [1.10, ~, True]}\ny: {<<: *z, b: 1e3}\n---\n"),
            written(
                "{Z: {b: '0x1F', A: ['1.10', ~, 'True']}, y: {b: '1e3', A: ['1.10', ~, 'True']}}"
            )
        );
        assert_eq!(written("0x1F"), Node::Text("0x1F".to_owned()));
    }

    /// etcd accepts these forms. YAML 1.2 does not, so a stricter parser would refuse them.
    #[test]
    fn brackets_and_quotes_need_no_indentation() {
        for (text, clean) in [
            ("a: [\nb,\n\tc\n]", "a: [b, c]"),
            ("a: \"b,\\\nc\"", "a: b,c"),
            ("a: 'b'# c", "a: b"),
        ] {
            assert_eq!(
                parse(text.as_bytes()).expect(text),
                parse(clean.as_bytes()).expect(clean)
            );
        }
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
