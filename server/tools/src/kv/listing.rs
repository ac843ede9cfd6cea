//! `ls` and `find`.

use std::{os::unix::ffi::OsStringExt as _, process::ExitCode};

use bytes::Bytes;
use quorate_proto::insight::{Entry, FindRequest, ListRequest, Version};
use serde_json::json;

use super::{
    Kv, remark,
    show::{self, print},
    store::Selection,
};
use crate::{
    Result,
    cli::FindCommand,
    etcd_insight::{self, or_else},
    text::{escape, unescape},
};

/// Number of keys that one call returns.
const PAGE_KEYS: u32 = 1000;

impl Kv {
    pub(super) async fn list(
        &self,
        prefix: Bytes,
        is_recursive: bool,
        at: Option<String>,
    ) -> Result {
        let selection = self.store.readable(&prefix).await?;
        let revision = match self.store.resolve(&selection, at.as_deref()).await? {
            0 => self.store.revision(&selection).await?,
            revision => revision,
        };
        let entries = match is_recursive {
            true => self.keys(&selection, revision).await?,
            false => self.entries(&selection, revision).await?,
        };
        if entries.is_empty() && !self.screen.is_json() {
            remark(format!(
                "There are no such keys. Add one with: {}",
                self.advice.command("quorate kv put KEY VALUE")
            ));
        }
        self.screen.print_list(&entries, revision)
    }

    async fn entries(&self, selection: &Selection, revision: i64) -> Result<Vec<Entry>> {
        let mut request = ListRequest {
            prefix: selection.name().clone(),
            ranges: vec![selection.range()],
            revision,
            limit: PAGE_KEYS,
            ..ListRequest::default()
        };
        let mut entries = Vec::new();
        loop {
            let page = or_else(&self.store.client, request.clone(), etcd_insight::list).await?;
            entries.extend(page.entries);
            if page.next.is_empty() {
                return Ok(entries);
            }
            request.from = page.next;
        }
    }

    async fn keys(&self, selection: &Selection, revision: i64) -> Result<Vec<Entry>> {
        let request = FindRequest {
            ranges: vec![selection.range()],
            revision,
            names_only: true,
            ..FindRequest::default()
        };
        let mut entries = Vec::new();
        let add = |key| {
            let key = Some(key);
            entries.push(Entry {
                key,
                ..Entry::default()
            });
            Ok(())
        };
        self.search(request, add).await?;
        Ok(entries)
    }

    async fn search(
        &self,
        mut request: FindRequest,
        mut found: impl FnMut(Version) -> Result,
    ) -> Result {
        request.limit = PAGE_KEYS;
        loop {
            let page = or_else(&self.store.client, request.clone(), etcd_insight::find).await?;
            page.matches.into_iter().try_for_each(&mut found)?;
            if page.next.is_empty() {
                return Ok(());
            }
            request.from = page.next;
        }
    }

    pub(super) async fn find(&self, command: FindCommand) -> Result<ExitCode> {
        let selection = self.store.readable(&unescape(&command.name)?).await?;
        let request = FindRequest {
            revision: self.store.revision(&selection).await?,
            ranges: vec![selection.range()],
            text: command.text.into_vec().into(),
            ignore_case: command.ignore_case,
            names_only: command.names,
            ..FindRequest::default()
        };
        let (mut matches, mut has_found) = (Vec::new(), false);
        let show = |found: Version| {
            has_found = true;
            let preview = found.preview.as_ref().map(|it| match it.is_secret {
                true => show::SECRET.to_owned(),
                false => show::line(&it.text) + if it.is_cut { "…" } else { "" },
            });
            if self.screen.is_json() {
                let mut fields = show::version_json(&found);
                fields["preview"] = preview.into();
                matches.push(fields);
                return Ok(());
            }
            let preview = preview.map_or(String::new(), |it| format!(": {it}"));
            print(format!(
                "{}{preview}\n",
                self.screen.bold(&escape(&found.key))
            ))
        };
        self.search(request, show).await?;
        match self.screen.is_json() {
            true => print(format!("{:#}\n", json!({ "matches": matches })))?,
            false if !has_found => remark("No key has this text."),
            false => {}
        }
        Ok(if has_found {
            ExitCode::SUCCESS
        } else {
            ExitCode::FAILURE
        })
    }
}
