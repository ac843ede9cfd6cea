//! Files that packages install beside the program: shell completions and the manual page.

use std::io;

use clap::Command;
use clap_complete::Shell;
use clap_mangen::{
    Man,
    roff::{Roff, roman},
};
use quorate_config::version;

use super::subcommand::{NOTES, described, listed_flags, program};

/// Returns the completions for a shell.
pub fn completions(shell: Shell) -> String {
    let with_flags = |command: Command| command.args(listed_flags());
    let mut program = program()
        .mut_subcommand("config", |config| config.mut_subcommands(with_flags))
        .mut_subcommand("member", |member| {
            member.mut_subcommand("replace", with_flags)
        });
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut program, "quorate", &mut script);
    String::from_utf8_lossy(&script).into_owned()
}

/// Returns the manual page, in the format of `man`.
pub fn manual() -> String {
    let mut page = Vec::new();
    write_manual(&mut page).expect("a buffer accepts all data");
    String::from_utf8_lossy(&page).into_owned()
}

fn write_manual(page: &mut dyn io::Write) -> io::Result<()> {
    let program = described()
        .subcommand_required(false)
        .disable_help_subcommand(true);
    let mut program = program.mut_args(|flag| {
        let values = flag.get_possible_values();
        let is_bool = values.iter().any(|value| value.matches("true", false));
        let takes_values = flag.get_action().takes_values();
        flag.hide_possible_values(is_bool && takes_values)
    });
    program.build();
    let name = program
        .clone()
        .about("replicated key-value store with etcd's API");
    let man = Man::new(program.clone()).source(format!("Quorate {}", version::QUORATE_VERSION));
    man.render_title(page)?;
    Man::new(name).render_name_section(page)?;
    man.render_synopsis_section(page)?;
    man.render_description_section(page)?;
    man.render_options_section(page)?;
    let mut rest = Roff::new();
    rest.control("SH", ["COMMANDS"]);
    describe_subcommands(&mut program, &mut rest);
    rest.control("SH", ["NOTES"]);
    for line in NOTES.lines() {
        // Only the lines of the example keep their length.
        match line.as_bytes().first() {
            None => rest.control("PP", []),
            Some(b' ') => rest.control("nf", []).text([roman(line)]).control("fi", []),
            Some(_) => rest.text([roman(line)]),
        };
    }
    rest.to_writer(page)
}

/// Adds the help of each subcommand that can be run. Those of `clap_mangen` would refer to pages of
/// their own.
fn describe_subcommands(parent: &mut Command, page: &mut Roff) {
    for command in parent.get_subcommands_mut().filter(|it| !it.is_hide_set()) {
        if command.has_subcommands() {
            describe_subcommands(command, page);
            continue;
        }
        page.control("SS", command.get_bin_name()).control("nf", []);
        for line in command.render_help().to_string().lines() {
            page.text([roman(line)]);
        }
        page.control("fi", []);
    }
}
