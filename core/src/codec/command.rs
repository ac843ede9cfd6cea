//! Encoding of commands. The tags must never change.

use bytes::Bytes;

use super::{
    DecodeError,
    auth::{
        decode_alarm, decode_alarm_action, decode_auth, encode_alarm, encode_alarm_action,
        encode_auth,
    },
    members::{decode_attributes, decode_member_change, encode_attributes, encode_member_change},
    quota::{decode_quota_change, encode_quota_change},
    request::{
        decode_delete_range, decode_put, decode_txn, encode_delete_range, encode_put, encode_txn,
    },
    wire::{Reader, put_bytes, put_flags, put_i64, put_len, put_u64},
};
use crate::{
    auth::{AuthRequest, Author},
    command::{Command, Renewal},
    kv::LeaseId,
    limits::{LEASE_BATCH_MAX, TXN_DEPTH_MAX},
    quota::QuotaChange,
    request::{DeleteRangeRequest, PutRequest, TxnRequest},
    store::REVISION_MAX,
    validate::Valid,
    version::Version,
};

const MEMBER: u8 = 0;
const ANONYMOUS: u8 = 1;
const USER: u8 = 2;

const PUT: u8 = 1;
const DELETE_RANGE: u8 = 2;
const TXN: u8 = 3;
const COMPACT: u8 = 4;
const LEASE_GRANT: u8 = 5;
const LEASE_REVOKE: u8 = 6;
const LEASE_RENEW: u8 = 7;
const LEASE_EXPIRE: u8 = 8;
const MEMBER_ATTRIBUTES: u8 = 9;
const CLUSTER_VERSION: u8 = 10;
const ALARM: u8 = 11;
const AUTH: u8 = 12;
const AUTHENTICATE: u8 = 13;
const LEASES_SETTLED: u8 = 14;
const MEMBERS: u8 = 15;
const DOWNGRADE: u8 = 16;
const BOUNDED_TXN: u8 = 17;
const QUOTA: u8 = 18;
const REQUIRE_RAISE: u8 = 19;
const RAISE_REVISION: u8 = 20;

/// Appends the encoding of an author and a command.
pub fn encode_command(author: &Author, command: &Command, out: &mut Vec<u8>) {
    encode_author(author, out);
    match command {
        Command::Put(request) => {
            out.push(PUT);
            encode_put(request, out);
        }
        Command::DeleteRange(request) => {
            out.push(DELETE_RANGE);
            encode_delete_range(request, out);
        }
        Command::Txn(request) => {
            out.push(TXN);
            encode_txn(request, out);
        }
        Command::BoundedTxn { request, keys_max } => encode_bounded_txn(request, *keys_max, out),
        Command::Compact { revision } => encode_revision(COMPACT, *revision, out),
        Command::RequireRaise => out.push(REQUIRE_RAISE),
        Command::RaiseRevision { revision } => encode_revision(RAISE_REVISION, *revision, out),
        Command::LeaseGrant { id, ttl_s } => {
            out.push(LEASE_GRANT);
            put_i64(out, id.get());
            put_i64(out, *ttl_s);
        }
        Command::LeaseRevoke { id } => {
            out.push(LEASE_REVOKE);
            put_i64(out, id.get());
        }
        Command::LeaseRenew { renewals } => {
            out.push(LEASE_RENEW);
            encode_renewals(renewals, out);
        }
        Command::LeaseExpire { term, ids } => {
            out.push(LEASE_EXPIRE);
            encode_expiries(*term, ids, out);
        }
        Command::LeaseRenewalsFlushed { term } => {
            out.push(LEASES_SETTLED);
            put_u64(out, *term);
        }
        Command::Alarm { action, alarm } => {
            out.push(ALARM);
            encode_alarm_action(*action, out);
            encode_alarm(*alarm, out);
        }
        Command::Auth(request) => {
            out.push(AUTH);
            encode_auth(request, out);
        }
        Command::Authenticate {
            user,
            auth_revision,
            secret,
        } => encode_authenticate(user, *auth_revision, secret, out),
        Command::MemberAttributes(attributes) => {
            out.push(MEMBER_ATTRIBUTES);
            encode_attributes(attributes, out);
        }
        Command::Members(change) => {
            out.push(MEMBERS);
            encode_member_change(change, out);
        }
        Command::ClusterVersion { version } => encode_cluster_version(*version, out),
        Command::Downgrade { target } => encode_downgrade(*target, out),
        Command::Quota(change) => encode_quota_command(change, out),
    }
}

fn encode_revision(tag: u8, revision: i64, out: &mut Vec<u8>) {
    out.push(tag);
    put_i64(out, revision);
}

fn encode_quota_command(change: &QuotaChange, out: &mut Vec<u8>) {
    out.push(QUOTA);
    encode_quota_change(change, out);
}

fn encode_cluster_version(version: Version, out: &mut Vec<u8>) {
    out.push(CLUSTER_VERSION);
    put_version(out, version);
}

fn encode_bounded_txn(request: &TxnRequest, keys_max: u64, out: &mut Vec<u8>) {
    out.push(BOUNDED_TXN);
    put_u64(out, keys_max);
    encode_txn(request, out);
}

fn encode_downgrade(target: Option<Version>, out: &mut Vec<u8>) {
    out.push(DOWNGRADE);
    put_flags(out, [target.is_some()]);
    if let Some(target) = target {
        put_version(out, target);
    }
}

fn encode_authenticate(user: &str, auth_revision: u64, secret: &str, out: &mut Vec<u8>) {
    out.push(AUTHENTICATE);
    put_bytes(out, user.as_bytes());
    put_u64(out, auth_revision);
    put_bytes(out, secret.as_bytes());
}

fn encode_renewals(renewals: &[Renewal], out: &mut Vec<u8>) {
    put_len(out, renewals.len());
    for renewal in renewals {
        put_i64(out, renewal.id.get());
        put_u64(out, renewal.renewed_at_ms);
    }
}

fn encode_expiries(term: u64, ids: &[LeaseId], out: &mut Vec<u8>) {
    put_u64(out, term);
    put_len(out, ids.len());
    ids.iter().for_each(|id| put_i64(out, id.get()));
}

/// Decodes an author and a command, and makes all checks that do not depend on state. The maximum
/// number of operations in a transaction is configurable and therefore checked only by the member
/// that proposes the command.
///
/// # Errors
///
/// Any [`DecodeError`] except those of checkpoints.
pub fn decode_command(encoded: &Bytes) -> Result<(Author, Command), DecodeError> {
    let mut reader = Reader::sharing(encoded);
    let author = decode_author(&mut reader)?;
    let command = read_command(&mut reader)?;
    reader.finish()?;
    Ok((author, command))
}

fn encode_author(author: &Author, out: &mut Vec<u8>) {
    match author {
        Author::Member => out.push(MEMBER),
        Author::Anonymous => out.push(ANONYMOUS),
        Author::User {
            name,
            auth_revision,
        } => {
            out.push(USER);
            put_bytes(out, name.as_bytes());
            put_u64(out, *auth_revision);
        }
    }
}

fn decode_author(reader: &mut Reader<'_>) -> Result<Author, DecodeError> {
    Ok(match reader.u8()? {
        MEMBER => Author::Member,
        ANONYMOUS => Author::Anonymous,
        USER => Author::User {
            name: reader.string()?,
            auth_revision: reader.u64()?,
        },
        tag => {
            return Err(DecodeError::Tag {
                what: "author",
                tag,
            });
        }
    })
}

fn read_command(reader: &mut Reader<'_>) -> Result<Command, DecodeError> {
    Ok(match reader.u8()? {
        PUT => Command::Put(Valid::<PutRequest>::check(decode_put(reader)?)?),
        DELETE_RANGE => Command::DeleteRange(Valid::<DeleteRangeRequest>::check(
            decode_delete_range(reader)?,
        )?),
        TXN => Command::Txn(read_txn(reader)?),
        BOUNDED_TXN => Command::BoundedTxn {
            keys_max: reader.u64()?,
            request: read_txn(reader)?,
        },
        COMPACT => Command::Compact {
            revision: reader.i64()?,
        },
        REQUIRE_RAISE => Command::RequireRaise,
        RAISE_REVISION => read_raise(reader)?,
        LEASE_GRANT => Command::LeaseGrant {
            id: decode_lease_id(reader)?,
            ttl_s: reader.i64()?,
        },
        LEASE_REVOKE => Command::LeaseRevoke {
            id: decode_lease_id(reader)?,
        },
        LEASE_RENEW => Command::LeaseRenew {
            renewals: decode_batch(reader, |reader| {
                Ok(Renewal {
                    id: decode_lease_id(reader)?,
                    renewed_at_ms: reader.u64()?,
                })
            })?,
        },
        LEASE_EXPIRE => Command::LeaseExpire {
            term: reader.u64()?,
            ids: decode_batch(reader, decode_lease_id)?,
        },
        LEASES_SETTLED => Command::LeaseRenewalsFlushed {
            term: reader.u64()?,
        },
        MEMBER_ATTRIBUTES => Command::MemberAttributes(decode_attributes(reader)?),
        MEMBERS => Command::Members(decode_member_change(reader)?),
        CLUSTER_VERSION => Command::ClusterVersion {
            version: decode_cluster_version(reader)?,
        },
        DOWNGRADE => {
            let [is_started] = reader.flags()?;
            Command::Downgrade {
                target: is_started.then(|| decode_version(reader)).transpose()?,
            }
        }
        QUOTA => Command::Quota(decode_quota_change(reader)?),
        ALARM => Command::Alarm {
            action: decode_alarm_action(reader)?,
            alarm: decode_alarm(reader)?,
        },
        AUTH => Command::Auth(Valid::<AuthRequest>::check(decode_auth(reader)?)?),
        AUTHENTICATE => Command::Authenticate {
            user: reader.string()?,
            auth_revision: reader.u64()?,
            secret: reader.string()?,
        },
        tag => {
            return Err(DecodeError::Tag {
                what: "command",
                tag,
            });
        }
    })
}

fn read_raise(reader: &mut Reader<'_>) -> Result<Command, DecodeError> {
    match reader.i64()? {
        revision @ ..=REVISION_MAX => Ok(Command::RaiseRevision { revision }),
        _ => Err(DecodeError::Bounds("revision")),
    }
}

fn read_txn(reader: &mut Reader<'_>) -> Result<Valid<TxnRequest>, DecodeError> {
    let request = decode_txn(reader, TXN_DEPTH_MAX)?;
    Ok(Valid::<TxnRequest>::check(request, usize::MAX)?)
}

/// Versions are encoded as text.
pub(crate) fn put_version(out: &mut Vec<u8>, version: Version) {
    put_bytes(out, version.to_string().as_bytes());
}

pub(crate) fn decode_version(reader: &mut Reader<'_>) -> Result<Version, DecodeError> {
    let version = reader.string()?.parse();
    version.map_err(|_| DecodeError::Bounds("version"))
}

/// Decodes the version of the cluster. This code must support it.
pub(crate) fn decode_cluster_version(reader: &mut Reader<'_>) -> Result<Version, DecodeError> {
    match decode_version(reader)? {
        version if version > Version::LATEST => Err(DecodeError::ClusterVersion(version)),
        version => Ok(version),
    }
}

pub(crate) fn decode_lease_id(reader: &mut Reader<'_>) -> Result<LeaseId, DecodeError> {
    LeaseId::new(reader.i64()?).ok_or(DecodeError::Bounds("lease id"))
}

fn decode_batch<T>(
    reader: &mut Reader<'_>,
    element: impl FnMut(&mut Reader<'_>) -> Result<T, DecodeError>,
) -> Result<Vec<T>, DecodeError> {
    let batch = reader.list(element)?;
    if batch.len() > LEASE_BATCH_MAX {
        return Err(DecodeError::Bounds("lease batch"));
    }
    Ok(batch)
}
