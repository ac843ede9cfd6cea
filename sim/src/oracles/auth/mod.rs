//! Checks that requests succeed only with the required permissions in an auth state that they may
//! have seen, and are not denied with them.
//!
//! The log contains all auth states. An operation sees a state between the last one acknowledged
//! before its request and the newest one that any member had at its response. A write that changed
//! keys sees exactly the state at its log index. Calls of the Lock and Election services have
//! several steps, which may see different states. Operations that use the contacted member's own
//! state (serializable reads, watches, renewals and remaining times of leases, and the validation
//! of tokens) may see older states, as in etcd, but none older than what that member had applied.
//! Nor may they see a state that was replaced before the member's first start: a new member serves
//! nothing until it has the cluster's users.
//!
//! Members do not accept a token before its log index, and ignore tokens while authentication is
//! disabled. Clients bring a token of another lineage only if it must be invalid.

mod log;
mod passwords;
mod progress;
mod rights;
mod streams;
mod timeline;

use std::{collections::BTreeMap, ops::RangeInclusive};

use bytes::Bytes;
use quorate_core::{auth::AuthRequest, kv::KeyRange, request::Op};

use self::{
    log::Log,
    progress::Progress,
    rights::{Needed, all_keys},
    timeline::Timeline,
};
use super::{Finding, clocks::Clocks};
use crate::{
    history::{Body, History, Operation, Outcome, Period, Request, Told, What, reason},
    plan::Duty,
};

pub(super) fn check(history: &History) -> Result<(), Finding> {
    let tells = |what: &What| matches!(what, What::Committed { .. } | What::AuthChanged { .. });
    if !history.records().iter().any(|entry| tells(&entry.what)) {
        return Ok(());
    }
    let operations = history.operations();
    let timeline = Timeline::of(history, &operations)?;
    let judge = Judge {
        tokens: tokens(&operations, &timeline),
        log: Log::of(history, &operations),
        timeline,
        progress: Progress::of_members(history),
        periods: history.periods(Duty::Service),
        clocks: Clocks::of(history),
        token_ttl_ns: token_ttl_s(history).saturating_mul(1_000_000_000),
    };
    for operation in &operations {
        match operation.end {
            Some((end_ns, _, Outcome::Ok(_))) => judge.check_answer(operation, end_ns)?,
            Some((end_ns, _, Outcome::Failed(text))) => {
                judge.check_refusal(operation, end_ns, text)?;
            }
            _ => {}
        }
    }
    judge.check_streams(history)?;
    passwords::check(history, &operations)
}

pub(super) fn is_ever_enabled(history: &History) -> bool {
    history.records().iter().any(|record| match &record.what {
        What::AuthChanged { change, .. } | What::Inherits(change) => *change == AuthRequest::Enable,
        _ => false,
    })
}

fn token_ttl_s(history: &History) -> u64 {
    let ttl_s = history.reports().find_map(|(.., told)| match told {
        Told::Expires(ttl_s) => Some(*ttl_s),
        _ => None,
    });
    ttl_s.unwrap_or(0)
}

/// The token returned by a login.
struct Token<'a> {
    user: &'a str,
    /// When the login began, nanoseconds.
    asked_ns: u64,
    kind: Kind,
}

enum Kind {
    /// Valid between these log indexes, including the first and excluding the second.
    Simple { from: u64, before: u64 },
    /// Valid for a single auth revision between these bounds.
    Signed { least: u64, most: u64 },
    /// From a login in another lineage, and never valid in this one.
    Foreign,
}

fn tokens<'a>(operations: &[Operation<'a>], timeline: &Timeline) -> BTreeMap<u64, Token<'a>> {
    let mut tokens = BTreeMap::new();
    for operation in operations {
        let (Request::Login { user, .. }, Some((end_ns, response))) =
            (operation.request, operation.acknowledged())
        else {
            continue;
        };
        let revision = |stage| timeline.get(stage).rights.revision();
        let kind = match response.body {
            Body::Login { index: Some(index) } => Kind::Simple {
                from: index,
                before: timeline.token_end(user, index),
            },
            _ => Kind::Signed {
                least: revision(timeline.floor(operation.invoke_ns)),
                most: revision(timeline.newest(end_ns)),
            },
        };
        tokens.insert(
            operation.id,
            Token {
                user,
                asked_ns: operation.invoke_ns,
                kind,
            },
        );
    }
    for login in operations.iter().filter_map(|operation| operation.login) {
        tokens.entry(login).or_insert(Token {
            user: "a client with an invalid token of an earlier history",
            asked_ns: 0,
            kind: Kind::Foreign,
        });
    }
    tokens
}

/// The data for checking operations.
struct Judge<'a> {
    tokens: BTreeMap<u64, Token<'a>>,
    log: Log,
    timeline: Timeline,
    progress: Progress,
    /// When members neither restart nor need a snapshot.
    periods: Vec<Period>,
    clocks: Clocks,
    /// Time to live of simple tokens in nanoseconds; 0 if it is not known.
    token_ttl_ns: u64,
}

/// A range of auth states that an operation may have seen.
type Stages = RangeInclusive<usize>;

impl Judge<'_> {
    fn token(&self, login: Option<u64>) -> Option<&Token<'_>> {
        login.and_then(|login| self.tokens.get(&login))
    }

    /// Whether `member` may have lost a token by this time. A simple one ends with a change of its user,
    /// with its time, or with a restart or a snapshot of a member that owes no service. The others depend
    /// on the wall clock.
    fn may_have_ended(&self, token: &Token<'_>, member: u64, at_ns: u64) -> bool {
        match token.kind {
            Kind::Foreign | Kind::Signed { .. } => true,
            Kind::Simple { before, .. } => {
                before <= self.timeline.get(self.timeline.newest(at_ns)).index
                    || self.clocks.fastest_ns(token.asked_ns, at_ns) >= self.token_ttl_ns
                    || self.progress.forgets(member, token.asked_ns..=at_ns)
                        && !(self.periods.iter()).any(|it| it.covers(member, token.asked_ns, at_ns))
            }
        }
    }

    /// Whether a request with `token` is allowed at this stage.
    fn passes(&self, stage: usize, token: Option<&Token<'_>>, needed: &Needed) -> bool {
        let (stage, next_index) = (self.timeline.get(stage), self.timeline.next_index(stage));
        if !stage.rights.enabled() {
            return true;
        }
        let Some(token) = token else {
            return false;
        };
        let is_good = match token.kind {
            Kind::Simple { from, before } => from < next_index && stage.index < before,
            Kind::Signed { most, .. } => match needed {
                Needed::Keys { .. } => stage.rights.revision() <= most,
                Needed::Token | Needed::Root => stage.rights.know(token.user, most),
            },
            Kind::Foreign => false,
        };
        is_good && stage.rights.allow(token.user, needed)
    }

    /// The stages that `operation` may have seen if it takes all previously acknowledged changes
    /// into account.
    fn met(&self, operation: &Operation<'_>, end_ns: u64) -> Stages {
        self.timeline.floor(operation.invoke_ns)..=self.timeline.newest(end_ns)
    }

    /// The stages that a request may have seen at a possibly lagging member, from `since_ns` to
    /// `end_ns`.
    fn met_at(&self, member: u64, since_ns: u64, end_ns: u64) -> Stages {
        let index = self.progress.of(member, since_ns, end_ns);
        let joined = self.timeline.floor(self.progress.first_start_ns(member));
        let newest = self.timeline.newest(end_ns);
        self.timeline.at_index(index + 1).max(joined).min(newest)..=newest
    }

    fn check_answer(&self, operation: &Operation<'_>, end_ns: u64) -> Result<(), Finding> {
        let token = self.token(operation.login);
        let mut needed = Needed::by(operation.request);
        let local = || self.met_at(operation.member, operation.invoke_ns, end_ns);
        let mut stages = match operation.request {
            Request::Range(range) if range.serializable => local(),
            Request::Txn(_) if !operation.is_linearizable() => local(),
            Request::HashKv(_) | Request::LeaseKeepAlive(_) | Request::LeaseTimeToLive(_) => {
                local()
            }
            // Members validate tokens with their own state. When the entry is applied, only the
            // role `root`, or the existence of a token, is checked.
            Request::LeaseGrant { .. } | Request::LeaseRevoke(_) if token.is_some() => local(),
            Request::Auth(_) | Request::Compact(_) if token.is_some() => {
                self.check_operator(operation, token, end_ns)?;
                local()
            }
            _ => self.met(operation, end_ns),
        };
        if let Request::Login { .. } = operation.request {
            let mut enabled = stages.map(|stage| self.timeline.get(stage).rights.enabled());
            return match enabled.any(|enabled| enabled) {
                true => Ok(()),
                false => self.accuse(
                    operation,
                    "returned a token while authentication was disabled",
                ),
            };
        }
        let mut entry = self.log.entry_of(operation);
        if let (Request::Put(put), Some((_, response))) =
            (operation.request, operation.acknowledged())
            && put.lease.is_some()
        {
            needed = needed.and_write(each(self.log.attached(response.revision)));
        }
        if let Request::LeaseRevoke(lease) = operation.request
            && let Some((index, keys)) = self.log.end_of(*lease).filter(|end| !end.1.is_empty())
        {
            needed = needed.and_write(each(keys));
            entry = Some(index);
        }
        if let Some(index) = entry {
            let stage = self.timeline.at_index(index);
            stages = stage..=stage;
        }
        let passes = |needed| {
            let mut stages = stages.clone();
            stages.any(|stage| self.passes(stage, token, needed))
        };
        let steps = needed.of_each_step(operation.request);
        if steps.iter().all(passes) {
            return Ok(());
        }
        let text = format!("succeeded for {}, who lacked the permission", who(token));
        self.accuse_at(operation, &text, *stages.end())
    }

    /// Checks that the user has the role `root`, which compactions and changes of users require.
    fn check_operator(
        &self,
        operation: &Operation<'_>,
        token: Option<&Token<'_>>,
        end_ns: u64,
    ) -> Result<(), Finding> {
        let mut met = self.met(operation, end_ns);
        let may = |stage: usize| {
            let rights = &self.timeline.get(stage).rights;
            let is_known = |token: &Token<'_>| match token.kind {
                Kind::Simple { .. } => true,
                Kind::Signed { most, .. } => rights.know(token.user, most),
                Kind::Foreign => false,
            };
            let is_root = |token: &&Token<'_>| rights.allow(token.user, &Needed::Root);
            !rights.enabled() || token.filter(is_root).is_some_and(is_known)
        };
        match met.any(may) {
            true => Ok(()),
            false => {
                let text = format!("succeeded for {}, who lacked the permission", who(token));
                self.accuse(operation, &text)
            }
        }
    }

    fn check_refusal(
        &self,
        operation: &Operation<'_>,
        end_ns: u64,
        text: &str,
    ) -> Result<(), Finding> {
        let token = self.token(operation.login);
        let is_local = match operation.request {
            Request::Range(range) => range.serializable,
            Request::Txn(_) => !operation.is_linearizable(),
            _ => false,
        };
        let ever = self.met_at(operation.member, operation.invoke_ns, end_ns);
        let met = if is_local {
            ever.clone()
        } else {
            self.met(operation, end_ns)
        };
        let is_on = |stages: &Stages| {
            let mut stages = stages.clone();
            stages.any(|stage| self.timeline.get(stage).rights.enabled())
        };
        let is_off = |stages: &Stages| {
            let mut stages = stages.clone();
            stages.any(|stage| !self.timeline.get(stage).rights.enabled())
        };
        let is_right = match text {
            reason::DENIED => self.may_be_denied(&met, token, &lenient(operation.request)),
            // A member that has not yet applied the activation of authentication ignores tokens.
            reason::NO_TOKEN => is_on(&met) && (token.is_none() || is_off(&ever)),
            reason::BAD_TOKEN => {
                is_on(&ever)
                    && token.is_some_and(|it| self.may_have_ended(it, operation.member, end_ns))
            }
            reason::OLD_TOKEN => match token.map(|token| &token.kind) {
                None => false,
                Some(Kind::Simple { .. } | Kind::Foreign) => is_on(&ever),
                Some(Kind::Signed { least, .. }) => {
                    let mut stages = ever.map(|stage| &self.timeline.get(stage).rights);
                    stages.any(|rights| rights.enabled() && rights.revision() > *least)
                }
            },
            reason::NOT_ENABLED => is_off(&met),
            _ => return Ok(()),
        };
        match is_right {
            true => Ok(()),
            false => {
                let what = format!("was wrongly refused for {}: {text}", who(token));
                self.accuse_at(operation, &what, *met.end())
            }
        }
    }

    /// Whether the permission is missing at any of these stages.
    fn may_be_denied(&self, stages: &Stages, token: Option<&Token<'_>>, needed: &Needed) -> bool {
        stages.clone().any(|stage| {
            let rights = &self.timeline.get(stage).rights;
            rights.enabled() && token.is_none_or(|token| !rights.allow(token.user, needed))
        })
    }

    fn accuse(&self, operation: &Operation<'_>, what: &str) -> Result<(), Finding> {
        let text = format!("op{} {what}", operation.id);
        Finding::err(text, operation.records())
    }

    /// Like [`Self::accuse`], and also cites the record of `stage`.
    fn accuse_at(
        &self,
        operation: &Operation<'_>,
        what: &str,
        stage: usize,
    ) -> Result<(), Finding> {
        let text = format!("op{} {what}", operation.id);
        let records = operation.records().into_iter();
        Finding::err(text, records.chain(self.timeline.get(stage).record))
    }
}

/// The maximum permissions that a request may need. It assumes that leases may have any keys.
fn lenient(request: &Request) -> Needed {
    let needed = Needed::by(request);
    let has_lease = match request {
        Request::LeaseRevoke(_) | Request::LeaseKeepAlive(_) => true,
        request => {
            let mut ops = request.ops().into_iter();
            ops.any(|op| matches!(op, Op::Put(put) if put.lease.is_some()))
        }
    };
    if has_lease {
        needed.and_write([all_keys()])
    } else {
        needed
    }
}

fn each(keys: &[Bytes]) -> impl Iterator<Item = KeyRange> {
    keys.iter().cloned().map(KeyRange::Key)
}

fn who(token: Option<&Token<'_>>) -> String {
    match token {
        Some(token) => token.user.to_owned(),
        None => "an anonymous client".to_owned(),
    }
}
