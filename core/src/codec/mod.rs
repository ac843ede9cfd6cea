//! Encoding of log entries.
//!
//! The encoding is written by hand, because log entries are stored on disk for years and exchanged
//! between versions, so their layout must not change by accident. A proposal is encoded as
//!
//! ```text
//! 1 | request_id u64 LE | time_ms u64 LE | command
//! 2 | request_id u64 LE | time_ms u64 LE | wall_ms u64 LE | command
//! ```
//!
//! The cluster time has a fixed offset, so that the leader can set it in place. A command consists
//! of a tag and its fields. Numbers have a variable length, keys and values are prefixed with their
//! length. Each value has exactly one encoding. Decoding repeats all checks of [`Valid`] and
//! returns an error for invalid data; it never panics.
//!
//! [`Valid`]: crate::Valid

mod auth;
mod command;
mod members;
mod quota;
mod request;
pub(crate) mod wire;

use bytes::Bytes;

pub use self::command::{decode_command, encode_command};
pub(crate) use self::{
    auth::{
        decode_alarm, decode_credential, decode_permission, encode_alarm, encode_credential,
        encode_permission,
    },
    command::{decode_cluster_version, decode_lease_id, decode_version, put_version},
    members::{decode_attributes, decode_member, encode_member},
    quota::{decode_quota, encode_quota},
    request::{decode_lease, encode_lease},
};
use crate::{command::Proposal, error::Error, version::Version};

/// The versions of the layout: without and with the wall clock.
const PROPOSAL_VERSION: u8 = 1;
const WALL_VERSION: u8 = 2;

const REQUEST_ID_OFFSET: usize = 1;
const TIME_OFFSET: usize = 9;
const WALL_OFFSET: usize = 17;

/// The offset of the command in each version.
const COMMAND_OFFSET: usize = 17;
const WALL_COMMAND_OFFSET: usize = 25;

/// Why data could not be decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// The data is incomplete.
    #[error("unexpected end of data")]
    Truncated,
    /// There is more data than expected.
    #[error("unexpected trailing data")]
    TrailingBytes,
    /// The data was written by a newer version of Quorate, or not by Quorate.
    #[error("unknown format version {0}")]
    Version(u8),
    /// The other members run a newer version of Quorate.
    #[error(
        "invalid downgrade; server version is lower than determined cluster version: the cluster has \
         Quorate's level {level}, but this server supports only {latest}; install the version of the other members",
        level = .0.patch,
        latest = Version::LATEST.patch
    )]
    ClusterVersion(Version),
    /// The tag is unknown.
    #[error("unknown tag {tag} for {what}")]
    Tag {
        /// The expected type of value.
        what: &'static str,
        /// The unknown tag.
        tag: u8,
    },
    /// A value is out of range or not in its canonical encoding.
    #[error("{0} is out of bounds")]
    Bounds(&'static str),
    /// A command contains an invalid request.
    #[error("invalid request: {0}")]
    Invalid(#[from] Error),
    /// The records of a checkpoint can be decoded but contradict each other.
    #[error("inconsistent checkpoint: {0}")]
    Inconsistent(&'static str),
}

impl Proposal {
    /// Encodes a log entry.
    pub fn encode(&self) -> Bytes {
        self.encode_at(None)
    }

    /// Encodes a log entry, with the wall clock of the leader in milliseconds since 1970.
    pub fn encode_at(&self, wall_ms: Option<u64>) -> Bytes {
        let (version, header_bytes) = match wall_ms {
            None => (PROPOSAL_VERSION, COMMAND_OFFSET),
            Some(_) => (WALL_VERSION, WALL_COMMAND_OFFSET),
        };
        let mut out = Vec::with_capacity(header_bytes + self.command.len());
        out.push(version);
        out.extend(self.request_id.to_le_bytes());
        out.extend(self.time_ms.to_le_bytes());
        if let Some(wall_ms) = wall_ms {
            out.extend(wall_ms.to_le_bytes());
        }
        out.extend(&self.command);
        out.into()
    }

    /// Returns the wall clock in an encoded proposal, if it has one.
    pub fn wall_ms(encoded: &[u8]) -> Option<u64> {
        let bytes = encoded.get(WALL_OFFSET..)?.first_chunk()?;
        (encoded[0] == WALL_VERSION).then(|| u64::from_le_bytes(*bytes))
    }

    /// Decodes a log entry. The command shares the buffer and remains encoded; use
    /// [`decode_command`] to decode it.
    ///
    /// # Errors
    ///
    /// [`DecodeError::Truncated`], [`DecodeError::Version`].
    pub fn decode(encoded: Bytes) -> Result<Self, DecodeError> {
        let command_offset = check_header(&encoded)?;
        let number = |offset| {
            let bytes = encoded[offset..]
                .first_chunk()
                .expect("the header was checked");
            u64::from_le_bytes(*bytes)
        };
        Ok(Self {
            request_id: number(REQUEST_ID_OFFSET),
            time_ms: number(TIME_OFFSET),
            command: encoded.slice(command_offset..),
        })
    }

    /// Sets the cluster time, in milliseconds, of an encoded proposal. Copies the buffer only if it
    /// is shared.
    ///
    /// # Errors
    ///
    /// As [`Self::decode`].
    pub fn stamp(encoded: Bytes, time_ms: u64) -> Result<Bytes, DecodeError> {
        check_header(&encoded)?;
        let mut encoded = encoded
            .try_into_mut()
            .unwrap_or_else(|shared| shared[..].into());
        encoded[TIME_OFFSET..WALL_OFFSET].copy_from_slice(&time_ms.to_le_bytes());
        Ok(encoded.freeze())
    }
}

/// Returns the offset of the command.
fn check_header(encoded: &[u8]) -> Result<usize, DecodeError> {
    let command_offset = match *encoded.first().ok_or(DecodeError::Truncated)? {
        PROPOSAL_VERSION => COMMAND_OFFSET,
        WALL_VERSION => WALL_COMMAND_OFFSET,
        version => return Err(DecodeError::Version(version)),
    };
    match encoded.len() < command_offset {
        true => Err(DecodeError::Truncated),
        false => Ok(command_offset),
    }
}

#[cfg(test)]
mod tests;
