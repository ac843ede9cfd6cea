//! `quorate quota`: sets, lists and deletes the quotas of prefixes.

use std::time::Duration;

use bytes::Bytes;
use quorate_client::Rpc;
use quorate_doctor::units::bytes;
use quorate_proto::{
    etcdserverpb::StatusRequest,
    insight::{DeleteQuotaRequest, ListQuotasRequest, Quota, SetQuotaRequest},
};
use quorate_runtime::clock;
use serde_json::{Value, json};
use tonic::Code;

use super::{
    Result,
    cli::{Output, QuotaAction, QuotaCommand},
    connection::Connection,
    say,
    text::{escape, table, unescape},
};

/// How long `set` waits until the keys of a new quota are counted, and how often it asks.
const COUNT_PATIENCE: Duration = Duration::from_secs(2);
const COUNT_POLL: Duration = Duration::from_millis(100);

pub(crate) async fn run(command: QuotaCommand) -> Result {
    let connection = &Connection::new(&command.connection).await?;
    let is_text = command.output == Output::Text;
    match command.action {
        QuotaAction::Set {
            prefix,
            limit_bytes,
        } => {
            let request = SetQuotaRequest {
                prefix: unescape(&prefix)?,
                limit_bytes,
            };
            call(connection, request.clone()).await?;
            if is_text {
                say_usage(connection, request.prefix, limit_bytes).await;
                return Ok(());
            }
        }
        QuotaAction::Del { prefix } => {
            let prefix = unescape(&prefix)?;
            let shown = escape(&prefix);
            call(connection, DeleteQuotaRequest { prefix }).await?;
            if is_text {
                say(format!("{shown} has no quota any more."));
                return Ok(());
            }
        }
        QuotaAction::List => {}
    }
    let quotas = call(connection, ListQuotasRequest {}).await?.quotas;
    if !is_text {
        let quotas: Value = quotas.iter().map(to_json).collect();
        say(format!("{:#}", json!({ "quotas": quotas })));
    } else if quotas.is_empty() {
        let set = connection.advice.command("quorate quota set PREFIX SIZE");
        say(format!("No prefix has a quota. Add one with: {set}"));
    } else {
        table(
            ["PREFIX", "USED", "LIMIT", "SHARE", "STATE"],
            quotas.iter().map(|it| cells(it, &quotas)),
        );
    }
    Ok(())
}

/// Shows how much of a new quota is used, so that a wrong prefix or unit is noticed.
async fn say_usage(connection: &Connection, prefix: Bytes, limit_bytes: u64) {
    let counted = async {
        loop {
            let listed = connection.client.call(ListQuotasRequest {}).await.ok()?;
            let quota = listed.quotas.into_iter().find(|it| it.prefix == prefix)?;
            if !quota.is_counting {
                return Some(quota);
            }
            clock::sleep(COUNT_POLL).await;
        }
    };
    let state = match clock::timeout(COUNT_PATIENCE, counted).await {
        Ok(Some(quota)) if quota.used_bytes == 0 => "No key begins with it yet.".to_owned(),
        Ok(Some(quota)) if quota.is_full || quota.used_bytes >= limit_bytes => format!(
            "It uses {}, so puts there are refused until keys are deleted and compacted.",
            bytes(quota.used_bytes)
        ),
        Ok(Some(quota)) => format!("It uses {}.", bytes(quota.used_bytes)),
        _ => connection
            .advice
            .complete("`quorate quota list` shows its size when its keys are counted."),
    };
    let has_objects = prefix.starts_with(b"/registry") && !prefix.starts_with(b"/registry/events");
    let (prefix, limit) = (escape(&prefix), bytes(limit_bytes));
    say(format!("{prefix} has a quota of {limit}. {state}"));
    if has_objects {
        say(
            "While it is full, Kubernetes cannot remove finalizers there, so deletions hang. Only a quota for \
             /registry/events/ is safe.",
        );
    }
    if let Ok(status) = connection.client.call(StatusRequest {}).await
        && let Ok(store_bytes) = u64::try_from(status.db_size_quota)
        && (1..=limit_bytes).contains(&store_bytes)
    {
        say(format!(
            "This protects nothing, because the whole store is full at {}. Set a lower limit, or raise \
             --quota-backend-bytes.",
            bytes(store_bytes)
        ));
    }
}

async fn call<R: Rpc>(connection: &Connection, request: R) -> Result<R::Response> {
    connection.client.call(request).await.map_err(|status| {
        let text = escape(connection.explain(&status).as_bytes());
        let next_step = match status.code() {
            // These name the next step themselves.
            _ if text.starts_with("quorate: ") => return connection.advice.complete(text).into(),
            Code::Unimplemented => "this is etcd, which has no quotas",
            Code::FailedPrecondition => "upgrade and start the members that `quorate doctor` names",
            Code::PermissionDenied | Code::InvalidArgument | Code::Unauthenticated => {
                "give a --user that has the role root"
            }
            _ => "check --endpoints or run `quorate doctor`, and try again",
        };
        connection
            .advice
            .complete(format!("{text}; {next_step}"))
            .into()
    })
}

fn cells(quota: &Quota, all: &[Quota]) -> [String; 5] {
    let share = 100.0 * quota.used_bytes as f64 / quota.limit_bytes as f64;
    let is_refused = (all.iter()).any(|it| it.is_full && quota.prefix.starts_with(&it.prefix));
    let state = match (quota.is_full, quota.is_counting) {
        (true, _) => "full",
        _ if is_refused => "within a full one",
        (false, true) => "counting",
        (false, false) => "ok",
    };
    [
        escape(&quota.prefix),
        bytes(quota.used_bytes),
        bytes(quota.limit_bytes),
        format!("{} %", share.floor()),
        state.to_owned(),
    ]
}

fn to_json(quota: &Quota) -> Value {
    json!({
        "prefix": escape(&quota.prefix),
        "used_bytes": quota.used_bytes,
        "limit_bytes": quota.limit_bytes,
        "is_full": quota.is_full,
        "is_counting": quota.is_counting,
    })
}
