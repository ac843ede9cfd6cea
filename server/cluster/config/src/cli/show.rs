//! `quorate config`: shows or checks the flags without starting a member.

use std::{collections::BTreeMap, ffi::OsString, fmt::Write as _};

use super::{
    Options, Sources, UsageError,
    overrides::{self, default_of, values_of},
    parse::{Given, command, matches_of, unknown_key, variable_of, with_two_dashes},
    secrets::shown,
};

/// Returns one line for each flag, with its value and origin.
///
/// # Errors
/// See [`UsageError`].
pub fn show(flags: Vec<OsString>, sources: &Sources<'_>) -> Result<String, UsageError> {
    let flags = with_two_dashes(flags.into_iter());
    let matches = matches_of(&flags).map_err(|error| sources.refusal(&error))?;
    let given = Given::new(flags, &matches, sources)?;
    let file = given.path.clone().unwrap_or_default();
    // The last origin that sets a flag determines its value.
    let origins = [
        (&given.file, format!("file {file}")),
        (&given.environment, "environment".to_owned()),
        (&given.command_line, "command line".to_owned()),
    ];
    let mut set = BTreeMap::new();
    for (flags, origin) in &origins {
        let values = values_of(flags)?.into_iter();
        set.extend(values.map(|(id, value)| (id, (value, origin))));
    }
    let mut text = String::new();
    for argument in command()
        .get_arguments()
        .filter(|argument| variable_of(argument).is_some())
    {
        let name = argument.get_long().unwrap_or_default();
        let line = match set.get(argument.get_id().as_str()) {
            Some((value, origin)) => format!("{name}: {}  # {origin}", shown(name, value)),
            None if argument.is_hide_set() => continue,
            None => format!("{name}: {}  # default", default_of(argument)),
        };
        let _ = writeln!(text, "{line}");
    }
    Ok(text)
}

/// Returns the values of the flags, and the warnings about variables and values, without starting a member. Unknown
/// keys in the configuration file are errors here, although a member only warns of them.
///
/// # Errors
/// One line for each error.
pub fn check(
    flags: Vec<OsString>,
    sources: &Sources<'_>,
) -> Result<(Options, Vec<String>), String> {
    let flags = with_two_dashes(flags.into_iter());
    let matches = matches_of(&flags).map_err(|error| sources.refusal(&error).to_string())?;
    let given = Given::new(flags, &matches, sources).map_err(|error| error.to_string())?;
    let unknown = given.unknown_keys.iter().map(|key| unknown_key(key));
    let mut errors: Vec<_> = unknown.collect();
    let checked = given.options().and_then(|(options, _)| {
        overrides::check(&given, &options, sources)?;
        Ok(options)
    });
    match checked {
        Ok(options) if errors.is_empty() => return Ok((options, given.warnings)),
        Ok(_) => {}
        Err(error) => errors.push(error.to_string()),
    }
    Err(errors.join("\n"))
}
