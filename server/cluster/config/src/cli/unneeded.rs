//! Flags of etcd that this server accepts without using them, so that existing configurations keep
//! working, and those that it must refuse (docs/etcd/server.md §2).

use clap::{Arg, ArgAction, ArgMatches, Command};

use super::go;

/// Form of a flag's value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Form {
    /// `--flag` or `--flag=BOOL`, false by default.
    Off,
    /// `--flag` or `--flag=BOOL`, true by default.
    On,
    /// `--flag VALUE`.
    Value,
}

use Form::{Off, On, Value};

/// Flags without effect, and the reason.
#[rustfmt::skip]
const UNNEEDED: &[(&str, Form, &str)] = &[
    ("backend-batch-interval", Value, NO_BBOLT),
    ("backend-batch-limit", Value, NO_BBOLT),
    ("backend-bbolt-freelist-type", Value, NO_BBOLT),
    ("bootstrap-defrag-threshold-megabytes", Value, "Skipping defragmentation, which the data never needs"),
    ("compaction-batch-limit", Value, COMPACTS_IN_STEPS),
    ("compaction-sleep-interval", Value, COMPACTS_IN_STEPS),
    ("discovery-fallback", Value, NO_V2_DISCOVERY),
    ("discovery-proxy", Value, NO_V2_DISCOVERY),
    ("downgrade-check-time", Value, "there is no downgrade to wait for"),
    ("enable-pprof", Off, "the Linux tool perf profiles the server at any time"),
    ("enable-v2", Off, NO_V2),
    ("experimental-enable-lease-checkpoint", Off, LEASES),
    ("experimental-enable-lease-checkpoint-persist", Off, LEASES),
    ("experimental-enable-v2v3", Value, NO_V2),
    ("experimental-stop-grpc-service-on-defrag", Off, DEFRAGMENTS_ASIDE),
    ("experimental-txn-mode-write-with-shared-buffer", On, NO_BBOLT),
    ("initial-election-tick-advance", On, "the first election is not delayed"),
    ("logger", Value, "there is one logger"),
    ("max-snapshots", Value, REMOVES_FILES),
    ("max-wals", Value, REMOVES_FILES),
    ("pre-vote", On, "elections always begin with a pre-vote"),
    ("proxy", Value, NO_PROXY),
    ("proxy-dial-timeout", Value, NO_PROXY),
    ("proxy-failure-wait", Value, NO_PROXY),
    ("proxy-read-timeout", Value, NO_PROXY),
    ("proxy-refresh-interval", Value, NO_PROXY),
    ("proxy-write-timeout", Value, NO_PROXY),
    ("raft-read-timeout", Value, PINGS),
    ("raft-write-timeout", Value, PINGS),
    ("socket-reuse-address", Off, "addresses can always be used again after a restart"),
    ("unsafe-no-fsync", Off, "writes are always synced"),
];

/// Flags that must not be ignored, and what to do instead.
#[rustfmt::skip]
const REFUSED: &[(&str, Form, &str)] = &[
    ("discovery", Value, OTHER_DISCOVERY),
];

const COMPACTS_IN_STEPS: &str = "compactions run in short steps between requests";
pub(super) const DEFRAGMENTS_ASIDE: &str = "requests are served during a defragmentation";
const DEPRECATED: &str = "is deprecated in 3.5 and will be decommissioned in 3.6.";
pub(super) const LEASES: &str = "the remaining time of leases is always replicated";
pub(super) const NO_BBOLT: &str = "there is no bbolt database";
const NO_V2_DISCOVERY: &str = "it only applies to --discovery";
const NO_PROXY: &str = "there is no proxy for the v2 API";
const NO_V2: &str = "there is no v2 API";
const PINGS: &str = "broken connections are detected by pings";
const REMOVES_FILES: &str = "files are removed as soon as they are not needed";
const OTHER_DISCOVERY: &str = "use --discovery-token and --discovery-endpoints, or --discovery-srv, or list all members in --initial-cluster";

/// Names in etcd 3.5 and 3.6.
const OLDER_NAMES: [&str; 4] = [
    "experimental-bootstrap-defrag-threshold-megabytes",
    "experimental-compaction-batch-limit",
    "experimental-compaction-sleep-interval",
    "experimental-downgrade-check-time",
];

/// Adds the flags to a command. They are not part of its help.
pub(super) fn add_to(command: Command) -> Command {
    let flags = UNNEEDED.iter().chain(REFUSED);
    command.args(flags.map(|(name, form, _)| {
        let flag = Arg::new(*name)
            .long(*name)
            .hide(true)
            .action(ArgAction::Set);
        let older = OLDER_NAMES
            .iter()
            .find(|older| older.strip_prefix("experimental-") == Some(name));
        let flag = flag.aliases(older.copied());
        match form {
            Off | On => {
                let flag = flag.num_args(0..=1).require_equals(true);
                flag.default_missing_value("true")
            }
            Value => flag.allow_hyphen_values(true),
        }
    }))
}

/// Returns the part of the flag reference about these flags.
pub(super) fn reference() -> String {
    let section = |title: &str, column: &str, flags: &[(&str, Form, &str)]| {
        let mut groups: Vec<(String, &str)> = Vec::new();
        for (name, _, text) in flags {
            match groups.iter_mut().find(|(_, same)| same == text) {
                Some((names, _)) => names.extend([", `", name, "`"]),
                None => groups.push((format!("`{name}`"), text)),
            }
        }
        let rows = groups
            .iter()
            .map(|(names, text)| format!("| {names} | {text} |\n"));
        format!(
            "\n## {title}\n\n| Flag | {column} |\n|---|---|\n{}",
            rows.collect::<String>()
        )
    };
    section("Accepted without effect", "Reason", UNNEEDED) + &section("Refused", "Advice", REFUSED)
}

/// Returns a message for each flag that has another value than by default, and no effect.
///
/// # Errors
/// A flag that must not be ignored is set. Contains its name and what to do instead.
pub(super) fn notes(matches: &ArgMatches) -> Result<Vec<String>, (&'static str, &'static str)> {
    let is_set = |name: &str, form: Form| {
        let value = matches.get_one::<String>(name).map(String::as_str);
        value.is_some_and(|value| match form {
            _ if value.is_empty() => false,
            Off | On => go::boolean(value) != Some(form == On),
            Value => true,
        })
    };
    let refused = REFUSED.iter().find(|(name, form, _)| is_set(name, *form));
    if let Some((name, _, advice)) = refused {
        return Err((name, advice));
    }
    let unneeded = UNNEEDED
        .iter()
        .filter(|(name, form, _)| is_set(name, *form));
    let note = |(name, _, reason): &(&str, _, &str)| match *reason {
        // These begin with the message of etcd 3.5.
        NO_PROXY | NO_V2 => format!("--{name} {DEPRECATED} It has no effect: {reason}"),
        _ => format!("--{name} has no effect: {reason}"),
    };
    Ok(unneeded.map(note).collect())
}
