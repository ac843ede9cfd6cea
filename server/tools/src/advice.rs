//! The commands that subcommands suggest. They always name their cluster, because a variable may have been set for one
//! command only. They leave out all other options that came from variables, and they contain no password or token.

use std::{
    env,
    path::{self, PathBuf},
    time::Duration,
};

use quorate_config::cli::GoDuration;

use crate::{
    cli::{ConnectionFlags, MigrateCommand},
    connection::endpoint_texts,
};

/// The beginnings of the commands that connect to a cluster.
const CONNECTING: [&str; 6] = [
    "etcdctl ",
    "quorate doctor",
    "quorate kv ",
    "quorate quota ",
    "quorate register ",
    "quorate services",
];

/// Without these flags, a command could reach another cluster.
const NAMING_THE_CLUSTER: [&str; 3] = ["endpoints", "discovery-srv", "discovery-srv-name"];

/// The end of a command that the present user may not run.
pub(crate) const AS_ROOT: &str = " --user=root";

/// Time limits up to the default of `--command-timeout` are left out.
const TIMEOUT_USUAL_MAX: Duration = Duration::from_secs(5);

/// The names and values of the flags that lead to a cluster.
#[derive(Clone, Default)]
pub(crate) struct Advice(Vec<(&'static str, String)>);

impl Advice {
    pub(crate) fn of(flags: &ConnectionFlags) -> Self {
        let mut advice = Self::default();
        match &flags.discovery_srv {
            Some(domain) => {
                advice.add("discovery-srv", Some(domain));
                advice.add("discovery-srv-name", flags.discovery_srv_name.as_ref());
                advice.add(
                    "insecure-discovery",
                    (!flags.insecure_discovery).then_some(false),
                );
            }
            None => advice.add("endpoints", Some(endpoint_texts(flags).join(","))),
        }
        advice.add(
            "insecure-transport",
            (!flags.insecure_transport).then_some(false),
        );
        advice.add(
            "insecure-skip-tls-verify",
            flags.insecure_skip_tls_verify.then_some(true),
        );
        for (name, limit) in [
            ("dial-timeout", flags.dial_timeout.0),
            ("command-timeout", flags.command_timeout.0),
        ] {
            advice.add(
                name,
                (limit > TIMEOUT_USUAL_MAX).then(|| format!("{}s", limit.as_secs_f64())),
            );
        }
        // This flag would hide the password in the variable.
        let user = flags.user.as_deref();
        let user = user.filter(|it| env::var("ETCDCTL_USER").as_deref() != Ok(it));
        let mut advice = advice.with_login([&flags.cacert, &flags.cert, &flags.key], user);
        advice.0.retain(|(name, value)| {
            NAMING_THE_CLUSTER.contains(name) || !is_in_environment(name, value)
        });
        advice
    }

    /// For the etcd that is copied.
    pub(crate) fn of_migration(command: &MigrateCommand) -> Self {
        let urls = command.from.clone().into_given().unwrap_or_default();
        let urls: Vec<_> = urls.iter().map(ToString::to_string).collect();
        let files = [&command.cacert, &command.cert, &command.key];
        Self(vec![("endpoints", urls.join(","))]).with_login(files, command.user.as_deref())
    }

    fn with_login(mut self, files: [&Option<PathBuf>; 3], user: Option<&str>) -> Self {
        for (name, file) in ["cacert", "cert", "key"].into_iter().zip(files) {
            self.add(
                name,
                file.as_ref()
                    .and_then(|it| Some(path::absolute(it).ok()?.display().to_string())),
            );
        }
        self.add("user", user.and_then(|it| it.split(':').next()));
        self
    }

    fn add(&mut self, name: &'static str, value: Option<impl ToString>) {
        self.0.extend(value.map(|it| (name, it.to_string())));
    }

    /// Adds the connection to a command. `etcdctl` gets variables, since it refuses a flag whose variable is set.
    pub(crate) fn command(&self, line: &str) -> String {
        let add = |line, (name, value): &(&str, String)| format!("{line} --{name}={}", word(value));
        match line.starts_with("etcdctl ") {
            true => self.variables() + line,
            false => self
                .0
                .iter()
                .filter(|(name, _)| *name != "user" || !line.ends_with(AS_ROOT))
                .fold(line.to_owned(), add),
        }
    }

    /// The assignments that precede a command, each with a space.
    pub(crate) fn variables(&self) -> String {
        self.0
            .iter()
            .map(|(name, value)| format!("{}={} ", variable(name), word(value)))
            .collect()
    }

    /// Adds the connection to the commands that a text has between backticks.
    pub(crate) fn complete(&self, text: impl ToString) -> String {
        let complete = |part: &str| match part.strip_suffix('`') {
            Some(line) if CONNECTING.iter().any(|it| line.starts_with(it)) => {
                self.command(line) + "`"
            }
            _ => part.to_owned(),
        };
        text.to_string()
            .split_inclusive('`')
            .map(complete)
            .collect()
    }
}

/// Returns `ETCDCTL_DIAL_TIMEOUT` for `dial-timeout`.
fn variable(flag: &str) -> String {
    format!("ETCDCTL_{}", flag.to_uppercase().replace('-', "_"))
}

/// Whether the variable of a flag has this value, in any spelling.
fn is_in_environment(flag: &str, value: &str) -> bool {
    let Ok(set) = env::var(variable(flag)) else {
        return false;
    };
    let time = set.parse::<GoDuration>();
    set == value
        || path::absolute(&set).is_ok_and(|it| it.as_os_str() == value)
        || time.is_ok() && time == value.parse()
}

/// Returns a text as one word of a shell.
pub(crate) fn word(text: impl ToString) -> String {
    let text = text.to_string();
    match !text.is_empty()
        && text
            .chars()
            .all(|it| it.is_alphanumeric() || "/._-:@,".contains(it))
    {
        true => text,
        false => format!("'{}'", text.replace('\'', r"'\''")),
    }
}

/// Returns a key as an argument.
pub(crate) fn quoted(key: &[u8]) -> String {
    let text = match key {
        [b'-', rest @ ..] => format!("\\x2d{}", quorate_core::escape(rest)),
        _ => quorate_core::escape(key).into_owned(),
    };
    word(text.replace('\'', "\\x27").replace('`', "\\x60"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_commands_that_connect_get_the_connection_and_none_gets_the_password() {
        let advice = Advice(vec![("endpoints", "[::1]:1".into())]);
        let advice = advice.with_login([&Some("/it's".into()), &None, &None], Some("al:hunter2"));
        assert_eq!(
            advice.complete("a` b: `quorate doctor`, `quorate export` or `etcdctl alarm list`"),
            "a` b: `quorate doctor --endpoints='[::1]:1' --cacert='/it'\\''s' --user=al`, `quorate export` or \
             `ETCDCTL_ENDPOINTS='[::1]:1' ETCDCTL_CACERT='/it'\\''s' ETCDCTL_USER=al etcdctl alarm list`"
        );
        assert_eq!(quoted(b"-`a' $b"), r"'\x2d\x60a\x27 $b'");
    }
}
