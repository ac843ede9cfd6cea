//! `quorate kv`: reads, changes, reviews and reverts keys (docs/operate/key-history.md).

mod bulk;
mod change;
mod execution;
mod export;
mod failure;
mod files;
mod history;
mod import;
mod listing;
mod plan;
mod question;
mod saved;
mod show;
mod single;
mod store;

use std::{io, process::ExitCode};

use tonic::Status;

use self::{show::Screen, store::Store};
use super::{
    Result,
    advice::Advice,
    connection::Connection,
    examination::is_silence,
    text::{escape, unescape},
};
use crate::cli::{KvAction, KvCommand};

/// What all subcommands use.
struct Kv {
    store: Store,
    screen: Screen,
    advice: Advice,
}

pub(crate) async fn run(command: KvCommand) -> Result<ExitCode> {
    let screen = Screen::new(&command);
    match saved::act(&command.action, &screen, &Advice::of(&command.connection)).await {
        Some(Err(error)) if !error.is::<show::Unread>() => return Err(error),
        Some(_) => return Ok(ExitCode::SUCCESS),
        None => {}
    }
    let connection = Connection::new(&command.connection).await?;
    let kv = Kv {
        store: Store::new(connection.client.clone(), command.serializable),
        screen,
        advice: connection.advice.clone(),
    };
    match kv.act(command.action).await {
        Err(error) if error.is::<show::Unread>() => Ok(ExitCode::SUCCESS),
        Err(error) => {
            let text = match error.downcast_ref::<Status>() {
                Some(status) => explain(&Status::new(status.code(), connection.explain(status))),
                None => error.to_string(),
            };
            Err(kv.advice.complete(text).into())
        }
        ended => ended,
    }
}

impl Kv {
    async fn act(&self, action: KvAction) -> Result<ExitCode> {
        match action {
            KvAction::Get { name, at, .. } => self.get(unescape(&name)?, at).await,
            KvAction::Put { name, value } => self.put(unescape(&name)?, value).await,
            KvAction::Del { name, flags } => self.delete(unescape(&name)?, flags).await,
            KvAction::Ls {
                name,
                recursive,
                at,
                ..
            } => self.list(unescape(&name)?, recursive, at).await,
            KvAction::Watch { name } => self.watch(unescape(&name)?).await,
            KvAction::Edit { name } => self.edit(unescape(&name)?).await,
            KvAction::Log(command) => self.log(command).await,
            KvAction::Diff {
                name,
                since,
                until,
                brief,
            } => self.diff(unescape(&name)?, since, until, brief).await,
            KvAction::Export(command) => self.export(&command).await,
            KvAction::Import(command) => self.import(command).await,
            KvAction::Cp(command) => self.copy(command, false).await,
            KvAction::Mv(command) => self.copy(command, true).await,
            KvAction::Revert(command) => self.revert(command).await,
            KvAction::Find(command) => return self.find(command).await,
        }?;
        Ok(ExitCode::SUCCESS)
    }
}

/// Returns the error of a call with the next step.
fn explain(status: &Status) -> String {
    // The refusal of a watch has a longer beginning.
    let reason = status
        .message()
        .rsplit("etcdserver: ")
        .next()
        .unwrap_or_default();
    let reason = reason.trim_start_matches("mvcc: ");
    let next_step = match reason {
        _ if reason.contains("has expired") => "replace that certificate",
        "permission denied" => "name keys that this user's roles cover, or give another --user",
        _ if reason.starts_with("user name is empty") => "log in with --user",
        _ if reason.starts_with("authentication failed") => "check --user",
        _ if reason.ends_with("has been compacted") => {
            "choose a later one; `quorate kv log PREFIX` shows what is kept; get, ls and export read backups with --from"
        }
        _ if reason.ends_with("is a future revision") => "a time needs a colon, as in 14:05",
        _ if reason.starts_with("too many operations") => "give the --max-txn-ops of the members",
        _ if reason.contains("too large") || reason.contains("larger than max") => {
            "see --max-request-bytes of the members"
        }
        _ if reason.contains("space exceeded") => "run `quorate doctor`",
        _ if reason.contains("remote error: tls:") => {
            "the member refuses this client; give --cert and --key of a certificate that its --trusted-ca-file has signed"
        }
        _ if is_silence(status) => {
            "check --endpoints, and for TLS --cacert, or run `quorate doctor`. Without a leader, only reads with \
             --serializable work, and no login with a password"
        }
        _ => return escape(reason.as_bytes()),
    };
    format!("{}; {next_step}", escape(reason.as_bytes()))
}

/// Prints a remark that is not part of the result.
fn remark(text: impl std::fmt::Display) {
    use io::Write as _;
    let _ = writeln!(io::stderr(), "{text}");
}
