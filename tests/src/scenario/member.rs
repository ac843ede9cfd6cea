//! Runs scenarios on the core. Does what the server's API does before and after a command is
//! applied.

use std::{collections::BTreeMap, time::Duration};

use quorate_core::{
    Command, Error, Response, Valid, View,
    alarm::Alarm,
    auth::{AuthError, AuthRequest, Author, PermissionKind},
    kv::{KeyRange, LeaseId},
    limits::WatchLimits,
    request::{DeleteRangeRequest, PutRequest, RangeRequest, TxnRequest},
    response::OpResponse,
    selection::DeferredRange,
    watch::{CreateRequest, StreamId, WatchResponse},
};
use quorate_model::{assertions::watch::Client, model::check};

use super::{
    answer::{Answer, bytes},
    errors::Failure,
    executor::{Executor, Request, Settings, WatchRequest},
    replica::{Replica, read},
};

/// Minimum time to live of a lease in seconds: one and a half election timeouts, rounded up (corner
/// case 101).
const LEASE_TTL_MIN_S: i64 = 2;

/// How often the leader renews and expires leases.
const UPKEEP_INTERVAL: Duration = Duration::from_millis(500);

/// Allowance for everything in a message besides the largest request, in bytes.
const MESSAGE_OVERHEAD_BYTES: usize = 512 << 10;

/// Runs scenarios on a single member without a network. Compares its core with the reference model.
pub struct CoreExecutor {
    settings: Settings,
    replica: Replica,
    /// The auth revision at which each user got its token.
    tokens: BTreeMap<String, u64>,
    streams: BTreeMap<String, Stream>,
}

/// A watch stream.
struct Stream {
    id: StreamId,
    /// The user who opened it.
    user: Option<String>,
    /// Whether the member knows that user. It ignores tokens while authentication is disabled, and forgets a deleted user.
    is_known: bool,
    has_lost_permission: bool,
    /// Checks the responses.
    client: Client,
}

impl CoreExecutor {
    /// Starts a member with an empty state.
    pub fn start(settings: &Settings) -> Self {
        let limits = WatchLimits {
            fragment_bytes: settings.max_request_bytes + MESSAGE_OVERHEAD_BYTES,
            ..WatchLimits::default()
        };
        Self {
            settings: settings.clone(),
            replica: Replica::new(limits),
            tokens: BTreeMap::new(),
            streams: BTreeMap::new(),
        }
    }

    /// The current state.
    pub fn state(&self) -> &View {
        &self.replica.core
    }

    /// Whether a watcher of this stream was cancelled because its user had lost the permission.
    pub fn has_lost_permission(&self, stream: &str) -> bool {
        self.streams
            .get(stream)
            .is_some_and(|it| it.has_lost_permission)
    }

    /// Cancels the watchers that have lost their permission by this change.
    fn review_watchers(&mut self, change: &AuthRequest) {
        let Replica {
            core, model, hub, ..
        } = &mut self.replica;
        for stream in self.streams.values_mut() {
            if let AuthRequest::UserDelete { name } = change {
                stream.is_known &= stream.user.as_ref() != Some(name);
            }
            let user = stream.user.clone().filter(|_| stream.is_known);
            let auth_revision = core.auth_revision();
            let author = user.map_or(Author::Anonymous, |name| Author::User {
                name,
                auth_revision,
            });
            let by_model = |range: &KeyRange| model.authorize_watch(&author, range).is_ok();
            stream.client.cancel_denied(by_model, model);
            let by_core = |range: &KeyRange| core.authorize_watch(&author, range).is_ok();
            stream.has_lost_permission |= hub.cancel_denied(stream.id, by_core);
        }
    }

    /// Returns the author that is written to the log for a user.
    fn author(&self, user: Option<&str>) -> Author {
        let Some(name) = user else {
            return Author::Anonymous;
        };
        let auth_revision = match self.settings.has_jwt {
            false => self.state().auth_revision(),
            true => self.tokens.get(name).copied().unwrap_or(0),
        };
        Author::User {
            name: name.to_owned(),
            auth_revision,
        }
    }

    fn answer(&mut self, author: &Author, request: Request) -> Result<Answer, Error> {
        match request {
            Request::Range { request, .. } => {
                let request = checked(request, check::range, Valid::<RangeRequest>::check)?;
                read!(self.replica, authorize_range(author, &request))?;
                let response = read!(self.replica, range(&request))?;
                self.check_auth_revision(author)?;
                Ok(Answer::from(&OpResponse::Range(response)))
            }
            Request::Put(request) => {
                let request = checked(request, check::put, Valid::<PutRequest>::check)?;
                self.write(author, Command::Put(request))
            }
            Request::DeleteRange(request) => {
                let check = Valid::<DeleteRangeRequest>::check;
                let request = checked(request, check::delete_range, check)?;
                self.write(author, Command::DeleteRange(request))
            }
            Request::Txn(request) => self.txn(author, request),
            Request::Compact { revision, physical } => {
                read!(self.replica, authorize_admin(author))?;
                let answer = self.write(author, Command::Compact { revision })?;
                if physical {
                    self.replica.finish_compaction();
                }
                Ok(answer)
            }
            Request::Alarm(action, alarm) => self.write(author, Command::Alarm { action, alarm }),
            Request::Auth(request) => {
                // The permission is checked first, even if the request is invalid.
                read!(self.replica, authorize_admin(author))?;
                let request = checked(request, check::auth, Valid::<AuthRequest>::check)?;
                let answer = self.write(author, Command::Auth(request.clone()))?;
                self.review_watchers(&request);
                Ok(answer)
            }
            Request::LeaseGrant { id, ttl_s } => {
                let id = LeaseId::new(id).expect("the parser rejects 0");
                let ttl_s = ttl_s.max(LEASE_TTL_MIN_S);
                self.write(author, Command::LeaseGrant { id, ttl_s })
            }
            Request::LeaseRevoke(id) => {
                let id = LeaseId::new(id).ok_or(Error::LeaseNotFound)?;
                self.write(author, Command::LeaseRevoke { id })
            }
            Request::LeaseKeepAlive(id) => self.keep_alive(author, id),
            Request::Authenticate { name, password } => self.authenticate(name, &password),
            request => self.read(author, request),
        }
    }

    fn txn(&mut self, author: &Author, request: TxnRequest) -> Result<Answer, Error> {
        let max_ops = self.settings.max_txn_ops;
        let request = checked(
            request,
            |request| check::txn(request, max_ops),
            |request| Valid::<TxnRequest>::check(request, max_ops),
        )?;
        if !request.is_read_only() {
            return self.write(author, Command::Txn(request));
        }
        read!(self.replica, authorize_txn(author, &request))?;
        let response = read!(self.replica, read_txn(&request))?;
        let response = response.map_ranges(&mut DeferredRange::read);
        self.check_auth_revision(author)?;
        Ok(Answer::from(&OpResponse::Txn(response)))
    }

    /// Fails a read if users or roles have changed since the token was issued, even if the read
    /// returned nothing (`docs/etcd/api.md §5.2`).
    fn check_auth_revision(&self, author: &Author) -> Result<(), AuthError> {
        let current = self.state().auth_revision();
        match author {
            Author::User { auth_revision, .. }
                if self.state().auth_enabled() && *auth_revision != current =>
            {
                Err(AuthError::AuthOldRevision)
            }
            _ => Ok(()),
        }
    }

    /// Applies a command and converts its response.
    fn write(&mut self, author: &Author, command: Command) -> Result<Answer, Error> {
        let response = self.replica.propose(author, command)?;
        let revision = self.state().revision();
        Ok(match response {
            Response::Put(response) => Answer::from(&OpResponse::Put(response)),
            Response::DeleteRange(response) => Answer::from(&OpResponse::DeleteRange(response)),
            Response::Txn(response) => {
                let response = response.map_ranges(&mut DeferredRange::read);
                Answer::from(&OpResponse::Txn(response))
            }
            Response::LeaseGrant { id, ttl_s } => {
                Answer::new(revision, &format!(" id={} ttl={ttl_s}", id.get()))
            }
            Response::Alarm { alarm } => Answer::new(revision, "").with(alarm),
            _ => Answer::new(revision, ""),
        })
    }

    fn keep_alive(&mut self, author: &Author, id: i64) -> Result<Answer, Error> {
        let revision = self.state().revision();
        read!(self.replica, authorize_anyone(author))?;
        let mut ttl_s = 0;
        if let Some(id) = LeaseId::new(id) {
            let kind = PermissionKind::Write;
            read!(self.replica, authorize_lease_keys(author, id, kind))?;
            ttl_s = self.replica.keep_alive(id);
        }
        Ok(Answer::new(revision, &format!(" id={id} ttl={ttl_s}")))
    }

    fn authenticate(&mut self, name: String, password: &str) -> Result<Answer, Error> {
        if read!(self.replica, password_hash(&name))? != password {
            return Err(AuthError::AuthFailed.into());
        }
        self.tokens.insert(name, self.state().auth_revision());
        Ok(Answer::new(self.state().revision(), ""))
    }

    /// Answers requests for which it is enough to read the state.
    fn read(&self, author: &Author, request: Request) -> Result<Answer, Error> {
        let from = &self.replica;
        let answer = |fields: &str| Answer::new(self.state().revision(), fields);
        match &request {
            Request::LeaseTimeToLive { .. } | Request::Alarms(_) | Request::LeaseLeases => {
                read!(from, authorize_anyone(author))?;
            }
            Request::UserGet(name) => {
                read!(from, authorize_user(author, name))?;
            }
            Request::RoleGet(name) => {
                read!(from, authorize_role(author, name))?;
            }
            _ => read!(from, authorize_admin(author))?,
        }
        Ok(match request {
            Request::LeaseTimeToLive { id, keys } => return self.time_to_live(author, id, keys),
            Request::LeaseLeases => {
                read!(from, authorize_all_leases(author))?;
                let leases = read!(from, leases().collect::<Vec<_>>());
                answer("").with(leases.iter().map(|(id, ..)| id.get().to_string()))
            }
            Request::HashKv(revision) => {
                let hash = read!(from, hash_kv(revision))?;
                answer(&format!(
                    " hash={} hash_revision={} compact_revision={}",
                    hash.hash, hash.revision, hash.compact_revision
                ))
            }
            Request::Alarms(kind) => {
                let alarms = read!(from, alarms().collect::<Vec<_>>());
                let is_asked = |alarm: &Alarm| kind.is_none_or(|kind| alarm.kind == kind);
                answer("").with(alarms.into_iter().filter(is_asked))
            }
            Request::AuthStatus => {
                let enabled = read!(from, auth_enabled());
                let revision = read!(from, auth_revision());
                answer(&format!(" enabled={enabled} auth_revision={revision}"))
            }
            Request::UserGet(name) => answer("").with(read!(from, user(&name))?.roles),
            Request::RoleGet(name) => answer("").with(read!(from, role(&name))?).sorted(),
            Request::UserList => {
                let users = read!(from, users().collect::<Vec<_>>());
                answer("").with(users.into_iter().map(str::to_owned))
            }
            Request::RoleList => {
                let roles = read!(from, roles().collect::<Vec<_>>());
                answer("").with(roles.into_iter().map(str::to_owned))
            }
            request => unreachable!("{request:?} changes the state"),
        })
    }

    fn time_to_live(&self, author: &Author, id: i64, keys: bool) -> Result<Answer, Error> {
        let mut fields = format!(" id={id} ttl=-1 granted_ttl=0");
        let mut attached = Vec::new();
        if let Some(lease) = LeaseId::new(id) {
            if keys {
                let kind = PermissionKind::Read;
                read!(self.replica, authorize_lease_keys(author, lease, kind))?;
            }
            if let Some(lease) = read!(self.replica, lease(lease)) {
                fields = format!(" id={id} granted_ttl={}", lease.ttl_s);
                attached = if keys { lease.keys } else { Vec::new() };
            }
        }
        let keys = attached.iter().map(|key| bytes(key));
        Ok(Answer::new(self.state().revision(), &fields).with(keys))
    }

    /// The error for a negative start revision takes precedence over missing permissions; all other
    /// errors come after them.
    fn create(&mut self, stream: &str, request: CreateRequest) {
        let range = match &request.range {
            KeyRange::Key(key) if key.is_empty() => KeyRange::Key("\0".into()),
            range => range.clone(),
        };
        let author = self.author(self.streams[stream].user.as_deref());
        let permitted = read!(self.replica, authorize_watch(&author, &range));
        let Replica {
            core, model, hub, ..
        } = &mut self.replica;
        let stream = self.streams.get_mut(stream).expect("the stream is open");
        match permitted {
            Err(error) if request.start_revision >= 0 => {
                let reason = Failure::from(Error::from(error)).to_string();
                stream.client.refuse(&reason, model);
                hub.refuse(stream.id, reason, core.revision());
            }
            _ => {
                stream.is_known |= core.auth_enabled();
                stream.client.ask(request.clone(), model);
                hub.create(stream.id, request, core.revision(), core.compact_revision());
            }
        }
    }
}

/// Checks a request by the rules of the core. Those of the model must give the same result.
fn checked<T, V>(
    request: T,
    by_model: impl FnOnce(&T) -> Result<(), Error>,
    by_core: impl FnOnce(T) -> Result<V, Error>,
) -> Result<V, Error> {
    let expected = by_model(&request);
    let checked = by_core(request);
    assert_eq!(checked.as_ref().err(), expected.as_ref().err());
    checked
}

impl Executor for CoreExecutor {
    fn call(&mut self, user: Option<&str>, request: Request) -> Result<Answer, Failure> {
        let author = self.author(user);
        Ok(self.answer(&author, request)?)
    }

    fn watch(&mut self, user: Option<&str>, stream: &str, request: WatchRequest) {
        let replica = &mut self.replica;
        let open = || Stream {
            id: replica.hub.open(),
            user: user.map(str::to_owned),
            is_known: false,
            has_lost_permission: false,
            client: Client::new(replica.limits),
        };
        let opened = self.streams.entry(stream.to_owned()).or_insert_with(open);
        match request {
            WatchRequest::Create(request) => self.create(stream, request),
            WatchRequest::Cancel(watch_id) => {
                opened.client.cancel(watch_id, &self.replica.model);
                self.replica.hub.cancel(opened.id, watch_id);
            }
            WatchRequest::Progress => self.replica.hub.request_progress(opened.id),
        }
    }

    fn receive(&mut self, stream: &str) -> Vec<WatchResponse> {
        let Some(stream) = self.streams.get_mut(stream) else {
            return Vec::new();
        };
        let received = self.replica.receive(stream.id);
        let model = &self.replica.model;
        for response in &received {
            stream.client.receive(response, model);
        }
        stream.client.finish(model);
        received
    }

    fn restart(&mut self) {
        self.tokens.clear();
        self.streams.clear();
        self.replica.restart();
    }

    fn wait(&mut self, time: Duration) {
        let millis = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        let interval_ms = millis(self.settings.progress_notify_interval);
        let until_ms = self.replica.time_ms + millis(time);
        while self.replica.time_ms < until_ms {
            let step_ms = millis(UPKEEP_INTERVAL).min(until_ms - self.replica.time_ms);
            let ticks_before = self.replica.time_ms / interval_ms;
            self.replica.time_ms += step_ms;
            self.replica.upkeep();
            for _ in ticks_before..self.replica.time_ms / interval_ms {
                for stream in self.streams.values() {
                    self.replica.hub.tick_progress(stream.id);
                }
            }
        }
    }
}
