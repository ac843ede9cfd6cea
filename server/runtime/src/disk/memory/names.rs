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
