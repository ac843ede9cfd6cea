//! The server of `--listen-consul`. The answers are those of [`quorate_consul`].
//!
//! `mirror` follows the keys, `reading` decides when a query is answered, and `response` turns the answer into HTTP.

mod answers;
mod mirror;
mod reading;
mod response;
mod waiters;

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use axum::{Router, response::Response};
use futures_util::future::join3;
use http::{Method, StatusCode, Uri};
use quorate_config::{AccessConfig, Config, ConsulConfig};
use quorate_consul::{Agent, AgentCall, Call, Query, Refusal, Request};
use quorate_core::members::Member;
use quorate_dns::Prefix;
use quorate_net::{PortSignals, url::Url};
use quorate_node::Node;
use quorate_runtime::{Signal, Switch, clock, task::Workers};

use self::mirror::Mirror;
use super::{
    freshness::{CONFIRMATION_INTERVAL, Freshness},
    rights::Rights,
};
use quorate_pages::{hang_up, redirect::clean_location, refuse_host};

const USER_FLAG: &str = "--consul-user";

/// Answers the reading calls of Consul's HTTP API from the keys of this member.
pub struct ConsulServer {
    node: Arc<Node>,
    name: String,
    config: ConsulConfig,
    access: AccessConfig,
    freshness: Freshness,
    mirror: Mirror,
    away: Switch,
    stop: Signal,
    responses: Mutex<BTreeMap<StatusCode, u64>>,
}

/// The values of the metrics.
pub struct Figures {
    /// The number of responses with each status.
    pub responses: BTreeMap<StatusCode, u64>,
    /// The number of blocking queries that wait.
    pub waiting: usize,
    /// How old the answers may be.
    pub staleness: Duration,
}

/// The pages of a member that has no state yet.
pub fn starting_pages() -> Router {
    Router::new().fallback(async || response::refusal(&Refusal::NotCaughtUp))
}

impl ConsulServer {
    /// Follows the keys on `thread` until `stop` is raised.
    pub fn start(
        member: &Config,
        config: &ConsulConfig,
        node: &Arc<Node>,
        thread: &Workers,
        PortSignals { ready, away, stop }: &PortSignals,
    ) -> Arc<Self> {
        let server = Arc::new(Self {
            node: node.clone(),
            name: member.name.clone(),
            config: config.clone(),
            access: member.access.clone(),
            freshness: Freshness::new(node, ready),
            mirror: Mirror::new(node, config),
            away: away.clone(),
            stop: stop.clone(),
            responses: Mutex::default(),
        });
        thread.spawn_on_each(|| server.clone().run());
        server
    }

    /// Returns the routes of the API.
    pub fn pages(self: &Arc<Self>) -> Router {
        let server = self.clone();
        Router::new().fallback(move |request: axum::extract::Request| {
            // The headers are dropped here, because a query may wait for long.
            let refusal = match server.away.is_on() {
                true => Some(hang_up()),
                false => refuse_host(&server.access, &request),
            };
            let clean = clean_location(request.uri());
            let parsed = server.parse(request.method(), request.uri());
            async move {
                let response = match refusal {
                    Some(refusal) => refusal,
                    None => server.respond(parsed, clean).await,
                };
                *server.responses().entry(response.status()).or_default() += 1;
                response
            }
        })
    }

    /// Returns the values of the metrics.
    pub fn figures(&self) -> Figures {
        Figures {
            responses: self.responses().clone(),
            waiting: self.mirror.waiters.count(),
            staleness: self.freshness.staleness(),
        }
    }

    async fn run(self: Arc<Self>) {
        let following = async {
            self.freshness.caught_up().await;
            self.mirror.follow().await;
        };
        let confirming = self.freshness.keep(|| self.mirror.is_complete());
        let all = join3(following, confirming, self.announce_lost_leader());
        self.stop.unless_raised(all).await;
    }

    /// A query that waits at a member without a leader would miss all changes.
    async fn announce_lost_leader(&self) {
        let mut was_behind = false;
        loop {
            clock::sleep(CONFIRMATION_INTERVAL).await;
            let is_behind = self.freshness.may_be_behind();
            if is_behind && !was_behind {
                self.mirror.waiters.wake_all();
            }
            was_behind = is_behind;
        }
    }

    fn parse(&self, method: &Method, uri: &Uri) -> Result<Request, Refusal> {
        if ![Method::GET, Method::HEAD].contains(method) {
            return Err(Refusal::ReadOnly);
        }
        let parameters = uri.query().unwrap_or_default();
        let mut request = Request::parse(uri.path(), parameters, &self.config.datacenter)?;
        if let Call::Query(Query::Catalog(query)) = &mut request.call {
            query.resolve_member(|name| {
                let members = self.node.members();
                let member = members
                    .iter()
                    .find(|it| it.name.eq_ignore_ascii_case(name))?;
                let url = Url::parse(member.peer_urls.first()?).ok()?;
                Some((member.name.clone(), url.host()?.to_owned()))
            });
        }
        Ok(request)
    }

    /// Consul redirects each path with `//` or dots. Here, keys can have such names, and are served if they exist.
    async fn is_literal(&self, request: &Result<Request, Refusal>) -> Result<bool, Refusal> {
        match request {
            Ok(Request {
                call: Call::Query(query @ Query::Keys(_)),
                demand,
                ..
            }) => self.finds_keys(query, demand).await,
            // Clients follow the redirect with GET, and would take a write for done.
            Err(Refusal::ReadOnly) => Ok(true),
            _ => Ok(false),
        }
    }

    /// `clean` is the clean form of the path, if that differs.
    async fn respond(&self, request: Result<Request, Refusal>, clean: Option<String>) -> Response {
        let responding = async {
            if let Some(location) = clean
                && !Box::pin(self.is_literal(&request)).await?
            {
                return Ok(response::redirect(location));
            }
            let request = request?;
            match &request.call {
                Call::Agent(call) => Ok(response::json(self.describe(*call, request.is_pretty))),
                Call::Query(query) => {
                    let found = self.read(query, &request.demand).await?;
                    self.send(found, request.is_pretty).await
                }
            }
        };
        let responded = self.stop.unless_raised(responding).await;
        let responded = responded.unwrap_or(Err(Refusal::Stopping));
        responded.unwrap_or_else(|refusal| response::refusal(&refusal))
    }

    fn describe(&self, call: AgentCall, is_pretty: bool) -> Vec<u8> {
        let members = self.node.with_state(|it| it.members().clone());
        let leader = self.node.leader().map(|it| it.get());
        let leader = members.iter().find(|it| Some(it.id) == leader);
        let agent = Agent {
            name: &self.name,
            datacenter: &self.config.datacenter,
            leader: leader.and_then(peer_address),
            peers: members.iter().filter_map(peer_address).collect(),
        };
        agent.answer(call, is_pretty)
    }

    fn rights(&self, prefix: &Prefix) -> Result<Rights, Refusal> {
        let user = self.config.user.as_deref();
        let rights = (self.node).with_state(|it| Rights::of(it, USER_FLAG, user));
        let rights = rights.and_then(|it| it.check_any(USER_FLAG, prefix).map(|()| it));
        rights.map_err(|reason| Refusal::Denied(reason.to_string()))
    }

    fn responses(&self) -> MutexGuard<'_, BTreeMap<StatusCode, u64>> {
        let locked = self.responses.lock();
        locked.expect("no holder of this lock panics")
    }
}

fn peer_address(member: &Member) -> Option<String> {
    let url = Url::parse(member.peer_urls.first()?).ok()?;
    Some(url.authority().to_owned())
}
