//! The subcommands, and the description of the whole program for help, completions and manual.

use std::{ffi::OsString, path::PathBuf};

use clap::{Arg, Args, Command, CommandFactory as _, FromArgMatches as _, Parser};
use clap_complete::Shell;
use quorate_config::cli;
use quorate_tls::cert::CertCommand;

use super::{
    BackupCommand, ConsoleCommand, DevCommand, DoctorCommand, ExportCommand, GatewayCommand,
    InspectCommand, KvCommand, MigrateCommand, QuotaCommand, RegisterCommand, RestoreCommand,
    ServicesCommand, etcdctl,
    help::{with_examples, with_short_connection},
};

/// A word with more typos than this does not resemble a subcommand.
const TYPOS_MAX: usize = 2;

/// Follows the flags in the help and in the manual page.
pub(super) const NOTES: &str = "\
Several URLs are separated by commas. Flags can start with one dash or two. Each flag can also be
set with the environment variable in [env: …]; setting both is an error. Flags of etcd that are not
listed are accepted if they are not needed.

Example: the first of three members on one machine. For b and c, change the name and the ports:
  quorate --name a \\
    --listen-client-urls http://127.0.0.1:2379 --advertise-client-urls http://127.0.0.1:2379 \\
    --listen-peer-urls http://127.0.0.1:2380 --initial-advertise-peer-urls http://127.0.0.1:2380 \\
    --initial-cluster a=http://127.0.0.1:2380,b=http://127.0.0.1:22380,c=http://127.0.0.1:32380
";

/// What the program does instead of running a member.
#[derive(Clone, Debug, Parser)]
#[command(
    name = "quorate",
    bin_name = "quorate",
    about = "A replicated key-value store with etcd's API. Without flags: a single member on localhost.",
    override_usage = "quorate [FLAGS]\n       quorate <COMMAND> [ARGUMENTS]",
    after_help = NOTES,
    max_term_width = 100
)]
pub enum Subcommand {
    /// List, verify and restore the backups of --backup-to
    #[command(
        subcommand,
        after_help = "For S3, set the usual AWS_… environment variables."
    )]
    Backup(BackupCommand),
    /// Create a private certificate authority (CA) and certificates signed by it
    Cert(CertCommand),
    /// Print completions for a shell
    Completions {
        /// The shell
        shell: Shell,
        /// Further arguments
        #[command(flatten)]
        ignored: Ignored,
    },
    /// Show or check the flags without starting a member
    #[command(subcommand)]
    Config(ConfigCommand),
    /// Serve the web console on this machine, for a cluster of Quorate or etcd
    Console(Box<ConsoleCommand>),
    /// Run a cluster for development in one process, optionally with faults
    Dev(DevCommand),
    /// Examine a running cluster, and say what is wrong
    Doctor(Box<DoctorCommand>),
    /// Write a snapshot with all writes from the data directories of stopped members
    Export(ExportCommand),
    /// Run a TCP proxy that distributes connections over the members of a cluster
    Gateway(GatewayCommand),
    /// A subcommand of etcd, which is refused with advice
    #[command(hide = true, disable_help_flag = true)]
    GrpcProxy(Ignored),
    /// Read a stopped member, a snapshot or a backup, without changing it
    Inspect(InspectCommand),
    /// Read, change, review and revert keys
    Kv(Box<KvCommand>),
    /// Print the manual page
    Man(Ignored),
    /// Replace a failed member, or compare stopped ones
    #[command(subcommand, after_help = "For other changes, use etcdctl member.")]
    Member(MemberCommand),
    /// Copy a running etcd to the data directory of a new member, with all revisions
    Migrate(Box<MigrateCommand>),
    /// Limit the size of prefixes
    Quota(Box<QuotaCommand>),
    /// Keep an instance of a service registered while its health checks pass
    Register(Box<RegisterCommand>),
    /// Create a data directory from a snapshot of Quorate or etcd, or from etcd's directory
    Restore(RestoreCommand),
    /// List the instances of services, and their health
    Services(Box<ServicesCommand>),
}

/// Arguments of `quorate config`.
#[derive(Clone, Debug, clap::Subcommand)]
pub enum ConfigCommand {
    /// Print the value and the origin of each flag
    Show(MemberFlags),
    /// Report errors in the flags
    Check(MemberFlags),
}

/// Arguments of `quorate member`.
#[derive(Clone, Debug, clap::Subcommand)]
pub enum MemberCommand {
    /// Run a new member in place of a failed one
    #[command(
        override_usage = "quorate member replace <MEMBER> [--exit-when-joined] [FLAGS]...",
        after_help = "The data directory must be empty. The new member calls the other members in its --initial-cluster, \
                      or those in --join, and a majority of them must run."
    )]
    Replace {
        /// Name or ID of the failed member
        #[arg(allow_hyphen_values = true, value_parser = clap::builder::NonEmptyStringValueParser::new())]
        member: String,
        /// Exit when the new member has its data, so that a service manager can start it
        #[arg(long)]
        exit_when_joined: bool,
        /// The new member
        #[command(flatten)]
        flags: MemberFlags,
    },
    /// Show which of several stopped members has the newest data
    Compare {
        /// Their data directories
        #[arg(value_name = "DIRECTORY", required = true, allow_hyphen_values = true)]
        directories: Vec<PathBuf>,
        /// Exit with 1 if no member has all the data, for example because their logs contradict each other
        #[arg(long)]
        strict: bool,
    },
}

impl MemberCommand {
    /// Both commands end with a list that may have hyphens, in which the parser does not look for their own flags.
    fn take_own_flags(&mut self) {
        match self {
            Self::Replace {
                exit_when_joined,
                flags,
                ..
            } => {
                *exit_when_joined |= flags
                    .flags
                    .extract_if(.., |it| it == "--exit-when-joined")
                    .count()
                    > 0;
            }
            Self::Compare {
                directories,
                strict,
            } => {
                *strict |= directories.extract_if(.., |it| it == "--strict").count() > 0;
            }
        }
    }
}

/// The flags of a member. They are parsed later, together with the environment and the
/// configuration file.
#[derive(Clone, Debug, Args)]
pub struct MemberFlags {
    /// Flags of the member; see quorate --help
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    pub flags: Vec<OsString>,
}

/// Arguments that are accepted and have no effect.
#[derive(Clone, Debug, Args)]
pub struct Ignored {
    #[arg(hide = true, trailing_var_arg = true, allow_hyphen_values = true)]
    arguments: Vec<OsString>,
}

impl Subcommand {
    /// Parses the arguments, starting with the name of the program. Returns `None` if the first one
    /// is not a subcommand: they are then the flags of a member.
    ///
    /// # Errors
    /// The arguments of the subcommand are invalid, or ask for its help.
    pub fn select(arguments: &[OsString]) -> Result<Option<Self>, clap::Error> {
        let arguments = etcdctl::with_subcommand_first(arguments);
        etcdctl::refuse_its_commands(&arguments)?;
        let first = arguments.get(1).and_then(|first| first.to_str());
        let is_known = |name| name == "help" || <Self as clap::Subcommand>::has_subcommand(name);
        if !first.is_some_and(is_known) {
            return Ok(None);
        }
        // The default of a member's flag would become the value of a global flag with the same name.
        let command = if first == Some("help") {
            program()
        } else {
            with_examples(Self::command())
        };
        let matches = with_short_connection(command).try_get_matches_from(&arguments)?;
        let mut selected = Self::from_arg_matches(&matches)?;
        if let Self::Member(command) = &mut selected {
            command.take_own_flags();
        }
        Ok(Some(selected))
    }
}

/// The subcommands and the flags of a member.
pub(super) fn program() -> Command {
    let flags = listed_flags().map(|flag| flag.next_line_help(true));
    with_examples(Subcommand::command()).args(flags)
}

/// Like [`program`], for pages that describe `--help` once, among the flags of a member.
pub(super) fn described() -> Command {
    let flags = cli::command();
    let help = flags.get_arguments().filter(|flag| flag.get_id() == "help");
    let help = help.map(|flag| flag.clone().next_line_help(true));
    program().disable_help_flag(true).args(help)
}

/// Returns the help of the whole program.
pub fn help() -> String {
    described().render_help().to_string()
}

/// Returns the part of the help that fits on one screen.
pub fn short_help() -> String {
    let template = "Usage: quorate [FLAGS]    Run a member; it takes etcd's flags, which --help lists\n       \
                    quorate COMMAND    Each command has its own --help\n\n{subcommands}";
    let mut commands = Subcommand::command()
        .disable_help_subcommand(true)
        .help_template(template);
    commands.render_help().to_string()
}

/// Returns the subcommand that a word resembles.
pub fn similar(word: &str) -> Option<String> {
    let program = Subcommand::command();
    let visible = program.get_subcommands().filter(|it| !it.is_hide_set());
    let of_kv = program
        .find_subcommand("kv")
        .into_iter()
        .flat_map(Command::get_subcommands);
    let all = visible
        .map(|it| ("", it))
        .chain(of_kv.map(|it| ("kv ", it)));
    let typos = |command: &Command| strsim::damerau_levenshtein(word, command.get_name());
    let (parent, best) = all.min_by_key(|(_, it)| typos(it))?;
    (typos(best) <= TYPOS_MAX.min(word.len() / 2)).then(|| format!("{parent}{}", best.get_name()))
}

/// The flags of a member that are shown to users, without `--help`.
pub(super) fn listed_flags() -> impl Iterator<Item = Arg> {
    let flags: Vec<_> = cli::command().get_arguments().cloned().collect();
    let is_listed = |flag: &Arg| !flag.is_hide_set() && flag.get_id() != "help";
    flags.into_iter().filter(is_listed)
}

#[cfg(test)]
mod tests {
    use clap::error::ErrorKind;

    use super::*;

    fn select(line: &str) -> Result<Option<Subcommand>, ErrorKind> {
        let arguments: Vec<_> = line.split(' ').map(OsString::from).collect();
        Subcommand::select(&arguments).map_err(|error| error.kind())
    }

    #[test]
    fn the_description_is_consistent() {
        program().debug_assert();
        described().debug_assert();
    }

    #[test]
    fn help_contains_headings_defaults_variables_and_an_example() {
        let help = help();
        for part in [
            "Member:\n",
            "Clustering:\n",
            "Limits:\n",
            "Logging:\n",
            "[env: ETCD_LISTEN_CLIENT_URLS] [default: http://localhost:2379]\n",
            "[env: ETCD_ELECTION_TIMEOUT] [default: 1000]\n",
            "[env: ETCD_SNAPSHOT_COUNT] [default: by the size of the log]\n",
            "Example",
        ] {
            assert!(help.contains(part), "{part:?} is not in\n{help}");
        }
        assert!(!help.contains("ETCD_HELP") && !help.contains("ETCD_VERSION"));
        assert!(
            help.lines().all(|line| line.chars().count() <= 100),
            "too wide:\n{help}"
        );
    }

    #[test]
    fn only_the_first_argument_selects_a_subcommand() {
        for line in [
            "quorate",
            "quorate --name backup",
            "quorate -name=a man",
            "quorate x",
        ] {
            assert!(matches!(select(line), Ok(None)), "{line}");
        }
    }

    #[test]
    fn passes_the_flags_of_a_member_on_unchanged() {
        let expected = ["-name", "show", "--join=a"];
        let Ok(Some(Subcommand::Member(MemberCommand::Replace {
            member,
            flags,
            exit_when_joined: true,
        }))) = select("quorate member replace b -name show --exit-when-joined --join=a")
        else {
            panic!("not a replacement");
        };
        assert_eq!(member, "b");
        assert_eq!(flags.flags, expected);
        let Ok(Some(Subcommand::Config(ConfigCommand::Check(flags)))) =
            select("quorate config check -name show --join=a")
        else {
            panic!("not a check");
        };
        assert_eq!(flags.flags, expected);
    }

    #[test]
    fn the_format_of_the_output_may_stand_anywhere() {
        for command in ["kv ls", "quota list", "quota del a", "doctor", "services"] {
            for flag in ["-w json", "-wjson", "--write-out=json", "--output json"] {
                let words: Vec<_> = command.split(' ').collect();
                for at in 0..=words.len() {
                    let line = [&["quorate"], &words[..at], &[flag], &words[at..]]
                        .concat()
                        .join(" ");
                    assert!(
                        format!("{:?}", select(&line)).contains("output: Json"),
                        "{line}"
                    );
                }
            }
        }
    }

    #[test]
    fn suggests_similar_subcommands() {
        for (word, expected) in [
            ("docter", Some("doctor")),
            ("get", Some("kv get")),
            ("true", None),
        ] {
            assert_eq!(similar(word).as_deref(), expected);
        }
    }

    #[test]
    fn refuses_incomplete_commands() {
        for wrong in [
            "member",
            "member replace",
            "member compare",
            "member add a",
            "config",
        ] {
            let kind = select(&format!("quorate {wrong}")).expect_err(wrong);
            assert_ne!(kind, ErrorKind::DisplayHelp, "{wrong}");
        }
    }
}
