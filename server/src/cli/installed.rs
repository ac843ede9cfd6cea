//! Files that packages install beside the program: shell completions and the manual page.

use std::io;

use clap::{Arg, Command, CommandFactory as _};
use clap_complete::Shell;
use clap_mangen::{
    Man,
    roff::{Roff, roman},
};
use quorate_tls::cert::CertCommand;

use super::{
    AFTER_HELP, BackupCommand, GatewayCommand, MigrateCommand, Options, RestoreCommand,
    parse::command,
};
use crate::version;

/// Returns the completions for a shell, or `None` if it is not supported.
pub fn completions(shell: &str) -> Option<String> {
    let shell: Shell = shell.parse().ok()?;
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut with_subcommands(), "quorate", &mut script);
    Some(String::from_utf8_lossy(&script).into_owned())
}

/// The flags and the subcommands, of which `main` selects one before it parses flags.
fn with_subcommands() -> Command {
    let named = |name: &'static str| Command::new(name).disable_help_flag(true);
    let flags = Options::command();
    let flags: Vec<_> = flags
        .get_arguments()
        .filter(|flag| !flag.is_hide_set())
        .collect();
    let with_flags = |name| named(name).args(flags.iter().copied());
    let shells = Arg::new("shell").value_parser(["bash", "fish", "zsh"]);
    let subcommands = [
        CertCommand::command()
            .name("cert")
            .about("Create certificates for TLS"),
        GatewayCommand::command()
            .name("gateway")
            .about("Run a TCP proxy in front of a cluster"),
        BackupCommand::command()
            .name("backup")
            .about("List, verify and restore backups"),
        RestoreCommand::command()
            .name("restore")
            .about("Create a data directory from a snapshot"),
        MigrateCommand::command()
            .name("migrate")
            .about("Copy a running etcd"),
        named("config")
            .about("Show or check the flags")
            .subcommand(with_flags("show").about("Print the value and the origin of each flag"))
            .subcommand(with_flags("check").about("Report errors")),
        named("completions")
            .about("Print shell completions")
            .arg(shells),
        named("man").about("Print the manual page"),
    ];
    with_flags("quorate")
        .disable_help_subcommand(true)
        .subcommands(subcommands)
}

/// Returns the manual page, in the format of `man`.
pub fn manual() -> String {
    let mut page = Vec::new();
    write_manual(&mut page).expect("a buffer accepts all data");
    String::from_utf8_lossy(&page).into_owned()
}

fn write_manual(page: &mut dyn io::Write) -> io::Result<()> {
    let command = command().mut_args(|flag| {
        let values = flag.get_possible_values();
        let is_bool = values.iter().any(|value| value.matches("true", false));
        let takes_values = flag.get_action().takes_values();
        flag.hide_possible_values(is_bool && takes_values)
    });
    let name = command
        .clone()
        .about("replicated key-value store with etcd's API");
    let man = Man::new(command).source(format!("Quorate {}", version::QUORATE_VERSION));
    man.render_title(page)?;
    Man::new(name).render_name_section(page)?;
    man.render_synopsis_section(page)?;
    man.render_description_section(page)?;
    man.render_options_section(page)?;
    let mut notes = Roff::new();
    notes.control("SH", ["NOTES"]);
    for line in AFTER_HELP.lines() {
        // Only the lines of the example keep their length.
        match line.as_bytes().first() {
            None => notes.control("PP", []),
            Some(b' ') => notes
                .control("nf", [])
                .text([roman(line)])
                .control("fi", []),
            Some(_) => notes.text([roman(line)]),
        };
    }
    notes.to_writer(page)
}
