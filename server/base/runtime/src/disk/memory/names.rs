//! The tree of names of a simulated disk.

use std::{
    collections::BTreeMap,
    io::{self, ErrorKind},
    sync::{Arc, Mutex},
};

use super::inode::Inode;

/// Files by their paths. A directory is an empty file whose path ends with a slash.
pub(super) type Names = BTreeMap<String, Arc<Mutex<Inode>>>;

pub(super) enum NameChange {
    Create(String, Arc<Mutex<Inode>>),
    Remove(String),
    Rename(String, String),
}

impl NameChange {
    pub(super) fn apply_to(&self, names: &mut Names) {
        match self {
            Self::Create(name, inode) => {
                names.insert(name.clone(), inode.clone());
            }
            Self::Remove(name) => {
                names.remove(name);
            }
            Self::Rename(from, to) => {
                let is_directory = from.ends_with('/');
                let is_moved = |name: &String, _: &mut _| {
                    name == from || is_directory && name.starts_with(from)
                };
                let moved: Vec<_> = names.extract_if(.., is_moved).collect();
                for (name, inode) in moved {
                    names.insert(name.replacen(from, to, 1), inode);
                }
            }
        }
    }

    fn paths(&self) -> impl Iterator<Item = &str> {
        let (first, second) = match self {
            Self::Create(name, _) | Self::Remove(name) => (name, None),
            Self::Rename(from, to) => (from, Some(to)),
        };
        std::iter::once(first).chain(second).map(String::as_str)
    }

    /// Whether this change makes no sense without an earlier one: both concern the same name, or that one
    /// has moved a directory on the way.
    fn builds_on(&self, earlier: &Self) -> bool {
        let has_moved = |other: &str| matches!(earlier, Self::Rename(..)) && other.ends_with('/');
        self.paths().any(|path| {
            let mut others = earlier.paths();
            others.any(|other| path == other || has_moved(other) && path.starts_with(other))
        })
    }
}

/// The changes of names since the oldest one that is not durable, in order.
#[derive(Default)]
pub(super) struct Journal(Vec<Journaled>);

struct Journaled {
    ordinal: u64,
    change: NameChange,
    is_synced: bool,
}

impl Journal {
    pub(super) fn push(&mut self, ordinal: u64, change: NameChange) {
        self.0.push(Journaled {
            ordinal,
            change,
            is_synced: false,
        });
    }

    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    /// Makes the changes in one directory durable, up to the one with this ordinal.
    pub(super) fn sync(&mut self, name: &str, last: u64, durable: &mut Names) {
        let key = directory(name);
        // From the newest to the oldest, so that the earlier names of the directory are known.
        let mut keys = vec![key];
        for at in (0..self.0.len()).rev() {
            let (entry, later) = self.0[at..].split_first_mut().expect("within the bounds");
            let is_inside = |path| keys.iter().any(|key| key == parent(path));
            let needs_it = |it: &Journaled| it.is_synced && it.change.builds_on(&entry.change);
            entry.is_synced |= entry.ordinal <= last && entry.change.paths().any(is_inside)
                || later.iter().any(needs_it);
            if let NameChange::Rename(from, to) = &entry.change
                && keys.contains(to)
            {
                keys.push(from.clone());
            }
        }
        let synced = self.0.iter().take_while(|entry| entry.is_synced).count();
        for entry in self.0.drain(..synced) {
            entry.change.apply_to(durable);
        }
    }

    /// Applies what survives a power failure: the first `kept` changes, and the synced ones. Files in a
    /// directory that does not survive are lost.
    pub(super) fn replay(self, kept: usize, durable: &mut Names) {
        for (at, entry) in self.0.iter().enumerate() {
            if at < kept || entry.is_synced {
                entry.change.apply_to(durable);
            }
        }
        let paths: Vec<String> = durable.keys().cloned().collect();
        // A directory is sorted before its content.
        for path in paths {
            if !parent(&path).is_empty() && !durable.contains_key(parent(&path)) {
                durable.remove(&path);
            }
        }
    }
}

/// Returns the key of the directory that contains a file or a directory.
fn parent(path: &str) -> &str {
    let end = path.trim_end_matches('/').rfind('/');
    &path[..end.map_or(0, |slash| slash + 1)]
}

/// Returns the key of a directory.
pub(super) fn directory(name: &str) -> String {
    match name.trim_end_matches('/') {
        "" => String::new(),
        name => format!("{name}/"),
    }
}

/// Returns the names in a directory, sorted.
pub(super) fn list(names: &Names, name: &str) -> io::Result<Vec<String>> {
    check_is_directory(names, name)?;
    let prefix = directory(name);
    let below = names.keys().filter_map(|path| path.strip_prefix(&prefix));
    let below = below.map(|path| path.trim_end_matches('/'));
    let children = below.filter(|path| !path.is_empty() && !path.contains('/'));
    let mut children: Vec<String> = children.map(str::to_owned).collect();
    children.sort();
    Ok(children)
}

/// Checks that a file or directory can be created with this name.
pub(super) fn check_free(names: &Names, name: &str) -> io::Result<()> {
    if names.contains_key(name) || names.contains_key(&directory(name)) {
        return Err(ErrorKind::AlreadyExists.into());
    }
    check_is_directory(
        names,
        name.rsplit_once('/').map_or("", |(parent, _)| parent),
    )
}

fn check_is_directory(names: &Names, name: &str) -> io::Result<()> {
    if name.is_empty() || names.contains_key(&directory(name)) {
        Ok(())
    } else if names.contains_key(name) {
        Err(ErrorKind::NotADirectory.into())
    } else {
        Err(ErrorKind::NotFound.into())
    }
}
