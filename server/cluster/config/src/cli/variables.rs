//! The `ETCD_…` environment variables.

use std::{collections::BTreeMap, ffi::OsString, slice};

use clap::{ArgMatches, parser::ValueSource};

use super::{
    UsageError,
    parse::{command, matches_of, names, reason},
};

/// A variable without a flag, by which etcd can be started on other architectures.
const UNSUPPORTED_ARCH: &str = "ETCD_UNSUPPORTED_ARCH";

/// Flags that etcd does not have, and whose variables other people's scripts set for their own use. An unreadable value
/// must not keep the member from starting. Each flag has the value that counts instead, unless that is the default, and
/// what this means.
const SHARED_WITH_SCRIPTS: [(&str, Option<&str>, &str); 3] = [
    ("memory-limit", None, "the default limit applies"),
    ("backup-interval", None, "the default interval applies"),
    ("backup-retention", Some("0"), "no backup is removed"),
];

/// Returns `ETCD_DATA_DIR` for `data-dir`.
pub(super) fn of_flag(flag: &str) -> String {
    format!("ETCD_{}", flag.to_uppercase().replace('-', "_"))
}

/// The variables of all flags.
pub(super) fn all() -> Vec<String> {
    let command = command();
    let names = command.get_arguments().flat_map(names);
    names.map(of_flag).collect()
}

/// Converts variables to flags, and ignores empty ones. Also returns warnings. Each value is parsed separately, so that
/// errors can name the variable.
pub(super) fn to_flags(
    command_line: &ArgMatches,
    environment: &BTreeMap<String, String>,
) -> Result<(Vec<OsString>, Vec<String>), UsageError> {
    let (mut flags, mut warnings) = (Vec::new(), unrecognized(environment));
    let command = command();
    let names = |argument| names(argument).map(move |name| (argument, name));
    for (argument, name) in command.get_arguments().flat_map(names) {
        let variable = of_flag(name);
        let Some(value) = environment.get(&variable).filter(|value| !value.is_empty()) else {
            continue;
        };
        let source = command_line.value_source(argument.get_id().as_str());
        let is_shadowed = source == Some(ValueSource::CommandLine);
        let flag_with = |value: &str| OsString::from(format!("--{name}={value}"));
        let flag = flag_with(value);
        let error = matches_of(slice::from_ref(&flag)).err();
        let shared = SHARED_WITH_SCRIPTS.iter().find(|it| it.0 == name);
        let problem = error.as_ref().map(reason);
        match (problem.or_else(|| size_for_docker(name, value)), shared) {
            (Some(reason), Some((_, instead, effect))) => {
                flags.extend(instead.map(flag_with));
                let effect = match is_shadowed {
                    true => format!("--{name} applies"),
                    false => format!("{effect} unless you give --{name}"),
                };
                warnings.push(format!(
                    "ignoring the value {value:?} of {variable} ({reason}); {effect}"
                ));
            }
            _ if is_shadowed => return Err(UsageError::Conflict(variable)),
            (Some(reason), None) => {
                return Err(UsageError::Variable {
                    variable,
                    value: value.clone(),
                    reason,
                });
            }
            (None, _) => flags.push(flag),
        }
    }
    Ok((flags, warnings))
}

/// Scripts write the limit of a container as `192m`, which Docker reads as MiB, and which is not meant for the member.
fn size_for_docker(flag: &str, value: &str) -> Option<String> {
    let number = value.strip_suffix(['k', 'm', 'g', 'K', 'M', 'G']);
    (flag == "memory-limit" && number.is_some())
        .then(|| "in this variable, write the whole unit, as in 500MB or 2GiB".to_owned())
}

/// Returns a warning for each variable that looks like a flag, but is none.
fn unrecognized(environment: &BTreeMap<String, String>) -> Vec<String> {
    let known = all();
    let is_stray = |name: &&String| {
        name.starts_with("ETCD_") && !known.contains(name) && *name != UNSUPPORTED_ARCH
    };
    let strays = environment.keys().filter(is_stray);
    strays
        .map(|name| format!("unrecognized environment variable {name}"))
        .collect()
}
