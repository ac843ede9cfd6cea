//! The entry points of the subcommands. They are synchronous, because an `async fn` is compiled in the
//! crate that polls it.

use std::{path::PathBuf, process::ExitCode};

pub use crate::doctor::Candidate;
use crate::{Result, cli::*, run};

/// Runs `quorate backup`.
pub fn backup(command: BackupCommand) -> Result {
    run(crate::backup::run(command))
}

/// Runs `quorate console`.
pub fn console(command: ConsoleCommand) -> Result {
    run(crate::console::run(command))
}

/// Runs `quorate doctor`.
pub fn doctor(command: DoctorCommand) -> Result<ExitCode> {
    run(crate::doctor::run(command))
}

/// Runs `quorate export`.
pub fn export(command: ExportCommand) -> Result<ExitCode> {
    run(crate::export::run(command))
}

/// Runs `quorate inspect`.
pub fn inspect(command: InspectCommand) -> Result {
    run(crate::inspect::run(command))
}

/// Runs `quorate kv`.
pub fn kv(command: KvCommand) -> Result<ExitCode> {
    run(crate::kv::run(command))
}

/// Runs `quorate migrate`.
pub fn migrate(command: MigrateCommand) -> Result {
    run(crate::migrate::run(command))
}

/// Runs `quorate quota`.
pub fn quota(command: QuotaCommand) -> Result {
    run(crate::quota::run(command))
}

/// Runs `quorate register`.
pub fn register(command: RegisterCommand) -> Result<ExitCode> {
    run(crate::register::run(command))
}

/// Runs `quorate restore`.
pub fn restore(command: RestoreCommand) -> Result {
    run(crate::restore::run(command))
}

/// Runs `quorate services`.
pub fn services(command: ServicesCommand) -> Result {
    run(crate::services::run(command))
}

/// Runs `quorate member compare`.
pub fn compare(directories: Vec<PathBuf>, is_strict: bool) -> Result {
    run(crate::compare::run(directories, is_strict))
}

/// Runs `quorate doctor --before-takeover`, for the member that etcd's flags describe, or the error in them.
pub fn before_takeover(
    command: DoctorCommand,
    candidate: Result<Candidate, String>,
) -> Result<ExitCode> {
    run(crate::doctor::before_takeover(command, candidate))
}
