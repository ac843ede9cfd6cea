//! Log files that are replaced when they are full, like those of etcd.

use std::{
    fs::{self, File, OpenOptions},
    io::{self, Write},
    os::unix::fs::OpenOptionsExt as _,
    path::{Path, PathBuf},
    thread::{self, JoinHandle},
    time::{Duration, SystemTime},
};

use flate2::{Compression, write::GzEncoder};
use serde::Deserialize;
use time::UtcDateTime;

const BYTES_PER_MB: u64 = 1024 * 1024;
const SECONDS_PER_DAY: u64 = 24 * 60 * 60;

/// Size of a log file if none is configured, in megabytes.
const DEFAULT_SIZE_MB: u64 = 100;

const COMPRESSED_SUFFIX: &str = ".gz";

/// Value of `--log-rotation-config-json`.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(default)]
pub(super) struct Rotation {
    /// Maximum size of a file in megabytes; 0 means 100.
    maxsize: u64,
    /// Files older than this number of days are removed; 0 means never.
    maxage: u64,
    /// Maximum number of old files; 0 means no limit.
    maxbackups: usize,
    /// Whether old files are compressed.
    compress: bool,
}

impl Rotation {
    fn bytes_max(&self) -> u64 {
        BYTES_PER_MB
            * if self.maxsize == 0 {
                DEFAULT_SIZE_MB
            } else {
                self.maxsize
            }
    }
}

/// A log file. When it is full, it is renamed, and a new one is created.
#[derive(Debug)]
pub(super) struct RotatingFile {
    path: PathBuf,
    file: File,
    bytes: u64,
    rotation: Rotation,
    mode: u32,
    /// Compresses and removes old files.
    cleaning: Option<JoinHandle<()>>,
}

/// Opens a log file to append to it. A new one gets this mode.
pub(super) fn open(path: &Path, mode: u32) -> io::Result<File> {
    let mut options = OpenOptions::new();
    options.create(true).append(true).mode(mode).open(path)
}

/// Creates the directories above a log file.
pub(super) fn create_parents(path: &Path) -> io::Result<()> {
    path.parent().map_or(Ok(()), fs::create_dir_all)
}

impl RotatingFile {
    pub(super) fn open(path: PathBuf, rotation: Rotation, mode: u32) -> io::Result<Self> {
        create_parents(&path)?;
        let file = open(&path, mode)?;
        Ok(Self {
            bytes: file.metadata()?.len(),
            file,
            path,
            rotation,
            mode,
            cleaning: None,
        })
    }

    /// Renames the file and creates a new one. If that fails, the old file stays in use.
    fn rotate(&mut self) -> io::Result<()> {
        match fs::rename(&self.path, old_path(&self.path, UtcDateTime::now())) {
            // Somebody has removed the file or its directory, or an earlier attempt has renamed it.
            Err(error) if error.kind() == io::ErrorKind::NotFound => create_parents(&self.path)?,
            renamed => renamed?,
        }
        self.file = open(&self.path, self.mode)?;
        self.bytes = 0;
        if self.cleaning.as_ref().is_none_or(JoinHandle::is_finished) {
            let (path, rotation) = (self.path.clone(), self.rotation.clone());
            // An error only leaves files behind, and the next rotation tries again.
            let clean = move || drop(clean(&path, &rotation));
            let thread = thread::Builder::new().name("log-files".to_owned());
            self.cleaning = thread.spawn(clean).ok();
        }
        Ok(())
    }
}

impl Write for RotatingFile {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        if self.bytes > 0 && self.bytes + line.len() as u64 > self.rotation.bytes_max() {
            // Losing the line would be worse than a file that is too large.
            let _ = self.rotate();
        }
        let written = self.file.write(line)?;
        self.bytes += written as u64;
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

/// Returns the name of a file that was replaced at this time: `NAME-2026-01-31T23-59-59.999.log`.
fn old_path(path: &Path, now: UtcDateTime) -> PathBuf {
    let (stem, extension) = parts(path);
    let (date, time) = (now.date(), now.time());
    let time = format!(
        "{:02}-{:02}-{:02}.{:03}",
        time.hour(),
        time.minute(),
        time.second(),
        time.millisecond()
    );
    path.with_file_name(format!("{stem}{date}T{time}{extension}"))
}

/// Returns what the names of old files begin and end with.
fn parts(path: &Path) -> (String, String) {
    let text =
        |part: Option<&std::ffi::OsStr>| part.unwrap_or_default().to_string_lossy().into_owned();
    let extension = path
        .extension()
        .map(|extension| format!(".{}", extension.display()));
    (text(path.file_stem()) + "-", extension.unwrap_or_default())
}

/// Compresses and removes old files.
fn clean(path: &Path, rotation: &Rotation) -> io::Result<()> {
    let (stem, extension) = parts(path);
    let directory = path
        .parent()
        .filter(|parent| !parent.as_os_str().is_empty());
    let mut old = Vec::new();
    for entry in fs::read_dir(directory.unwrap_or(Path::new(".")))? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        let plain = name.strip_suffix(COMPRESSED_SUFFIX).unwrap_or(&name);
        let time = plain.strip_prefix(&stem);
        if (time.and_then(|it| it.strip_suffix(&extension))).is_some_and(is_time) {
            old.push(entry.path());
        }
    }
    // The names contain the time.
    old.sort();
    old.reverse();
    let kept = if rotation.maxbackups == 0 {
        old.len()
    } else {
        rotation.maxbackups
    };
    let age_max = Duration::from_secs(rotation.maxage * SECONDS_PER_DAY);
    for (position, file) in old.iter().enumerate() {
        let age = SystemTime::now().duration_since(fs::metadata(file)?.modified()?);
        let is_old = rotation.maxage > 0 && age.is_ok_and(|age| age > age_max);
        if position >= kept || is_old {
            fs::remove_file(file)?;
        } else if rotation.compress && !file.to_string_lossy().ends_with(COMPRESSED_SUFFIX) {
            compress(file)?;
        }
    }
    Ok(())
}

/// Whether a text is a time as in [`old_path`]. Another log may have a name that begins like this one.
fn is_time(text: &str) -> bool {
    text.replace(|it: char| it.is_ascii_digit(), "0") == "0000-00-00T00-00-00.000"
}

fn compress(path: &Path) -> io::Result<()> {
    let mut name = path.as_os_str().to_owned();
    name.push(COMPRESSED_SUFFIX);
    let file = File::create(&name)?;
    file.set_permissions(fs::metadata(path)?.permissions())?;
    let mut compressed = GzEncoder::new(file, Compression::default());
    io::copy(&mut File::open(path)?, &mut compressed)?;
    compressed.finish()?;
    fs::remove_file(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replaces_full_files_and_keeps_the_newest() {
        let directory =
            std::env::temp_dir().join(format!("quorate-rotation-{}", std::process::id()));
        fs::create_dir_all(&directory).expect("a directory");
        let path = directory.join("server.log");
        let rotation = Rotation {
            maxsize: 1,
            maxbackups: 2,
            compress: true,
            ..Rotation::default()
        };
        let mut log = RotatingFile::open(path.clone(), rotation, 0o600).expect("a file");
        fs::write(directory.join("server-audit.log"), "").expect("another log");
        let half = vec![b'x'; (BYTES_PER_MB / 2) as usize];
        for _ in 0..9 {
            log.write_all(&half).expect("written");
            // The next rotation would have the same name within a millisecond.
            if let Some(cleaning) = log.cleaning.take() {
                cleaning.join().expect("no panic");
            }
        }
        let files = fs::read_dir(&directory).expect("readable");
        let names = files.map(|file| file.expect("a file").file_name().display().to_string());
        let mut names: Vec<_> = names.collect();
        names.sort();
        assert_eq!(names.len(), 4, "{names:?}");
        assert!(
            names[..2].iter().all(|name| name.ends_with(".log.gz")),
            "{names:?}"
        );
        assert_eq!(names[2..], ["server-audit.log", "server.log"]);
        assert_eq!(fs::metadata(&path).expect("exists").len(), BYTES_PER_MB / 2);
        fs::remove_dir_all(&directory).expect("removed");
    }

    #[test]
    fn a_removed_file_is_created_again_at_the_next_rotation() {
        let directory =
            std::env::temp_dir().join(format!("quorate-removed-{}", std::process::id()));
        let path = directory.join("server.log");
        let rotation = Rotation {
            maxsize: 1,
            ..Rotation::default()
        };
        let mut log = RotatingFile::open(path.clone(), rotation, 0o600).expect("a file");
        log.write_all(&vec![b'x'; BYTES_PER_MB as usize])
            .expect("written");
        fs::remove_dir_all(&directory).expect("removed");
        log.write_all(b"again").expect("written");
        assert_eq!(fs::read_to_string(&path).expect("exists"), "again");
        fs::remove_dir_all(&directory).expect("removed");
    }

    #[test]
    fn old_files_are_named_like_those_of_etcd() {
        let now = UtcDateTime::from_unix_timestamp(1_700_000_000).expect("a time");
        let old = |path| old_path(Path::new(path), now).display().to_string();
        assert_eq!(
            old("/var/log/etcd.log"),
            "/var/log/etcd-2023-11-14T22-13-20.000.log"
        );
        assert_eq!(old("etcd"), "etcd-2023-11-14T22-13-20.000");
    }
}
