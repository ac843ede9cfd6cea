//! Creates the state of a new cluster from the data of another one (docs/etcd/snapshot.md).

use std::collections::BTreeMap;

use bytes::Bytes;

use super::{DecodeError, MISPLACED, Progress, Restore, Revision, empty_store};
use crate::{
    auth::{
        PermissionKind, RoleContent, UserContent,
        role::Role,
        table::{AuthTable, FIRST_REVISION, User},
    },
    kv::{KeyRange, KeyValue, LeaseId},
    machine::StateMachine,
    members::Member,
    quota::Quota,
    stamp,
    store::{
        record::{Content, Generation, Record},
        stamps::Stamps,
    },
    values::Reference,
    version::Version,
    view::View,
};

/// Time to live, in seconds, of a lease of which only the ID is known.
const UNKNOWN_LEASE_TTL_S: i64 = 60;

/// The data that clients have stored in a cluster. It is checked by [`Self::finish`].
#[derive(Clone, Debug)]
pub struct Import {
    /// The store revision, at least 1.
    pub revision: i64,
    /// The compact revision, or -1 if there was no compaction.
    pub compact_revision: i64,
    /// Granted time to live of each lease, in seconds.
    pub leases: BTreeMap<LeaseId, i64>,
    /// Users and roles.
    pub auth: ImportedAuth,
    /// The limit of each prefix that has a quota, in bytes. The new leader marks those that are full.
    pub quotas: BTreeMap<Bytes, u64>,
    /// Whether the first leader has to [raise the revision](crate::raise).
    pub needs_raise: bool,
    /// In order of revisions.
    versions: Vec<Record>,
    /// May include those of other revisions than the versions have.
    stamps: Stamps,
    threshold: Option<usize>,
}

/// The users and roles of an [`Import`].
#[derive(Clone, Debug, Default)]
pub struct ImportedAuth {
    /// Whether authentication is enabled.
    pub is_enabled: bool,
    /// The auth revision.
    pub revision: u64,
    /// All users, by name.
    pub users: BTreeMap<String, UserContent>,
    /// All roles, by name.
    pub roles: BTreeMap<String, RoleContent>,
}

/// A version that [`Import::forget`] has removed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Forgotten {
    /// Its key.
    pub key: Bytes,
    /// The revision of its put.
    pub revision: i64,
    /// Whether it was the newest one, so that the key no longer exists.
    pub was_current: bool,
}

/// The data of an empty cluster.
impl Default for Import {
    fn default() -> Self {
        Self::of(&View::empty())
    }
}

impl Import {
    /// Takes the data of a state. Keys and values are shared with it.
    pub fn of(view: &View) -> Self {
        let (users, roles) = (view.user_contents(), view.role_contents());
        Self {
            revision: view.revision(),
            compact_revision: view.compact_revision(),
            leases: view.leases().map(|(id, ttl_s, _)| (id, ttl_s)).collect(),
            auth: ImportedAuth {
                is_enabled: view.auth_enabled(),
                revision: view.auth_revision(),
                users: users.map(|(name, user)| (name.into(), user)).collect(),
                roles: roles.map(|(name, role)| (name.into(), role)).collect(),
            },
            quotas: view.quota_limits(),
            needs_raise: false,
            versions: view.key_versions().0,
            stamps: view.store.stamps.clone(),
            threshold: view.threshold(),
        }
    }

    /// Begins the data of a state [with a threshold](StateMachine::with_threshold).
    pub fn with_threshold(bytes: usize) -> Self {
        Self::of(&StateMachine::with_threshold(bytes))
    }

    /// Adds the next change, a put. `kv.mod_revision` is its main revision, and `sub` its number in the
    /// transaction.
    ///
    /// # Panics
    ///
    /// Panics if there is a threshold, which needs [`Self::put_or_refer`].
    pub fn put(&mut self, sub: u32, kv: &KeyValue) {
        assert!(self.threshold.is_none(), "the value would be lost");
        let _ = self.put_or_refer(sub, kv);
    }

    /// Like [`Self::put`], also with a threshold. Returns a reference if the caller has to store the
    /// value.
    #[must_use]
    pub fn put_or_refer(&mut self, sub: u32, kv: &KeyValue) -> Option<Reference> {
        let at = Revision {
            main: kv.mod_revision,
            sub,
        };
        let generation = Generation {
            create_revision: kv.create_revision,
            version: kv.version,
        };
        let content = Content::of(&kv.value, at, self.threshold);
        let record = Record::put(at, generation, kv.lease, &kv.key, content);
        let reference = record.reference();
        self.add(record);
        reference
    }

    /// Adds the next change, the deletion of a key.
    pub fn delete(&mut self, main: i64, sub: u32, key: &[u8]) {
        self.add(Record::tombstone(Revision { main, sub }, key));
    }

    /// Adds a block of [`View::stamp_blocks`]. Skips stamps that are not newer than those added before.
    ///
    /// # Errors
    /// The block is invalid.
    pub fn add_stamps(&mut self, block: &[u8]) -> Result<(), DecodeError> {
        stamp::add_block(&mut self.stamps, block)
    }

    fn add(&mut self, record: Record) {
        self.revision = self.revision.max(record.at().main);
        self.versions.push(record);
    }

    /// Undoes all changes of keys after `revision`. The versions that existed at this revision must have
    /// been added. If their leases have ended since, they are granted again, so that the keys expire.
    pub fn rewind(&mut self, revision: i64) {
        let is_kept = |version: &Record| version.at().main <= revision;
        self.versions
            .truncate(self.versions.partition_point(is_kept));
        self.revision = self.revision.min(revision);
        self.compact_revision = self.compact_revision.min(revision);
        let mut ended = BTreeMap::new();
        for version in &self.versions {
            match version.lease().filter(|id| !self.leases.contains_key(id)) {
                Some(id) => ended.insert(version.key(), id),
                None => ended.remove(version.key()),
            };
        }
        let granted = ended.into_values().map(|id| (id, UNKNOWN_LEASE_TTL_S));
        self.leases.extend(granted);
    }

    /// Removes the versions whose stored values are lost, and compacts until no read would have returned
    /// one of them. A key never gets an older value instead.
    pub fn forget(&mut self, is_lost: impl Fn(Reference) -> bool) -> Vec<Forgotten> {
        let mut forgotten: Vec<Forgotten> = Vec::new();
        // For each key with a lost version, the position of the last one in `forgotten`.
        let mut last = BTreeMap::new();
        for version in &self.versions {
            let revision = version.at().main;
            let previous = last
                .get(version.key())
                .and_then(|at| forgotten.get_mut(*at));
            if let Some(previous) = previous.filter(|it: &&mut Forgotten| it.was_current) {
                previous.was_current = false;
                self.compact_revision = self.compact_revision.max(revision);
            }
            if version.reference().is_some_and(&is_lost) {
                let key = Bytes::copy_from_slice(version.key());
                last.insert(key.clone(), forgotten.len());
                forgotten.push(Forgotten {
                    key,
                    revision,
                    was_current: true,
                });
            }
        }
        if forgotten.iter().any(|it| it.was_current) {
            self.compact_revision = self.revision;
        }
        self.versions.retain(|version| {
            let lost: Option<&Forgotten> = last.get(version.key()).map(|at| &forgotten[*at]);
            lost.is_none_or(|lost| lost.revision < version.at().main)
        });
        forgotten
    }

    /// Increases the revision, and marks all earlier ones as compacted. Clients that have seen later
    /// revisions than the imported ones then notice the import. 0 changes nothing.
    pub fn bump_revision(&mut self, by: i64) {
        if by > 0 {
            self.revision = self.revision.saturating_add(by);
            self.compact_revision = self.revision;
        }
    }

    /// Returns the state before the first log entry of a cluster with these members.
    ///
    /// # Errors
    /// [`DecodeError::Inconsistent`] and [`DecodeError::Bounds`], if the parts contradict each other.
    pub fn finish(mut self, members: Vec<Member>) -> Result<StateMachine, DecodeError> {
        let is_complete = self.is_complete_at(self.compact_revision);
        let mut restore = Restore::new();
        restore.progress = Progress::Keys;
        restore.threshold = self.threshold;
        restore.stamps = self.stamps;
        let state = &mut restore.state;
        state.store = empty_store(self.revision, self.compact_revision)?;
        state.auth = self.auth.into_table()?;
        state.has_pending_raise = self.needs_raise;
        state.cluster_version = match self.needs_raise {
            true => Some(Version::RAISES),
            // As in a cluster that is founded without data.
            false => (!members.is_empty()).then_some(Version::INITIAL),
        };
        for member in members {
            state.members.list.insert(member.id, member);
        }
        for (&id, &ttl_s) in &self.leases {
            let granted = state.leases.grant(id, ttl_s, 0);
            granted.map_err(|_| DecodeError::Bounds("time to live of a lease"))?;
        }
        for (prefix, limit_bytes) in self.quotas {
            restore.add_quota(Quota {
                prefix,
                limit_bytes,
                is_full: false,
            })?;
        }
        // The sort is stable, so the versions of each key stay in order.
        self.versions.sort_by(|a, b| a.key().cmp(b.key()));
        for versions in self.versions.chunk_by(|a, b| a.key() == b.key()) {
            let mut versions = versions.to_vec();
            remove_compacted(&mut versions, self.compact_revision, is_complete);
            let Some(newest) = versions.last_mut() else {
                continue;
            };
            detach(newest, &self.leases);
            restore.begin_key(newest.key())?;
            for version in versions {
                let generation = version.generation();
                if generation.is_some_and(|it| !it.is_possible_at(version.at().main)) {
                    return Err(MISPLACED);
                }
                restore.add_version(version)?;
            }
        }
        restore.finish_keys()
    }

    /// Whether all changes of a revision are known.
    fn is_complete_at(&self, main: i64) -> bool {
        let first = self.versions.partition_point(|it| it.at().main < main);
        let changes = self.versions[first..].iter().map(Record::at);
        let mut changes = changes.take_while(|at| at.main == main).peekable();
        changes.peek().is_some() && changes.zip(0..).all(|(at, sub)| at.sub == sub)
    }
}

/// Removes the lease of an existing key if there is no such lease, as etcd does when it starts.
fn detach(newest: &mut Record, leases: &BTreeMap<LeaseId, i64>) {
    if let Some(generation) = newest.generation()
        && newest.lease().is_some_and(|id| !leases.contains_key(&id))
    {
        *newest = Record::put(
            newest.at(),
            generation,
            None,
            newest.key(),
            newest.content(),
        );
    }
}

/// Removes what etcd has not removed yet. Deletions at the compact revision remain only if all changes
/// of that revision are known.
fn remove_compacted(versions: &mut Vec<Record>, compact_revision: i64, is_complete: bool) {
    let main = |version: &Record| version.at().main;
    let first_after = versions.partition_point(|version| main(version) <= compact_revision);
    let newest = first_after.checked_sub(1);
    let mut position = 0;
    versions.retain(|version| {
        let is_newest = newest == Some(position);
        position += 1;
        main(version) > compact_revision
            || is_newest && !version.is_tombstone()
            || is_complete && main(version) == compact_revision
    });
}

/// Returns a role that allows the same as in etcd, which may store several permissions for one range, and
/// permissions that can no longer be granted.
fn role(content: RoleContent) -> Role {
    let mut role = Role::default();
    for mut permission in content.permissions {
        if let KeyRange::From(start) | KeyRange::Range { start, .. } = &mut permission.range
            && start.is_empty()
        {
            *start = "\0".into();
        }
        let mut granted = role.permissions().iter();
        if granted.any(|it| it.range == permission.range && it.kind != permission.kind) {
            permission.kind = PermissionKind::ReadWrite;
        }
        if permission.is_grantable() {
            role.grant(permission);
        }
    }
    role
}

impl ImportedAuth {
    fn into_table(self) -> Result<AuthTable, DecodeError> {
        let revision = self.revision.max(FIRST_REVISION);
        let mut auth = AuthTable::restore(self.is_enabled, revision);
        let mut ascends = true;
        for (name, mut content) in self.users {
            content.roles.sort_unstable();
            let user = User {
                credential: content.credential,
                // Snapshots do not say when a password was set, so every older token is refused.
                credential_revision: revision,
                roles: content.roles,
            };
            ascends &= auth.restore_user(name, user);
        }
        for (name, content) in self.roles {
            ascends &= auth.restore_role(name, role(content));
        }
        debug_assert!(ascends, "maps are in ascending order");
        auth.invariants().map_err(DecodeError::Inconsistent)?;
        Ok(auth)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::auth::{
        Permission,
        PermissionKind::{Read, ReadWrite, Write},
    };

    #[test]
    fn a_role_keeps_all_that_etcd_allows() {
        let permission = |(kind, key, end): (_, &'static str, &'static str)| Permission {
            kind,
            range: KeyRange::from_wire(key.into(), end.into()),
        };
        let stored = [
            (Read, "", "\0"),
            (Read, "a", "b"),
            (Write, "a", "b"),
            (Write, "d", "c"),
        ];
        let imported = role(RoleContent {
            permissions: stored.map(permission).into(),
        });
        let expected = [(Read, "\0", "\0"), (ReadWrite, "a", "b")];
        assert_eq!(imported.permissions(), expected.map(permission));
    }
}
