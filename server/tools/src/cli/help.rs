//! What the help of a subcommand has besides its flags.

use clap::{Arg, Command, builder::PossibleValue};

/// Command lines without the name of the program. Each one appears in the help of the subcommand that it runs.
const EXAMPLES: &[&str] = &[
    "backup list /mnt/backups",
    "backup verify s3://bucket/main",
    "backup restore /mnt/backups --config-file /etc/quorate/quorate.yml",
    "backup restore /mnt/backups --config-file /etc/quorate/quorate.yml --time 2h",
    "cert init --dir certs",
    "cert member a=10.0.0.1,a.example.com b=10.0.0.2 c=10.0.0.3",
    "cert client root",
    "completions bash",
    "config show --config-file /etc/quorate/quorate.yml",
    "config check --config-file /etc/quorate/quorate.yml",
    "console --endpoints 10.0.0.1:2379 --cacert certs/ca.crt --user root",
    "dev --members 3 --port 2379",
    "doctor --endpoints 10.0.0.1:2379,10.0.0.2:2379,10.0.0.3:2379",
    "doctor --before-takeover --config-file /etc/etcd/etcd.yml",
    "export copy-of-a copy-of-b --output saved.db",
    "gateway start --endpoints 10.0.0.1:2379,10.0.0.2:2379",
    "inspect /var/lib/quorate/default",
    "inspect saved.db summary",
    "inspect saved.db sizes /registry/",
    "inspect /mnt/backups keys /config/",
    "inspect saved.db key /config/db --revision 57",
    "inspect saved.db diff 57 60 --values",
    "inspect /var/lib/quorate/default log --limit 10",
    "inspect /var/lib/quorate/default verify",
    "kv get /config/db",
    "kv get /config/db --from /mnt/backups --at 14:05",
    "kv put /config/db db-1.example.com",
    "kv del /config/old/ --dry-run",
    "kv ls /config/",
    "kv ls /config/ --from /mnt/backups --at 2d",
    "kv watch /config/",
    "kv edit /config/db",
    "kv log /config/ --since 1h --patch",
    "kv diff /config/ --since 14:05",
    "kv export /config/ config.yaml",
    "kv export /config/ config.yaml --from /mnt/backups --at 12h",
    "kv import /config/ config.yaml --dry-run",
    "kv cp /config/ /staging/config/",
    "kv mv /config/old/ /config/new/",
    "kv revert /config/ --to 10m",
    "kv find db-1 /config/",
    "man",
    "member replace c --config-file /etc/quorate/quorate.yml --exit-when-joined",
    "member compare copy-of-a copy-of-b",
    "migrate --from http://10.0.0.1:2379 --data-dir a.quorate",
    "quota set /app/ 500MB",
    "quota list",
    "quota del /app/",
    "register web --address 10.0.0.7:8080 --check /health -- ./server",
    "restore saved.db --config-file /etc/quorate/quorate.yml",
    "services web",
];

/// The flags of the connection that a help describes. It only names the others.
const USUAL_CONNECTION_FLAGS: [&str; 5] = ["endpoints", "cacert", "cert", "key", "user"];

/// Adds its examples to the help of each subcommand. A group of subcommands shows the first example of each.
pub(super) fn with_examples(program: Command) -> Command {
    let lines: Vec<(&str, Vec<&str>)> = EXAMPLES
        .iter()
        .map(|it| (*it, it.split(' ').collect()))
        .collect();
    with_examples_below(program, &lines)
}

/// Each line comes with those of its words that follow the name of `parent`.
fn with_examples_below(parent: Command, lines: &[(&str, Vec<&str>)]) -> Command {
    let names: Vec<String> = parent
        .get_subcommands()
        .map(|it| it.get_name().to_owned())
        .collect();
    parent.mut_subcommands(|command| {
        let own = lines.iter().filter_map(|(line, words)| {
            let at = words
                .iter()
                .position(|word| names.iter().any(|it| it == word))?;
            (words[at] == command.get_name()).then(|| (*line, words[at + 1..].to_vec()))
        });
        let own: Vec<_> = own.collect();
        let mut shown = own.clone();
        if command.has_subcommands() {
            shown.dedup_by(|one, other| one.1.first() == other.1.first());
        }
        let title = if shown.len() == 1 {
            "Example:"
        } else {
            "Examples:"
        };
        let text = shown.iter().fold(title.to_owned(), |text, it| {
            format!("{text}\n  quorate {}", it.0)
        });
        with_examples_below(with_paragraph(command, &text), &own)
    })
}

/// Replaces the descriptions of the rare flags of the connection by a list of their names.
pub(super) fn with_short_connection(command: Command) -> Command {
    command.mut_subcommands(|it| shorten(it, None))
}

/// `inherited` is the list of a parent whose flags are global.
fn shorten(command: Command, inherited: Option<&str>) -> Command {
    let is_rare = |flag: &Arg| {
        flag.get_help_heading() == Some("Connection")
            && !USUAL_CONNECTION_FLAGS.contains(&flag.get_id().as_str())
    };
    let rare = command.get_arguments().filter(|it| is_rare(it));
    let rare = rare.filter_map(|it| Some(format!("--{}", it.get_long()?)));
    let own = rare.reduce(|all, next| format!("{all}, {next}"));
    let names = own.as_deref().or(inherited);
    let command = command
        .mut_args(|flag| match is_rare(&flag) {
            true => flag.hide(true),
            false => with_values_in_line(flag),
        })
        .mut_subcommands(|it| shorten(it, names));
    match names {
        Some(names) => with_paragraph(
            command,
            &format!("These flags of etcdctl work, too: {names}. `man quorate` describes them."),
        ),
        None => command,
    }
}

/// With a description of each value, `--help` would take several lines for every flag.
fn with_values_in_line(flag: Arg) -> Arg {
    let values = flag.get_possible_values();
    if values.iter().all(|it| it.get_help().is_none()) {
        return flag;
    }
    let names: Vec<&str> = values.iter().map(PossibleValue::get_name).collect();
    let help = format!(
        "{} [values: {}]",
        flag.get_help().cloned().unwrap_or_default(),
        names.join(", ")
    );
    flag.hide_possible_values(true).help(help)
}

fn with_paragraph(command: Command, paragraph: &str) -> Command {
    let before = command.get_after_help().map(|it| format!("{it}\n\n"));
    command.after_help(before.unwrap_or_default() + paragraph)
}

#[cfg(test)]
mod tests {
    use std::ffi::OsString;

    use super::*;
    use crate::cli::{Subcommand, subcommand::program};

    fn select(line: &str) -> Result<Option<Subcommand>, String> {
        let words = ["quorate"].into_iter().chain(line.split(' '));
        Subcommand::select(&words.map(OsString::from).collect::<Vec<_>>())
            .map_err(|it| it.to_string())
    }

    #[test]
    fn each_subcommand_has_an_example_that_it_accepts() {
        for line in EXAMPLES {
            assert!(
                matches!(select(line), Ok(Some(_))),
                "{line}: {:?}",
                select(line)
            );
        }
        let program = program();
        let mut open: Vec<&Command> = program.get_subcommands().collect();
        while let Some(command) = open.pop() {
            let text = command
                .get_after_help()
                .map(ToString::to_string)
                .unwrap_or_default();
            assert!(
                command.is_hide_set() || text.contains("\n  quorate "),
                "{}",
                command.get_name()
            );
            open.extend(command.get_subcommands());
        }
    }

    #[test]
    fn the_own_flags_come_first_and_the_connection_is_short() {
        for (command, own) in [
            ("kv put", "[VALUE]  "),
            ("kv del", "--dry-run"),
            ("doctor", "--strict"),
            ("register", "--ttl"),
        ] {
            let help = select(&format!("{command} --help")).unwrap_err();
            let (before, connection) = help.split_once("Connection:").expect(&help);
            assert!(before.contains(own.trim()), "{help}");
            let flags = connection
                .lines()
                .filter(|it| it.trim_start().starts_with("--") && it.starts_with(' '));
            assert_eq!(flags.count(), USUAL_CONNECTION_FLAGS.len(), "{help}");
            assert!(connection.contains("--dial-timeout"), "{help}");
        }
    }
}
