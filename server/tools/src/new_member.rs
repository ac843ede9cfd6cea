//! A member whose data directory a subcommand creates: its configuration, and the steps that remain for the operator.

use std::{
    fs, iter,
    os::unix::fs::MetadataExt as _,
    path::{self, Path, PathBuf},
};

use quorate_config::{
    Config,
    cli::{self, Invocation, Options, Sources, UrlList},
};
use rustix::process::geteuid;

use crate::{Result, advice::word, at, cli::NewMemberFlags, say, stopped::StoppedDirectory};

/// The user of the packaged service.
const SERVICE_USER: &str = "quorate";

/// Returns the configuration from the flags and the file. Variables do not count, as with `etcdutl`.
pub(crate) fn config(member: &NewMemberFlags) -> Result<Config> {
    let mut options = options(member.to_flags())?;
    if options.generation.is_some() {
        return Err("the configuration file has a generation, and such members restore themselves; raise the generation \
                    instead, as docs/start/helm.md#restore describes"
            .into());
    }
    // Each member would otherwise be restored as a cluster of its own.
    let has_list = options
        .initial_cluster
        .as_ref()
        .is_some_and(|it| !it.is_empty());
    let joins = options.join.take().is_some();
    let config = Config::new(options)?;
    if !has_list && (joins || config.initial.discovery().is_some()) {
        return Err("the configuration file does not list the members of the new cluster; add --initial-cluster NAME=URL,… \
                    with all of them"
            .into());
    }
    Ok(config)
}

fn options(flags: Vec<String>) -> Result<Options> {
    let sources = Sources {
        read_file: &crate::read_config_file,
        ..Sources::NONE
    };
    match cli::parse(iter::once("quorate".to_owned()).chain(flags), &sources)? {
        Invocation::Run { options, .. } => Ok(*options),
        Invocation::Help | Invocation::Print(_) => {
            Err("the configuration file must not ask for the help or the version".into())
        }
    }
}

/// Prints how to start a restored member.
pub(crate) fn say_start(member: &NewMemberFlags, config: &Config) {
    say_owner(&config.data_dir);
    let (name, directory) = (word(&config.name), word(config.data_dir.display()));
    let Some(file) = &member.config_file else {
        return say(format!(
            "Start the member with its usual URLs: quorate --name {name} --data-dir {directory} …"
        ));
    };
    // A service has another working directory, so a relative path would give it an empty data directory.
    let settings = |it: &Options, directory: &Path| {
        let urls = it
            .initial_advertise_peer_urls
            .clone()
            .and_then(UrlList::into_given)
            .unwrap_or_default();
        let urls: Vec<String> = urls.iter().map(ToString::to_string).collect();
        [
            format!("name: {:?}", it.name),
            format!("data-dir: {directory:?}"),
            format!("initial-advertise-peer-urls: {:?}", urls.join(",")),
        ]
    };
    if let (Ok(used), Ok(of_file)) = (
        options(member.to_flags()),
        options(vec![format!("--config-file={file}")]),
    ) {
        let (needed, found) = (
            settings(&used, &absolute(&config.data_dir)),
            settings(&of_file, &of_file.data_dir()),
        );
        for line in needed.iter().filter(|it| !found.contains(it)) {
            say(format!("Before the start, set this in {file}: {line}"));
        }
    }
    say(format!(
        "Start the member with `systemctl start quorate`, or with `quorate --config-file {}`.",
        word(file)
    ));
}

/// Checks that a replacement which exits afterwards would not just start with the data of the failed member.
///
/// # Errors
/// The data directory has the identity of a member.
pub fn check_has_no_member(directory: &Path) -> Result {
    match StoppedDirectory(directory).has_identity() {
        true => Err(at(directory)("has the files of a member, so nothing was replaced; move this directory away, and run the command again").into()),
        false => Ok(()),
    }
}

/// Prints how to start a member that has replaced another one, and has exited.
pub fn say_joined(config: &Config) {
    say(format!(
        "Member {} is in its cluster, and has its data in {}. It is stopped now, so the cluster tolerates one failure less.",
        config.name,
        absolute(&config.data_dir).display()
    ));
    say_owner(&config.data_dir);
    if config.data_dir.is_relative() {
        say(
            "A service has another working directory, so give it the absolute path as its data-dir.",
        );
    }
    say("Start the member with its usual flags. With the package, run: systemctl start quorate");
}

fn absolute(path: &Path) -> PathBuf {
    path::absolute(path).unwrap_or_else(|_| path.to_owned())
}

/// Prints the `chown` that a service needs if root has created its directory.
pub fn say_owner(directory: &Path) {
    if geteuid().is_root() && directory.exists() {
        let directory = absolute(directory);
        let user = owner_nearby(&directory).unwrap_or_else(|| SERVICE_USER.to_owned());
        say(format!(
            "The files belong to root. If the member runs as another user, first run: chown -R {}: {}",
            word(user),
            word(directory.display())
        ));
    }
}

/// The name of the user other than root who owns the directory or its parent.
fn owner_nearby(directory: &Path) -> Option<String> {
    let owners = directory.ancestors().take(2).flat_map(fs::metadata);
    let id = owners.map(|it| it.uid()).find(|it| *it != 0)?.to_string();
    let users = fs::read_to_string("/etc/passwd").ok()?;
    let user = users.lines().find(|it| it.split(':').nth(2) == Some(&id))?;
    user.split(':').next().map(str::to_owned)
}
