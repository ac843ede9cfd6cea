//! Meets the habits of people who know `etcdctl`.

use std::ffi::OsString;

use clap::{Arg, CommandFactory as _, error::ErrorKind};

use super::Subcommand;

/// The first words of commands of `etcdctl` and `etcdutl`, and the subcommand that does this job, if there is one.
#[rustfmt::skip]
const COMMANDS: [(&str, Option<&str>); 27] = [
    ("get", Some("`quorate kv get KEY` prints a value, and `quorate kv ls PREFIX` lists keys")),
    ("put", Some("`quorate kv put KEY VALUE` sets a key")),
    ("del", Some("`quorate kv del KEY` deletes a key")),
    ("watch", Some("`quorate kv watch PREFIX` prints changes")),
    ("member list", Some("`quorate doctor` lists the members")),
    ("member add", Some("a new member adds itself with `quorate --join PEER_URL`")),
    ("member remove", Some("`quorate member replace MEMBER` exchanges a failed member for a new one")),
    ("member promote", None),
    ("member update", None),
    ("endpoint", Some("`quorate doctor` examines all members")),
    ("check", Some("`quorate doctor` examines all members")),
    ("alarm", Some("`quorate doctor` names the alarms and their causes")),
    ("snapshot save", Some("a member with --backup-to writes backups regularly")),
    ("snapshot restore", Some("`quorate restore FILE` restores a snapshot")),
    ("snapshot status", Some("`quorate inspect FILE` describes a snapshot")),
    ("snapshot", Some("`quorate restore FILE` restores a snapshot")),
    ("compaction", Some("a member with --auto-compaction-retention compacts regularly")),
    ("defrag", None),
    ("lease", None),
    ("lock", None),
    ("elect", None),
    ("txn", None),
    ("auth", None),
    ("user", None),
    ("role", None),
    ("move-leader", None),
    ("make-mirror", None),
];

/// As with `etcdctl`, the flags of the connection and of the output may precede the subcommand. This moves them behind it.
pub(super) fn with_subcommand_first(arguments: &[OsString]) -> Vec<OsString> {
    let program = Subcommand::command();
    let kv = program.find_subcommand("kv");
    let flags: Vec<&Arg> = kv.iter().flat_map(|it| it.get_arguments()).collect();
    let word = |at: usize| arguments.get(at).and_then(|it| it.to_str());
    let mut start = 1;
    while let Some(words) =
        word(start).and_then(|it| flags.iter().find_map(|flag| words_of(flag, it)))
    {
        start += words;
    }
    let mut arguments = arguments.to_vec();
    let end = match word(start) {
        Some("member" | "snapshot") if word(start + 1).is_some() => start + 2,
        Some(name) if !name.starts_with('-') => start + 1,
        _ => return arguments,
    };
    arguments[1..end].rotate_right(end - start);
    arguments
}

/// If a word is this flag, returns the number of words that it has with its value.
fn words_of(flag: &Arg, word: &str) -> Option<usize> {
    let needs_value = flag.get_action().takes_values() && !flag.is_require_equals_set();
    let mut names = flag
        .get_long()
        .into_iter()
        .chain(flag.get_all_aliases().unwrap_or_default());
    let rest = match word.strip_prefix("--") {
        Some(long) => names.find_map(|name| {
            long.strip_prefix(name)
                .filter(|it| it.is_empty() || it.starts_with('='))
        })?,
        // A member takes flags such as -data-dir and -wal-dir, so only known values may follow the letter.
        None => {
            let rest = word.strip_prefix('-')?.strip_prefix(flag.get_short()?)?;
            Some(rest).filter(|it| matches!(*it, "" | "json" | "text") || it.starts_with('='))?
        }
    };
    Some(if rest.is_empty() && needs_value { 2 } else { 1 })
}

/// Fails with a pointer if the arguments are a command of `etcdctl`.
pub(super) fn refuse_its_commands(arguments: &[OsString]) -> Result<(), clap::Error> {
    let is_given = |words: &str| {
        (words.split(' ').zip(1..)).all(|(word, at)| arguments.get(at).is_some_and(|it| it == word))
    };
    let Some((words, own)) = COMMANDS.iter().find(|it| is_given(it.0)) else {
        return Ok(());
    };
    let tool = match *words {
        "snapshot restore" | "snapshot status" => "etcdutl",
        _ => "etcdctl",
    };
    let own = own.map_or(String::new(), |it| format!(" With this program, {it}."));
    let text = format!(
        "`{words}` is a command of {tool}. Run `{tool} {words}`, which works with Quorate.{own}\n"
    );
    Err(clap::Error::raw(ErrorKind::InvalidSubcommand, text))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn select(line: &str) -> String {
        let arguments: Vec<_> = line.split(' ').map(OsString::from).collect();
        Subcommand::select(&arguments)
            .map_or_else(|error| error.to_string(), |it| format!("{it:?}"))
    }

    #[test]
    fn the_connection_may_precede_the_subcommand() {
        for command in ["kv ls", "quota list", "doctor", "services", "console"] {
            for flags in [
                "--endpoints a:1",
                "--insecure-transport=false --endpoints=a:1 --user b",
                "--insecure-discovery --endpoints a:1",
            ] {
                let selected = select(&format!("quorate {flags} {command}"));
                assert!(selected.contains(r#"endpoints: ["a:1"]"#), "{selected}");
            }
        }
    }

    #[test]
    fn the_flags_of_a_member_select_no_subcommand() {
        for flags in [
            "--discovery-srv kv",
            "--discovery-srv a --name kv",
            "-data-dir kv",
            "-wal-dir kv",
            "--endpoints",
        ] {
            assert_eq!(select(&format!("quorate {flags}")), "None", "{flags}");
        }
    }

    #[test]
    fn the_commands_of_etcdctl_get_a_pointer() {
        for (line, pointer) in [
            ("member list", "`quorate doctor` lists"),
            (
                "--endpoints a:1 member list -w table",
                "Run `etcdctl member list`",
            ),
            ("snapshot save a.db", "Run `etcdctl snapshot save`"),
            ("snapshot restore a.db", "`quorate restore FILE`"),
            ("--user root put a b", "`quorate kv put KEY VALUE`"),
            ("lease grant 5", "Run `etcdctl lease`"),
        ] {
            let said = select(&format!("quorate {line}"));
            assert!(said.contains(pointer), "{said}");
        }
    }
}
