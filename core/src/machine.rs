//! The state machine, which applies committed log entries.

use std::{
    ops::Deref,
    sync::{Arc, Weak},
};

use crate::{
    auth::{AuthRequest, Author},
    checkpoint,
    command::{Command, Entry, MemberAttributes, Renewal},
    error::Error,
    kv::{Event, LeaseId},
    lease::{LeaseChange, table::LeaseTable},
    members::{Member, MemberChange},
    probe,
    quota::QuotaChange,
    request::{PutRequest, TxnRequest},
    response::Response,
    stamp::{Actor, Stamp},
    store::write::Write,
    txn::{self, TxnPlan},
    values::{self, Load, NewValues, NotLoaded, ReadError},
    version::{DowngradeError, Version},
    view::View,
};

/// The replicated state. [`Self::apply`] is the only way to change it.
///
/// Cloning is O(1), and changes of a clone do not affect the original.
///
/// The machine dereferences to a [`View`] of its current state. Use that for point reads, which
/// take microseconds, while holding the lock that guards the machine. For longer reads, take a
/// [`Self::view`] and release the lock.
#[derive(Clone, Debug)]
pub struct StateMachine(View);

/// The effects of one log entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Applied {
    /// The entry's log index.
    pub index: u64,
    /// The revision after the entry.
    pub revision: i64,
    /// Cluster time after the entry, in milliseconds.
    pub time_ms: u64,
    /// The response to the client. A rejected command has changed nothing.
    pub result: Result<Response, Error>,
    /// The changes of keys in execution order, all with revision `revision`. `prev` is always set
    /// if the key existed, even if its previous version is compacted.
    pub events: Arc<[Event]>,
    /// The changes of leases, for the leader's [`LeaseKeeper`](crate::lease::LeaseKeeper).
    pub lease_changes: Vec<LeaseChange>,
}

#[derive(Default)]
struct Effects {
    /// See [`StateMachine::apply_omitting`].
    events_max: usize,
    events: Arc<[Event]>,
    lease_changes: Vec<LeaseChange>,
    new_values: NewValues,
}

impl StateMachine {
    /// Creates the state before the first log entry: revision 1 and no keys.
    pub fn new() -> Self {
        Self(View::empty())
    }

    /// Like [`Self::new`], but values of more than `bytes` are [stored by the caller](crate::values).
    pub fn with_threshold(bytes: usize) -> Self {
        let mut state = View::empty();
        state.store.threshold = Some(bytes);
        Self(state)
    }

    /// Creates a state machine from the state in a checkpoint.
    pub(crate) fn restored(state: View) -> Self {
        Self(state)
    }

    /// Applies a committed entry.
    ///
    /// # Panics
    ///
    /// Panics if the entry's index is not greater than the last one's, or if its term is less. A
    /// replica whose log goes backwards must stop. Also panics if the state has a threshold, which
    /// needs [`Self::apply_with`].
    pub fn apply(&mut self, entry: Entry) -> Applied {
        assert!(self.threshold().is_none(), "new values would be lost");
        values::without_loading(|load| self.apply_with(&entry, load)).0
    }

    /// Like [`Self::apply`], also for a state with a threshold. Returns the values that the caller
    /// has to store, too.
    ///
    /// # Errors
    ///
    /// The entry needs a value that `load` has not returned. Then nothing was changed.
    ///
    /// # Panics
    ///
    /// Panics if the log goes backwards.
    pub fn apply_with(
        &mut self,
        entry: &Entry,
        load: Load<'_>,
    ) -> Result<(Applied, NewValues), NotLoaded> {
        self.apply_at(entry, None, load)
    }

    /// Like [`Self::apply_with`]. With the [wall clock of the leader](crate::command::Proposal::wall_ms), a new
    /// revision gets a [stamp](crate::stamp).
    ///
    /// # Errors
    ///
    /// As [`Self::apply_with`].
    ///
    /// # Panics
    ///
    /// Panics if the log goes backwards.
    pub fn apply_at(
        &mut self,
        entry: &Entry,
        wall_ms: Option<u64>,
        load: Load<'_>,
    ) -> Result<(Applied, NewValues), NotLoaded> {
        self.apply_omitting(entry, wall_ms, usize::MAX, load)
    }

    /// Like [`Self::apply_at`], but leaves further deletions out of [`Applied::events`] once there are
    /// `events_max` events, or one if that is 0. An event takes several times the memory of a deletion in
    /// the state. [`View::last_changes`] tells whether events are missing. The state does not depend on
    /// `events_max`.
    ///
    /// # Errors
    ///
    /// As [`Self::apply_with`].
    ///
    /// # Panics
    ///
    /// Panics if the log goes backwards.
    pub fn apply_omitting(
        &mut self,
        entry: &Entry,
        wall_ms: Option<u64>,
        events_max: usize,
        load: Load<'_>,
    ) -> Result<(Applied, NewValues), NotLoaded> {
        let before = (self.applied_index, self.applied_term, self.time_ms);
        self.advance(entry.index, entry.term);
        let state = &mut self.0;
        state.time_ms = state.time_ms.max(entry.time_ms);

        let mut effects = Effects {
            events_max,
            ..Effects::default()
        };
        let result = match self.admit(&entry.author, &entry.command) {
            Ok(()) => self.execute(&entry.command, entry.term, &mut effects, load),
            Err(refusal) => {
                probe!(RefusedAtApply if matches!(refusal, Error::Auth(_)));
                Err(refusal.into())
            }
        };
        // Commands load their values before they change anything.
        let result = values::refusal(result).inspect_err(|_| {
            (self.0.applied_index, self.0.applied_term, self.0.time_ms) = before;
        })?;
        if let Some(wall_ms) = wall_ms.filter(|_| !effects.events.is_empty()) {
            let (store, actor) = (&mut self.0.store, Actor::of(entry));
            let stamp = Stamp { wall_ms, actor };
            (store.stamps).push(store.revision(), stamp, store.last_changes());
        }
        let applied = Applied {
            index: entry.index,
            revision: self.revision(),
            time_ms: self.time_ms(),
            result,
            events: effects.events,
            lease_changes: effects.lease_changes,
        };
        Ok((applied, effects.new_values))
    }

    /// Skips an entry without a command (one of Raft's own: blank or membership). Only the applied
    /// index and term change.
    ///
    /// # Panics
    ///
    /// As [`Self::apply`].
    pub fn skip(&mut self, index: u64, term: u64) {
        self.advance(index, term);
    }

    /// Returns a view of the current state in O(1). While a view is held, each write copies the
    /// tree nodes that it modifies, which takes some microseconds.
    pub fn view(&self) -> View {
        self.0.clone()
    }

    /// Removes versions that were compacted, examining at most `keys_max` keys and old versions.
    /// Returns whether there is more to remove. This affects only memory use and
    /// [`View::size_bytes`], so replicas may call it at any time.
    pub fn compact_step(&mut self, keys_max: usize) -> bool {
        self.0.store.compact_step(keys_max)
    }

    /// Like [`Self::compact_step`], but returns the number of removed versions.
    pub fn remove_compacted(&mut self, keys_max: usize) -> usize {
        self.0.store.remove_compacted(keys_max)
    }

    /// Counts about `versions_max` of the versions that a prefix had when its quota was set. Returns
    /// whether there are more to count. This affects only [`Usage`](crate::quota::Usage), so replicas may
    /// call it at any time.
    pub fn count_step(&mut self, versions_max: usize) -> bool {
        self.0.store.count_step(versions_max)
    }

    /// Removes the keys and leases, to make room for another state. Members, users and the other small parts
    /// remain. Afterwards, nothing may be applied to this state, and its keys and leases must not be read.
    ///
    /// Returns the former state, for the caller to drop, and a reference that has no strong count once all
    /// its views are dropped, too.
    pub fn release_keys(&mut self) -> (Self, Weak<()>) {
        let rest = View {
            store: self.store.without_keys(),
            leases: LeaseTable::default(),
            ..self.view()
        };
        let users = self
            .store
            .clones
            .as_ref()
            .map_or_else(Weak::new, Arc::downgrade);
        (std::mem::replace(self, Self(rest)), users)
    }

    /// Whether [`Self::release_keys`] was not called.
    pub fn has_keys(&self) -> bool {
        self.store.clones.is_some()
    }

    /// Adds the members that form the cluster, if they are incomplete. Checkpoints up to version 4
    /// contain no peer URLs.
    pub fn complete_members(&mut self, founders: impl IntoIterator<Item = Member>) {
        let members = &mut self.0.members.list;
        if !members.is_empty() && members.values().all(|member| !member.peer_urls.is_empty()) {
            return;
        }
        for founder in founders {
            let peer_urls = founder.peer_urls.clone();
            members.entry(founder.id).or_insert(founder).peer_urls = peer_urls;
        }
    }

    fn advance(&mut self, index: u64, term: u64) {
        let state = &mut self.0;
        let (last_index, last_term) = (state.applied_index, state.applied_term);
        assert!(
            index > last_index,
            "entry {index} comes after entry {last_index}"
        );
        assert!(
            term >= last_term,
            "entry {index} of term {term} comes after term {last_term}"
        );
        state.applied_index = index;
        state.applied_term = term;
    }

    /// Checks the alarms and then the author's permissions.
    fn admit(&self, author: &Author, command: &Command) -> Result<(), Error> {
        self.0.alarms.check(command)?;
        Ok(self.authorize(author, command)?)
    }

    fn execute(
        &mut self,
        command: &Command,
        entry_term: u64,
        effects: &mut Effects,
        load: Load<'_>,
    ) -> Result<Response, ReadError> {
        match *command {
            Command::Put(ref request) => self.put(command, request, effects, load),
            Command::DeleteRange(ref request) => {
                let response = self.write(effects, |write| write.delete_range(request));
                Ok(Response::DeleteRange(response))
            }
            Command::Txn(ref request) => self.txn(command, request, u64::MAX, effects, load),
            Command::BoundedTxn {
                ref request,
                keys_max,
            } => self.txn(command, request, keys_max, effects, load),
            Command::Compact { revision } => {
                self.0.store.compact(revision)?;
                Ok(Response::Compact)
            }
            Command::LeaseGrant { id, ttl_s } => Ok(self.grant(id, ttl_s, effects)?),
            Command::LeaseRevoke { id } => match self.revoke(&[id], effects) {
                0 => Err(Error::LeaseNotFound.into()),
                _ => Ok(Response::LeaseRevoke),
            },
            Command::LeaseRenew { ref renewals } => {
                self.renew(renewals, effects);
                Ok(Response::LeaseRenew)
            }
            Command::LeaseExpire { term, ref ids } => {
                // A proposal from an earlier term does not consider renewals that the new leader
                // has acknowledged.
                let expired = if term == entry_term {
                    self.revoke(ids, effects)
                } else {
                    0
                };
                Ok(Response::LeaseExpire { expired })
            }
            Command::LeaseRenewalsFlushed { term } => {
                self.0.lease_renewals_flushed |= term == entry_term;
                Ok(Response::LeaseRenewalsFlushed)
            }
            Command::Alarm { action, alarm } => {
                let alarm = self.0.alarms.apply(action, alarm);
                Ok(Response::Alarm { alarm })
            }
            Command::Auth(ref request) => Ok(self.change_auth(request.clone().into_inner())?),
            Command::Authenticate {
                ref user,
                auth_revision,
                ref secret,
            } => Ok(self.log_in(user, auth_revision, secret)?),
            Command::Members(ref change) => Ok(self.change_members(change)?),
            Command::MemberAttributes(ref attributes) => {
                self.set_attributes(attributes.clone());
                Ok(Response::MemberAttributes)
            }
            Command::ClusterVersion { version } => {
                self.set_cluster_version(version);
                Ok(Response::ClusterVersion)
            }
            Command::Downgrade { target } => Ok(self.set_downgrade(target)?),
            Command::Quota(ref change) => Ok(self.change_quota(change)?),
            Command::RequireRaise => Ok(self.require_raise()),
            Command::RaiseRevision { revision } => Ok(self.raise_revision(revision)),
        }
    }

    fn require_raise(&mut self) -> Response {
        self.0.has_pending_raise = true;
        Response::Raise
    }

    fn raise_revision(&mut self, revision: i64) -> Response {
        if std::mem::take(&mut self.0.has_pending_raise) {
            self.0.store.raise(revision);
        }
        Response::Raise
    }

    fn change_quota(&mut self, change: &QuotaChange) -> Result<Response, Error> {
        self.0.store.quotas.apply(change)?;
        Ok(Response::Quota)
    }

    fn change_auth(&mut self, request: AuthRequest) -> Result<Response, Error> {
        self.0.auth.apply(request)?;
        Ok(Response::Auth)
    }

    fn log_in(&self, user: &str, auth_revision: u64, secret: &str) -> Result<Response, Error> {
        self.0.auth.check_login(user, auth_revision)?;
        let token = format!("{secret}.{}", self.0.applied_index);
        Ok(Response::Authenticate { token })
    }

    fn change_members(&mut self, change: &MemberChange) -> Result<Response, Error> {
        let state = &mut self.0;
        state.members = state.members.with(change)?;
        state.cluster_version.get_or_insert(Version::INITIAL);
        Ok(Response::Members)
    }

    fn set_cluster_version(&mut self, version: Version) {
        let state = &mut self.0;
        state.cluster_version = Some(version);
        if version >= Version::ORIGINS && state.origin_nonce.is_none() {
            // The instances of the data directories are random.
            let instances = state.members.iter().map(|member| member.instance);
            let words = instances.chain([state.applied_index, state.time_ms]);
            let nonce = words.fold(0, |hash, word| checkpoint::mix(hash ^ word));
            state.origin_nonce = Some(nonce.max(1));
        }
    }

    fn set_downgrade(&mut self, target: Option<Version>) -> Result<Response, Error> {
        match target {
            Some(target) => self.check_downgrade(target)?,
            None if self.downgrade.is_none() => return Err(DowngradeError::NotInProgress.into()),
            None => {}
        }
        self.0.downgrade = target;
        Ok(Response::Downgrade)
    }

    fn set_attributes(&mut self, attributes: MemberAttributes) {
        let Ok(member) = self.0.members.change(attributes.member_id) else {
            return;
        };
        if [0, attributes.instance].contains(&member.instance) {
            member.instance = attributes.instance;
            member.name = attributes.name;
            member.client_urls = attributes.client_urls;
        }
    }

    /// Checks the lease before the key (corner case 30); transactions check them in the opposite
    /// order.
    fn put(
        &mut self,
        command: &Command,
        request: &PutRequest,
        effects: &mut Effects,
        load: Load<'_>,
    ) -> Result<Response, ReadError> {
        txn::check_lease(request, &self.0.leases)?;
        let keeps = request.ignore_value || request.ignore_lease;
        if keeps && !self.0.store.contains(&request.key) {
            return Err(Error::KeyNotFound.into());
        }
        self.check_quotas(command, &request.key)?;
        let value = txn::written_value(request, &self.0.store, load)?;
        Ok(Response::Put(
            self.write(effects, |write| write.put(request, &value)),
        ))
    }

    fn txn(
        &mut self,
        command: &Command,
        request: &TxnRequest,
        keys_max: u64,
        effects: &mut Effects,
        load: Load<'_>,
    ) -> Result<Response, ReadError> {
        let taken = TxnPlan::decide(request, &self.0.store, keys_max, load)?;
        taken.check(&self.0.store, &self.0.leases)?;
        taken.check_written(&|key| self.check_quotas(command, key))?;
        Ok(Response::Txn(self.write(effects, |write| taken.run(write))))
    }

    /// Comes after all other checks of a command.
    fn check_quotas(&self, command: &Command, key: &[u8]) -> Result<(), Error> {
        Ok(self.0.store.quotas.check(command, key)?)
    }

    fn grant(&mut self, id: LeaseId, ttl_s: i64, effects: &mut Effects) -> Result<Response, Error> {
        let at_ms = self.time_ms();
        let ttl_s = self.0.leases.grant(id, ttl_s, at_ms)?;
        effects
            .lease_changes
            .push(LeaseChange::Granted { id, ttl_s, at_ms });
        Ok(Response::LeaseGrant { id, ttl_s })
    }

    fn renew(&mut self, renewals: &[Renewal], effects: &mut Effects) {
        self.0.lease_renewals_flushed = false;
        let now_ms = self.time_ms();
        for &Renewal { id, renewed_at_ms } in renewals {
            // The lease may have ended since the keep-alive was acknowledged.
            let renewed = self.0.leases.renew(id, renewed_at_ms, now_ms);
            probe!(RenewalTooLate if renewed.is_none());
            if let Some(renewed_at_ms) = renewed {
                effects
                    .lease_changes
                    .push(LeaseChange::Renewed { id, renewed_at_ms });
            }
        }
    }

    /// Revokes those of the leases that exist and deletes their keys, in one revision. Returns the
    /// number of revoked leases.
    fn revoke(&mut self, ids: &[LeaseId], effects: &mut Effects) -> usize {
        let ended = self.write(effects, |write| write.revoke(ids));
        effects
            .lease_changes
            .extend(ended.iter().map(|&id| LeaseChange::Ended { id }));
        ended.len()
    }

    /// Executes the changes of one command as one revision.
    fn write<R>(&mut self, effects: &mut Effects, change: impl FnOnce(&mut Write<'_>) -> R) -> R {
        let mut write = Write::begin(&mut self.0.store, &mut self.0.leases, effects.events_max);
        let result = change(&mut write);
        (effects.events, effects.new_values) = write.finish();
        result
    }
}

impl Default for StateMachine {
    fn default() -> Self {
        Self::new()
    }
}

/// Gives read access to the current state.
impl Deref for StateMachine {
    type Target = View;

    fn deref(&self) -> &View {
        &self.0
    }
}
