//! The files of the source tree, read once for all rules.

use std::{collections::BTreeMap, fs, io, path::Path};

use super::source::Source;

/// Generated files and directories, which are ignored.
const SKIPPED: &[&str] = &["target", ".git", "proptest-regressions"];

/// Files whose text is not checked. The last two contain what the rules look for.
const UNREAD: &[&str] = &[
    "Cargo.lock",
    "LICENSE",
    "suite/tidy/cases.txt",
    "suite/tidy/rules/texts.rs",
];

/// The files of a source tree, by their path from the root.
pub(super) struct Tree {
    /// The text of each file; empty if it is not UTF-8 or not checked.
    pub texts: BTreeMap<String, String>,
    /// The Rust files.
    pub sources: BTreeMap<String, Source>,
}

impl Tree {
    /// Reads all files below a directory.
    pub(super) fn read(root: &Path) -> io::Result<Self> {
        let mut texts = BTreeMap::new();
        let mut open = vec![root.to_owned()];
        while let Some(dir) = open.pop() {
            for entry in fs::read_dir(dir)? {
                let entry = entry?;
                let path = entry.path();
                let is_any_of = |names: &[&str]| names.iter().any(|name| path.ends_with(name));
                if is_any_of(SKIPPED) || path.extension().is_some_and(|suffix| suffix == "etcd") {
                    continue;
                }
                if entry.file_type()?.is_dir() {
                    open.push(path);
                    continue;
                }
                let text = if is_any_of(UNREAD) {
                    String::new()
                } else {
                    String::from_utf8(fs::read(&path)?).unwrap_or_default()
                };
                let from_root = path.strip_prefix(root).unwrap_or(&path);
                texts.insert(from_root.to_string_lossy().into_owned(), text);
            }
        }
        Ok(Self::new(texts))
    }

    pub(super) fn new(texts: BTreeMap<String, String>) -> Self {
        let rust = texts.iter().filter(|(path, _)| path.ends_with(".rs"));
        let sources = rust
            .map(|(path, text)| (path.clone(), Source::new(path, text)))
            .collect();
        Self { texts, sources }
    }

    /// Whether a file or directory with this path exists.
    pub(super) fn exists(&self, path: &str) -> bool {
        path.is_empty() || self.texts.contains_key(path) || self.has_start(&format!("{path}/"))
    }

    /// Whether the path of a file starts with `start`.
    pub(super) fn has_start(&self, start: &str) -> bool {
        let mut from_start = self.texts.range(start.to_owned()..);
        from_start
            .next()
            .is_some_and(|(path, _)| path.starts_with(start))
    }

    /// Returns the text of a file, or an empty one if it does not exist.
    pub(super) fn text(&self, path: &str) -> &str {
        self.texts.get(path).map_or("", String::as_str)
    }
}
