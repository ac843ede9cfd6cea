//! `quorate inspect PATH log`. Values, tokens and hashes of passwords are left out.

use std::ops::ControlFlow;

use quorate_core::{
    Command, Entry,
    auth::{AuthRequest, Author},
    kv::KeyRange,
    members::MemberChange,
    quota::QuotaChange,
    request::{Op, PutRequest, TxnRequest},
};
use quorate_doctor::units::{bytes, counted};
use quorate_ids::Index;
use quorate_replication::raft::stored;
use quorate_storage::LogPosition;

use super::{
    member::{describe_log, explain},
    source::Source,
};
use crate::{Result, say, stopped::StoppedDirectory, text::escape};

pub(super) async fn print(source: &Source, from: Option<u64>, limit: u64) -> Result {
    let Source::Member(path) = source else {
        return Err("only a data directory of Quorate has a log that can be shown; `diff` shows changes of keys".into());
    };
    let mut member = StoppedDirectory(path).open().await?;
    let storage = member.storage().await.map_err(explain)?;
    let last = storage
        .recovered
        .last
        .map_or(0, |it| it.entry_index().get());
    say(format!("{:>10}  {:>6}  COMMAND", "INDEX", "TERM"));
    let mut left = limit;
    let mut visit = |position: LogPosition, entry: Option<Entry>| {
        let Some(less) = left.checked_sub(1) else {
            return ControlFlow::Break(());
        };
        left = less;
        let text = entry.map_or_else(|| "(entry of Raft)".to_owned(), |it| describe(&it));
        say(format!(
            "{:>10}  {:>6}  {text}",
            position.entry_index(),
            position.term
        ));
        ControlFlow::Continue(())
    };
    stored::visit(
        &storage,
        Index(from.unwrap_or((last + 1).saturating_sub(limit))),
        &mut visit,
    )
    .await?;
    say(format!("\nThe log has {}.", describe_log(&storage)));
    Ok(())
}

fn describe(entry: &Entry) -> String {
    match &entry.author {
        Author::User { name, .. } => format!("{}, by {}", command(&entry.command), text(name)),
        Author::Member | Author::Anonymous => command(&entry.command),
    }
}

fn text(text: &str) -> String {
    escape(text.as_bytes())
}

fn command(command: &Command) -> String {
    match command {
        Command::Put(request) => put(request),
        Command::DeleteRange(request) => format!("delete {}", range(&request.range)),
        Command::Txn(request) | Command::BoundedTxn { request, .. } => txn(request),
        Command::Compact { revision } => format!("compact to revision {revision}"),
        Command::LeaseGrant { id, ttl_s } => format!("grant lease {:x} for {ttl_s} s", id.get()),
        Command::LeaseRevoke { id } => format!("revoke lease {:x}", id.get()),
        Command::LeaseRenew { renewals } => {
            format!("renew {}", counted(renewals.len() as u64, "lease"))
        }
        Command::LeaseExpire { ids, .. } => {
            let ids: Vec<String> = ids.iter().map(|id| format!("{:x}", id.get())).collect();
            format!("expire leases {}", ids.join(", "))
        }
        Command::LeaseRenewalsFlushed { term } => {
            format!("all renewals of term {term} are replicated")
        }
        Command::Alarm { action, alarm } => {
            format!("{action:?} alarm {:?} of {:x}", alarm.kind, alarm.member_id)
        }
        Command::Auth(request) => auth(request),
        Command::Authenticate { user, .. } => format!("log in {}", text(user)),
        Command::Members(change) => members(change),
        Command::MemberAttributes(it) => text(&format!(
            "member {:x} is {} at {}",
            it.member_id,
            it.name,
            it.client_urls.join(",")
        )),
        Command::ClusterVersion { version } => format!(
            "set the cluster version to Quorate's level {}",
            version.patch
        ),
        Command::Downgrade {
            target: Some(version),
        } => format!("downgrade to {version}"),
        Command::Downgrade { target: None } => "cancel the downgrade".to_owned(),
        Command::Quota(change) => quota(change),
        Command::RequireRaise => "require a raise of the revision".to_owned(),
        Command::RaiseRevision { revision } => format!("raise the revision to {revision}"),
    }
}

fn quota(change: &QuotaChange) -> String {
    match change {
        QuotaChange::Set {
            prefix,
            limit_bytes,
        } => format!("set the quota of {} to {limit_bytes} bytes", escape(prefix)),
        QuotaChange::Delete { prefix } => format!("delete the quota of {}", escape(prefix)),
        QuotaChange::Mark(it) if it.is_full => format!("{} is full", escape(&it.prefix)),
        QuotaChange::Mark(it) => format!("{} has room again", escape(&it.prefix)),
    }
}

fn members(change: &MemberChange) -> String {
    let at = |urls: &[String]| text(&urls.join(","));
    match change {
        MemberChange::Found { members } => format!(
            "found a cluster of {}",
            counted(members.len() as u64, "member")
        ),
        MemberChange::Add {
            id,
            peer_urls,
            is_learner: true,
        } => format!("add learner {id:x} at {}", at(peer_urls)),
        MemberChange::Add { id, peer_urls, .. } => {
            format!("add member {id:x} at {}", at(peer_urls))
        }
        MemberChange::Remove { id } => format!("remove member {id:x}"),
        MemberChange::Replace {
            removed,
            id,
            peer_urls,
        } => format!("replace member {removed:x} by {id:x} at {}", at(peer_urls)),
        MemberChange::Update { id, peer_urls } => {
            format!("move member {id:x} to {}", at(peer_urls))
        }
        MemberChange::Promote { id } => format!("promote learner {id:x}"),
        MemberChange::GrantVote { id } => format!("let member {id:x} vote"),
        MemberChange::RemoveOthers { id } => format!("remove all members except {id:x}"),
    }
}

fn put(request: &PutRequest) -> String {
    let value = match request.ignore_value {
        true => "same value".to_owned(),
        false => bytes(request.value.len() as u64),
    };
    let lease = request.lease.map(|id| format!(", lease {:x}", id.get()));
    format!(
        "put {} ({value}{})",
        escape(&request.key),
        lease.unwrap_or_default()
    )
}

fn range(range: &KeyRange) -> String {
    match range {
        KeyRange::Key(key) => escape(key),
        KeyRange::Range { start, end } => format!("from {} to {}", escape(start), escape(end)),
        KeyRange::From(start) => format!("from {} on", escape(start)),
    }
}

fn txn(request: &TxnRequest) -> String {
    let op = |op: &Op| match op {
        Op::Range(request) => format!("get {}", range(&request.range)),
        Op::Put(request) => put(request),
        Op::DeleteRange(request) => format!("delete {}", range(&request.range)),
        Op::Txn(request) => txn(request),
    };
    let ops = |ops: &[Op]| ops.iter().map(op).collect::<Vec<_>>().join("; ");
    let compared: Vec<String> = request.compares.iter().map(|it| range(&it.range)).collect();
    format!(
        "txn comparing [{}] then [{}] else [{}]",
        compared.join("; "),
        ops(&request.success),
        ops(&request.failure)
    )
}

fn auth(request: &AuthRequest) -> String {
    match request {
        AuthRequest::Enable => "enable authentication".to_owned(),
        AuthRequest::Disable => "disable authentication".to_owned(),
        AuthRequest::UserAdd { name, .. } => format!("add user {}", text(name)),
        AuthRequest::UserDelete { name } => format!("delete user {}", text(name)),
        AuthRequest::UserChangePassword { name, .. } => {
            format!("change the password of {}", text(name))
        }
        AuthRequest::UserGrantRole { user, role } => {
            format!("grant role {} to {}", text(role), text(user))
        }
        AuthRequest::UserRevokeRole { user, role } => {
            format!("revoke role {} from {}", text(role), text(user))
        }
        AuthRequest::RoleAdd { name } => format!("add role {}", text(name)),
        AuthRequest::RoleDelete { name } => format!("delete role {}", text(name)),
        AuthRequest::RoleGrantPermission { role, permission } => {
            format!(
                "grant {:?} of {} to role {}",
                permission.kind,
                range(&permission.range),
                text(role)
            )
        }
        AuthRequest::RoleRevokePermission { role, range: keys } => {
            format!("revoke {} from role {}", range(keys), text(role))
        }
    }
}
