//! Reads the content of a snapshot.

use std::io::{Read, Seek};

use bytes::Bytes;
use prost::Message as _;
use quorate_core::{
    Import, ImportedAuth,
    auth::{Credential, RoleContent, UserContent},
    kv::LeaseId,
    values::Reference,
};
use quorate_proto::{authpb, core_responses, etcdserverpb::AlarmMember, mvccpb::KeyValue};

use crate::{
    EtcdMembers,
    bolt::read::{Database, Element, FileError},
    buckets::{self, Lease, RevisionKey},
};

/// What an element is if its bucket cannot contain it.
const INVALID: &str = "has an invalid element";

/// Why a snapshot cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum ImportError {
    /// The file cannot be read, or is damaged.
    #[error(transparent)]
    File(#[from] FileError),
    /// The file is a database without the bucket of the keys.
    #[error("not a database of etcd")]
    NoKeys,
    /// The file is incremental, and earlier changes are missing.
    #[error(
        "the file contains only the changes after revision {0}, and earlier ones are missing; `quorate backup restore` reads all backups in the location of --backup-to"
    )]
    MissingBase(i64),
}

/// The content of a snapshot, or of the database in a data directory. Its digest is not checked here;
/// see [`DigestCheck`](crate::DigestCheck).
#[derive(Debug, Default)]
pub struct Snapshot {
    /// The data of the clients.
    pub data: Import,
    /// The values that `data` refers to, with their offsets in the file that has them. In the order of
    /// their revisions.
    pub offsets: Vec<(Reference, u64)>,
    /// Log index of the last applied entry.
    pub applied_index: u64,
    /// Its term; 0 in the files of etcd 3.4.
    pub applied_term: u64,
    /// Whether etcd 3.6 or later has written the file.
    pub has_storage_version: bool,
    /// The raised alarms.
    pub alarms: Vec<AlarmMember>,
    /// The members. Before 3.6, the list may contain former ones.
    pub members: EtcdMembers,
}

impl Snapshot {
    /// Reads a full snapshot.
    ///
    /// # Errors
    /// See [`ImportError`].
    pub fn read(source: impl Read + Seek) -> Result<Self, ImportError> {
        Self::default().append(source)
    }

    /// Reads only [`Self::applied_index`].
    ///
    /// # Errors
    /// See [`FileError`].
    pub fn read_applied_index(source: impl Read + Seek) -> Result<u64, FileError> {
        let (mut database, mut found) = (Database::open(source)?, Self::default());
        for (name, root) in database.buckets()? {
            if name == buckets::META.as_bytes() {
                database.for_each(&root, |it| found.read_meta(it.key, it.value).ok_or(INVALID))?;
            }
        }
        Ok(found.applied_index)
    }

    /// Begins a snapshot whose values of more than `bytes` are left in their files. [`Self::append`]
    /// reads the first file, too.
    pub fn with_threshold(bytes: usize) -> Self {
        Self {
            data: Import::with_threshold(bytes),
            ..Self::default()
        }
    }

    /// Adds a later, incremental snapshot of the same cluster. It may repeat versions of keys.
    ///
    /// # Errors
    /// See [`ImportError`].
    pub fn append(mut self, source: impl Read + Seek) -> Result<Self, ImportError> {
        let mut database = Database::open(source)?;
        let (known, mut base) = (self.data.revision, 0);
        let all = database.buckets()?;
        if !all.iter().any(|(name, _)| name == buckets::KEY.as_bytes()) {
            return Err(ImportError::NoKeys);
        }
        // Each file contains all of these.
        self.data.leases.clear();
        self.data.quotas.clear();
        self.data.auth = ImportedAuth::default();
        self.alarms.clear();
        self.members = EtcdMembers::default();
        for (name, root) in all {
            let name = String::from_utf8_lossy(&name);
            database.for_each(&root, |element| {
                let (data, key, value) = (&mut self.data, element.key, element.value);
                match (&*name, key) {
                    (buckets::KEY, _) => self.read_version(known, &element),
                    (buckets::AUTH, _) => read_auth(&mut data.auth, key, value),
                    (buckets::USERS, _) => read_user(&mut data.auth, value),
                    (buckets::ROLES, _) => read_role(&mut data.auth, value),
                    (buckets::LEASE, _) => read_lease(data, value),
                    (buckets::STAMPS, _) => data.add_stamps(value).ok(),
                    (buckets::QUOTAS, _) => read_quota(data, key, value),
                    (buckets::ALARM, _) => {
                        AlarmMember::decode(key).ok().map(|it| self.alarms.push(it))
                    }
                    (buckets::META, buckets::BASE) => {
                        number(value).map(|it| base = it.cast_signed())
                    }
                    (buckets::META, _) => self.read_meta(key, value),
                    (buckets::MEMBERS, _) => serde_json::from_slice(value)
                        .ok()
                        .map(|it| self.members.insert(it)),
                    (buckets::MEMBERS_REMOVED, _) => {
                        let id = u64::from_str_radix(&String::from_utf8_lossy(key), 16);
                        self.members.removed.extend(id);
                        Some(())
                    }
                    _ => Some(()),
                }
                .ok_or(INVALID)
            })?;
        }
        match base <= known {
            true => Ok(self),
            false => Err(ImportError::MissingBase(base)),
        }
    }

    /// Skips versions up to the revision `known`.
    fn read_version(&mut self, known: i64, element: &Element<'_>) -> Option<()> {
        let (data, at) = (&mut self.data, RevisionKey::decode(element.key)?);
        // `etcdutl` raises the revision by an element without a value.
        data.revision = data.revision.max(at.main);
        if element.value.is_empty() || at.main <= known {
            return Some(());
        }
        let encoded = Bytes::copy_from_slice(element.value);
        let (sub, kv) = (
            at.sub.try_into().ok()?,
            KeyValue::decode(encoded.clone()).ok()?,
        );
        if at.is_tombstone {
            data.delete(at.main, sub, &kv.key);
            return Some(());
        }
        let kv = Some(core_responses::key_value(kv)).filter(|kv| kv.mod_revision == at.main)?;
        if let Some(reference) = data.put_or_refer(sub, &kv) {
            // The decoded value is a part of the same buffer.
            let position = kv
                .value
                .as_ptr()
                .addr()
                .checked_sub(encoded.as_ptr().addr())?;
            self.offsets
                .push((reference, element.offset + position as u64));
        }
        Some(())
    }

    fn read_meta(&mut self, key: &[u8], value: &[u8]) -> Option<()> {
        match key {
            buckets::APPLIED_INDEX => self.applied_index = number(value)?,
            buckets::APPLIED_TERM => self.applied_term = number(value)?,
            buckets::STORAGE_VERSION => self.has_storage_version = true,
            // A compaction counts as soon as it is scheduled.
            buckets::SCHEDULED | buckets::FINISHED => {
                let (data, compacted) = (&mut self.data, RevisionKey::decode(value)?.main);
                data.compact_revision = data.compact_revision.max(compacted);
                data.revision = data.revision.max(compacted);
            }
            _ => {}
        }
        Some(())
    }
}

fn number(value: &[u8]) -> Option<u64> {
    value.try_into().ok().map(u64::from_be_bytes)
}

fn read_auth(auth: &mut ImportedAuth, key: &[u8], value: &[u8]) -> Option<()> {
    match key {
        buckets::ENABLED => auth.is_enabled = value == [1],
        buckets::REVISION => auth.revision = number(value)?,
        _ => {}
    }
    Some(())
}

fn read_user(auth: &mut ImportedAuth, value: &[u8]) -> Option<()> {
    let user = authpb::User::decode(value).ok()?;
    let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).ok();
    let credential = match user.options {
        Some(options) if options.no_password => Credential::NoPassword,
        _ => Credential::PasswordHash(text(&user.password)?),
    };
    let content = UserContent {
        credential,
        roles: user.roles,
    };
    auth.users.insert(text(&user.name)?, content);
    Some(())
}

fn read_role(auth: &mut ImportedAuth, value: &[u8]) -> Option<()> {
    let role = authpb::Role::decode(value).ok()?;
    let permissions = role.key_permission.into_iter();
    let permissions = permissions.map(core_responses::permission);
    let content = RoleContent {
        permissions: permissions.collect::<Option<_>>()?,
    };
    let name = String::from_utf8(role.name.to_vec()).ok()?;
    auth.roles.insert(name, content);
    Some(())
}

fn read_quota(data: &mut Import, prefix: &[u8], value: &[u8]) -> Option<()> {
    data.quotas.insert(prefix.to_vec().into(), number(value)?);
    Some(())
}

fn read_lease(data: &mut Import, value: &[u8]) -> Option<()> {
    let lease = Lease::decode(value).ok()?;
    data.leases.insert(LeaseId::new(lease.id)?, lease.ttl_s);
    Some(())
}

#[cfg(test)]
mod tests;
