//! The arguments of `quorate quota`.

use std::ffi::OsString;

use clap::{Args, Subcommand};
use quorate_config::cli::units;

use super::{ConnectionFlags, Output};

/// Arguments of `quorate quota`.
#[derive(Clone, Debug, Args)]
#[command(
    mut_args(|flag| flag.global(true)),
    after_help = "A quota counts old versions, too, so room returns with a compaction. All commands need the role root."
)]
pub struct QuotaCommand {
    /// What to do
    #[command(subcommand)]
    pub action: QuotaAction,
    /// Format of the output; in JSON, each command prints all quotas
    #[arg(
        long,
        short = 'w',
        alias = "write-out",
        value_name = "FORMAT",
        default_value = "text"
    )]
    pub output: Output,
    /// The cluster
    #[command(flatten)]
    pub connection: ConnectionFlags,
}

/// A subcommand of `quorate quota`.
#[derive(Clone, Debug, Subcommand)]
pub enum QuotaAction {
    /// Limit the size of a prefix, or change its limit
    Set {
        /// The beginning of the keys
        prefix: OsString,
        /// The size at which puts are refused, such as 500MB or 1GiB
        #[arg(value_name = "SIZE", value_parser = size)]
        limit_bytes: u64,
    },
    /// Show the quotas, and how much of each is used
    #[command(alias = "ls")]
    List,
    /// Remove a prefix quota; the keys stay
    #[command(aliases = ["delete", "rm"])]
    Del {
        /// The prefix
        prefix: OsString,
    },
}

fn size(text: &str) -> Result<u64, &'static str> {
    match units::size(text)? {
        0 => Err("it must not be 0; for no limit, use `quorate quota del`"),
        bytes => Ok(bytes),
    }
}
