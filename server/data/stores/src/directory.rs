//! Lists and writes the backups in a directory.
//!
//! object_store fails the whole listing at a foreign file whose name it cannot represent, and at a folder that it may not
//! read, such as `lost+found`. It also syncs a file only at its end. If the directory is on the member's own disk, the log
//! would wait behind that sync for seconds, and the member would count as slow.

use std::{
    fs::{self, DirBuilder, File, Metadata, Permissions},
    io::{self, ErrorKind, Write as _},
    os::unix::fs::{DirBuilderExt as _, PermissionsExt as _},
    path::Path,
};

use quorate_backup::{Parts, Series};
use quorate_runtime::clock;

/// Backups contain all secrets of a cluster, so only the owner may enter their folders.
const FOLDER_MODE: u32 = 0o700;
const FILE_MODE: u32 = 0o644;

/// A backup is synced in pieces of this size. A sync of the log waits for at most one piece.
const PIECE_BYTES: usize = 1 << 20;

pub(super) fn create_private(folder: &Path) -> io::Result<()> {
    DirBuilder::new()
        .recursive(true)
        .mode(FOLDER_MODE)
        .create(folder)
}

/// Writes a file durably. The file gets its name only when it is complete.
pub(super) async fn write(root: &Path, name: &str, content: Parts) -> io::Result<()> {
    let path = root.join(name);
    let folder = path.parent().unwrap_or(root);
    let written = async {
        create_private(folder)?;
        File::open(root)?.sync_all()?;
        let mut file = tempfile::Builder::new()
            .permissions(Permissions::from_mode(FILE_MODE))
            .tempfile_in(folder)?;
        write_paced(file.as_file_mut(), content).await?;
        file.persist(&path)?;
        File::open(folder)?.sync_all()
    };
    written.await.map_err(|error| {
        // The folder stays if it has other files.
        let _ = fs::remove_dir(folder);
        at(&path, &error)
    })
}

/// After each piece, leaves the disk to the log for as long as the piece took. The next piece is encoded in that time.
async fn write_paced(file: &mut File, mut content: Parts) -> io::Result<()> {
    let mut rested = clock::now();
    loop {
        let mut piece = Vec::new();
        while piece.len() < PIECE_BYTES
            && let Some(more) = content.next()
        {
            piece.extend(more?);
        }
        if clock::now() < rested {
            clock::sleep_until(rested).await;
        }
        let began = clock::now();
        file.write_all(&piece)?;
        file.sync_data()?;
        if piece.len() < PIECE_BYTES {
            return Ok(());
        }
        rested = clock::now() + began.elapsed();
    }
}

fn at(path: &Path, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}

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
    let at = |error| at(directory, &error);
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

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_file_appears_whole_or_leaves_nothing() {
        let root = tempfile::tempdir().unwrap();
        let parts = || (0..5).map(|number| Ok(vec![number; PIECE_BYTES / 2]));
        let broken = parts().chain([Err(io::Error::other("a value is lost"))]);
        let error = write(root.path(), "a/b", Box::new(broken)).await;
        assert!(error.unwrap_err().to_string().ends_with("a value is lost"));
        assert!(entries(root.path()).unwrap().is_empty());

        write(root.path(), "a/b", Box::new(parts())).await.unwrap();
        assert_eq!(entries(&root.path().join("a")).unwrap().len(), 1);
        let expected: Vec<u8> = parts().flat_map(Result::unwrap).collect();
        assert!(fs::read(root.path().join("a/b")).unwrap() == expected);
    }
}
