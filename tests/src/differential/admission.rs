//! Decides which steps a random script may contain. It excludes steps on which Quorate and etcd
//! 3.5.30 are known to differ, and steps whose answer depends on timing.
//! `tests/scenarios/README.md` lists the differences.

use std::collections::{BTreeMap, BTreeSet};

use quorate_core::{
    View,
    auth::AuthRequest,
    kv::Event,
    request::{Op, TxnRequest},
};

use crate::scenario::{CoreExecutor, Executor, Request, Settings, Step, WatchRequest};

/// Admits steps one at a time and applies each admitted step to the core to learn its effect.
pub struct Admission {
    core: CoreExecutor,
    /// The user on whose behalf the next request is sent.
    user: Option<String>,
    /// Users with a valid token.
    logged_in: BTreeSet<String>,
    /// Revisions at which the store was compacted.
    compactions: BTreeSet<i64>,
    /// Revisions at which one transaction deleted a key and put it again.
    rewritten: BTreeSet<i64>,
    streams: BTreeMap<String, Stream>,
}

/// A watch stream.
#[derive(Default)]
struct Stream {
    /// The user who opened it, or `None` for a stream opened without a token. The latter differs
    /// from a stream whose token is no longer valid.
    owner: Option<String>,
    /// Whether its token is no longer valid.
    is_void: bool,
    watchers: usize,
    /// Whether a compaction has cancelled one of its watchers.
    is_cut_off: bool,
}

impl Default for Admission {
    fn default() -> Self {
        Self {
            core: CoreExecutor::start(&Settings::default()),
            user: None,
            logged_in: BTreeSet::new(),
            compactions: BTreeSet::new(),
            rewritten: BTreeSet::new(),
            streams: BTreeMap::new(),
        }
    }
}

impl Admission {
    /// State of the server after the admitted steps.
    pub(super) fn state(&self) -> &View {
        self.core.state()
    }

    pub(super) fn is_logged_in(&self, user: &str) -> bool {
        self.logged_in.contains(user)
    }

    /// Number of watchers on a stream.
    pub(super) fn watchers(&self, stream: &str) -> usize {
        self.streams.get(stream).map_or(0, |stream| stream.watchers)
    }

    /// Whether Quorate has cancelled a watcher of this stream, to which etcd goes on sending events.
    pub fn has_lost_permission(&self, stream: &str) -> bool {
        self.core.has_lost_permission(stream)
    }

    /// Returns whether the next step is admitted. If so, applies it.
    pub fn admit(&mut self, step: &Step) -> bool {
        match step {
            Step::As(Some(user)) if !self.is_logged_in(user) => return false,
            Step::As(user) => self.user.clone_from(user),
            Step::Call(request) => return self.admit_call(request),
            Step::Watch(stream, _) | Step::Receive(stream) if self.has_lost_permission(stream) => {
                return false;
            }
            Step::Watch(stream, request) => return self.admit_watch(stream, request),
            Step::Receive(stream) => self.receive(stream),
            Step::Restart | Step::After(_) | Step::Differs | Step::DiffersFrom37 => return false,
        }
        true
    }

    fn admit_call(&mut self, request: &Request) -> bool {
        let is_checked = self.state().auth_enabled() && self.user.as_deref() != Some("root");
        if self.is_known_to_differ(request) || is_checked && has_empty_range(request) {
            return false;
        }
        let before = self.state().revision();
        let result = self.core.call(self.user.as_deref(), request.clone());
        match result {
            Ok(_) => self.note(request),
            Err(failure) => {
                let is_refused =
                    ["InvalidArgument", "PermissionDenied"].contains(&&failure.code[..]);
                if is_refused && matches!(request, Request::HashKv(_) | Request::AuthStatus) {
                    return false;
                }
            }
        }
        let history = self.core.state().history(before + 1);
        for (revision, events) in history.expect("the last revision is not compacted") {
            let is_rewritten = (1..events.len()).any(|at| {
                let mut earlier = events[..at].iter();
                earlier.any(|earlier| {
                    matches!(earlier, Event::Delete { .. }) && earlier.key() == events[at].key()
                })
            });
            if is_rewritten {
                self.rewritten.insert(revision);
            }
        }
        true
    }

    fn is_known_to_differ(&self, request: &Request) -> bool {
        match request {
            Request::Compact { revision, .. } => self.rewritten.contains(revision),
            Request::HashKv(revision) => {
                let hashed = match revision {
                    0 => self.state().revision(),
                    revision => *revision,
                };
                let mut compacted = [*revision, hashed].into_iter();
                // etcd does not count a key as live at a revision at which it was deleted and put
                // again.
                let is_rewritten = !self.compactions.is_empty() && !self.rewritten.is_empty();
                is_rewritten || compacted.any(|at| self.compactions.contains(&at))
            }
            Request::Txn(request) => {
                let levels = levels(request);
                let mut ops = levels.iter().flat_map(|level| ops(level));
                let needs_key =
                    |op: &Op| matches!(op, Op::Put(put) if put.ignore_value || put.ignore_lease);
                ops.clone().any(|op| matches!(op, Op::DeleteRange(_))) && ops.any(needs_key)
            }
            Request::RoleGet(name) => name == "root",
            Request::Auth(AuthRequest::RoleGrantPermission { role, permission }) => {
                let range = &permission.range;
                let granted = self.state().role(role).unwrap_or_default();
                let mut granted = granted.iter().map(|permission| &permission.range);
                granted.any(|granted| granted.start() == range.start() && granted != range)
            }
            // The core does not manage tokens, so a step must not invalidate the token of the
            // current user.
            Request::Auth(
                AuthRequest::UserDelete { name } | AuthRequest::UserChangePassword { name, .. },
            ) => self.user.as_ref() == Some(name),
            Request::Auth(AuthRequest::Enable) => self.user.is_some(),
            _ => false,
        }
    }

    /// Notes the effects of a successful request.
    fn note(&mut self, request: &Request) {
        match request {
            Request::Compact { revision, .. } => _ = self.compactions.insert(*revision),
            Request::Authenticate { name, .. } => _ = self.logged_in.insert(name.clone()),
            Request::Auth(AuthRequest::Disable) => {
                self.user = None;
                let users = std::mem::take(&mut self.logged_in);
                users.iter().for_each(|user| self.lose_token(user));
            }
            Request::Auth(
                AuthRequest::UserDelete { name } | AuthRequest::UserChangePassword { name, .. },
            ) => self.lose_token(name),
            _ => {}
        }
    }

    fn lose_token(&mut self, user: &str) {
        self.logged_in.remove(user);
        for stream in self.streams.values_mut() {
            stream.is_void |= stream.owner.as_deref() == Some(user);
        }
    }

    fn admit_watch(&mut self, name: &str, request: &WatchRequest) -> bool {
        let stream = self.streams.get(name);
        let is_known_to_differ = match request {
            WatchRequest::Create(create) => {
                stream.is_some_and(|stream| stream.is_void)
                    || self.state().auth_enabled() && create.range.is_empty()
            }
            WatchRequest::Cancel(_) => false,
            WatchRequest::Progress => stream.is_some_and(|stream| stream.is_cut_off),
        };
        if is_known_to_differ {
            return false;
        }
        let open = || Stream {
            owner: self.user.clone(),
            ..Stream::default()
        };
        self.streams.entry(name.to_owned()).or_insert_with(open);
        self.core.watch(self.user.as_deref(), name, request.clone());
        self.receive(name);
        true
    }

    fn receive(&mut self, name: &str) {
        for response in self.core.receive(name) {
            let stream = self.streams.entry(name.to_owned()).or_default();
            stream.is_cut_off |= response.compact_revision != 0;
            match (response.created, response.canceled) {
                (true, false) => stream.watchers += 1,
                (false, true) => stream.watchers = stream.watchers.saturating_sub(1),
                _ => {}
            }
        }
    }
}

/// Whether a request has a range that ends before it begins. With authentication enabled, etcd
/// allows such a range only for root.
fn has_empty_range(request: &Request) -> bool {
    match request {
        Request::Range { request, .. } => request.range.is_empty(),
        Request::DeleteRange(request) => request.range.is_empty(),
        Request::Txn(request) => levels(request).iter().any(|level| {
            let mut compares = level.compares.iter();
            compares.any(|compare| compare.range.is_empty())
                || ops(level).any(|op| match op {
                    Op::Range(request) => request.range.is_empty(),
                    Op::DeleteRange(request) => request.range.is_empty(),
                    Op::Put(_) | Op::Txn(_) => false,
                })
        }),
        _ => false,
    }
}

/// Returns a transaction and all that are nested in it.
fn levels(request: &TxnRequest) -> Vec<&TxnRequest> {
    let mut all = vec![request];
    for op in ops(request) {
        if let Op::Txn(nested) = op {
            all.extend(levels(nested));
        }
    }
    all
}

/// Returns the operations of both branches.
fn ops(request: &TxnRequest) -> impl Iterator<Item = &Op> + Clone {
    request.success.iter().chain(&request.failure)
}
