use proptest::{collection, prelude::*, sample::select, test_runner::RngSeed};

use super::{directory::Directory, *};

/// Parts that mean something in paths, escapes, JSON or YAML.
const PARTS: &[&str] = &[
    "/",
    "/",
    ".",
    "..",
    "\\",
    "-",
    "\\-",
    "\\x2e",
    "a",
    "a",
    " ",
    "\n",
    "\r\n",
    "\t",
    "\0",
    "\x1b",
    "\u{85}",
    "\u{a0}",
    "\u{2028}",
    "\u{feff}",
    "\u{fffe}",
    "ü",
    "😀",
    "\"",
    "'",
    ": ",
    " #",
    "~",
    "null",
    "no",
    "1.10",
    "0x1",
    "1e3",
    "<<",
    "---",
    "!!binary ",
    "base64",
    "{",
    "[",
    "&a",
    "*a",
    "|",
    "%",
];

fn bytes() -> impl Strategy<Value = Bytes> {
    prop_oneof![
        4 => collection::vec(select(PARTS), 0..6).prop_map(|it| it.concat().into()),
        1 => collection::vec(any::<u8>(), 0..8).prop_map(Bytes::from),
    ]
}

fn entries() -> impl Strategy<Value = Entries> {
    collection::btree_map(bytes(), bytes(), 0..8)
}

fn read_text(text: &str, name: &str) -> Result<Entries, String> {
    let read = decode(text.as_bytes(), name.as_ref(), false);
    read.map(|it| it.entries).map_err(|it| it.to_string())
}

proptest! {
    #![proptest_config(ProptestConfig {
        rng_seed: RngSeed::Fixed(58),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn files_have_exactly_the_keys(entries in entries()) {
        for format in [KeysFormat::Json, KeysFormat::Yaml, KeysFormat::Consul] {
            let Ok(text) = encode(&entries, format) else {
                prop_assert_eq!(format, KeysFormat::Consul);
                continue;
            };
            prop_assert!(!text.contains(|it: char| it.is_control() && !"\n\t".contains(it)), "{:?}", text);
            let read = read_text(&text, "-");
            prop_assert_eq!(read.as_ref(), Ok(&entries), "{}", text);
        }
    }

    /// Releases up to format 4 wrote and read YAML with this library.
    #[test]
    fn yaml_is_exchanged_with_earlier_releases(entries in collection::btree_map(bytes(), bytes(), 0..64)) {
        let named: Value = entries.iter().map(|(key, value)| (escape(key), value_json(value))).collect();
        let (old, new) = (yaml_serde::to_string(&named).unwrap(), encode(&entries, KeysFormat::Yaml).unwrap());
        prop_assert_eq!(read_text(&old, "keys.yaml"), Ok(entries), "{}", old);
        prop_assert_eq!(yaml_serde::from_str::<Value>(&new).unwrap(), named, "{}", new);
    }

    #[test]
    fn a_directory_has_exactly_the_keys_and_nothing_is_written_beside_it(first in entries(), second in entries()) {
        let parent = tempfile::tempdir().expect("a directory");
        let root = parent.path().join("keys");
        for entries in [first, second] {
            Directory::read_or_empty(&root).expect("readable").update(&entries).expect("writable");
            let read = Directory::read(&root).expect("readable");
            prop_assert_eq!((read.entries, read.hidden), (entries, 0));
            prop_assert_eq!(fs::read_dir(&parent).expect("readable").count(), 1);
        }
    }
}

/// The console is tested with the same cases.
#[test]
fn files_are_read_as_written_or_refused_without_their_values() {
    for case in include_str!("cases.txt").split("\n== ").skip(1) {
        let (name, rest) = case.split_once('\n').unwrap();
        let (text, expected) = rest.trim_end().rsplit_once("=> ").unwrap();
        match read_text(text, name) {
            Ok(entries) => {
                let found: Value = entries
                    .iter()
                    .map(|(key, value)| (escape(key), value_json(value)))
                    .collect();
                assert_eq!(Some(found), expected.parse().ok(), "{case}");
            }
            Err(error) => assert!(
                error.contains(expected) && !error.contains("hunter2"),
                "{case}: {error}"
            ),
        }
    }
}

#[test]
fn depth_and_expansion_are_limited() {
    let aliases: String = (0..5000).map(|it| format!("k{it}: *a\n")).collect();
    for (text, cause) in [
        (
            format!("a: &a {}\n{aliases}", "x".repeat(1 << 20)),
            "line 18, column 6: aliases make",
        ),
        (format!("a: {}", "[".repeat(200_000)), "line 1"),
        ("- ".repeat(200_000), "line 1"),
        ("a\0:\0".to_owned(), "not in UTF-8"),
    ] {
        let error = read_text(&text, "keys.yaml").map(drop).unwrap_err();
        assert!(error.contains(cause), "{error}");
    }
    assert_eq!(
        read_text(&format!("a: '{}'", "[".repeat(200_000)), "-")
            .unwrap()
            .len(),
        1
    );
}

#[test]
fn yaml_has_quotes_wherever_a_reader_could_see_another_type() {
    let long = "k".repeat(2000);
    let pairs = [
        ("12:30", "no"),
        ("On", "2026-01-31"),
        ("a/b.c", "x\n\n y\n"),
        (&long, "1_000"),
    ];
    let entries = pairs
        .map(|(key, value)| (key.to_owned().into(), value.into()))
        .into();
    let expected = format!(
        "\"12:30\": \"no\"\n\"On\": \"2026-01-31\"\na/b.c: |\n  x\n\n   y\n? {long}\n: \"1_000\"\n"
    );
    assert_eq!(encode(&entries, KeysFormat::Yaml).unwrap(), expected);
    assert_eq!(read_text(&expected, "-"), Ok(entries));
}

#[test]
fn links_are_not_followed() {
    let root = tempfile::tempdir().expect("a directory");
    std::os::unix::fs::symlink("..", root.path().join("up")).expect("writable");
    let error = Directory::read(root.path()).err().expect("refused");
    assert!(error.to_string().contains("up: is a link"), "{error}");
}
