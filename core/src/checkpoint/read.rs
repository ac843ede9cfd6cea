//! Decoding of checkpoints.

use self::{frames::Frames, summary::Counts};
use super::{
    ATTRIBUTES_VERSION, CHECKPOINT_VERSION, FRAMED_VERSIONS, MAGIC, auth::AuthReader, tag,
};
use crate::{
    codec::{
        DecodeError, decode_attributes, decode_cluster_version, decode_lease_id, decode_member,
        decode_quota, decode_version, wire::Reader,
    },
    limits::LEASE_TTL_MAX_S,
    machine::StateMachine,
    members::{Member, Role},
    quota::Quota,
    response::HashKv,
    store::{
        NEVER_COMPACTED, REVISION_MAX, Store,
        history::History,
        record::{Record, Revision},
        stamps::{Decoder, Stamps},
    },
    values::NewValues,
    view::View,
};

mod frames;
mod import;
mod keys;
mod summary;

pub use import::{Forgotten, Import, ImportedAuth};
pub use summary::{Summarize, Summary};

const MISPLACED: DecodeError = DecodeError::Inconsistent("a version is out of order or invalid");

/// Decodes a checkpoint chunk by chunk and restores the state machine.
#[derive(Debug)]
pub struct Restore {
    /// From the head.
    version: u8,
    /// Only for the oldest versions.
    frames: Option<Frames>,
    progress: Progress,
    state: View,
    auth: AuthReader,
    /// The key whose versions are being read.
    key: Option<Vec<u8>>,
    /// The versions of `key` read so far.
    versions: Option<History>,
    /// The changes for the event log, ordered by key.
    changes: Vec<(Revision, Record)>,
    /// The stamps that were read. Their versions are counted at the end.
    stamps: Stamps,
    stamp_decoder: Decoder,
    /// The revision that wrote each version. Only collected if the checkpoint has stamps.
    revisions: Vec<i64>,
    threshold: Option<usize>,
    new_values: NewValues,
    /// With these, keys and stamps are only checked and counted, and not stored.
    counts: Option<Counts>,
}

/// The type of the last record. The records must be in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Progress {
    Nothing,
    Head,
    CompactionHashes,
    Members,
    RemovedMembers,
    Downgrade,
    Origin,
    PendingRaise,
    Quotas,
    Alarms,
    Auth,
    Users,
    Roles,
    LeaseRenewalsFlushed,
    Leases,
    Stamps,
    Keys,
}

impl StateMachine {
    /// Restores a state machine from all chunks of a checkpoint. See [`Restore`].
    ///
    /// # Errors
    ///
    /// Any [`DecodeError`].
    pub fn from_checkpoint(
        chunks: impl IntoIterator<Item: AsRef<[u8]>>,
    ) -> Result<Self, DecodeError> {
        let mut restore = Restore::new();
        for chunk in chunks {
            restore.feed(chunk.as_ref())?;
        }
        restore.finish()
    }
}

impl Restore {
    /// Creates a decoder without any input.
    pub fn new() -> Self {
        Self {
            version: CHECKPOINT_VERSION,
            frames: None,
            progress: Progress::Nothing,
            state: View::empty(),
            auth: AuthReader::default(),
            key: None,
            versions: None,
            changes: Vec::new(),
            stamps: Stamps::default(),
            stamp_decoder: Decoder::default(),
            revisions: Vec::new(),
            threshold: None,
            new_values: Vec::new(),
            counts: None,
        }
    }

    /// Creates a decoder for a state [with a threshold](StateMachine::with_threshold). Only this one
    /// accepts references to stored values.
    pub fn with_threshold(bytes: usize) -> Self {
        Self {
            threshold: Some(bytes),
            ..Self::new()
        }
    }

    /// Returns the values above the threshold in the chunks since the last call. The caller has to
    /// store them.
    pub fn take_values(&mut self) -> NewValues {
        std::mem::take(&mut self.new_values)
    }

    /// Decodes the next chunk. The caller has to detect damaged, missing and reordered chunks:
    /// here, they can result in another valid state.
    ///
    /// # Errors
    ///
    /// Any [`DecodeError`]. After an error, this value must not be used any more.
    pub fn feed(&mut self, chunk: &[u8]) -> Result<(), DecodeError> {
        if self.progress == Progress::Nothing {
            self.frames = Frames::detect(chunk);
        }
        let reader = &mut Reader::new(match &mut self.frames {
            Some(frames) => frames.open(chunk)?,
            None => chunk,
        });
        while !reader.is_empty() {
            self.read_record(reader)?;
        }
        Ok(())
    }

    /// Returns the state machine after all chunks were decoded.
    ///
    /// # Errors
    ///
    /// [`DecodeError::Truncated`] if there were no chunks, [`DecodeError::Inconsistent`] if the
    /// records contradict each other.
    pub fn finish(mut self) -> Result<StateMachine, DecodeError> {
        self.finish_records()?;
        let stamps = self.stamps.len();
        let machine = self.finish_keys()?;
        match machine.store.stamps.len() == stamps {
            true => Ok(machine),
            false => Err(DecodeError::Inconsistent("a stamp has no version")),
        }
    }

    fn finish_records(&mut self) -> Result<(), DecodeError> {
        let lacks_end = self.frames.as_ref().is_some_and(|it| !it.has_ended());
        if self.progress == Progress::Nothing || lacks_end {
            return Err(DecodeError::Truncated);
        }
        (self.state.alarms, self.state.auth) = std::mem::take(&mut self.auth).finish()?;
        Ok(())
    }

    fn finish_keys(mut self) -> Result<StateMachine, DecodeError> {
        self.finish_key()?;
        if !self.state.store.restore_log(self.changes) {
            return Err(DecodeError::Inconsistent("revisions are missing"));
        }
        self.state.store.stamps = self.stamps.of_versions(self.revisions);
        self.state.store.threshold = self.threshold;
        Ok(StateMachine::restored(self.state))
    }

    fn read_record(&mut self, reader: &mut Reader<'_>) -> Result<(), DecodeError> {
        let tag = reader.u8()?;
        if let (tag::END, Some(frames)) = (tag, &mut self.frames) {
            return frames.read_end(reader);
        }
        match tag {
            tag::HEAD => self.read_head(reader),
            tag::COMPACTION_HASH => self.read_compaction_hash(reader),
            tag::MEMBER if self.version == CHECKPOINT_VERSION => {
                let member = decode_member(reader)?;
                self.add_member(member)
            }
            tag::MEMBER_ATTRIBUTES if self.version <= ATTRIBUTES_VERSION => {
                let attributes = decode_attributes(reader)?;
                self.add_member(Member {
                    id: attributes.member_id,
                    role: Role::Voter,
                    peer_urls: Vec::new(),
                    name: attributes.name,
                    client_urls: attributes.client_urls,
                    instance: attributes.instance,
                })
            }
            tag::REMOVED_MEMBER => self.read_removed_member(reader),
            tag::DOWNGRADE => {
                self.state.downgrade = Some(decode_version(reader)?);
                self.advance(Progress::Downgrade)
            }
            tag::ORIGIN => {
                self.state.origin_nonce = Some(reader.u64()?);
                self.advance(Progress::Origin)
            }
            tag::PENDING_RAISE => {
                self.state.has_pending_raise = true;
                self.advance(Progress::PendingRaise)
            }
            tag::QUOTA => {
                self.advance(Progress::Quotas)?;
                self.add_quota(decode_quota(reader)?)
            }
            tag::ALARM => self.read_auth(Progress::Alarms, tag, reader),
            tag::AUTH => self.read_auth(Progress::Auth, tag, reader),
            tag::USER | tag::CREDENTIAL_REVISION | tag::USER_ROLE => {
                self.read_auth(Progress::Users, tag, reader)
            }
            tag::ROLE | tag::PERMISSION => self.read_auth(Progress::Roles, tag, reader),
            tag::LEASES_SETTLED => {
                self.state.lease_renewals_flushed = true;
                self.advance(Progress::LeaseRenewalsFlushed)
            }
            tag::LEASE => self.read_lease(reader),
            tag::STAMP => {
                self.advance(Progress::Stamps)?;
                let (revision, stamp) = self.stamp_decoder.decode(reader)?;
                match &mut self.counts {
                    Some(counts) => counts.add_stamp(),
                    None => self.stamps.push(revision, stamp, 1),
                }
                Ok(())
            }
            tag::KEY => self.read_key(reader),
            tag::PUT | tag::TOMBSTONE => self.read_version(reader, tag),
            tag::STORED_PUT if self.threshold.is_some() => self.read_version(reader, tag),
            tag => Err(DecodeError::Tag {
                what: "checkpoint record",
                tag,
            }),
        }
    }

    /// Checks the order of the records, and that no unique record is repeated.
    fn advance(&mut self, to: Progress) -> Result<(), DecodeError> {
        let once = matches!(
            to,
            Progress::Head
                | Progress::Downgrade
                | Progress::Origin
                | Progress::PendingRaise
                | Progress::Auth
                | Progress::LeaseRenewalsFlushed
        );
        let misplaced = to < self.progress
            || (once && to == self.progress)
            || (to > Progress::Head && self.progress < Progress::Head);
        if misplaced {
            return Err(DecodeError::Inconsistent("records are out of order"));
        }
        self.progress = to;
        Ok(())
    }

    fn read_head(&mut self, reader: &mut Reader<'_>) -> Result<(), DecodeError> {
        self.advance(Progress::Head)?;
        for &expected in MAGIC {
            if reader.u8()? != expected {
                return Err(DecodeError::Inconsistent("not a checkpoint"));
            }
        }
        self.version = reader.u8()?;
        let supported = match self.frames {
            Some(_) => FRAMED_VERSIONS,
            None => ATTRIBUTES_VERSION..=CHECKPOINT_VERSION,
        };
        if !supported.contains(&self.version) {
            return Err(DecodeError::Version(self.version));
        }
        let state = &mut self.state;
        state.applied_index = reader.u64()?;
        state.applied_term = reader.u64()?;
        state.time_ms = reader.u64()?;
        let (revision, compact_revision) = (reader.i64()?, reader.i64()?);
        state.store = empty_store(revision, compact_revision)?;
        state.cluster_version = match reader.u8()? {
            0 => None,
            1 => Some(decode_cluster_version(reader)?),
            tag => {
                return Err(DecodeError::Tag {
                    what: "cluster version",
                    tag,
                });
            }
        };
        Ok(())
    }

    fn read_compaction_hash(&mut self, reader: &mut Reader<'_>) -> Result<(), DecodeError> {
        self.advance(Progress::CompactionHashes)?;
        let (revision, compact_revision) = (reader.i64()?, reader.i64()?);
        let hash = HashKv {
            hash: u32::try_from(reader.u64()?).map_err(|_| DecodeError::Bounds("hash"))?,
            revision,
            compact_revision,
        };
        let store = &mut self.state.store;
        if revision > store.compact_revision() || !store.compaction_hashes.restore(hash) {
            return Err(DecodeError::Inconsistent(
                "compaction hashes are out of order",
            ));
        }
        Ok(())
    }

    fn add_member(&mut self, member: Member) -> Result<(), DecodeError> {
        self.advance(Progress::Members)?;
        let members = &mut self.state.members.list;
        let last = members.get_max().map(|(id, _)| *id);
        if last >= Some(member.id) {
            return Err(DecodeError::Inconsistent("members are out of order"));
        }
        members.insert(member.id, member);
        Ok(())
    }

    fn add_quota(&mut self, quota: Quota) -> Result<(), DecodeError> {
        match self.state.store.quotas.restore(quota) {
            true => Ok(()),
            false => Err(DecodeError::Inconsistent("a quota is invalid")),
        }
    }

    fn read_removed_member(&mut self, reader: &mut Reader<'_>) -> Result<(), DecodeError> {
        self.advance(Progress::RemovedMembers)?;
        let id = reader.u64()?;
        let members = &mut self.state.members;
        if members.removed.get_max() >= Some(&id) || members.list.contains_key(&id) {
            return Err(DecodeError::Inconsistent("removed members are invalid"));
        }
        members.removed.insert(id);
        Ok(())
    }

    fn read_auth(
        &mut self,
        sort: Progress,
        tag: u8,
        reader: &mut Reader<'_>,
    ) -> Result<(), DecodeError> {
        self.advance(sort)?;
        self.auth.read(tag, reader)
    }

    fn read_lease(&mut self, reader: &mut Reader<'_>) -> Result<(), DecodeError> {
        self.advance(Progress::Leases)?;
        let id = decode_lease_id(reader)?;
        let (ttl_s, renewed_at_ms) = (reader.i64()?, reader.u64()?);
        if !(1..=LEASE_TTL_MAX_S).contains(&ttl_s) || renewed_at_ms > self.state.time_ms {
            return Err(DecodeError::Bounds("lease"));
        }
        if self.state.leases.last() >= Some(id) {
            return Err(DecodeError::Inconsistent("leases are out of order"));
        }
        self.state
            .leases
            .grant(id, ttl_s, renewed_at_ms)
            .map_err(|_| DecodeError::Inconsistent("a lease is invalid"))?;
        Ok(())
    }
}

fn empty_store(revision: i64, compact_revision: i64) -> Result<Store, DecodeError> {
    let possible = (1..=REVISION_MAX).contains(&revision)
        && (NEVER_COMPACTED..=revision).contains(&compact_revision);
    if !possible {
        return Err(DecodeError::Bounds("revision"));
    }
    Ok(Store::restore(revision, compact_revision))
}

impl Default for Restore {
    fn default() -> Self {
        Self::new()
    }
}
