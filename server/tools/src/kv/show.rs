//! Differences, times and authors, as text and as JSON.

use std::{
    env,
    io::{self, IsTerminal as _, Write as _},
    time::Duration,
};

use chrono::{DateTime, SecondsFormat};
use quorate_api::browse::is_secret;
use quorate_doctor::units::{bytes, counted};
use quorate_proto::{
    insight::{Entry, Stamp, Version},
    mvccpb::KeyValue,
};
use serde_json::{Value, json};
use similar::{ChangeTag, TextDiff};

use super::{
    change::{Change, Content},
    files::value_json,
};
use crate::{
    Result,
    cli::{KvCommand, Output},
    moment::local,
    text::{escape, table},
};

pub(super) const SECRET: &str = "(a Secret of Kubernetes)";
const UNKNOWN: &str = "unknown";

/// Unchanged lines around a change.
const CONTEXT_LINES: usize = 3;

/// After this time, a difference is accepted that is not the shortest one.
const DIFF_TIMEOUT: Duration = Duration::from_secs(1);

/// Codes of a terminal.
const BOLD: u8 = 1;
const RED: u8 = 31;
const GREEN: u8 = 32;
const YELLOW: u8 = 33;
const CYAN: u8 = 36;

/// Nobody reads the output any more, as after `| head`.
#[derive(Debug, thiserror::Error)]
#[error("standard output is closed")]
pub(super) struct Unread;

/// Prints a result. A command that changes keys must not end at an error, and uses [`crate::say`].
pub(super) fn print(output: impl AsRef<[u8]>) -> Result {
    let mut out = io::stdout();
    match out.write_all(output.as_ref()).and_then(|()| out.flush()) {
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Err(Unread.into()),
        written => {
            Ok(written.map_err(|error| format!("cannot write to standard output: {error}"))?)
        }
    }
}

/// Whether changes were made, or are only shown in a preview.
#[derive(Clone, Copy)]
pub(super) enum Tense {
    Made,
    Planned,
}

impl Tense {
    /// Returns the words for an action such as "deleted".
    fn of(self, action: &'static str) -> &'static str {
        match (self, action) {
            (Self::Made, _) => action,
            (Self::Planned, "created") => "would create",
            (Self::Planned, "deleted") => "would delete",
            (Self::Planned, _) => "would change",
        }
    }
}

/// How the user wants to see results.
pub(super) struct Screen {
    output: Output,
    shows_secrets: bool,
    /// Whether commands that change keys or files show the values. Without a terminal, the output is often a log.
    pub(super) shows_values: bool,
    has_colours: bool,
}

impl Screen {
    pub(super) fn new(command: &KvCommand) -> Self {
        let wants_colours = env::var_os("NO_COLOR").is_none_or(|it| it.is_empty());
        let is_on_terminal = io::stdout().is_terminal() && io::stderr().is_terminal();
        Self {
            output: command.output,
            shows_secrets: command.show_secrets,
            shows_values: command.show_values || command.show_secrets || is_on_terminal,
            has_colours: wants_colours && io::stdout().is_terminal(),
        }
    }

    pub(super) fn is_json(&self) -> bool {
        self.output == Output::Json
    }

    fn paint(&self, code: u8, text: &str) -> String {
        match self.has_colours {
            true => format!("\x1b[{code}m{text}\x1b[0m"),
            false => text.to_owned(),
        }
    }

    pub(super) fn bold(&self, text: &str) -> String {
        self.paint(BOLD, text)
    }

    /// Prints the result of `get`. Only JSON shows the stamp.
    pub(super) fn print_value(&self, kv: KeyValue, stamp: Option<&Stamp>) -> Result {
        if self.is_json() {
            let fields = json!({
                "key": escape(&kv.key),
                "value": value_json(&kv.value),
                "revision": kv.mod_revision,
                "create_revision": kv.create_revision,
                "version": kv.version,
                "lease": lease_json(kv.lease),
            });
            return print(format!("{:#}\n", with_stamp(fields, stamp)));
        }
        if !io::stdout().is_terminal() {
            return print(kv.value);
        }
        let lines = kv
            .value
            .strip_suffix(b"\n")
            .unwrap_or(&kv.value)
            .split(|it| *it == b'\n');
        print(lines.map(|it| line(it) + "\n").collect::<String>())
    }

    /// Prints the result of `ls`.
    pub(super) fn print_list(&self, entries: &[Entry], revision: i64) -> Result {
        if self.is_json() {
            let entry = |it: &Entry| match &it.key {
                Some(key) => version_json(key),
                None => json!({"folder": escape(&it.folder), "keys": it.count}),
            };
            let entries: Value = entries.iter().map(entry).collect();
            return print(format!(
                "{:#}\n",
                json!({"revision": revision, "entries": entries})
            ));
        }
        if !entries.is_empty() {
            table(
                ["KEY", "SIZE", "REVISION", "TIME", "AUTHOR"],
                entries.iter().map(row),
            );
        }
        Ok(())
    }

    /// The line that begins a revision.
    pub(super) fn heading(&self, revision: i64, stamp: Option<&Stamp>) -> String {
        let number = self.paint(YELLOW, &format!("revision {revision}"));
        match stamp {
            Some(_) => format!("{number}  {}  {}\n", time(stamp), author(stamp)),
            None => format!("{number}  time and author {UNKNOWN}\n"),
        }
    }

    /// The line that begins a change. `leases` are those before and after it.
    pub(super) fn name(&self, action: &str, key: &[u8], leases: [i64; 2]) -> String {
        let lease = match leases {
            [0, 0] => String::new(),
            [id, 0] if action == "deleted" => format!("  (had lease {id:x})"),
            [id, 0] if action == "would delete" => format!("  (has lease {id:x})"),
            [id, 0] => format!("  (loses lease {id:x}, and will not expire)"),
            [old, id] if old == 0 || old == id => format!("  (expires with lease {id:x})"),
            [old, id] => format!("  (expires with lease {id:x} instead of {old:x})"),
        };
        format!("{action}  {}{lease}\n", self.bold(&escape(key)))
    }

    /// Returns the lines that show changes which were made.
    pub(super) fn changes<'a>(
        &self,
        changes: impl IntoIterator<Item = &'a Change>,
        is_brief: bool,
    ) -> String {
        self.in_tense(Tense::Made, changes, is_brief)
    }

    /// Returns the lines of a preview.
    pub(super) fn planned<'a>(
        &self,
        changes: impl IntoIterator<Item = &'a Change>,
        is_brief: bool,
    ) -> String {
        self.in_tense(Tense::Planned, changes, is_brief || !self.shows_values)
    }

    fn in_tense<'a>(
        &self,
        tense: Tense,
        changes: impl IntoIterator<Item = &'a Change>,
        is_brief: bool,
    ) -> String {
        let mut text = String::new();
        for change in changes {
            text.push_str(&self.name(tense.of(change.action()), &change.key, change.leases()));
            if !is_brief {
                let lines = self.values(change).into_iter();
                text.extend(lines.map(|it| format!("  {it}\n")));
            }
        }
        text
    }

    fn is_masked(&self, change: &Change) -> bool {
        let mut contents = change.before.iter().chain(&change.after);
        !self.shows_secrets && contents.any(|it| is_secret(&change.key, &it.value))
    }

    fn values(&self, change: &Change) -> Vec<String> {
        let [old, new] =
            [&change.before, &change.after].map(|it| it.as_ref().map(|it| &it.value[..]));
        if old == new {
            return vec!["(the same value)".to_owned()];
        }
        if self.is_masked(change) {
            return vec![format!("{SECRET}; --show-secrets shows it")];
        }
        let text = |value: Option<_>| {
            str::from_utf8(value.unwrap_or_default())
                .ok()
                .filter(|it| !it.contains('\0'))
        };
        let Some((old_text, new_text)) = text(old).zip(text(new)) else {
            let sizes = [old, new]
                .into_iter()
                .flatten()
                .map(|it| bytes(it.len() as u64));
            return vec![format!(
                "(binary, {})",
                sizes.collect::<Vec<_>>().join(" before, now ")
            )];
        };
        let mut lines = self.lines(old_text, new_text);
        if old.zip(new).is_some() && old_text.ends_with('\n') != new_text.ends_with('\n') {
            let verb = if new_text.ends_with('\n') {
                "added"
            } else {
                "removed"
            };
            lines.push(format!("(the newline at the end is {verb})"));
        }
        lines
    }

    fn lines(&self, old: &str, new: &str) -> Vec<String> {
        let [old, new] = [old, new].map(|it| it.split_terminator('\n').collect::<Vec<_>>());
        let diff = TextDiff::configure()
            .timeout(DIFF_TIMEOUT)
            .diff_slices(&old, &new);
        let mut lines = Vec::new();
        for group in diff.grouped_ops(CONTEXT_LINES) {
            if let Some(first) = group
                .first()
                .map(|it| it.new_range().start)
                .filter(|it| *it > 0 || !lines.is_empty())
            {
                lines.push(self.paint(CYAN, &format!("@@ line {} @@", first + 1)));
            }
            for change in group.iter().flat_map(|it| diff.iter_changes(it)) {
                let text = line(change.value().as_bytes());
                lines.push(match change.tag() {
                    ChangeTag::Equal => format!("  {text}"),
                    ChangeTag::Delete => self.paint(RED, &format!("- {text}")),
                    ChangeTag::Insert => self.paint(GREEN, &format!("+ {text}")),
                });
            }
        }
        lines
    }

    pub(super) fn change_json(&self, change: &Change, is_brief: bool) -> Value {
        let is_masked = self.is_masked(change);
        let content = |it: &Content| match is_masked {
            _ if is_brief => json!({"lease": lease_json(it.lease)}),
            true => json!({"secret": true, "lease": lease_json(it.lease)}),
            false => json!({"value": value_json(&it.value), "lease": lease_json(it.lease)}),
        };
        json!({
            "key": escape(&change.key),
            "action": change.action(),
            "before": change.before.as_ref().map(content),
            "after": change.after.as_ref().map(content),
        })
    }
}

/// Counts changes, in a sentence.
pub(super) fn summary<'a>(
    tense: Tense,
    changes: impl Iterator<Item = &'a Change> + Clone,
) -> String {
    let part = |action| {
        let count = changes.clone().filter(|it| it.action() == action).count();
        (count > 0).then(|| match tense {
            Tense::Made => format!("{count} {action}"),
            Tense::Planned => format!("{} {count}", tense.of(action)),
        })
    };
    let parts: Vec<String> = ["created", "changed", "deleted"]
        .into_iter()
        .filter_map(part)
        .collect();
    match changes.clone().count() {
        0 => "No key changes.".to_owned(),
        count => format!("{}: {}.", counted(count as u64, "key"), parts.join(", ")),
    }
}

/// Returns a line of a value. Unlike in keys, tabs and backslashes stay as they are.
pub(super) fn line(text: &[u8]) -> String {
    let mut line = String::new();
    for part in text.split_inclusive(|it| b"\t\\".contains(it)) {
        match part {
            [plain @ .., kept @ (b'\t' | b'\\')] => {
                line.extend([escape(plain), char::from(*kept).into()])
            }
            _ => line.push_str(&escape(part)),
        }
    }
    line
}

pub(super) fn time(stamp: Option<&Stamp>) -> String {
    let time = stamp.and_then(|it| local(it.time_ms));
    time.map_or(UNKNOWN.to_owned(), |it| {
        it.format("%Y-%m-%d %H:%M:%S%.3f %z").to_string()
    })
}

/// Parentheses distinguish what is no user.
pub(super) fn author(stamp: Option<&Stamp>) -> String {
    match stamp {
        None => UNKNOWN.to_owned(),
        Some(stamp) if stamp.is_expiry => "(lease expired)".to_owned(),
        Some(stamp) if stamp.user.is_empty() => "(anonymous)".to_owned(),
        Some(stamp) => escape(stamp.user.as_bytes()),
    }
}

/// Adds the fields `time`, `user` and `expired` to an object. They are null if they are not known.
pub(super) fn with_stamp(mut fields: Value, stamp: Option<&Stamp>) -> Value {
    let time = stamp.and_then(|it| DateTime::from_timestamp_millis(it.time_ms.try_into().ok()?));
    fields["time"] = time
        .map(|it| it.to_rfc3339_opts(SecondsFormat::Millis, true))
        .into();
    fields["user"] = stamp.map(|it| escape(it.user.as_bytes())).into();
    fields["expired"] = stamp.map(|it| it.is_expiry).into();
    fields
}

/// In hex, as `etcdctl` takes it.
pub(super) fn lease_json(id: i64) -> Value {
    (id != 0).then(|| format!("{id:x}")).into()
}

pub(super) fn version_json(version: &Version) -> Value {
    let fields = json!({
        "key": escape(&version.key),
        "revision": version.revision,
        "version": version.version,
        "bytes": version.value_bytes,
        "lease": lease_json(version.lease),
    });
    with_stamp(fields, version.stamp.as_ref())
}

fn row(entry: &Entry) -> [String; 5] {
    let Some(key) = &entry.key else {
        let none = String::new;
        return [
            escape(&entry.folder),
            counted(entry.count, "key"),
            none(),
            none(),
            none(),
        ];
    };
    let lease = match key.lease {
        0 => String::new(),
        id => format!(", with lease {id:x}"),
    };
    [
        escape(&key.key),
        key.value_bytes.map_or("-".to_owned(), bytes),
        key.revision.to_string(),
        time(key.stamp.as_ref()),
        author(key.stamp.as_ref()) + &lease,
    ]
}
