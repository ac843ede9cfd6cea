//! Writes a state as a snapshot.

use std::{io, sync::Arc};

use bytes::Bytes;
use prost::Message as _;
use quorate_core::{
    View,
    alarm::AlarmKind,
    auth::Credential,
    members::Role,
    selection::Pair,
    values::{NotLoaded, Reference},
    versions::{KeyVersion, KeyVersions},
};
use quorate_crypto::Sha256;
use quorate_proto::{
    authpb, core_requests,
    etcdserverpb::{AlarmMember, AlarmType},
    pair,
};

use crate::{
    bolt::{
        INCREMENTAL_MAGIC, MAGIC,
        write::{Bucket, Database, Elements, ExportError},
    },
    buckets::{self, Lease, Member, RevisionKey},
};

/// The version that every etcd since 3.5 can read. etcd panics at one above its own.
pub const SNAPSHOT_VERSION: &str = "3.5.0";

/// A small bucket, sorted before it is written.
type Content = Vec<(Vec<u8>, Vec<u8>)>;

/// Returns a value that a state refers to. May block.
pub type ReadValue = Arc<dyn Fn(Reference) -> io::Result<Bytes> + Send + Sync>;

/// A snapshot in parts of at least a page, and then its digest. After an error, it is incomplete.
pub struct Export {
    database: Database,
    read: ReadValue,
    /// `None` after it was returned, and after an error.
    digest: Option<Sha256>,
}

impl Export {
    /// Determines the content of the file. Takes long if there are many keys.
    ///
    /// # Errors
    /// A user or role is too large for the format.
    pub fn new(view: &View) -> Result<Self, ExportError> {
        Self::with(view, view.key_versions(), 0, meta(view), MAGIC)
    }

    /// Like [`Self::new`], but omits the versions of keys up to the revision `base`. Only
    /// [`Snapshot::append`](crate::Snapshot::append) reads such a file. Returns `None` if `base` is
    /// compacted.
    pub fn incremental(view: &View, base: i64) -> Option<Result<Self, ExportError>> {
        let versions = view.key_versions_after(base)?;
        let mut meta = meta(view);
        meta.push((buckets::BASE.into(), base.to_be_bytes().into()));
        Some(Self::with(view, versions, base, meta, INCREMENTAL_MAGIC))
    }

    fn with(
        view: &View,
        versions: KeyVersions,
        base: i64,
        meta: Content,
        magic: u32,
    ) -> Result<Self, ExportError> {
        let small = [
            (buckets::ALARM, alarms(view)),
            (buckets::AUTH, auth(view)),
            (buckets::ROLES, roles(view)),
            (buckets::USERS, users(view)),
            (
                buckets::CLUSTER,
                vec![(b"clusterVersion".to_vec(), SNAPSHOT_VERSION.into())],
            ),
            (buckets::LEASE, leases(view)),
            (buckets::MEMBERS, members(view)),
            (buckets::MEMBERS_REMOVED, Vec::new()),
            (buckets::META, meta),
        ];
        let own = [
            (buckets::STAMPS, stamps(view, base)),
            (buckets::QUOTAS, quotas(view)),
        ];
        let own = own.into_iter().filter(|(_, it)| !it.is_empty());
        let small = small.into_iter().chain(own).map(|(name, mut content)| {
            content.sort_unstable();
            let elements: Box<dyn Elements> = Box::new(content);
            (name, elements)
        });
        let mut all: Vec<Bucket> = small.collect();
        all.push((buckets::KEY, Box::new(Keys(versions))));
        all.sort_unstable_by_key(|(name, _)| *name);
        Ok(Self {
            database: Database::new(all, magic)?,
            read: Arc::new(|reference| Err(io::Error::other(NotLoaded(reference)))),
            digest: Some(Sha256::default()),
        })
    }

    /// Sets the source of the values that the state refers to. Each is read when its page is encoded.
    #[must_use]
    pub fn with_values(self, read: ReadValue) -> Self {
        Self { read, ..self }
    }

    /// Size of the snapshot without its digest.
    pub fn bytes(&self) -> u64 {
        self.database.bytes()
    }
}

impl Iterator for Export {
    type Item = io::Result<Vec<u8>>;

    fn next(&mut self) -> Option<Self::Item> {
        let mut digest = self.digest.take()?;
        let Some(part) = self.database.next_part(&self.read) else {
            return Some(Ok(digest.finish()));
        };
        if let Ok(part) = &part {
            digest.update(part);
            self.digest = Some(digest);
        }
        Some(part)
    }
}

/// The bucket with the versions of keys.
struct Keys(KeyVersions);

impl Keys {
    fn get(&self, position: usize) -> KeyVersion<'_> {
        self.0
            .get(position)
            .expect("the position is below the length")
    }
}

/// What is stored of a version. A deletion has only the key.
fn stored<'a>(version: &KeyVersion<'a>) -> Pair<'a> {
    version.pair.unwrap_or(Pair {
        key: version.key,
        create_revision: 0,
        mod_revision: 0,
        version: 0,
        value: &[],
        lease: None,
    })
}

impl Elements for Keys {
    fn len(&self) -> usize {
        self.0.len()
    }

    fn put_key(&self, position: usize, out: &mut Vec<u8>) {
        let version = self.get(position);
        let revision = RevisionKey {
            main: version.main,
            sub: version.sub,
            is_tombstone: version.pair.is_none(),
        };
        revision.encode(out);
    }

    fn put_value(&self, position: usize, read: &ReadValue, out: &mut Vec<u8>) -> io::Result<()> {
        let pair = stored(&self.get(position));
        let loaded = self.0.reference(position).map(&**read).transpose()?;
        let value = loaded.as_deref().unwrap_or(pair.value);
        pair::encode(&Pair { value, ..pair }, out);
        Ok(())
    }

    fn sizes(&self, position: usize) -> (usize, usize) {
        let version = self.get(position);
        let mark = usize::from(version.pair.is_none());
        let (pair, reference) = (stored(&version), self.0.reference(position));
        let value_bytes = reference.map_or(pair.value.len(), Reference::value_bytes);
        (
            RevisionKey::BYTES + mark,
            pair::encoded_len(&pair, value_bytes),
        )
    }
}

fn alarms(view: &View) -> Content {
    let alarms = view.alarms().map(|alarm| {
        let kind = match alarm.kind {
            AlarmKind::NoSpace => AlarmType::Nospace,
            AlarmKind::Corrupt => AlarmType::Corrupt,
        };
        let alarm = AlarmMember {
            member_id: alarm.member_id,
            alarm: kind.into(),
        };
        (alarm.encode_to_vec(), Vec::new())
    });
    alarms.collect()
}

fn auth(view: &View) -> Content {
    vec![
        (buckets::ENABLED.to_vec(), vec![view.auth_enabled().into()]),
        (
            buckets::REVISION.to_vec(),
            view.auth_revision().to_be_bytes().to_vec(),
        ),
    ]
}

fn users(view: &View) -> Content {
    let users = view.user_contents().map(|(name, content)| {
        let (password, no_password) = match content.credential {
            Credential::PasswordHash(hash) => (hash, false),
            Credential::NoPassword => (String::new(), true),
        };
        let user = authpb::User {
            name: name.to_owned().into(),
            password: password.into(),
            roles: content.roles,
            options: Some(authpb::UserAddOptions { no_password }),
        };
        (name.as_bytes().to_vec(), user.encode_to_vec())
    });
    users.collect()
}

fn roles(view: &View) -> Content {
    let roles = view.role_contents().map(|(name, content)| {
        let permissions = content.permissions.into_iter();
        let role = authpb::Role {
            name: name.to_owned().into(),
            key_permission: permissions.map(core_requests::permission).collect(),
        };
        (name.as_bytes().to_vec(), role.encode_to_vec())
    });
    roles.collect()
}

fn leases(view: &View) -> Content {
    let leases = view.leases().map(|(id, ttl_s, _)| {
        let id = id.get();
        let lease = Lease { id, ttl_s };
        (id.to_be_bytes().to_vec(), lease.encode_to_vec())
    });
    leases.collect()
}

fn stamps(view: &View, base: i64) -> Content {
    let blocks = view.stamp_blocks(base).into_iter();
    blocks
        .map(|(first, block)| (first.to_be_bytes().to_vec(), block))
        .collect()
}

fn quotas(view: &View) -> Content {
    let limits = view.quota_limits().into_iter();
    limits
        .map(|(prefix, bytes)| (prefix.into(), bytes.to_be_bytes().into()))
        .collect()
}

fn members(view: &View) -> Content {
    let members = view.members().iter().map(|member| {
        let id = format!("{:x}", member.id);
        let member = Member {
            id: member.id,
            peer_urls: member.peer_urls.clone(),
            is_learner: member.role == Role::Learner,
            name: member.name.clone(),
            client_urls: member.client_urls.clone(),
        };
        let json = serde_json::to_vec(&member);
        (id.into(), json.expect("numbers and texts can be encoded"))
    });
    members.collect()
}

fn meta(view: &View) -> Content {
    let number = |name: &[u8], number: u64| (name.into(), number.to_be_bytes().to_vec());
    let mut meta = vec![
        number(buckets::APPLIED_INDEX, view.applied_index()),
        number(buckets::APPLIED_TERM, view.applied_term()),
    ];
    if view.compact_revision() >= 0 {
        let mut revision = Vec::new();
        RevisionKey::of(view.compact_revision()).encode(&mut revision);
        for name in [buckets::SCHEDULED, buckets::FINISHED] {
            meta.push((name.to_vec(), revision.clone()));
        }
    }
    meta
}
