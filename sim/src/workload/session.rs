//! Sends the requests of one client, with a timeout, and records them with their outcomes.

use std::{sync::Arc, time::Duration};

use quorate_client::{CallOptions, Client, Credentials};
use quorate_net::ChannelOptions;
use quorate_proto::{
    etcdserverpb::{AlarmRequest, AlarmType, alarm_request::AlarmAction},
    insight::{DeleteQuotaRequest, SetQuotaRequest},
};

use super::{
    attempts::{Attempts, outcome},
    calls,
    pace::Pace,
    users::{self, Login, Token, Users},
};
use crate::{
    cluster::client_addr,
    history::{Body, Outcome, Request, Response, What, reason},
    plan::{AlarmName, Plan, Stream},
    recorder::Recorder,
};

const CONNECT_TIMEOUT: Duration = Duration::from_millis(1_000);

/// Maximum pause between attempts to connect.
const BACKOFF_MAX: Duration = Duration::from_millis(300);

/// How long a member may be silent before the client pings it.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_millis(1_000);

/// Pause after the second refusal in a row. It doubles with each further one.
const REFUSAL_PAUSE_MIN: Duration = Duration::from_millis(40);

/// Number of lease ids reserved for each client, which makes them unique.
const LEASES_PER_CLIENT: i64 = 1_000_000;

/// A client of the cluster. It uses one member at a time.
pub struct Session {
    client: u64,
    members: u64,
    member: u64,
    /// Whether the library chooses the member instead, and repeats requests.
    fails_over: bool,
    timeout: Duration,
    library: Client,
    attempts: Arc<Attempts>,
    recorder: Recorder,
    newest: i64,
    leases: i64,
    login: Login,
    /// See [`Workload::backoff_ms`](crate::plan::Workload::backoff_ms).
    backoff: Option<Duration>,
    /// Number of requests in a row that members have refused.
    refusals: u32,
    pace: Pace,
}

impl Session {
    /// Creates client number `client` of a cluster. It starts at `member`.
    pub(super) fn new(
        plan: &Plan,
        client: u64,
        member: u64,
        login: Login,
        recorder: Recorder,
    ) -> Self {
        let count = plan.cluster.nodes();
        let members: Vec<u64> = (member..member + count)
            .map(|next| (next - 1) % count + 1)
            .collect();
        let channel_options = ChannelOptions {
            connect_timeout: CONNECT_TIMEOUT,
            backoff_max: BACKOFF_MAX,
            keep_alive_interval: KEEP_ALIVE_INTERVAL,
            keep_alive_while_idle: false,
            stream_window_bytes: plan.workload.window_bytes,
            ..ChannelOptions::default()
        };
        let endpoints: Vec<_> = members
            .iter()
            .map(|it| client_addr(*it, recorder.lineage()))
            .collect();
        let attempts = Arc::new(Attempts::new(client, members, recorder.clone()));
        let options = CallOptions {
            observer: Some(attempts.clone()),
            ..CallOptions::default()
        };
        Self {
            client,
            members: count,
            member,
            fails_over: false,
            timeout: Duration::from_millis(plan.workload.timeout_ms),
            library: Client::new(endpoints, channel_options, options),
            attempts,
            recorder,
            newest: 0,
            leases: 0,
            login,
            backoff: plan.workload.backoff_ms.map(Duration::from_millis),
            refusals: 0,
            pace: Pace::of(plan, client),
        }
    }

    /// Lets the library choose the member, and repeat requests by the rules of etcd's clients.
    pub(super) fn fail_over(&mut self) {
        self.fails_over = true;
    }

    /// Never pauses after refusals, and goes to all machines: the operator's steps have their times.
    pub(super) fn without_backoff(self) -> Self {
        Self {
            backoff: None,
            ..self
        }
    }

    /// Changes the user to `root`, if the plan has users.
    pub(super) fn into_root(mut self) -> Self {
        self.login = self.login.users().root();
        self
    }

    /// Returns the number of the client.
    pub fn client(&self) -> u64 {
        self.client
    }

    /// Returns the recorder of the client's lineage.
    pub fn recorder(&self) -> &Recorder {
        &self.recorder
    }

    /// Returns the current member.
    pub fn member(&self) -> u64 {
        self.member
    }

    /// Returns the newest revision that the client has received.
    pub fn newest(&self) -> i64 {
        self.newest
    }

    /// Lets members refuse its calls, and end its streams, while they have no leader.
    pub(super) fn require_leader(&mut self) {
        self.library = self.library.with(|options| options.requires_leader = true);
    }

    pub(super) fn set_timeout(&mut self, timeout: Duration) {
        self.timeout = timeout;
    }

    /// Switches to this member, and stays there.
    pub fn go_to(&mut self, member: u64) {
        self.member = member;
        self.fails_over = false;
    }

    /// Switches to the next member, unless the library chooses it.
    pub fn go_on(&mut self) {
        let mut others = (self.member..self.member + self.members).map(|it| it % self.members + 1);
        let is_wanted = |it: &u64| self.backoff.is_none() || self.recorder.has_started(*it);
        self.member = others.find(is_wanted).unwrap_or(self.member);
    }

    /// Returns the library with the current member, timeout and token.
    pub(super) fn library(&self) -> Client {
        let member = self.attempts.endpoint(self.member);
        let token = self.login.token().map(|token| {
            let token = token.parse().expect("tokens are valid metadata values");
            Credentials::Token(token)
        });
        self.library.with(|options| {
            options.endpoint = member.filter(|_| !self.fails_over);
            options.retries = self.fails_over;
            options.timeout = self.timeout;
            options.credentials = token.unwrap_or_default();
        })
    }

    /// Sends a request, waits for its outcome, and records both. Logs in first if the previous
    /// request was refused because of its token.
    pub async fn execute(&mut self, request: Request) -> Outcome {
        self.back_off().await;
        self.log_in_if_due().await;
        let (_, outcome, _) = self.send(request).await;
        match &outcome {
            Outcome::Ok(_) => self.refusals = 0,
            Outcome::Failed(text) if text.starts_with("etcdserver: ") => self.refusals += 1,
            Outcome::Failed(_) | Outcome::Unknown(_) => {}
        }
        if let Outcome::Failed(text) | Outcome::Unknown(text) = &outcome {
            self.hear_refusal(text);
        }
        outcome
    }

    /// Pauses, unless the client is in a burst or is to stop.
    pub(super) async fn rest(&mut self) {
        if !self.recorder.is_quiet() {
            self.pace.wait().await;
        }
    }

    /// Waits if the last requests were refused. Many more of them would test nothing new.
    async fn back_off(&self) {
        if let (Some(backoff), Some(doublings)) = (self.backoff, self.refusals.checked_sub(2)) {
            let pause = REFUSAL_PAUSE_MIN.saturating_mul(2_u32.saturating_pow(doublings));
            madsim::time::sleep(pause.min(backoff)).await;
        }
    }

    /// Notes that a member ended a stream without an error. The reason may be an invalid token.
    pub(super) fn hear_nothing(&mut self) {
        self.login.want();
    }

    /// Notes the error of a member. Returns whether a new token is needed.
    pub(super) fn hear_refusal(&mut self, text: &str) -> bool {
        let token_errors = [reason::NO_TOKEN, reason::BAD_TOKEN, reason::OLD_TOKEN];
        let needs_token = token_errors.iter().any(|reason| text.contains(reason));
        if needs_token {
            self.login.want();
        }
        needs_token
    }

    pub(super) fn users(&self) -> &Users {
        self.login.users()
    }

    /// Whether the client cannot get a valid token.
    pub(super) fn cannot_log_in(&self) -> bool {
        self.login.cannot_log_in()
    }

    /// Logs in if a new token is needed.
    pub(super) async fn log_in_if_due(&mut self) {
        let Some((user, password)) = self.login.due() else {
            return;
        };
        let password = users::password(password);
        let request = Request::Login {
            user: user.clone(),
            password,
        };
        let (op, outcome, token) = self.send(request).await;
        match outcome {
            Outcome::Ok(_) => {
                let token = token.map(|text| Token { login: op, text });
                if let Some(token) = &token {
                    self.users().issued(user, token.clone());
                }
                self.login.settle(token);
                self.record_token(Some(op));
            }
            Outcome::Failed(text) if text == reason::NOT_ENABLED => {
                self.login.settle(None);
                self.record_token(None);
            }
            Outcome::Failed(text) => self.login.fail(text == reason::BAD_PASSWORD),
            Outcome::Unknown(_) => self.login.fail(false),
        }
    }

    /// Tries all former tokens and the current one at every member, with a request that any valid
    /// token permits. Most of them are no longer valid, and the member must refuse them.
    pub(super) async fn try_former_tokens(&mut self) {
        let present = self.login.bring(None);
        let past: Vec<Token> = self.login.past().chain(present.clone()).collect();
        if past.is_empty() {
            return;
        }
        for member in 1..=self.members {
            self.go_to(member);
            for token in &past {
                if matches!(self.try_token(token).await, Outcome::Unknown(_)) {
                    break;
                }
            }
        }
        self.restore_token(present);
    }

    /// Tries one of the former tokens at the current member.
    pub(super) async fn try_former_token(&mut self, stream: &mut Stream) {
        let past: Vec<Token> = self.login.past().collect();
        if !past.is_empty() {
            let present = self.login.bring(None);
            self.try_token(&stream.pick(&past)).await;
            self.restore_token(present);
        }
    }

    /// Tries the tokens of earlier lineages that must be invalid in this one.
    pub(super) async fn try_inherited_tokens(&mut self) {
        for token in self.users().invalid_tokens() {
            self.try_token(&token).await;
        }
    }

    async fn try_token(&mut self, token: &Token) -> Outcome {
        self.login.bring(Some(token.clone()));
        self.record_token(Some(token.login));
        // This lease never exists: the id of the client's first lease is greater by one.
        let request = Request::LeaseTimeToLive(self.client.cast_signed() * LEASES_PER_CLIENT);
        self.send(request).await.1
    }

    fn restore_token(&mut self, present: Option<Token>) {
        self.record_token(present.as_ref().map(|token| token.login));
        self.login.bring(present);
    }

    fn record_token(&self, login: Option<u64>) {
        self.recorder.push(What::Token {
            client: self.client,
            login,
        });
    }

    /// Grants a lease. Returns its id and its time to live in seconds, or `None` after a failure.
    pub(super) async fn grant(&mut self, ttl_s: i64) -> Option<(i64, i64)> {
        self.leases += 1;
        let lease = self.client.cast_signed() * LEASES_PER_CLIENT + self.leases;
        match self.execute(Request::LeaseGrant { lease, ttl_s }).await {
            Outcome::Ok(Response {
                body: Body::LeaseGrant { ttl_s, .. },
                ..
            }) => Some((lease, ttl_s)),
            _ => None,
        }
    }

    /// Sends a request, and records it and its outcome. Returns the number of the operation, the
    /// outcome, and the new token if it was a login.
    async fn send(&mut self, request: Request) -> (u64, Outcome, Option<String>) {
        self.attempts.begin_call(request.clone());
        let answer = calls::call(&self.library(), request, self.timeout).await;
        let (response, token) = answer.map_or_else(
            |status| (Err(status), None),
            |(response, token)| (Ok(response), token),
        );
        let (op, outcome) = self.attempts.end_call(response);
        if let Outcome::Ok(response) = &outcome {
            self.newest = self.newest.max(response.revision);
        }
        (op, outcome, token)
    }

    /// Tries once to set or to delete the quota of a prefix. Nothing is recorded.
    pub async fn set_quota(&mut self, prefix: String, limit_bytes: Option<u64>) {
        self.log_in_if_due().await;
        let (library, prefix) = (self.library(), prefix.into());
        let refusal = match limit_bytes {
            Some(limit_bytes) => {
                let request = SetQuotaRequest {
                    prefix,
                    limit_bytes,
                };
                library.call(request).await.err()
            }
            None => library.call(DeleteQuotaRequest { prefix }).await.err(),
        };
        if let Some(status) = refusal {
            self.hear_refusal(status.message());
            self.go_on();
        }
    }

    /// Raises or disarms an alarm of a member. Nothing is recorded.
    ///
    /// # Errors
    /// The request was refused, or its outcome is unknown.
    pub async fn alarm(
        &mut self,
        raises: bool,
        alarm: AlarmName,
        member_id: u64,
    ) -> Result<(), Outcome> {
        let action = match raises {
            true => AlarmAction::Activate,
            false => AlarmAction::Deactivate,
        };
        let alarm = match alarm {
            AlarmName::NoSpace => AlarmType::Nospace,
            AlarmName::Corrupt => AlarmType::Corrupt,
        };
        let request = AlarmRequest {
            action: action.into(),
            member_id,
            alarm: alarm.into(),
        };
        self.log_in_if_due().await;
        let alarm = self.library().call(request).await;
        alarm.map(drop).map_err(|status| {
            self.hear_refusal(status.message());
            outcome(&status, None)
        })
    }
}
