//! A copy of the source tree that contains all planted bugs.

use std::{
    collections::BTreeSet,
    fs, io,
    path::{Path, PathBuf},
};

use super::list::Mutations;

/// Directories at the root that are not copied.
const NOT_COPIED: &[&str] = &["target", ".git"];

/// The files to which [`SWITCH`] is appended: the core, and crates that do not depend on it.
const WITH_SWITCH: &[&str] = &[
    "core/src/lib.rs",
    "server/base/net/src/lib.rs",
    "server/base/runtime/src/lib.rs",
];

/// The crates of the copy have another profile than those of the tree. Otherwise Cargo would confuse
/// them, because both share a target directory. The added setting has no effect.
const MANIFEST: &str = "Cargo.toml";
const PROFILE: [&str; 2] = [
    ", debug-assertions",
    ", split-debuginfo = 'off', debug-assertions",
];

/// Selects the active bug by an environment variable.
const SWITCH: &str = r#"
extern crate self as quorate_core;

/// Returns whether the bug with this name is active in this process.
pub fn is_planted(bug: &str) -> bool {
    static ACTIVE: std::sync::OnceLock<Option<String>> = std::sync::OnceLock::new();
    let active = ACTIVE.get_or_init(|| std::env::var("QUORATE_BUG").ok());
    active.as_deref() == Some(bug)
}
"#;

/// Writes the tree at `root` with all changes to `copy`. Files that are already up to date keep
/// their modification time, so that a build compiles only what has changed.
///
/// # Errors
/// A file cannot be read or written, or a change does not match.
pub(super) fn write(root: &Path, copy: &Path, mutations: &Mutations) -> io::Result<()> {
    let files = files(root, Path::new(""))?;
    let mut changes = mutations.changes.iter();
    if let Some(change) = changes.find(|change| !files.contains(Path::new(&change.path))) {
        return Err(io::Error::other(format!("there is no {}", change.path)));
    }
    for path in &files {
        let mut content = fs::read(root.join(path))?;
        let changes = mutations.changes.iter();
        for change in changes.filter(|change| Path::new(&change.path) == path) {
            let changed = change.apply(&String::from_utf8_lossy(&content));
            content = changed.map_err(io::Error::other)?.into_bytes();
        }
        if WITH_SWITCH.iter().any(|it| path == Path::new(it)) {
            content.extend(SWITCH.bytes());
        }
        if path == Path::new(MANIFEST) {
            let [from, to] = PROFILE;
            let manifest = String::from_utf8_lossy(&content);
            if !manifest.contains(from) {
                return Err(io::Error::other(format!("{MANIFEST} has no {from}")));
            }
            content = manifest.replace(from, to).into_bytes();
        }
        let to = copy.join(path);
        if !fs::read(&to).is_ok_and(|existing| existing == content) {
            if let Some(directory) = to.parent() {
                fs::create_dir_all(directory)?;
            }
            fs::write(&to, content)?;
        }
        // Some tests run the scripts in `ci/lib`, so these must stay executable.
        fs::set_permissions(to, fs::metadata(root.join(path))?.permissions())?;
    }
    if copy.exists() {
        for stale in self::files(copy, Path::new(""))?.difference(&files) {
            fs::remove_file(copy.join(stale))?;
        }
    }
    Ok(())
}

/// Returns the paths of all files below `root`/`directory`, relative to `root`.
fn files(root: &Path, directory: &Path) -> io::Result<BTreeSet<PathBuf>> {
    let mut found = BTreeSet::new();
    for entry in fs::read_dir(root.join(directory))? {
        let entry = entry?;
        let path = directory.join(entry.file_name());
        if NOT_COPIED.iter().any(|skipped| path == Path::new(skipped)) {
            continue;
        }
        if entry.file_type()?.is_dir() {
            found.append(&mut files(root, &path)?);
        } else {
            found.insert(path);
        }
    }
    Ok(found)
}
