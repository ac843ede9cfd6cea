//! Applies the requests in etcd's log that its database does not contain yet (docs/etcd/snapshot.md §7).
//! Requests that failed in etcd fail here, too.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use prost::Message as _;
use quorate_api::{alarm_kind, convert};
use quorate_core::{
    Command, Entry, Error, Import, StateMachine, Valid,
    alarm::{Alarm, AlarmAction, AlarmKind},
    auth::{AuthRequest, Author, Credential},
    codec::DecodeError,
    kv::{KeyRange, LeaseId},
    request::{Op, TxnRequest},
    values::NotLoaded,
};
use quorate_proto::{
    core_responses,
    etcd_log::{
        Request, V2Request,
        request::{AuthChange, Change},
    },
    etcdserverpb::{AlarmMember, AlarmType, alarm_request},
};
use quorate_snapshot::WalEntry;

use super::{Imported, ImportedValues};

/// The shortest time to live that etcd grants with its default election timeout, seconds.
const LEASE_TTL_MIN_S: i64 = 2;

/// Why the log of etcd cannot be applied.
#[derive(Debug, thiserror::Error)]
pub(super) enum ReplayError {
    /// The parts of the database contradict each other.
    #[error("the database is invalid: {0}")]
    Database(#[from] DecodeError),
    /// The database cannot be read a second time.
    #[error(transparent)]
    Value(#[from] NotLoaded),
    /// The effect of the entry with this index is not known.
    #[error(
        "cannot apply entry {0} of the log; start etcd and stop it with SIGTERM, so that it applies the entry"
    )]
    Entry(u64),
}

/// The effect of a request is not known.
struct Unsupported;

/// The data after all entries.
pub(super) struct Replayed {
    pub(super) data: Imported,
    /// The revision after the entries that are known to be committed.
    pub(super) committed_revision: i64,
    /// Whether the alarm CORRUPT is raised.
    pub(super) is_corrupt: bool,
}

/// Applies `entries` to `database`.
///
/// # Errors
/// See [`ReplayError`].
pub(super) fn replay(
    database: Imported,
    alarms: &[AlarmMember],
    entries: &[WalEntry],
    committed_index: u64,
) -> Result<Replayed, ReplayError> {
    let (mut alarms, mut committed_revision) = (alarms.iter(), database.data.revision);
    if entries.is_empty() {
        return Ok(Replayed {
            data: database,
            committed_revision,
            is_corrupt: alarms.any(|it| it.alarm() == AlarmType::Corrupt),
        });
    }
    let (mut state, mut values) = (database.data.finish(Vec::new())?, database.values);
    for command in alarms.filter_map(|it| alarm(AlarmAction::Activate, it.alarm(), it.member_id)) {
        apply(&mut state, &mut values, Author::Member, command)?;
    }
    let mut has_regranted = false;
    for entry in entries.iter().filter(|entry| !entry.is_member_change) {
        match decode(&entry.data) {
            Ok(None) => {}
            Ok(Some((author, command)))
                if !is_uncertain(&state, &author, &command)
                    && !may_be_judged_otherwise(&state, &author, &command, has_regranted) =>
            {
                has_regranted |= is_regrant(&state, &command);
                apply(&mut state, &mut values, author, command)?;
            }
            _ => return Err(ReplayError::Entry(entry.index)),
        }
        if entry.index <= committed_index {
            committed_revision = state.revision();
        }
    }
    let is_corrupt = state.alarms().any(|it| it.kind == AlarmKind::Corrupt);
    let data = Import::of(&state);
    Ok(Replayed {
        data: Imported { data, values },
        committed_revision,
        is_corrupt,
    })
}

fn apply(
    state: &mut StateMachine,
    values: &mut ImportedValues,
    author: Author,
    command: Command,
) -> Result<(), NotLoaded> {
    let entry = Entry {
        index: state.applied_index() + 1,
        term: 1,
        time_ms: 0,
        author,
        command,
    };
    let (_, new_values) = state.apply_with(&entry, &mut |it| values.load(it))?;
    for (version, value) in new_values {
        values.add(version.reference(), value);
    }
    Ok(())
}

/// Whether some versions of etcd execute a command that is refused here. During an alarm, they check
/// no permissions, and overlook puts in nested transactions.
fn is_uncertain(state: &StateMachine, author: &Author, command: &Command) -> bool {
    match (state.check_alarms(command), command) {
        (Ok(()), _) => state.alarms().next().is_some() && state.authorize(author, command).is_err(),
        (Err(Error::NoSpace), Command::Txn(txn)) => {
            let mut ops = txn.success.iter().chain(&txn.failure);
            !ops.any(|op| matches!(op, Op::Put(_)))
        }
        (Err(_), _) => false,
    }
}

/// Whether etcd's rules for permissions may give another result than those here (docs/internals/details.md). They
/// do for a range that ends before it begins, and after a role was granted a range that it had.
fn may_be_judged_otherwise(
    state: &StateMachine,
    author: &Author,
    command: &Command,
    has_regranted: bool,
) -> bool {
    let needs_root = Command::Compact { revision: 0 };
    let is_restricted =
        matches!(author, Author::User { .. }) && state.authorize(author, &needs_root).is_err();
    is_restricted
        && match command {
            Command::Txn(txn) => has_regranted || has_empty_range(txn),
            Command::Put(_) | Command::DeleteRange(_) | Command::LeaseRevoke { .. } => {
                has_regranted
            }
            _ => false,
        }
}

fn has_empty_range(txn: &TxnRequest) -> bool {
    let is_empty = |op: &Op| match op {
        Op::Range(request) => request.range.is_empty(),
        Op::DeleteRange(request) => request.range.is_empty(),
        Op::Txn(nested) => has_empty_range(nested),
        Op::Put(_) => false,
    };
    txn.compares.iter().any(|it| it.range.is_empty())
        || txn.success.iter().chain(&txn.failure).any(is_empty)
}

/// Whether a command grants a role another permission for a range that it has.
fn is_regrant(state: &StateMachine, command: &Command) -> bool {
    let Command::Auth(request) = command else {
        return false;
    };
    let AuthRequest::RoleGrantPermission { role, permission } = &**request else {
        return false;
    };
    let granted = state.role_contents().filter(|(name, _)| name == role);
    let mut granted = granted.flat_map(|(_, content)| content.permissions);
    granted.any(|it| it.range == permission.range && it.kind != permission.kind)
}

/// Returns `None` for a request without an effect on the data.
fn decode(data: &[u8]) -> Result<Option<(Author, Command)>, Unsupported> {
    if V2Request::decode(data).is_ok_and(|v2| !v2.method.is_empty()) {
        return Ok(None);
    }
    let request = Request::decode(data).map_err(|_| Unsupported)?;
    let user = request.header.filter(|header| !header.username.is_empty());
    let author = match (&request.change, user) {
        // etcd checks these only before it proposes them.
        (Some(Change::Compact(_) | Change::LeaseGrant(_) | Change::Alarm(_)), _) => Author::Member,
        (_, None) => Author::Anonymous,
        (_, Some(user)) => Author::User {
            name: user.username,
            auth_revision: user.auth_revision,
        },
    };
    let command = match (request.change, request.auth_change) {
        (Some(change), _) => command(change)?,
        (None, Some(change)) => {
            let valid = auth_request(change)?.and_then(|it| Valid::<AuthRequest>::check(it).ok());
            valid.map(Command::Auth)
        }
        (None, None) => None,
    };
    Ok(command.map(|command| (author, command)))
}

fn command(change: Change) -> Result<Option<Command>, Unsupported> {
    // etcd has accepted the request, so it must not be skipped if it is invalid here.
    let invalid = |_| Unsupported;
    Ok(match change {
        Change::Put(put) => Some(Command::Put(convert::put(put).map_err(invalid)?)),
        Change::DeleteRange(delete) => Some(Command::DeleteRange(
            convert::delete_range(delete).map_err(invalid)?,
        )),
        Change::Txn(txn) => Some(Command::Txn(
            convert::txn(txn, usize::MAX).map_err(invalid)?,
        )),
        Change::Compact(compact) => Some(Command::Compact {
            revision: compact.revision,
        }),
        Change::LeaseGrant(grant) => {
            let ttl_s = grant.ttl.max(LEASE_TTL_MIN_S);
            LeaseId::new(grant.id).map(|id| Command::LeaseGrant { id, ttl_s })
        }
        Change::LeaseRevoke(revoke) => {
            LeaseId::new(revoke.id).map(|id| Command::LeaseRevoke { id })
        }
        Change::Alarm(request) => {
            let action = match request.action() {
                alarm_request::AlarmAction::Get => return Ok(None),
                alarm_request::AlarmAction::Activate => AlarmAction::Activate,
                alarm_request::AlarmAction::Deactivate => AlarmAction::Deactivate,
            };
            alarm(action, request.alarm(), request.member_id)
        }
    })
}

fn alarm(action: AlarmAction, kind: AlarmType, member_id: u64) -> Option<Command> {
    let alarm = alarm_kind(kind).map(|kind| Alarm { kind, member_id })?;
    Some(Command::Alarm { action, alarm })
}

fn auth_request(change: AuthChange) -> Result<Option<AuthRequest>, Unsupported> {
    Ok(Some(match change {
        AuthChange::Enable(_) => AuthRequest::Enable,
        AuthChange::Disable(_) => AuthRequest::Disable,
        AuthChange::UserAdd(it) => AuthRequest::UserAdd {
            name: it.name,
            credential: match it.options.is_some_and(|options| options.no_password) {
                true => Credential::NoPassword,
                false => Credential::PasswordHash(hash(&it.password, &it.hashed_password)?),
            },
        },
        AuthChange::UserDelete(it) => AuthRequest::UserDelete { name: it.name },
        AuthChange::UserChangePassword(it) => AuthRequest::UserChangePassword {
            name: it.name,
            password_hash: hash(&it.password, &it.hashed_password)?,
        },
        AuthChange::UserGrantRole(it) => AuthRequest::UserGrantRole {
            user: it.user,
            role: it.role,
        },
        AuthChange::UserRevokeRole(it) => AuthRequest::UserRevokeRole {
            user: it.name,
            role: it.role,
        },
        AuthChange::RoleAdd(it) => AuthRequest::RoleAdd { name: it.name },
        AuthChange::RoleDelete(it) => AuthRequest::RoleDelete { name: it.role },
        AuthChange::RoleGrantPermission(it) => match it.perm {
            None => return Ok(None),
            Some(permission) => AuthRequest::RoleGrantPermission {
                role: it.name,
                permission: core_responses::permission(permission).ok_or(Unsupported)?,
            },
        },
        AuthChange::RoleRevokePermission(it) => AuthRequest::RoleRevokePermission {
            role: it.role,
            range: KeyRange::from_wire(it.key, it.range_end),
        },
    }))
}

/// Decodes the hash of a password. etcd 3.4 logs the password instead. It is not hashed here, because
/// each member of the new cluster would get a different hash.
fn hash(password: &str, encoded: &str) -> Result<String, Unsupported> {
    if encoded.is_empty() && !password.is_empty() {
        return Err(Unsupported);
    }
    let decoded = STANDARD.decode(encoded).map_err(|_| Unsupported)?;
    String::from_utf8(decoded).map_err(|_| Unsupported)
}
