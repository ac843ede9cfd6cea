//! The reference of all flags, `docs/reference/flags.md`.

use std::fmt::Write as _;

use clap::Arg;

use super::{
    overrides::default_of,
    parse::{command, variable_of},
    unneeded,
    yaml::{BRACKETS_MAX, DEPTH_MAX, FILE_BYTES_MAX},
};

const INTRODUCTION: &str = "\
# Flags

Quorate accepts the flags of etcd 3.5, 3.6 and 3.7, but [some have no effect](#accepted-without-effect), and [a few are
refused](#refused). A flag can be set on the command line, as an environment variable (`ETCD_NAME`
for `--name`), or as a key in the file of `--config-file`. With a file, variables are ignored; the command line takes precedence
over the file. `quorate config show` prints the value and the origin of each flag, and `quorate config check` reports errors.

A value that cannot be read fails the start, except in three variables that scripts for etcd often set for their own use. An
unreadable `ETCD_MEMORY_LIMIT` or `ETCD_BACKUP_INTERVAL` gives a warning, and the default applies. An unreadable
`ETCD_BACKUP_RETENTION` gives a warning, and no backup is removed.

`quorate --help` has the same descriptions. This page is generated from the source code.

## Sizes, durations and times

All flags and subcommands take the same forms:

| Kind | Examples | A number without a unit |
|---|---|---|
| Size | `500MB`, `2GiB` | is in bytes |
| Duration | `100ms`, `1.5h`, `1h30m`, `7d` | is refused, unless the flag's description names a unit |
| Time | `14:05` for today, `2026-01-31T14:05` in the local zone, `2026-01-31T13:05:00Z`, or an age such as `10m` | is a revision in `quorate kv` |

etcd knows neither sizes with units nor days, so avoid them in a configuration that you may want to use with etcd again. `--generation` takes only
a time with a date and a zone, because each member reads it again at each start. In `ETCD_MEMORY_LIMIT`, a unit of one letter, as in `192m`,
counts as unreadable, because scripts write the limits of containers in that way.

## The configuration file

The file is YAML or JSON, in UTF-8 or, with a byte order mark, UTF-16. As in etcd, keys may have any letter case, merge
keys (`<<`) are applied, the last value of a repeated key counts, and numbers and booleans may be spelled as in YAML 1.1.
An unknown key gets a warning, unless it begins with `x-` or `.`. A flag on the command line that differs from
the file also gets a warning, because etcd would ignore it. Unlike etcd, Quorate does not start in these cases:

| Case | Reason |
|---|---|
| An unknown key looks like a misspelled security setting, such as `client_cert_auth` | A typing error could turn off authentication |
| A second document that is not empty | etcd ignores it |
| A key is followed by a `<<` with another value for it | YAML and etcd take different values |
| Two keys differ only in their letter case, and have different values | It is unclear which one is meant |
| A key has different values inside and outside of its section | etcd ignores the one outside |
| A name in the list `allowed-cn` contains a comma | It would count as two names |
| A value with an unknown tag, such as `!secret` | etcd ignores the tag |
| The data directory of the file has data, and that of the command line has none | The member would start empty |
| A value that is not one of those listed below, such as `metrics: full` | etcd ignores it |
";

/// Returns the page as Markdown.
pub fn reference() -> String {
    let mut page = format!(
        "{INTRODUCTION}| More than {} KiB (twice that after aliases), {BRACKETS_MAX} opening brackets, or {DEPTH_MAX} levels of \
         nesting | Parsing could take minutes |\n",
        FILE_BYTES_MAX >> 10
    );
    let command = command();
    let mut heading = "";
    for argument in command.get_arguments() {
        let Some(group) = argument
            .get_help_heading()
            .filter(|_| !argument.is_hide_set())
        else {
            continue;
        };
        if variable_of(argument).is_none() {
            continue;
        }
        if group != heading {
            heading = group;
            let _ = write!(
                page,
                "\n## {group}\n\n| Flag | Description | Default |\n|---|---|---|\n"
            );
        }
        page.push_str(&row(argument));
    }
    page + &unneeded::reference()
}

fn row(argument: &Arg) -> String {
    let help = argument
        .get_help()
        .map(ToString::to_string)
        .unwrap_or_default();
    let (help, rest) = help.split_once("\n[env: ").unwrap_or((&help, ""));
    let value = default_of(argument);
    let described = rest
        .split_once("[default: ")
        .and_then(|(_, text)| text.strip_suffix(']'));
    let default = match described {
        Some(text) => text.replace('<', "&lt;"),
        None if value.is_empty() => String::new(),
        None => format!("`{value}`"),
    };
    let help = help
        .replace('\n', " ")
        .replace('|', "\\|")
        .replace('*', "\\*");
    let flag = argument.get_long().unwrap_or_default();
    format!("| `{flag}` | {help} | {default} |\n")
}
