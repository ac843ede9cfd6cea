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
            let read = decode(text.as_bytes(), None, false).map_err(|it| it.to_string());
            prop_assert_eq!(read.as_ref(), Ok(&entries), "{}", text);
        }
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

#[test]
fn files_that_could_be_misread_are_refused_with_the_cause() {
    for (text, cause) in [
        ("", "is empty"),
        ("# nothing\n", "a map from keys to values"),
        ("a: 1.10", "a text in quotes"),
        ("a:", "a text in quotes"),
        ("a: !!binary YQ==", "a text in quotes"),
        ("a: {b: c}", "cannot be nested"),
        ("a: x\na: y", "appears twice"),
        ("a: x\n---\nb: y", "more than one document"),
        (r#"{"a": "x", "\\x61": "y"}"#, "appears twice"),
        (r#"{"a\\": ""}"#, "write a backslash as"),
        (r#"{"a": {"base64": "?"}}"#, "not in Base64"),
        (r#"{"a": "x"} {}"#, "trailing characters"),
        (r#"[{"key": "a", "flags": 1, "value": ""}]"#, "--drop-flags"),
        (r#"[{"key": "a"}]"#, "missing field"),
        ("a\0:\0", "not in UTF-8"),
    ] {
        let error = decode(text.as_bytes(), None, false)
            .expect_err(text)
            .to_string();
        assert!(error.contains(cause), "{text}: {error}");
    }
}

#[test]
fn links_are_not_followed() {
    let root = tempfile::tempdir().expect("a directory");
    std::os::unix::fs::symlink("..", root.path().join("up")).expect("writable");
    let error = Directory::read(root.path()).err().expect("refused");
    assert!(error.to_string().contains("up: is a link"), "{error}");
}
