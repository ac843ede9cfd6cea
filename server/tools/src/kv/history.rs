//! `log`, `diff` and `watch`.

use bytes::Bytes;
use quorate_client::WatchError;
use quorate_doctor::units::counted;
use quorate_proto::{
    etcdserverpb::WatchCreateRequest,
    insight::{KeyRange, LogRequest, Revision, Stamp, Version},
    mvccpb::Event,
};
use serde_json::{Value, json};
use tonic::{Code, Status};

use super::{
    Kv,
    bulk::difference,
    change::{Change, Content},
    remark,
    show::{self, print},
    store::Selection,
};
use crate::{
    Result,
    advice::quoted,
    cli::LogCommand,
    etcd_insight::{self, or_else},
    text::unescape,
};

/// Number of changes that are shown of a revision: by their names, and with values or in JSON.
const NAMES_MAX: u32 = 20;
const CHANGES_MAX: u32 = 1000;

impl Kv {
    pub(super) async fn log(&self, command: LogCommand) -> Result {
        let mut request = self.log_request(&command).await?;
        let prefix = quoted(&unescape(&command.name)?);
        let is_wanted = |it: &Revision| {
            let user = it.stamp.as_ref().map(|it| &it.user);
            command
                .author
                .as_ref()
                .is_none_or(|author| Some(author) == user)
        };
        let (mut shown, mut documents, mut unknown) = (0, Vec::new(), 0);
        let end = 'pages: loop {
            let page = or_else(&self.store.client, request.clone(), etcd_insight::log).await?;
            unknown += page
                .revisions
                .iter()
                .filter(|it| it.stamp.is_none())
                .count();
            for revision in page.revisions.iter().filter(|it| is_wanted(it)) {
                if shown == command.limit && shown > 0 {
                    break 'pages Some(format!(
                        "For older revisions, add --until {}, or -n 0.",
                        revision.revision
                    ));
                }
                shown += 1;
                match self.screen.is_json() {
                    true => documents.push(self.revision_json(revision, command.patch).await?),
                    false => print(self.revision_text(&prefix, revision, command.patch).await?)?,
                }
            }
            request.before = page.next;
            if page.next == 0 {
                let compacted = page.compact_revision;
                let text = format!(
                    "The history before revision {compacted} is compacted; `quorate kv ls {prefix}` shows the last change of each key. For older states, give it --from with a backup."
                );
                break (compacted > request.after + 1).then(|| self.advice.complete(text));
            }
        };
        match self.screen.is_json() {
            true => print(format!("{:#}\n", json!({ "revisions": documents })))?,
            false if shown == 0 => remark("No revision matches."),
            false => {}
        }
        if command.author.is_some() && unknown > 0 {
            remark(format!(
                "Left out: {} of unknown authors.",
                counted(unknown as u64, "revision")
            ));
        }
        end.into_iter().for_each(remark);
        Ok(())
    }

    async fn log_request(&self, command: &LogCommand) -> Result<LogRequest> {
        let prefix = unescape(&command.name)?;
        let selection = self.store.readable(&prefix).await?;
        let after = match self
            .store
            .resolve(&selection, command.since.as_deref())
            .await
        {
            Err(error)
                if error
                    .downcast_ref()
                    .is_some_and(|it: &Status| it.code() == Code::OutOfRange) =>
            {
                remark("The revision of --since is not known, so this may show older ones, too.");
                0
            }
            after => after?,
        };
        let last = match self
            .store
            .resolve(&selection, command.until.as_deref())
            .await?
        {
            0 => self.store.revision(&selection).await?,
            last => last,
        };
        Ok(LogRequest {
            ranges: vec![selection.range()],
            after,
            before: last.saturating_add(1),
            changes_limit: if command.patch || self.screen.is_json() {
                CHANGES_MAX
            } else {
                NAMES_MAX
            },
            ..LogRequest::default()
        })
    }

    async fn revision_text(
        &self,
        prefix: &str,
        revision: &Revision,
        has_patch: bool,
    ) -> Result<String> {
        let mut text = self
            .screen
            .heading(revision.revision, revision.stamp.as_ref());
        for version in &revision.changes {
            text.push_str(&match self.patch(version, has_patch).await? {
                Some(change) => self.screen.changes([&change], false),
                None => self
                    .screen
                    .name(action(version), &version.key, [0, version.lease]),
            });
        }
        let rest = revision.count.saturating_sub(revision.changes.len() as u64);
        if rest > 0 {
            let (since, until) = (revision.revision - 1, revision.revision);
            let diff = self.advice.command(&format!(
                "quorate kv diff {prefix} --since {since} --until {until}"
            ));
            text.push_str(&format!("and {rest} more, which `{diff}` shows\n"));
        }
        Ok(text + "\n")
    }

    async fn revision_json(&self, revision: &Revision, has_patch: bool) -> Result<Value> {
        let mut changes = Vec::new();
        for version in &revision.changes {
            changes.push(match self.patch(version, has_patch).await? {
                Some(change) => self.screen.change_json(&change, false),
                None => {
                    json!({"key": crate::text::escape(&version.key), "action": action(version)})
                }
            });
        }
        let fields =
            json!({"revision": revision.revision, "count": revision.count, "changes": changes});
        Ok(show::with_stamp(fields, revision.stamp.as_ref()))
    }

    /// Reads the values around a change, if they are wanted and not compacted.
    async fn patch(&self, version: &Version, is_wanted: bool) -> Result<Option<Change>> {
        if !is_wanted {
            return Ok(None);
        }
        let (key, revision) = (&version.key, version.revision);
        let before = match version.version {
            1 => None,
            _ => match self.store.get(key, revision - 1).await {
                Err(status) if status.code() == Code::OutOfRange => return Ok(None),
                found => found?,
            },
        };
        let after = self.store.get(key, revision).await?;
        Ok(Some(Change::new(
            key,
            before.as_ref(),
            after.as_ref().map(Content::of),
        )))
    }

    pub(super) async fn diff(
        &self,
        prefix: Bytes,
        since: String,
        until: Option<String>,
        is_brief: bool,
    ) -> Result {
        let selection = self.store.readable(&prefix).await?;
        let since = self.store.resolve(&selection, Some(&since)).await?;
        let until = self.store.resolve(&selection, until.as_deref()).await?;
        let from = self.store.read(&selection, since).await?;
        let to = self.store.read(&selection, until).await?;
        if from.keys.is_empty() && to.keys.is_empty() {
            return Err(self.store.missing(&selection).await.into());
        }
        let changes = difference(&from, &to);
        let changes = changes.iter().filter(|it| it.has_effect());
        if self.screen.is_json() {
            let changes: Value = changes
                .map(|it| self.screen.change_json(it, is_brief))
                .collect();
            return print(format!(
                "{:#}\n",
                json!({"from": since, "to": to.revision, "changes": changes})
            ));
        }
        let (text, sum) = (
            self.screen.changes(changes.clone(), is_brief),
            show::summary(show::Tense::Made, changes),
        );
        print(format!(
            "{text}From revision {since} to {}. {sum}\n",
            to.revision
        ))
    }

    pub(super) async fn watch(&self, prefix: Bytes) -> Result {
        let selection = self.store.readable(&prefix).await?;
        let KeyRange { key, range_end } = selection.range();
        let request = WatchCreateRequest {
            key,
            range_end,
            prev_kv: true,
            ..WatchCreateRequest::default()
        };
        let failed = |error| match error {
            WatchError::Failed(status) => status,
            WatchError::Compacted(_) => {
                Status::aborted("changes were missed, because they are compacted; watch again")
            }
        };
        // A member without a leader would stay silent.
        let client = self
            .store
            .client
            .with(|options| options.requires_leader = true);
        let mut watch = client.watch(request).await.map_err(failed)?;
        remark("Watching. Press Ctrl-C to stop.");
        let revision_of = |event: &Event| event.kv.as_ref().map_or(0, |it| it.mod_revision);
        loop {
            let events = watch.next().await.map_err(failed)?.events;
            for events in events.chunk_by(|one, other| revision_of(one) == revision_of(other)) {
                let revision = revision_of(&events[0]);
                let stamp = self.stamp(&selection, revision).await;
                self.print_events(revision, stamp.as_ref(), events)?;
            }
        }
    }

    /// etcd does not know this call, and a watch must not end because it fails.
    async fn stamp(&self, selection: &Selection, revision: i64) -> Option<Stamp> {
        let request = LogRequest {
            ranges: vec![selection.range()],
            after: revision - 1,
            before: revision + 1,
            changes_limit: 1,
            ..LogRequest::default()
        };
        self.store
            .client
            .call(request)
            .await
            .ok()?
            .revisions
            .pop()?
            .stamp
    }

    fn print_events(&self, revision: i64, stamp: Option<&Stamp>, events: &[Event]) -> Result {
        let changes = events.iter().filter_map(|event| {
            let kv = event.kv.as_ref()?;
            let after = (kv.version > 0).then(|| Content::of(kv));
            Some(Change::new(&kv.key, event.prev_kv.as_ref(), after))
        });
        let changes: Vec<Change> = changes.collect();
        if self.screen.is_json() {
            let changes: Value = changes
                .iter()
                .map(|it| self.screen.change_json(it, false))
                .collect();
            let fields = json!({"revision": revision, "changes": changes});
            return print(format!("{}\n", show::with_stamp(fields, stamp)));
        }
        print(self.screen.heading(revision, stamp) + &self.screen.changes(&changes, false) + "\n")
    }
}

fn action(version: &Version) -> &'static str {
    match version.version {
        0 => "deleted",
        1 => "created",
        _ => "changed",
    }
}
