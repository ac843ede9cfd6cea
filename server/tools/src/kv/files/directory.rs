//! Keys as files in a directory.
//!
//! Each part of a key between slashes is a name, with the escapes of keys. A dot at its beginning is escaped, too,
//! so no key leads out of the directory or into `.git`. `\-` stands for nothing: it is the name of an empty part,
//! and follows that of a file which is also a directory.

use std::{
    collections::BTreeMap,
    ffi::OsStr,
    fs::{self, DirBuilder, File},
    io::{self, Write as _},
    os::unix::{
        ffi::OsStrExt as _,
        fs::{DirBuilderExt as _, OpenOptionsExt as _},
    },
    path::{Path, PathBuf},
};

use bytes::Bytes;

use super::{Entries, IMPORT_BYTES_MAX, insert, read_within, replace};
use crate::{
    Result,
    advice::quoted,
    kv::show::line,
    text::{escape, unescape},
};

const NOTHING: &str = "\\-";

/// Limits of common file systems, in bytes.
const NAME_BYTES_MAX: usize = 255;
const PATH_BYTES_MAX: usize = 4000;

/// Modes of what an export creates. Values may be secrets.
const FILE_MODE: u32 = 0o600;
const FOLDER_MODE: u32 = 0o700;

/// What a directory has.
#[derive(Default)]
pub(in crate::kv) struct Directory {
    root: PathBuf,
    pub(in crate::kv) entries: Entries,
    /// The key of each file.
    files: BTreeMap<PathBuf, Bytes>,
    /// Number of names that begin with a dot. They are neither read nor changed.
    pub(in crate::kv) hidden: u64,
}

impl Directory {
    pub(in crate::kv) fn read_or_empty(root: &Path) -> Result<Self> {
        match root.exists() {
            true => Self::read(root),
            false => Ok(Self::empty(root)),
        }
    }

    fn empty(root: &Path) -> Self {
        Self {
            root: root.to_owned(),
            ..Self::default()
        }
    }

    /// Refuses links, through which an import could read other files, and an export could write them.
    pub(in crate::kv) fn read(root: &Path) -> Result<Self> {
        let (mut read, mut room_bytes) = (Self::empty(root), IMPORT_BYTES_MAX);
        let mut pending = vec![(root.to_owned(), Vec::new())];
        while let Some((folder, prefix)) = pending.pop() {
            for entry in fs::read_dir(&folder).map_err(at(&folder))? {
                let entry = entry.map_err(at(&folder))?;
                let (path, name) = (entry.path(), entry.file_name());
                if name.as_bytes().starts_with(b".") {
                    read.hidden += 1;
                    continue;
                }
                let key = [&prefix, &part_of(&name).map_err(at(&path))?[..]].concat();
                let kind = entry.file_type().map_err(at(&path))?;
                if kind.is_dir() {
                    pending.push((path, [&key, &b"/"[..]].concat()));
                    continue;
                }
                if !kind.is_file() {
                    return Err(at(&path)(
                        "is a link or a special file; remove it, or put a copy in its place",
                    )
                    .into());
                }
                let file = File::open(&path).map_err(at(&path))?;
                let value = read_within(file, room_bytes).map_err(at(&path))?;
                room_bytes -= value.len() as u64;
                insert(&mut read.entries, key.clone().into(), value.into()).map_err(at(&path))?;
                read.files.insert(path, key.into());
            }
        }
        Ok(read)
    }

    /// Makes the directory have exactly these entries. Does not touch the files that stay the same.
    pub(in crate::kv) fn update(&self, entries: &Entries) -> Result {
        let wanted = self.paths(entries)?;
        for (path, key) in &wanted {
            if self
                .files
                .get(path)
                .is_some_and(|old| self.entries[old] != entries[*key])
            {
                replace(path, &entries[*key]).map_err(at(path))?;
            }
        }
        for path in self.files.keys().filter(|it| !wanted.contains_key(*it)) {
            fs::remove_file(path).map_err(at(path))?;
            let mut folders = path.ancestors().skip(1).take_while(|it| *it != self.root);
            // This ends at the first one that is not empty.
            let _ = folders.try_for_each(fs::remove_dir);
        }
        create_folders(&self.root).map_err(at(&self.root))?;
        for (path, key) in wanted
            .iter()
            .filter(|(path, _)| !self.files.contains_key(*path))
        {
            if path.is_dir() && fs::remove_dir(path).is_err() {
                return Err(
                    at(path)("is a directory, but a key needs this name; remove it").into(),
                );
            }
            path.parent()
                .map(create_folders)
                .transpose()
                .map_err(at(path))?;
            // Some file systems take two names for the same.
            let mut file = File::options()
                .write(true)
                .create_new(true)
                .mode(FILE_MODE)
                .open(path)
                .map_err(at(path))?;
            file.write_all(&entries[*key]).map_err(at(path))?;
        }
        Ok(())
    }

    /// Returns the key for each path.
    fn paths<'a>(&self, entries: &'a Entries) -> Result<BTreeMap<PathBuf, &'a Bytes>> {
        let fitting = |path: PathBuf, key: &'a Bytes| match path.as_os_str().len() > PATH_BYTES_MAX
            || path.iter().any(|it| it.len() > NAME_BYTES_MAX)
        {
            true => Err(format!(
                "the key that begins with {} is too long for the name of a file; export to JSON or YAML",
                quoted(&key[..key.len().min(NAME_BYTES_MAX)])
            )),
            false => Ok((path, key)),
        };
        let path = |key: &'a Bytes| {
            let mut path = self
                .root
                .join(PathBuf::from_iter(key.split(|it| *it == b'/').map(name_of)));
            let folder = Bytes::from([key, &b"/"[..]].concat());
            let next = entries.range(folder.clone()..).next();
            if next.is_some_and(|(it, _)| it.starts_with(&folder)) {
                path.as_mut_os_string().push(NOTHING);
            }
            fitting(path, key)
        };
        Ok(entries.keys().map(path).collect::<Result<_, _>>()?)
    }
}

fn create_folders(path: &Path) -> io::Result<()> {
    DirBuilder::new()
        .recursive(true)
        .mode(FOLDER_MODE)
        .create(path)
}

fn name_of(part: &[u8]) -> String {
    match part {
        [] => NOTHING.to_owned(),
        [b'.', rest @ ..] => format!("\\x2e{}", escape(rest)),
        _ => escape(part),
    }
}

fn part_of(name: &OsStr) -> Result<Bytes> {
    let mut name = name.as_bytes();
    // In `\\-`, the backslash is escaped itself.
    let is_escape =
        |before: &&[u8]| before.iter().rev().take_while(|it| **it == b'\\').count() % 2 == 0;
    while let Some(before) = name.strip_suffix(NOTHING.as_bytes()).filter(is_escape) {
        name = before;
    }
    unescape(OsStr::from_bytes(name))
}

/// Adds a path to an error. Unlike other paths, these are not typed by the user.
fn at<E: std::fmt::Display>(path: &Path) -> impl FnOnce(E) -> String {
    move |error| format!("{}: {error}", line(path.as_os_str().as_bytes()))
}
