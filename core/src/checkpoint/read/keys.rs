//! Decodes and checks the keys of a checkpoint, and their versions.

use bytes::Bytes;

use super::{MISPLACED, Progress, Restore, tag};
use crate::{
    codec::{DecodeError, decode_lease, wire::Reader},
    store::{
        FIRST_CHANGE,
        history::History,
        record::{Content, Generation, KEY_BYTES_MAX, Record, Revision},
    },
    values::{Reference, StoredValue},
};

impl Restore {
    pub(super) fn read_key(&mut self, reader: &mut Reader<'_>) -> Result<(), DecodeError> {
        self.advance(Progress::Keys)?;
        let key = reader.slice()?;
        self.begin_key(key)
    }

    pub(super) fn begin_key(&mut self, key: &[u8]) -> Result<(), DecodeError> {
        if key.len() > KEY_BYTES_MAX {
            return Err(DecodeError::Bounds("key"));
        }
        if key.is_empty() || self.key.as_deref() >= Some(key) {
            return Err(DecodeError::Inconsistent("keys are out of order"));
        }
        self.finish_key()?;
        self.key = Some(key.to_vec());
        Ok(())
    }

    /// Stores the current key and attaches it to the lease of its newest version.
    pub(super) fn finish_key(&mut self) -> Result<(), DecodeError> {
        let Some(key) = &self.key else {
            return Ok(());
        };
        let versions = self.versions.take();
        let versions = versions.ok_or(DecodeError::Inconsistent("a key has no versions"))?;
        let lease = versions.newest().lease();
        if lease.is_some_and(|id| !self.state.leases.contains(id)) {
            return Err(DecodeError::Inconsistent(
                "a key is attached to a lease that does not exist",
            ));
        }
        if let Some(counts) = &mut self.counts {
            counts.add_key(versions.newest());
            return Ok(());
        }
        self.state.leases.move_key(key, None, lease);
        self.state.store.restore_key(versions);
        Ok(())
    }

    pub(super) fn read_version(
        &mut self,
        reader: &mut Reader<'_>,
        tag: u8,
    ) -> Result<(), DecodeError> {
        let Some(key) = &self.key else {
            return Err(DecodeError::Inconsistent("a version has no key"));
        };
        let main = reader.i64()?;
        let sub = u32::try_from(reader.u64()?).map_err(|_| DecodeError::Bounds("revision"))?;
        let at = Revision { main, sub };
        if tag == tag::TOMBSTONE {
            return self.add_version(Record::tombstone(at, key));
        }
        let generation = Generation {
            create_revision: reader.i64()?,
            version: reader.i64()?,
        };
        if !generation.is_possible_at(main) {
            return Err(MISPLACED);
        }
        let lease = decode_lease(reader)?;
        let put = |content| Record::put(at, generation, lease, key, content);
        if tag == tag::STORED_PUT {
            let reference = read_reference(at, reader)?;
            if let Some(counts) = &mut self.counts {
                counts.references.push(reference);
            }
            return self.add_version(put(Content::Stored(reference)));
        }
        let value = reader.slice()?;
        let version = put(Content::of(value, at, self.threshold));
        if let Some(stored) = StoredValue::of(&version).filter(|_| self.counts.is_none()) {
            self.new_values
                .push((stored, Bytes::copy_from_slice(value)));
        }
        self.add_version(version)
    }

    pub(super) fn add_version(&mut self, version: Record) -> Result<(), DecodeError> {
        self.check_version(&version)?;
        if let Some(counts) = &mut self.counts {
            counts.size.add(&version);
            // The next version is checked only against this one.
            self.versions = Some(History::new(version));
            return Ok(());
        }
        if version.at().main >= self.state.store.compact_revision() {
            self.changes.push((version.at(), version.clone()));
        }
        if self.stamps.len() > 0 {
            self.revisions.push(version.at().main);
        }
        match &mut self.versions {
            Some(versions) => versions.push(version),
            None => self.versions = Some(History::new(version)),
        }
        Ok(())
    }

    /// Checks that a version can follow the previous one and belongs to the logical content.
    fn check_version(&self, version: &Record) -> Result<(), DecodeError> {
        let store = &self.state.store;
        let compact_revision = store.compact_revision();
        let last = self.versions.as_ref().map(History::newest);
        let main = version.at().main;
        let possible = (FIRST_CHANGE..=store.revision()).contains(&main)
            && match last {
                None => main >= compact_revision || !version.is_tombstone(),
                // There is at most one version before the compact revision, and none if there is
                // one at it.
                Some(last) if last.at().main < compact_revision => main > compact_revision,
                Some(last) => last.at() < version.at(),
            };
        let last_generation = last.and_then(Record::generation);
        let follows = match (last, last_generation, version.generation()) {
            (None, _, Some(generation)) => {
                (generation.version == 1) == (generation.create_revision == main)
            }
            (Some(_), Some(last), Some(generation)) => {
                generation.create_revision == last.create_revision
                    && generation.version == last.version + 1
            }
            (Some(_), None, Some(generation)) => {
                (generation.create_revision, generation.version) == (main, 1)
            }
            (Some(_), None, None) => false,
            (_, _, None) => true,
        };
        if possible && follows {
            Ok(())
        } else {
            Err(MISPLACED)
        }
    }
}

fn read_reference(at: Revision, reader: &mut Reader<'_>) -> Result<Reference, DecodeError> {
    match (reader.u64()?.try_into(), reader.u64()?.try_into()) {
        (Ok(bytes @ 1..), Ok(checksum)) => Ok(Reference {
            id: at.into(),
            bytes,
            checksum,
        }),
        _ => Err(DecodeError::Bounds("stored value")),
    }
}
