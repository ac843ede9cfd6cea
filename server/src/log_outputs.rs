//! Where the log is written (docs/etcd/server.md §2).

mod following;
mod rotation;

use std::{
    ffi::OsString,
    io::{self, IsTerminal as _, Write},
    os::unix::ffi::OsStringExt as _,
    path::{Path, PathBuf},
    sync::{Mutex, PoisonError},
};

use percent_encoding::percent_decode_str;
use quorate_config::cli::Options;
use quorate_tools::placement;
use rustix::fs::{Access, access};
use tracing_subscriber::fmt::MakeWriter;

use following::FollowedFile;
use rotation::{RotatingFile, Rotation};

/// Value of `--log-outputs` that cannot be combined with others.
const DEFAULT: &str = "default";

/// Modes of new files, before the umask. The audit log names the keys of all users.
const LOG_MODE: u32 = 0o666;
const AUDIT_MODE: u32 = 0o600;

/// The outputs of the log and of the audit log.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct LogOutputs {
    log: Vec<Output>,
    audit: Option<Output>,
}

#[derive(Clone, Debug, PartialEq)]
enum Output {
    Stderr,
    Stdout,
    File(PathBuf, Option<Rotation>),
}

/// Why the log cannot be configured. The messages are those of etcd where it has one.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LogError {
    /// `default` is combined with other outputs.
    #[error("multi logoutput for \"{DEFAULT}\" is not supported yet; use stderr instead")]
    SeveralDefaults,
    /// Rotation needs exactly one file.
    #[error(
        "--log-outputs requires a single file path when --log-rotate-config-json is defined; name \
         one file, or omit --enable-log-rotation"
    )]
    NothingToRotate,
    /// Both logs would write and rotate the same file.
    #[error("--audit-log is also in --log-outputs; give it a file of its own")]
    SameFile,
    /// A URL that is not that of a local file.
    #[error("the log {0:?} is not a file of this host; write a path, or file:///PATH")]
    Url(String),
    /// The JSON of `--log-rotation-config-json` is invalid.
    #[error("improperly formatted log rotation config: {0}")]
    Rotation(#[from] serde_json::Error),
    /// A log file cannot be opened.
    #[error("cannot write to the log file {}: {error}; correct its path in --log-outputs or --audit-log", .path.display())]
    Open {
        /// The file.
        path: PathBuf,
        /// The reason.
        error: io::Error,
    },
}

impl LogOutputs {
    /// Checks the flags for the outputs.
    ///
    /// # Errors
    /// See [`LogError`].
    pub(crate) fn new(options: &Options) -> Result<Self, LogError> {
        let rotation = match options.enable_log_rotation {
            true => Some(serde_json::from_str(&options.log_rotation_config_json)?),
            false => None,
        };
        let names: Vec<&str> = options.log_outputs.split(',').map(str::trim).collect();
        if names.len() > 1 && names.contains(&DEFAULT) {
            return Err(LogError::SeveralDefaults);
        }
        let output = |name| match name {
            // systemd connects standard error to the journal.
            "" | DEFAULT | "stderr" | "systemd/journal" => Ok(Output::Stderr),
            "stdout" => Ok(Output::Stdout),
            name => path(name).map(|path| Output::File(path, rotation.clone())),
        };
        let log: Vec<Output> = names.into_iter().map(output).collect::<Result<_, _>>()?;
        let audit = Some(options.audit_log.as_str()).filter(|it| !it.is_empty());
        let audit = audit.map(output).transpose()?;
        let files: Vec<_> = log.iter().filter_map(Output::file).collect();
        let audit_file = audit.as_ref().and_then(Output::file);
        if audit_file.as_ref().is_some_and(|it| files.contains(it)) {
            return Err(LogError::SameFile);
        }
        let rotates_audit_only = files.is_empty() && audit_file.is_some();
        if rotation.is_some() && files.len() != 1 && !rotates_audit_only {
            return Err(LogError::NothingToRotate);
        }
        Ok(Self { log, audit })
    }

    /// Checks that the files could be opened. Creates none.
    ///
    /// # Errors
    /// [`LogError::Open`].
    pub(crate) fn check(&self) -> Result<(), LogError> {
        self.log.iter().try_for_each(|it| it.check(false))?;
        self.audit.iter().try_for_each(|it| it.check(true))
    }

    /// Whether a person reads the log on a terminal.
    pub(crate) fn is_terminal(&self) -> bool {
        match self.log[..] {
            [Output::Stderr] => io::stderr().is_terminal(),
            [Output::Stdout] => io::stdout().is_terminal(),
            _ => false,
        }
    }

    /// Opens all outputs.
    ///
    /// # Errors
    /// [`LogError::Open`].
    pub(crate) fn open(&self) -> Result<Outputs, LogError> {
        let outputs = self
            .log
            .iter()
            .map(|it| it.open(|path, rotation| open_file(path, rotation, LOG_MODE)));
        Ok(Outputs(Mutex::new(outputs.collect::<Result<_, _>>()?)))
    }

    /// Opens the audit log, if there is one.
    ///
    /// # Errors
    /// [`LogError::Open`].
    pub(crate) fn open_audit_log(&self) -> Result<Option<Writer>, LogError> {
        let follow = |path: &Path, rotation: Option<&Rotation>| {
            rotation::create_parents(path)?;
            Ok(Box::new(FollowedFile::open(path, rotation, AUDIT_MODE)?) as Writer)
        };
        self.audit.as_ref().map(|it| it.open(follow)).transpose()
    }
}

impl Output {
    fn file(&self) -> Option<PathBuf> {
        match self {
            Self::File(path, _) => Some(std::path::absolute(path).unwrap_or_else(|_| path.clone())),
            Self::Stderr | Self::Stdout => None,
        }
    }

    /// The directories above the file are created for the audit log, and for any log that is rotated.
    fn check(&self, is_audit_log: bool) -> Result<(), LogError> {
        let Self::File(path, rotation) = self else {
            return Ok(());
        };
        let check = || {
            let path = std::path::absolute(path)?;
            match path.metadata() {
                Ok(found) if found.is_dir() => return Err(io::ErrorKind::IsADirectory.into()),
                Ok(_) => return Ok(access(&path, Access::WRITE_OK)?),
                Err(_) => {}
            }
            let parent = path.parent().unwrap_or(&path);
            if !is_audit_log && rotation.is_none() {
                parent.metadata()?;
            }
            placement::check_directory_can_be_used(parent)
        };
        check().map_err(|error| LogError::Open {
            path: path.clone(),
            error,
        })
    }

    fn open(
        &self,
        file: impl Fn(&Path, Option<&Rotation>) -> io::Result<Writer>,
    ) -> Result<Writer, LogError> {
        match self {
            Self::Stderr => Ok(Box::new(io::stderr())),
            Self::Stdout => Ok(Box::new(io::stdout())),
            Self::File(path, rotation) => {
                file(path, rotation.as_ref()).map_err(|error| LogError::Open {
                    path: path.clone(),
                    error,
                })
            }
        }
    }
}

/// Returns the path of an output that is a path or a URL.
fn path(output: &str) -> Result<PathBuf, LogError> {
    let location = match output.split_once(':') {
        Some((scheme, rest)) if scheme.eq_ignore_ascii_case("file") && rest.starts_with('/') => {
            rest
        }
        Some((_, rest)) if rest.starts_with("//") => "",
        _ => return Ok(output.into()),
    };
    let path = match location.strip_prefix("//") {
        Some(with_host) => with_host.strip_prefix("localhost").unwrap_or(with_host),
        None => location,
    };
    if !path.starts_with('/') || path.contains(['?', '#']) {
        return Err(LogError::Url(output.to_owned()));
    }
    Ok(OsString::from_vec(percent_decode_str(path).collect()).into())
}

pub(crate) type Writer = Box<dyn Write + Send>;

/// The open outputs. Each gets every line.
pub(crate) struct Outputs(Mutex<Vec<Writer>>);

fn open_file(path: &Path, rotation: Option<&Rotation>, mode: u32) -> io::Result<Writer> {
    Ok(match rotation {
        None => Box::new(rotation::open(path, mode)?),
        Some(rotation) => Box::new(RotatingFile::open(path.to_owned(), rotation.clone(), mode)?),
    })
}

impl<'a> MakeWriter<'a> for Outputs {
    type Writer = &'a Self;

    fn make_writer(&'a self) -> &'a Self {
        self
    }
}

impl Write for &Outputs {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        for output in &mut *self.0.lock().unwrap_or_else(PoisonError::into_inner) {
            // A full disk or a closed pipe must not affect the other outputs.
            let _ = output.write_all(line);
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use quorate_config::cli::{Invocation, Sources, parse};

    use super::*;

    fn outputs(flags: &[&str]) -> Result<Vec<Output>, String> {
        let arguments = ["quorate"].iter().chain(flags);
        let Ok(Invocation::Run { options, .. }) = parse(arguments, &Sources::NONE) else {
            panic!("valid flags");
        };
        let outputs = LogOutputs::new(&options).map_err(|error| error.to_string())?;
        Ok(outputs.log)
    }

    #[test]
    fn outputs_are_those_of_etcd() {
        assert_eq!(outputs(&[]), Ok(vec![Output::Stderr]));
        let several = [Output::Stdout, Output::File("a.log".into(), None)];
        assert_eq!(
            outputs(&["--log-outputs=stdout,a.log"]),
            Ok(several.to_vec())
        );
        let error = outputs(&["--log-outputs=default,a.log"]).expect_err("a mistake");
        assert!(error.starts_with("multi logoutput for \"default\" is not supported yet"));
    }

    #[test]
    fn the_audit_log_rotates_alone_and_shares_no_file() {
        assert!(outputs(&["--enable-log-rotation", "--audit-log=a.log"]).is_ok());
        let error = outputs(&["--log-outputs=./a.log", "--audit-log=a.log"]);
        assert!(error.expect_err("the same file").starts_with("--audit-log"));
    }

    #[test]
    fn files_may_be_given_as_urls() {
        for url in ["file:///a%20b", "file://localhost/a%20b", "FILE:/a b"] {
            assert_eq!(path(url).expect(url), Path::new("/a b"));
        }
        for url in ["file://host/a", "file://a.log", "file:///a?b", "syslog://a"] {
            assert!(path(url).is_err(), "{url}");
        }
    }

    #[test]
    fn rotation_needs_a_file_and_valid_json() {
        let rotate = "--enable-log-rotation";
        let error = outputs(&[rotate]).expect_err("no file");
        assert!(error.starts_with("--log-outputs requires a single file path"));
        let json = "--log-rotation-config-json={\"maxsize\":7,\"localtime\":true}";
        let found = outputs(&[rotate, json, "--log-outputs=a.log,stderr"]).expect("valid");
        assert!(matches!(&found[0], Output::File(_, Some(_))));
        let error = outputs(&[
            rotate,
            "--log-rotation-config-json={",
            "--log-outputs=a.log",
        ]);
        assert!(
            error
                .expect_err("no JSON")
                .starts_with("improperly formatted")
        );
    }
}
