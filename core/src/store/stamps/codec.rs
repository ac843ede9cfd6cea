//! Encoding of a series of stamps, in checkpoints and snapshots.
//!
//! ```text
//! stamp = revision - previous revision, time - previous time (signed), actor, name?
//! ```
//!
//! The first stamp follows revision 0 at time 0. The actor is 0 for an anonymous one and 1 for an expiry. Users
//! are numbered from 2 in the order in which they appear, and their first stamp has the name.

use std::collections::{BTreeMap, BTreeSet};

use super::{ANONYMOUS, EXPIRY, FIRST_USER};
use crate::{
    codec::{
        DecodeError,
        wire::{Reader, put_bytes, put_i64, put_u64},
    },
    stamp::{Actor, Stamp},
};

const INVALID: DecodeError = DecodeError::Bounds("stamp");

#[derive(Debug, Default)]
pub(crate) struct Encoder {
    revision: i64,
    wall_ms: u64,
    users: BTreeMap<String, u64>,
}

impl Encoder {
    /// The revision of the last stamp, or 0.
    pub(crate) fn revision(&self) -> i64 {
        self.revision
    }

    pub(crate) fn encode(&mut self, revision: i64, stamp: Stamp<'_>, out: &mut Vec<u8>) {
        put_u64(out, revision.abs_diff(self.revision));
        put_i64(out, stamp.wall_ms.wrapping_sub(self.wall_ms).cast_signed());
        (self.revision, self.wall_ms) = (revision, stamp.wall_ms);
        match stamp.actor {
            Actor::Anonymous => put_u64(out, ANONYMOUS.into()),
            Actor::Expiry => put_u64(out, EXPIRY.into()),
            Actor::User(name) => match self.users.get(name) {
                Some(number) => put_u64(out, *number),
                None => {
                    let number = u64::from(FIRST_USER) + self.users.len() as u64;
                    self.users.insert(name.to_owned(), number);
                    put_u64(out, number);
                    put_bytes(out, name.as_bytes());
                }
            },
        }
    }
}

#[derive(Debug, Default)]
pub(crate) struct Decoder {
    revision: i64,
    wall_ms: u64,
    users: Vec<String>,
    known: BTreeSet<String>,
}

impl Decoder {
    /// Returns the next stamp with its revision, which is above that of the previous one.
    pub(crate) fn decode(
        &mut self,
        reader: &mut Reader<'_>,
    ) -> Result<(i64, Stamp<'_>), DecodeError> {
        let next = self.revision.checked_add_unsigned(reader.u64()?);
        self.revision = next.filter(|it| *it > self.revision).ok_or(INVALID)?;
        self.wall_ms = self.wall_ms.wrapping_add_signed(reader.i64()?);
        let actor = match u32::try_from(reader.u64()?).map_err(|_| INVALID)? {
            ANONYMOUS => Actor::Anonymous,
            EXPIRY => Actor::Expiry,
            user => {
                let position = (user - FIRST_USER) as usize;
                if position == self.users.len() {
                    let name = reader.string()?;
                    if !self.known.insert(name.clone()) {
                        return Err(INVALID);
                    }
                    self.users.push(name);
                }
                Actor::User(self.users.get(position).ok_or(INVALID)?)
            }
        };
        let wall_ms = self.wall_ms;
        Ok((self.revision, Stamp { wall_ms, actor }))
    }
}
