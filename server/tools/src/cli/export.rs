//! Arguments of `quorate export`.

use std::path::PathBuf;

use clap::Args;

/// Arguments of `quorate export`.
#[derive(Clone, Debug, Args)]
#[command(after_help = "Restore the file with `etcdutl snapshot restore` or `quorate restore`.")]
pub struct ExportCommand {
    /// The data directories of a majority of the members, which must be stopped
    #[arg(value_name = "DIRECTORY", required = true)]
    pub directories: Vec<PathBuf>,
    /// The snapshot to create
    #[arg(long, value_name = "FILE")]
    pub output: PathBuf,
    /// Accept fewer directories, although the last writes may be missing in them
    #[arg(long)]
    pub allow_minority: bool,
    /// Save what can be read of damaged directories, however few. Exits with 3 if anything is missing
    #[arg(long)]
    pub salvage: bool,
}
