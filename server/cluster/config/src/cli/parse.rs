//! Combines the command line, the environment and the configuration file.

use std::{
    any::TypeId,
    collections::{BTreeMap, BTreeSet},
    ffi::OsString,
    io, iter,
    path::Path,
};

use clap::{
    Arg, ArgMatches, Command, CommandFactory as _, FromArgMatches as _,
    error::{ContextKind, ContextValue, ErrorKind},
};

use super::{
    DEFAULT_CLIENT_URL, GoDuration, Options, UrlList, UsageError,
    config_file::{self, Accepts, FileFlags},
    overrides, unneeded, variables,
};
use crate::version::{self, EtcdVersion};

const WAL_DIR_NOTE: &str = "--wal-dir is only read by the takeover of etcd; Quorate's log is in --data-dir, which needs the faster disk";

/// Action requested by the command line.
#[derive(Debug)]
pub enum Invocation {
    /// Run a member.
    Run {
        /// Values of all flags.
        options: Box<Options>,
        /// Warnings to be logged, for example about flags without effect.
        warnings: Vec<String>,
    },
    /// Print the help, and exit.
    Help,
    /// Print this text, which is the version, and exit.
    Print(String),
}

/// The sources of flags besides the command line.
pub struct Sources<'a> {
    /// Environment variables.
    pub environment: &'a BTreeMap<String, String>,
    /// Reads the configuration file, or more of it than [`FILE_BYTES_MAX`](super::FILE_BYTES_MAX).
    pub read_file: &'a dyn Fn(&str) -> io::Result<Vec<u8>>,
    /// Whether a directory contains the data of a member.
    pub has_data: &'a dyn Fn(&Path) -> bool,
    /// Returns the subcommand that a word resembles.
    pub similar_subcommand: fn(&str) -> Option<String>,
}

impl Sources<'_> {
    /// No variables, and no files.
    pub const NONE: Sources<'static> = Sources {
        environment: &BTreeMap::new(),
        read_file: &|_| Err(io::ErrorKind::NotFound.into()),
        has_data: &|_| false,
        similar_subcommand: |_| None,
    };

    /// Like [`refusal`], for the command line, where a word may be a misspelled subcommand.
    pub(super) fn refusal(&self, error: &clap::Error) -> UsageError {
        let refusal = refusal(error);
        if let UsageError::Positional(word) = &refusal
            && let Some(similar) = (self.similar_subcommand)(word)
        {
            return UsageError::Flag(format!(
                "{word:?} is not a valid flag; did you mean `quorate {similar}`?"
            ));
        }
        refusal
    }
}

/// Flags that are set, by origin. Each has the form `--name=value`, except on the command line.
#[derive(Debug, Default)]
pub(super) struct Given {
    /// Path of the configuration file.
    pub(super) path: Option<String>,
    pub(super) file: Vec<OsString>,
    pub(super) environment: Vec<OsString>,
    pub(super) command_line: Vec<OsString>,
    /// Keys in the file that are not a flag.
    pub(super) unknown_keys: Vec<String>,
    /// Warnings about variables, and about values in the file.
    pub(super) warnings: Vec<String>,
}

/// Parses the arguments, starting with the name of the program, and the other sources.
///
/// # Errors
/// See [`UsageError`].
pub fn parse<A: Into<OsString>>(
    arguments: impl IntoIterator<Item = A>,
    sources: &Sources<'_>,
) -> Result<Invocation, UsageError> {
    let arguments = with_two_dashes(arguments.into_iter().skip(1).map(Into::into));
    let matches = match matches_of(&arguments) {
        Ok(matches) => matches,
        Err(error) if error.kind() == ErrorKind::DisplayHelp => {
            return Ok(Invocation::Help);
        }
        Err(error) => return Err(sources.refusal(&error)),
    };
    if matches.get_flag("version") {
        let reported = reported_version(arguments, &matches, sources)?;
        return Ok(Invocation::Print(version::text(reported)));
    }
    let given = Given::new(arguments, &matches, sources)?;
    let (options, notes) = given.options()?;
    let overridden = overrides::check(&given, &options, sources)?;
    let unknown_keys = given.unknown_keys.iter().map(|key| unknown_key(key));
    Ok(Invocation::Run {
        options: Box::new(options),
        warnings: given
            .warnings
            .iter()
            .cloned()
            .chain(unknown_keys)
            .chain(overridden)
            .chain(notes)
            .collect(),
    })
}

/// Returns the value of `--report-version`. As in etcd, `--version` works although other variables or the
/// configuration file are wrong.
fn reported_version(
    arguments: Vec<OsString>,
    matches: &ArgMatches,
    sources: &Sources<'_>,
) -> Result<EtcdVersion, UsageError> {
    let mut environment = sources.environment.clone();
    environment.retain(|name, _| matches!(&**name, "ETCD_REPORT_VERSION" | "ETCD_CONFIG_FILE"));
    let sources = Sources {
        environment: &environment,
        ..*sources
    };
    let flags = match Given::new(arguments.clone(), matches, &sources) {
        Ok(given) => [given.file, given.environment, given.command_line].concat(),
        Err(UsageError::File { .. }) => arguments,
        Err(error) => return Err(error),
    };
    let matches = matches_of(&flags).map_err(|error| refusal(&error))?;
    Ok(matches
        .get_one("report_version")
        .copied()
        .unwrap_or_default())
}

/// Parses flags without the name of the program.
pub(super) fn matches_of(flags: &[OsString]) -> Result<ArgMatches, clap::Error> {
    let program = OsString::from("quorate");
    command().try_get_matches_from(iter::once(&program).chain(flags))
}

impl Given {
    /// Collects the flags of all sources. With a configuration file, variables are ignored, as in
    /// etcd.
    pub(super) fn new(
        command_line: Vec<OsString>,
        matches: &ArgMatches,
        sources: &Sources<'_>,
    ) -> Result<Self, UsageError> {
        let environment = sources.environment;
        let variable = environment.get("ETCD_CONFIG_FILE");
        let path = matches.get_one::<String>("config_file").or(variable);
        let Some(path) = path.filter(|path| !path.is_empty()) else {
            let (environment, warnings) = variables::to_flags(matches, environment)?;
            return Ok(Self {
                environment,
                command_line,
                warnings,
                ..Self::default()
            });
        };
        let (
            file,
            FileFlags {
                unknown,
                mut warnings,
                ..
            },
        ) = read(path, sources)?;
        let mut ignored = variables::all();
        ignored.retain(|name| {
            let is_set = environment.get(name).is_some_and(|value| !value.is_empty());
            is_set && name != "ETCD_CONFIG_FILE"
        });
        if !ignored.is_empty() {
            warnings.push(format!(
                "environment variables are ignored because of --config-file: {}",
                ignored.join(", ")
            ));
        }
        Ok(Self {
            path: Some(path.clone()),
            file,
            command_line,
            unknown_keys: unknown,
            warnings,
            ..Self::default()
        })
    }

    /// Returns the values of all flags, and notes about flags without effect. Of flags that are set
    /// several times, the last one counts.
    pub(super) fn options(&self) -> Result<(Options, Vec<String>), UsageError> {
        let flags = [&self.environment[..], &self.command_line].concat();
        check_names(&self.file)?;
        check_names(&flags)?;
        let all = [&self.file[..], &flags].concat();
        let matches = matches_of(&all).map_err(|error| refusal(&error))?;
        let notes = unneeded::notes(&matches);
        let mut notes = notes.map_err(|(flag, advice)| UsageError::Refused { flag, advice })?;
        let mut options = Options::from_arg_matches(&matches).map_err(|error| refusal(&error))?;
        notes.extend(options.feature_gates().notes());
        // The command line takes precedence, so its --join replaces the list of members in the file.
        let given = overrides::values_of(&self.command_line)?;
        if self.path.is_some()
            && given.contains_key("join")
            && !given.contains_key("initial_cluster")
        {
            options.initial_cluster = None;
        }
        if options.wal_dir.as_ref().is_some_and(|it| !it.is_empty()) {
            notes.push(WAL_DIR_NOTE.to_owned());
        }
        // etcd requires the one with the other only on the command line, where an empty value is enough.
        let advertised = options.advertise_client_urls.as_ref();
        let is_default = advertised.map_or(self.path.is_some(), |urls| urls.0.is_empty());
        if is_default && options.listen_client_urls.is_some() {
            options.advertise_client_urls = UrlList::parse(DEFAULT_CLIENT_URL).ok();
            notes.push(format!(
                "advertise-client-urls is not set, so clients are told to use {DEFAULT_CLIENT_URL}"
            ));
        }
        Ok((options, notes))
    }
}

/// Refuses a flag that is set twice, the second time with the prefix of older releases.
fn check_names(flags: &[OsString]) -> Result<(), UsageError> {
    let name = |flag: &OsString| {
        flag.to_str()?
            .strip_prefix("--")?
            .split('=')
            .next()
            .map(str::to_owned)
    };
    let names: BTreeSet<_> = flags.iter().filter_map(name).collect();
    let mut older = names
        .iter()
        .filter_map(|name| name.strip_prefix("experimental-"));
    match older.find(|name| names.contains(*name)) {
        Some(name) => Err(UsageError::TwoNames(name.to_owned())),
        None => Ok(()),
    }
}

/// Returns the flags of a configuration file, and its content. Each value is parsed separately, so
/// that errors can name the key.
fn read(path: &str, sources: &Sources<'_>) -> Result<(Vec<OsString>, FileFlags), UsageError> {
    let refused = |reason: String| UsageError::File {
        path: path.to_owned(),
        reason,
    };
    let file = (sources.read_file)(path).map_err(|error| refused(error.to_string()))?;
    let command = command();
    let known = |name: &str| {
        let mut arguments = command.get_arguments();
        let argument = arguments.find(|argument| names(argument).any(|known| known == name));
        argument.map(accepts)
    };
    let parsed = config_file::parse(&file, &known).map_err(refused)?;
    let flag = |(name, value): &(String, String)| {
        let flag = OsString::from(format!("--{name}={value}"));
        match matches_of(std::slice::from_ref(&flag)) {
            Ok(_) => Ok(flag),
            Err(error) => Err(refused(format!("{name}: {value:?}: {}", reason(&error)))),
        }
    };
    let flags = parsed.flags.iter().map(flag).collect::<Result<_, _>>()?;
    Ok((flags, parsed))
}

fn accepts(argument: &Arg) -> Accepts {
    let found = argument.get_value_parser().type_id();
    let integers = [
        TypeId::of::<u16>(),
        TypeId::of::<u32>(),
        TypeId::of::<u64>(),
        TypeId::of::<usize>(),
        TypeId::of::<i64>(),
    ];
    // Only booleans may be given without a value, so only they require an equals sign.
    if argument.is_require_equals_set() {
        Accepts::Bool
    } else if found == TypeId::of::<GoDuration>() {
        Accepts::Duration
    } else if integers.iter().any(|integer| found == *integer) {
        Accepts::Integer
    } else {
        Accepts::Other
    }
}

/// A message about an unknown key, with the most similar flag.
pub(super) fn unknown_key(key: &str) -> String {
    let flag = OsString::from(format!("--{key}=x"));
    let similar = matches_of(&[flag])
        .err()
        .and_then(|error| suggestion(&error));
    match similar.as_deref().and_then(|flag| flag.strip_prefix("--")) {
        Some(similar) => {
            format!("unknown key {key} in the configuration file; did you mean {similar}?")
        }
        None => format!("unknown key {key} in the configuration file"),
    }
}

/// The clap command. Adds environment variables to the help of the flags, next to the default.
pub fn command() -> Command {
    unneeded::add_to(Options::command().mut_args(|argument| {
        let Some(variable) = variable_of(&argument) else {
            return argument;
        };
        let help = argument
            .get_help()
            .map(ToString::to_string)
            .unwrap_or_default();
        let (what, default) = match help.find("[default") {
            Some(at) => (help[..at].trim_end(), &help[at..]),
            None => (help.as_str(), ""),
        };
        argument.help(
            format!("{what}\n[env: {variable}] {default}")
                .trim_end()
                .to_owned(),
        )
    }))
}

/// Returns `ETCD_DATA_DIR` for `--data-dir`, or `None` for `--help` and `--version`.
pub(super) fn variable_of(argument: &Arg) -> Option<String> {
    names(argument).next().map(variables::of_flag)
}

/// Returns the names of a flag, the current one first, and none for `--help` and `--version`.
pub(super) fn names(argument: &Arg) -> impl Iterator<Item = &str> {
    let name = argument
        .get_long()
        .filter(|flag| !matches!(*flag, "help" | "version"));
    let older = argument.get_all_aliases().unwrap_or_default();
    name.into_iter().chain(older)
}

/// Converts `-name x` to `--name x`, because Go accepts one dash. Ignores short flags and numbers.
pub(super) fn with_two_dashes(arguments: impl Iterator<Item = OsString>) -> Vec<OsString> {
    let rewrite = |argument: OsString| match argument.to_str().map(str::as_bytes) {
        Some([b'-', first, _, ..]) if first.is_ascii_alphabetic() => {
            let mut two_dashes = OsString::from("-");
            two_dashes.push(argument);
            two_dashes
        }
        _ => argument,
    };
    arguments.map(rewrite).collect()
}

/// Converts an error of clap to a single line.
pub(super) fn refusal(error: &clap::Error) -> UsageError {
    if error.kind() != ErrorKind::UnknownArgument {
        return UsageError::Flag(format!("{}; see quorate --help", first_paragraph(error)));
    }
    let unknown = context(error, ContextKind::InvalidArg).unwrap_or_default();
    if !unknown.starts_with('-') {
        return UsageError::Positional(unknown);
    }
    let advice = match suggestion(error) {
        Some(similar) => format!("did you mean {similar}?"),
        None => "see quorate --help".to_owned(),
    };
    UsageError::Flag(format!("unknown flag {unknown}; {advice}"))
}

/// Returns the flag that is most similar to an unknown one.
fn suggestion(error: &clap::Error) -> Option<String> {
    context(error, ContextKind::SuggestedArg)
}

fn context(error: &clap::Error, kind: ContextKind) -> Option<String> {
    match error.get(kind) {
        Some(ContextValue::String(text)) => Some(text.clone()),
        _ => None,
    }
}

/// Returns the reason why a value is invalid, without the name of the flag.
pub(super) fn reason(error: &clap::Error) -> String {
    let text = first_paragraph(error);
    match (
        std::error::Error::source(error),
        text.find("[possible values"),
    ) {
        (Some(source), _) => source.to_string(),
        (None, Some(at)) => text[at..].to_owned(),
        (None, None) => text,
    }
}

fn first_paragraph(error: &clap::Error) -> String {
    let text = error.to_string();
    let lines = text
        .lines()
        .take_while(|line| !line.is_empty())
        .map(str::trim);
    let joined = lines.collect::<Vec<_>>().join(" ");
    joined.strip_prefix("error: ").unwrap_or(&joined).to_owned()
}
