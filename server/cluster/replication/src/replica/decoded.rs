//! A proposal from the log, ready to be applied.

use std::io;

use bytes::Bytes;
use quorate_core::{Entry, codec::decode_command, command::Proposal};
use quorate_ids::{Index, Term};

/// A decoded proposal with its position in the log.
#[derive(Clone, Debug)]
pub(crate) struct DecodedProposal {
    pub(crate) entry: Entry,
    pub(super) request_id: u64,
    /// The wall clock of the leader.
    pub(crate) wall_ms: Option<u64>,
    /// Size of the encoded proposal.
    pub(super) bytes: u64,
    /// Its CRC-32C.
    pub(super) digest: u32,
}

impl DecodedProposal {
    /// # Errors
    /// The proposal cannot be decoded, because this version has not written it. The member must
    /// stop, because otherwise its state would differ from that of the other members.
    pub(crate) fn new(index: Index, term: Term, encoded: Bytes) -> io::Result<Self> {
        let (bytes, digest) = (encoded.len() as u64, crc32c::crc32c(&encoded));
        let wall_ms = Proposal::wall_ms(&encoded);
        let proposal = Proposal::decode(encoded).map_err(io::Error::other)?;
        let (author, command) = decode_command(&proposal.command).map_err(io::Error::other)?;
        let entry = Entry {
            index: index.get(),
            term: term.get(),
            time_ms: proposal.time_ms,
            author,
            command,
        };
        Ok(Self {
            entry,
            request_id: proposal.request_id,
            wall_ms,
            bytes,
            digest,
        })
    }
}
