//! The arguments of `quorate quota`.

use std::ffi::OsString;

use bytesize::ByteSize;
use clap::{Args, Subcommand};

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
    match text.parse().map(|size: ByteSize| size.as_u64()) {
        Ok(0) => Err("it must not be 0; for no limit, use `quorate quota del`"),
        Ok(bytes) if bytes < u64::MAX => Ok(bytes),
        _ => Err("write a size such as 500MB or 1GiB"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_have_decimal_or_binary_units() {
        let sizes = ["700", "2 kB", "1.5KiB", "1Gi"].map(size);
        assert_eq!(sizes, [700, 2_000, 1_536, 1 << 30].map(Ok));
        for wrong in ["", "0", "0.1", "-1", "GiB", "1,5GB", "1GBs", "99999PiB"] {
            assert!(size(wrong).is_err(), "{wrong}");
        }
    }
}
