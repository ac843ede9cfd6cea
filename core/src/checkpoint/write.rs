//! Encoding of checkpoints, as an iterator. It borrows nothing, so that it can be sent to other
//! threads, and looks up its position again for each chunk.

use std::ops::Bound;

use bytes::Bytes;

use super::{CHECKPOINT_VERSION, MAGIC, auth, tag};
use crate::{
    codec::{
        encode_lease, encode_member, encode_quota, put_version,
        wire::{put_bytes, put_i64, put_len, put_u64},
    },
    kv::LeaseId,
    store::{
        record::{Content, Record},
        stamps::{Encoder, Stamps},
    },
    values::{Load, NotLoaded, without_loading},
    view::View,
};

/// An iterator over the chunks of a view's checkpoint, which are created lazily. They have only
/// references to stored values; [`Self::next_with`] includes these values.
#[derive(Debug)]
pub struct Checkpoint {
    view: View,
    /// A chunk is complete once it has at least this length.
    chunk_bytes: usize,
    next: Next,
}

/// What is written for a stored value.
enum Form<'a> {
    Reference,
    Value(Load<'a>),
}

/// The next record to write.
#[derive(Debug)]
enum Next {
    Head,
    Auth(auth::Next),
    Leases(Bound<LeaseId>),
    Stamps(Stamps, Encoder),
    /// The next key, and the number of its versions that are already written.
    Keys(Vec<u8>, usize),
    Nothing,
}

impl Checkpoint {
    pub(crate) fn new(view: View, chunk_bytes: usize) -> Self {
        Self {
            view,
            chunk_bytes,
            next: Next::Head,
        }
    }

    /// Returns the next chunk as a state with all values in memory would.
    ///
    /// # Errors
    ///
    /// A value is not available. After an error, this value must not be used any more.
    pub fn next_with(&mut self, load: Load<'_>) -> Result<Option<Bytes>, NotLoaded> {
        self.next_chunk(&mut Form::Value(load))
    }

    fn next_chunk(&mut self, form: &mut Form<'_>) -> Result<Option<Bytes>, NotLoaded> {
        let mut chunk = Vec::new();
        let out = &mut chunk;
        while out.len() < self.chunk_bytes {
            self.next = match std::mem::replace(&mut self.next, Next::Nothing) {
                Next::Head => {
                    self.write_head(out);
                    Next::auth(auth::write_head(&self.view.auth, out))
                }
                Next::Auth(next) => {
                    Next::auth(auth::write(&self.view.auth, next, self.chunk_bytes, out))
                }
                Next::Leases(from) => self.write_leases(from, out),
                Next::Stamps(stamps, encoder) => self.write_stamps(stamps, encoder, out),
                Next::Keys(from, skip) => self.write_keys(&from, skip, form, out)?,
                Next::Nothing => break,
            };
        }
        Ok((!chunk.is_empty()).then(|| chunk.into()))
    }

    /// Appends everything except users, roles, leases and keys.
    fn write_head(&self, out: &mut Vec<u8>) {
        let view = &self.view;
        out.push(tag::HEAD);
        out.extend(MAGIC);
        out.push(CHECKPOINT_VERSION);
        put_u64(out, view.applied_index);
        put_u64(out, view.applied_term);
        put_u64(out, view.time_ms);
        put_i64(out, view.store.revision());
        put_i64(out, view.store.compact_revision());
        match &view.cluster_version {
            Some(version) => {
                out.push(1);
                put_version(out, *version);
            }
            None => out.push(0),
        }
        for hash in view.store.compaction_hashes.iter() {
            out.push(tag::COMPACTION_HASH);
            put_i64(out, hash.revision);
            put_i64(out, hash.compact_revision);
            put_u64(out, u64::from(hash.hash));
        }
        for member in view.members.iter() {
            out.push(tag::MEMBER);
            encode_member(member, out);
        }
        for id in &view.members.removed {
            out.push(tag::REMOVED_MEMBER);
            put_u64(out, *id);
        }
        if let Some(target) = view.downgrade {
            out.push(tag::DOWNGRADE);
            put_version(out, target);
        }
        if let Some(nonce) = view.origin_nonce {
            out.push(tag::ORIGIN);
            put_u64(out, nonce);
        }
        if view.has_pending_raise {
            out.push(tag::PENDING_RAISE);
        }
        for (quota, _) in view.quotas() {
            out.push(tag::QUOTA);
            encode_quota(quota, out);
        }
        auth::write_alarms(&view.alarms, out);
    }

    /// Appends leases until the chunk is full. Returns the next record to write.
    fn write_leases(&self, from: Bound<LeaseId>, out: &mut Vec<u8>) -> Next {
        if from == Bound::Unbounded && self.view.lease_renewals_flushed {
            out.push(tag::LEASES_SETTLED);
        }
        for (id, lease) in self.view.leases.from(from) {
            out.push(tag::LEASE);
            put_i64(out, id.get());
            put_i64(out, lease.ttl_s);
            put_u64(out, lease.renewed_at_ms);
            if out.len() >= self.chunk_bytes {
                return Next::Leases(Bound::Excluded(id));
            }
        }
        Next::Stamps(self.view.store.logical_stamps(), Encoder::default())
    }

    /// Appends stamps until the chunk is full. Returns the next record to write.
    fn write_stamps(&self, stamps: Stamps, mut encoder: Encoder, out: &mut Vec<u8>) -> Next {
        let is_full = stamps.from(encoder.revision() + 1).any(|(at, stamp)| {
            out.push(tag::STAMP);
            encoder.encode(at, stamp, out);
            out.len() >= self.chunk_bytes
        });
        match is_full {
            true => Next::Stamps(stamps, encoder),
            false => Next::Keys(Vec::new(), 0),
        }
    }

    /// Appends keys until the chunk is full, starting with `from` but without its first `skip`
    /// versions. Returns the next record to write.
    fn write_keys(
        &self,
        from: &[u8],
        mut skip: usize,
        form: &mut Form<'_>,
        out: &mut Vec<u8>,
    ) -> Result<Next, NotLoaded> {
        for (history, start) in self.view.store.contents(from) {
            let key = history.newest().key();
            if skip == 0 {
                out.push(tag::KEY);
                put_bytes(out, key);
            }
            for (position, version) in (skip..).zip(history.from(start + skip)) {
                write_version(version, form, out)?;
                if out.len() >= self.chunk_bytes {
                    return Ok(Next::Keys(key.to_vec(), position + 1));
                }
            }
            skip = 0;
        }
        Ok(Next::Nothing)
    }
}

impl Next {
    /// Continues with users and roles, or with leases if `next` is `None`.
    fn auth(next: Option<auth::Next>) -> Self {
        next.map_or(Self::Leases(Bound::Unbounded), Self::Auth)
    }
}

impl Iterator for Checkpoint {
    type Item = Bytes;

    fn next(&mut self) -> Option<Bytes> {
        without_loading(|_| self.next_chunk(&mut Form::Reference))
    }
}

fn write_version(
    version: &Record,
    form: &mut Form<'_>,
    out: &mut Vec<u8>,
) -> Result<(), NotLoaded> {
    let loaded;
    let content = match (version.content(), form) {
        (Content::Stored(reference), Form::Value(load)) => {
            loaded = load(reference)?;
            Content::Value(&loaded)
        }
        (content, _) => content,
    };
    let generation = version.generation();
    out.push(match (generation, content) {
        (None, _) => tag::TOMBSTONE,
        (Some(_), Content::Value(_)) => tag::PUT,
        (Some(_), Content::Stored(_)) => tag::STORED_PUT,
    });
    put_i64(out, version.at().main);
    put_len(out, version.at().sub as usize);
    if let Some(generation) = generation {
        put_i64(out, generation.create_revision);
        put_i64(out, generation.version);
        encode_lease(version.lease(), out);
        match content {
            Content::Value(value) => put_bytes(out, value),
            Content::Stored(reference) => {
                put_u64(out, reference.bytes.into());
                put_u64(out, reference.checksum.into());
            }
        }
    }
    Ok(())
}
