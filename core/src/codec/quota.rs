//! Encoding of quotas. The tags must never change.

use super::{
    DecodeError,
    wire::{Reader, put_bytes, put_flags, put_u64},
};
use crate::quota::{Quota, QuotaChange};

const SET: u8 = 0;
const DELETE: u8 = 1;
const MARK: u8 = 2;

pub(super) fn encode_quota_change(change: &QuotaChange, out: &mut Vec<u8>) {
    match change {
        QuotaChange::Set {
            prefix,
            limit_bytes,
        } => {
            out.push(SET);
            put_bytes(out, prefix);
            put_u64(out, *limit_bytes);
        }
        QuotaChange::Delete { prefix } => {
            out.push(DELETE);
            put_bytes(out, prefix);
        }
        QuotaChange::Mark(quota) => {
            out.push(MARK);
            encode_quota(quota, out);
        }
    }
}

pub(super) fn decode_quota_change(reader: &mut Reader<'_>) -> Result<QuotaChange, DecodeError> {
    Ok(match reader.u8()? {
        SET => QuotaChange::Set {
            prefix: reader.bytes()?,
            limit_bytes: reader.u64()?,
        },
        DELETE => QuotaChange::Delete {
            prefix: reader.bytes()?,
        },
        MARK => QuotaChange::Mark(decode_quota(reader)?),
        tag => {
            let what = "change of a quota";
            return Err(DecodeError::Tag { what, tag });
        }
    })
}

pub(crate) fn encode_quota(quota: &Quota, out: &mut Vec<u8>) {
    put_bytes(out, &quota.prefix);
    put_u64(out, quota.limit_bytes);
    put_flags(out, [quota.is_full]);
}

pub(crate) fn decode_quota(reader: &mut Reader<'_>) -> Result<Quota, DecodeError> {
    let (prefix, limit_bytes) = (reader.bytes()?, reader.u64()?);
    let [is_full] = reader.flags()?;
    Ok(Quota {
        prefix,
        limit_bytes,
        is_full,
    })
}
