//! The reference model, which keeps a full copy of the key space for every revision. It is slow and
//! simple, and uses only plain types of the core, none of its logic.

mod auth;
pub mod check;
mod hash;
mod keys;
mod lease;
mod members;
mod permissions;
mod quotas;
mod replay;
mod resume;
mod txn;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use bytes::Bytes;
use quorate_core::{
    Applied, Command, Entry, Error, LeaseChange, Response, Version,
    alarm::{Alarm, AlarmAction, AlarmKind},
    kv::{Event, KeyValue, LeaseId},
    members::{Member, MemberChange},
    quota::Quota,
    request::{Op, TxnRequest},
    version::DowngradeError,
};

use self::{auth::Auth, keys::Draft, lease::Lease, members::Members};
#[cfg(feature = "runs")]
pub(crate) use self::{
    keys::{is_inside, without_prev},
    permissions::watched,
};

type Keys = BTreeMap<Bytes, KeyValue>;

/// The expected state of the core.
#[derive(Clone, Debug)]
pub struct Model {
    applied_index: u64,
    applied_term: u64,
    time_ms: u64,
    compact_revision: i64,
    /// The compacted revisions, each with the compact revision before it.
    compactions: Vec<(i64, i64)>,
    /// The revision of the first item of `past`.
    first_revision: i64,
    /// One item for each main revision. Compacted revisions are kept.
    past: Vec<Arc<Moment>>,
    leases: BTreeMap<LeaseId, Lease>,
    lease_renewals_flushed: bool,
    members: Members,
    cluster_version: Option<Version>,
    downgrade: Option<Version>,
    has_pending_raise: bool,
    alarms: BTreeSet<Alarm>,
    auth: Auth,
    quotas: BTreeMap<Bytes, Quota>,
}

/// The state at a main revision.
#[derive(Debug, Default)]
struct Moment {
    /// The key space after this revision.
    keys: Keys,
    /// The changes of this revision.
    events: Vec<Event>,
}

impl Model {
    /// Creates the state before the first entry.
    pub fn new() -> Self {
        Self {
            applied_index: 0,
            applied_term: 0,
            time_ms: 0,
            compact_revision: -1,
            compactions: Vec::new(),
            first_revision: 1,
            past: vec![Arc::default()],
            leases: BTreeMap::new(),
            lease_renewals_flushed: false,
            members: Members::default(),
            cluster_version: None,
            downgrade: None,
            has_pending_raise: false,
            alarms: BTreeSet::new(),
            auth: Auth::default(),
            quotas: BTreeMap::new(),
        }
    }

    /// Applies an entry. Checks alarms first, then the permissions of the author, then the command,
    /// then the quotas.
    pub fn apply(&mut self, entry: &Entry) -> Applied {
        self.skip(entry.index, entry.term);
        self.time_ms = self.time_ms.max(entry.time_ms);
        let mut draft = self.draft();
        let mut lease_changes = Vec::new();
        let result = self
            .check_alarms(&entry.command)
            .and_then(|()| Ok(self.authorize(&entry.author, &entry.command)?))
            .and_then(|()| self.execute(&mut draft, &mut lease_changes, entry))
            .and_then(|done| {
                self.check_quotas(&entry.command, &draft.events)
                    .map(|()| done)
            });
        let events = match &result {
            Ok(_) => draft.events,
            Err(_) => Vec::new(),
        };
        if !events.is_empty() {
            self.past.push(Arc::new(Moment {
                keys: draft.keys,
                events: events.clone(),
            }));
        }
        Applied {
            index: entry.index,
            revision: self.revision(),
            time_ms: self.time_ms,
            result,
            events: events.into(),
            lease_changes,
        }
    }

    /// Skips an entry that is not a command.
    pub fn skip(&mut self, index: u64, term: u64) {
        self.applied_index = index;
        self.applied_term = term;
    }

    fn check_alarms(&self, command: &Command) -> Result<(), Error> {
        let raised = |kind| self.alarms.iter().any(|alarm| alarm.kind == kind);
        let changes = matches!(
            command,
            Command::Put(_)
                | Command::DeleteRange(_)
                | Command::Txn(_)
                | Command::BoundedTxn { .. }
                | Command::Compact { .. }
                | Command::LeaseGrant { .. }
                | Command::LeaseRevoke { .. }
                | Command::LeaseExpire { .. }
        );
        if changes && raised(AlarmKind::Corrupt) {
            return Err(Error::Corrupt);
        }
        let grows = match command {
            Command::Put(_) | Command::LeaseGrant { .. } => true,
            Command::Txn(request) | Command::BoundedTxn { request, .. } => puts_anything(request),
            _ => false,
        };
        if grows && raised(AlarmKind::NoSpace) {
            return Err(Error::NoSpace);
        }
        Ok(())
    }

    fn execute(
        &mut self,
        draft: &mut Draft,
        lease_changes: &mut Vec<LeaseChange>,
        entry: &Entry,
    ) -> Result<Response, Error> {
        match &entry.command {
            Command::Put(request) => {
                self.check_lease(request)?;
                Ok(Response::Put(self.put(draft, request)?))
            }
            Command::DeleteRange(request) => Ok(Response::DeleteRange(draft.delete(request))),
            Command::Txn(request) => self.transact(draft, request),
            Command::BoundedTxn { request, keys_max } => {
                match self.compared_keys(request) > *keys_max {
                    true => Err(Error::TooManyTxnKeys),
                    false => self.transact(draft, request),
                }
            }
            Command::Compact { revision } => self.compact(*revision),
            Command::LeaseGrant { id, ttl_s } => self.grant(*id, *ttl_s, lease_changes),
            Command::LeaseRevoke { id } => match self.revoke(draft, &[*id], lease_changes) {
                0 => Err(Error::LeaseNotFound),
                _ => Ok(Response::LeaseRevoke),
            },
            Command::LeaseRenew { renewals } => Ok(self.renew(renewals, lease_changes)),
            Command::LeaseExpire { term, ids } => {
                let ids: &[LeaseId] = if *term == entry.term { ids } else { &[] };
                let expired = self.revoke(draft, ids, lease_changes);
                Ok(Response::LeaseExpire { expired })
            }
            Command::LeaseRenewalsFlushed { term } => {
                if *term == entry.term {
                    self.lease_renewals_flushed = true;
                }
                Ok(Response::LeaseRenewalsFlushed)
            }
            Command::Alarm { action, alarm } => Ok(self.change_alarm(*action, *alarm)),
            Command::Auth(request) => {
                self.auth.execute(request)?;
                Ok(Response::Auth)
            }
            Command::Authenticate {
                user,
                auth_revision,
                secret,
            } => {
                self.auth.authenticate(user, *auth_revision)?;
                let token = format!("{secret}.{}", entry.index);
                Ok(Response::Authenticate { token })
            }
            Command::Members(change) => self.change_members(change),
            Command::MemberAttributes(attributes) => {
                self.members.publish(attributes);
                Ok(Response::MemberAttributes)
            }
            Command::ClusterVersion { version } => {
                self.cluster_version = Some(*version);
                Ok(Response::ClusterVersion)
            }
            Command::Downgrade { target } => self.set_downgrade(*target),
            Command::Quota(change) => self.change_quota(change),
            Command::RequireRaise => {
                self.has_pending_raise = true;
                Ok(Response::Raise)
            }
            Command::RaiseRevision { revision } => Ok(self.raise_revision(*revision)),
        }
    }

    fn change_members(&mut self, change: &MemberChange) -> Result<Response, Error> {
        self.members.execute(change)?;
        self.cluster_version.get_or_insert(Version::INITIAL);
        Ok(Response::Members)
    }

    fn raise_revision(&mut self, revision: i64) -> Response {
        if self.has_pending_raise {
            let (keys, events) = (self.keys().clone(), Vec::new());
            self.first_revision = revision.max(self.revision() + 1);
            self.past = vec![Arc::new(Moment { keys, events })];
            self.compact_revision = self.first_revision;
            self.compactions.clear();
            self.has_pending_raise = false;
        }
        Response::Raise
    }

    fn transact(&self, draft: &mut Draft, request: &TxnRequest) -> Result<Response, Error> {
        let done = self.run_txn(draft, request)?;
        Ok(Response::Txn(done.map_ranges(&mut Into::into)))
    }

    fn set_downgrade(&mut self, target: Option<Version>) -> Result<Response, Error> {
        let refusal = match (self.cluster_version, target, self.downgrade) {
            (_, None, Some(_)) => None,
            (_, None, None) => Some(DowngradeError::NotInProgress),
            (None, Some(_), _) => Some(DowngradeError::NoClusterVersion),
            (Some(from), Some(to), _) if (from.major, from.minor) != (to.major, to.minor + 1) => {
                Some(DowngradeError::InvalidTarget)
            }
            (Some(_), Some(_), Some(_)) => Some(DowngradeError::InProgress),
            (Some(_), Some(_), None) => None,
        };
        match refusal {
            Some(refusal) => Err(refusal.into()),
            None => {
                self.downgrade = target;
                Ok(Response::Downgrade)
            }
        }
    }

    fn compact(&mut self, revision: i64) -> Result<Response, Error> {
        if revision <= self.compact_revision {
            return Err(Error::Compacted);
        }
        if revision > self.revision() {
            return Err(Error::FutureRevision);
        }
        self.compactions.push((revision, self.compact_revision));
        self.compact_revision = revision;
        Ok(Response::Compact)
    }

    fn change_alarm(&mut self, action: AlarmAction, alarm: Alarm) -> Response {
        let was_there = match action {
            AlarmAction::Activate => {
                self.alarms.insert(alarm);
                true
            }
            AlarmAction::Deactivate => self.alarms.remove(&alarm),
        };
        let alarm = was_there.then_some(alarm);
        Response::Alarm { alarm }
    }

    /// Index of the last entry; 0 before the first.
    pub fn applied_index(&self) -> u64 {
        self.applied_index
    }

    /// Term of the last entry; 0 before the first.
    pub fn applied_term(&self) -> u64 {
        self.applied_term
    }

    /// Cluster time, milliseconds.
    pub fn time_ms(&self) -> u64 {
        self.time_ms
    }

    /// The main revision.
    pub fn revision(&self) -> i64 {
        self.first_revision + self.past.len() as i64 - 1
    }

    /// The oldest readable revision; -1 if nothing was compacted.
    pub fn compact_revision(&self) -> i64 {
        self.compact_revision
    }

    /// All members, by id in ascending order.
    pub fn members(&self) -> impl Iterator<Item = &Member> {
        self.members.all.values()
    }

    /// Whether a member was removed.
    pub fn is_removed_member(&self, id: u64) -> bool {
        self.members.removed.contains(&id)
    }

    /// The cluster version.
    pub fn cluster_version(&self) -> Option<Version> {
        self.cluster_version
    }

    /// The target of the current downgrade.
    pub fn downgrade(&self) -> Option<Version> {
        self.downgrade
    }

    /// The raised alarms, in ascending order.
    pub fn alarms(&self) -> impl Iterator<Item = Alarm> {
        self.alarms.iter().copied()
    }

    /// Returns the state at a main revision, even if it is compacted.
    fn moment(&self, revision: i64) -> &Moment {
        &self.past[(revision - self.first_revision) as usize]
    }
}

impl Default for Model {
    fn default() -> Self {
        Self::new()
    }
}

/// Whether any branch of a transaction contains a put.
fn puts_anything(request: &TxnRequest) -> bool {
    let mut ops = request.success.iter().chain(&request.failure);
    ops.any(|op| match op {
        Op::Put(_) => true,
        Op::Range(_) | Op::DeleteRange(_) => false,
        Op::Txn(nested) => puts_anything(nested),
    })
}
