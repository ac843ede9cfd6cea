//! `get`, `put` and `edit`.

use std::{
    env,
    ffi::OsString,
    fs,
    io::{self, IsTerminal as _, Read as _},
    os::unix::ffi::OsStringExt as _,
    path::Path,
};

use bytes::Bytes;
use quorate_proto::insight::HistoryRequest;
use serde_json::{Value, json};
use tokio::process::Command;

use super::{
    Kv,
    change::{Change, Content},
    question::{confirm, has_terminal},
    remark,
    store::Selection,
};
use crate::{Result, advice::quoted, at, say, text::escape};

/// No member accepts a value that is longer than this.
const VALUE_BYTES_MAX: u64 = 1 << 30;

impl Kv {
    pub(super) async fn get(&self, key: Bytes, at: Option<String>) -> Result {
        let selection = Selection::Key(key.clone());
        let revision = self.store.resolve(&selection, at.as_deref()).await?;
        let Some(kv) = self.store.get(&key, revision).await? else {
            return Err(match at {
                Some(_) => format!("there was no key {} at revision {revision}", quoted(&key)),
                None => self.store.missing(&selection).await,
            }
            .into());
        };
        let mut stamp = None;
        if self.screen.is_json() {
            let request = HistoryRequest {
                key,
                before: kv.mod_revision + 1,
                limit: 1,
            };
            // etcd does not know this call.
            let mut history = self.store.client.call(request).await.unwrap_or_default();
            stamp = history.versions.pop().and_then(|it| it.stamp);
        }
        self.screen.print_value(kv, stamp.as_ref())
    }

    pub(super) async fn put(&self, key: Bytes, value: Option<OsString>) -> Result {
        let value = match value {
            Some(value) => value.into_vec(),
            None if io::stdin().is_terminal() => {
                return Err(format!(
                    "give a value, pipe it in, or use `quorate kv edit {}`",
                    quoted(&key)
                )
                .into());
            }
            None => {
                let mut value = Vec::new();
                io::stdin().take(VALUE_BYTES_MAX).read_to_end(&mut value)?;
                value
            }
        };
        self.saved(self.store.client.put(key, value).await?);
        Ok(())
    }

    fn saved(&self, revision: i64) {
        match self.screen.is_json() {
            true => say(json!({ "revision": revision })),
            false => say(format!("Saved at revision {revision}.")),
        }
    }

    pub(super) async fn edit(&self, key: Bytes) -> Result {
        let before = self.store.get(&key, 0).await?;
        let (old, lease) = before
            .as_ref()
            .map_or((Bytes::new(), 0), |it| (it.value.clone(), it.lease));
        // The editor chooses its colours by the extension.
        let extension = key
            .rsplit(|it| *it == b'.')
            .next()
            .filter(|it| it.len() < key.len());
        let extension =
            extension.filter(|it| it.len() < 8 && it.iter().all(u8::is_ascii_alphanumeric));
        let suffix = format!(".{}", escape(extension.unwrap_or(b"txt")));
        let draft = tempfile::Builder::new()
            .prefix("quorate-")
            .suffix(&suffix)
            .tempfile()?;
        let draft = draft.into_temp_path();
        fs::write(&draft, &old).map_err(at(&draft))?;
        run_editor(&draft).await?;
        let mut value = fs::read(&draft).map_err(at(&draft))?;
        // Most editors add this.
        if !old.ends_with(b"\n") && value.ends_with(b"\n") {
            value.pop();
            value.pop_if(|it| *it == b'\r' && !old.ends_with(b"\r"));
        }
        if value == old {
            remark("Nothing was changed.");
            return Ok(());
        }
        let is_json =
            |text| serde_json::from_slice::<Value>(text).map(|it| it.is_object() || it.is_array());
        let broken = is_json(&value)
            .err()
            .filter(|_| is_json(&old).unwrap_or(false));
        let value = value.into();
        let change = Change::new(&key, before.as_ref(), Some(Content { value, lease }));
        let saved = async {
            remark(self.screen.planned([&change], false).trim_end());
            if let Some(error) = broken {
                remark(format!("The value is no longer valid JSON: {error}"));
                has_terminal().then(confirm).transpose()?;
            }
            self.change(change).await
        };
        match saved.await {
            Ok(revision) => self.saved(revision),
            Err(error) => {
                return Err(
                    format!("{error}; your draft is in {}", draft.keep()?.display()).into(),
                );
            }
        }
        Ok(())
    }
}

/// As for git, the variable is a command of the shell, which may have arguments.
async fn run_editor(file: &Path) -> Result {
    let named = ["VISUAL", "EDITOR"]
        .iter()
        .flat_map(env::var)
        .find(|it| !it.is_empty());
    let editor = named.unwrap_or_else(|| "vi".to_owned());
    let mut shell = Command::new("/bin/sh");
    let ended = shell
        .arg("-c")
        .arg(format!("{editor} \"$1\""))
        .arg("sh")
        .arg(file)
        .status()
        .await;
    match ended.map_err(|error| format!("cannot run /bin/sh for the editor: {error}"))? {
        ended if ended.success() => Ok(()),
        ended => Err(format!(
            "the editor {editor:?} has failed ({ended}), so nothing was changed; check $EDITOR"
        )
        .into()),
    }
}
