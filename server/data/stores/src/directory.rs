//! Lists the backups in a directory. object_store fails the whole listing at a foreign file whose name it cannot
//! represent, and at a folder that it may not read, such as `lost+found`.

use std::{
    fs::{self, Metadata},
    io::{self, ErrorKind},
    path::Path,
};

use quorate_backup::Series;

/// Returns the names of the folders in a directory.
pub(super) fn folders(directory: &Path) -> io::Result<Vec<String>> {
    let all = entries(directory)?.into_iter();
    Ok(all.filter(|it| it.1.is_dir()).map(|it| it.0).collect())
}

/// Returns the name and the size of each file in the folder of a series.
pub(super) fn files(root: &Path) -> io::Result<Vec<(String, u64)>> {
    let mut all = Vec::new();
    for series in folders(root)?.iter().filter(|it| Series::is_folder(it)) {
        let files = entries(&root.join(series))?
            .into_iter()
            .filter(|it| it.1.is_file());
        all.extend(files.map(|(name, metadata)| (format!("{series}/{name}"), metadata.len())));
    }
    Ok(all)
}

/// Another member may remove files and folders meanwhile.
fn entries(directory: &Path) -> io::Result<Vec<(String, Metadata)>> {
    let at = |error: io::Error| {
        io::Error::new(error.kind(), format!("{}: {error}", directory.display()))
    };
    let listed = match fs::read_dir(directory) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        listed => listed.map_err(at)?,
    };
    let mut all = Vec::new();
    for entry in listed {
        let entry = entry.map_err(at)?;
        let Ok(name) = entry.file_name().into_string() else {
            continue;
        };
        match fs::metadata(entry.path()) {
            Ok(metadata) => all.push((name, metadata)),
            Err(error) if error.kind() == ErrorKind::NotFound || entry.path().is_symlink() => {}
            Err(error) => return Err(at(error)),
        }
    }
    Ok(all)
}
