//! Errors in flags.

use std::{path::PathBuf, process::ExitCode};

/// Reason why the command line is invalid, as a single line.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UsageError {
    /// An unknown flag, a missing value or an invalid value.
    #[error("{0}")]
    Flag(String),
    /// An environment variable has an invalid value.
    #[error("invalid value {value:?} for {variable}: {reason}")]
    Variable {
        /// Name of the variable.
        variable: String,
        /// Value of the variable.
        value: String,
        /// Reason why the value is invalid.
        reason: String,
    },
    /// An argument that is neither a flag nor the value of one.
    #[error("{0:?} is not a valid flag; flags start with --, see quorate --help")]
    Positional(String),
    /// The configuration file cannot be used.
    #[error("cannot load the configuration file {path}: {reason}")]
    File {
        /// Path of the file.
        path: String,
        /// Reason why it cannot be used.
        reason: String,
    },
    /// Flags lead away from the data that the configuration file names.
    #[error(
        "the data is in {of_file:?}, as the configuration file says, but --data-dir or --name on the \
         command line selects {of_flags:?}, which has none; remove the flag, which etcd ignores, or \
         change the file"
    )]
    StaleDataDir {
        /// The data directory by the file alone.
        of_file: PathBuf,
        /// The data directory by the file and the command line.
        of_flags: PathBuf,
    },
    /// A flag of etcd that cannot be ignored is set.
    #[error("--{flag} is not supported; {advice}")]
    Refused {
        /// Name of the flag.
        flag: &'static str,
        /// What to do instead.
        advice: &'static str,
    },
    /// A flag is set with its current name and with the one of older releases.
    #[error("both --experimental-{0} and --{0} flags are set. Use only --{0}")]
    TwoNames(String),
    /// A flag and its environment variable are both set.
    #[error(
        "conflicting environment variable is shadowed by corresponding command-line flag (either \
         unset environment variable or disable flag)): {0}"
    )]
    Conflict(String),
}

impl UsageError {
    /// Exit code of the process, the same as that of etcd.
    pub fn exit_code(&self) -> ExitCode {
        match self {
            Self::Flag(_) => ExitCode::from(2),
            _ => ExitCode::FAILURE,
        }
    }
}
