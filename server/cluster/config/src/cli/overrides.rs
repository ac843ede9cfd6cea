//! Checks flags that are given together with `--config-file`. etcd ignores such flags, so systemd
//! units often contain outdated ones. In Quorate, they take effect.

use std::{collections::BTreeMap, ffi::OsString};

use clap::{Arg, FromArgMatches as _, parser::ValueSource};

use super::{
    GoDuration, Options, Sources, UsageError,
    parse::{Given, command, matches_of, refusal},
};

/// Returns a warning for each flag that changes what the file says, or leaves at its default.
/// `options` are the values of all sources together.
///
/// # Errors
/// [`UsageError::StaleDataDir`].
pub(super) fn check(
    given: &Given,
    options: &Options,
    sources: &Sources<'_>,
) -> Result<Vec<String>, UsageError> {
    if given.path.is_none() {
        return Ok(Vec::new());
    }
    let alone = matches_of(&given.file).and_then(|it| Options::from_arg_matches(&it));
    let of_file = alone.map_err(|error| refusal(&error))?.data_dir();
    let of_flags = options.data_dir();
    if (sources.has_data)(&of_file) && !(sources.has_data)(&of_flags) {
        return Err(UsageError::StaleDataDir { of_file, of_flags });
    }
    let (file, flags) = (values_of(&given.file)?, values_of(&given.command_line)?);
    let warning = |argument: &Arg| {
        let id = argument.get_id().as_str();
        let name = argument
            .get_long()
            .filter(|name| !matches!(*name, "config-file" | "replace"))?;
        let in_file = file
            .get(id)
            .cloned()
            .unwrap_or_else(|| default_of(argument));
        (!is_same(flags.get(id)?, &in_file)).then(|| {
            format!(
                "--{name} differs from the configuration file and takes precedence; etcd would \
                 ignore it"
            )
        })
    };
    Ok(command().get_arguments().filter_map(warning).collect())
}

fn is_same(one: &str, other: &str) -> bool {
    let duration = one.parse::<GoDuration>();
    one == other || duration.is_ok() && duration == other.parse()
}

/// Returns the values that these flags set, by the IDs of their arguments.
pub(super) fn values_of(flags: &[OsString]) -> Result<BTreeMap<String, String>, UsageError> {
    let matches = matches_of(flags).map_err(|error| refusal(&error))?;
    let ids = matches.ids().map(clap::Id::as_str);
    let set = ids.filter(|id| matches.value_source(id) == Some(ValueSource::CommandLine));
    let with_value = |id: &str| {
        let values = matches.get_raw(id).into_iter().flatten();
        let values: Vec<_> = values.map(|value| value.to_string_lossy()).collect();
        (id.to_owned(), values.join(","))
    };
    Ok(set.map(with_value).collect())
}

/// The default of a flag, or an empty text.
pub(super) fn default_of(argument: &Arg) -> String {
    let defaults = argument.get_default_values().iter();
    let defaults: Vec<_> = defaults.map(|value| value.to_string_lossy()).collect();
    defaults.join(",")
}
