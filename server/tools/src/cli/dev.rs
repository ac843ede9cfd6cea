//! Arguments of `quorate dev`.

use std::path::PathBuf;

use clap::Args;

/// Arguments of `quorate dev`.
#[derive(Clone, Debug, Args)]
pub struct DevCommand {
    /// Number of members
    #[arg(long, value_name = "COUNT", default_value_t = 3)]
    pub members: usize,
    /// Client port of the first member; the others get the following ones [default: free ports]
    #[arg(long)]
    pub port: Option<u16>,
    /// Keep the data in this directory [default: a temporary one, which is removed at the end]
    #[arg(long, value_name = "DIR")]
    pub data_dir: Option<PathBuf>,
    /// Keep killing, restarting and isolating members; a seed repeats the faults, not their timing
    #[arg(long, value_name = "SEED")]
    pub faults: Option<u64>,
    /// Print the logs of the members, not only their errors
    #[arg(long, short)]
    pub verbose: bool,
    /// Further flags for all members; see quorate --help
    #[arg(last = true)]
    pub flags: Vec<String>,
}
