//! The name server of `--listen-dns`. `mirror` keeps its [`Catalog`] equal to this member's keys.

mod mirror;

use std::{
    io,
    net::IpAddr,
    num::NonZeroUsize,
    panic::{self, AssertUnwindSafe},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use futures_util::future::{join, join_all};
use quorate_config::DnsConfig;
use quorate_dns::{Access, Catalog, Code, Context, Transport};
use quorate_net::{
    ConnectionLimit, PortSignals,
    dns::{Port, Responder},
    url::Url,
};
use quorate_node::Node;
use quorate_runtime::{
    Switch,
    clock::{self, Instant},
    task::{self, Workers},
};
use rand::{SeedableRng as _, rngs::SmallRng};

use super::{
    freshness::Freshness,
    rights::{NoRights, Rights},
};

const USER_FLAG: &str = "--dns-user";

/// Minimum time between two warnings of one kind.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// Answers DNS queries from the keys of this member.
pub struct NameServer {
    node: Arc<Node>,
    config: DnsConfig,
    freshness: Freshness,
    /// On while the disk is full, and other members serve. Resolvers ask another server after a failure.
    away: Switch,
    state: Mutex<State>,
}

struct State {
    catalog: Catalog,
    /// Whether the catalog has all keys.
    is_complete: bool,
    random: SmallRng,
    counts: Counts,
    refusals: Warnings,
    malformed: Warnings,
}

/// Queries since the start.
#[derive(Clone, Copy, Default)]
pub struct Counts {
    /// By [`Code`].
    pub responses: [u64; Code::NAMES.len()],
    /// Responses that did not fit.
    pub truncated: u64,
    /// Queries that got no response.
    pub dropped: u64,
}

/// The values of the metrics.
pub struct Figures {
    /// The queries so far.
    pub counts: Counts,
    /// The number of registrations.
    pub valid_keys: usize,
    /// The number of keys that are not valid as one.
    pub malformed_keys: usize,
    /// How old the answers may be.
    pub staleness: Duration,
}

/// When a kind of warning was last logged.
#[derive(Default)]
struct Warnings(Option<Instant>);

impl Warnings {
    fn allow(&mut self) -> bool {
        let is_due = self.0.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL);
        if is_due {
            self.0 = Some(clock::now());
        }
        is_due
    }
}

impl NameServer {
    /// Serves the ports until `stop` is raised.
    pub fn start(
        config: &DnsConfig,
        node: &Arc<Node>,
        ports: Vec<Port>,
        connections: &ConnectionLimit,
        PortSignals { ready, away, stop }: &PortSignals,
    ) -> io::Result<Arc<Self>> {
        let state = State {
            catalog: Catalog::new(config.settings.clone()),
            is_complete: false,
            random: SmallRng::seed_from_u64(getrandom::u64().map_err(io::Error::other)?),
            counts: Counts::default(),
            refusals: Warnings::default(),
            malformed: Warnings::default(),
        };
        let server = Arc::new(Self {
            node: node.clone(),
            config: config.clone(),
            freshness: Freshness::new(node, ready),
            away: away.clone(),
            state: Mutex::new(state),
        });
        let serving = join_all(ports.into_iter().map(|port| {
            tracing::info!(addr = %port.local_addr(), domain = %config.settings.domain, "serving DNS");
            port.serve(server.clone(), connections.clone())
        }));
        let thread = Workers::start(NonZeroUsize::MIN)?;
        thread.spawn_on_each(|| server.clone().mirror());
        let (stop, confirming) = (stop.clone(), server.clone().confirm());
        // The thread ends with this task.
        task::spawn(async move {
            stop.unless_raised(join(thread.run_on_next(serving), confirming))
                .await;
        });
        Ok(server)
    }

    /// Returns the values of the metrics.
    pub fn figures(&self) -> Figures {
        let state = self.state();
        Figures {
            counts: state.counts,
            valid_keys: state.catalog.valid_keys(),
            malformed_keys: state.catalog.malformed_keys(),
            staleness: self.freshness.staleness(),
        }
    }

    /// A query that panics has not changed the catalog.
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn confirm(self: Arc<Self>) {
        self.freshness.keep(|| self.state().is_complete).await;
    }

    fn rights(&self) -> Result<Rights, NoRights> {
        let user = self.config.user.as_deref();
        self.node.with_state(|it| Rights::of(it, USER_FLAG, user))
    }

    /// The address that was asked. If this member advertises it to clients, those of the others count, too.
    fn name_servers(&self, asked: IpAddr) -> Vec<IpAddr> {
        let members = self.node.with_state(|it| it.members().clone());
        let urls = members.iter().flat_map(|it| &it.client_urls);
        let mut all: Vec<IpAddr> = urls
            .filter_map(|url| Url::parse(url).ok()?.host()?.parse().ok())
            .collect();
        if !all.contains(&asked) {
            return vec![asked];
        }
        all.retain(|it| it.is_loopback() == asked.is_loopback() && !it.is_unspecified());
        all.sort_unstable();
        all.dedup();
        all
    }

    /// As with a call of a client, a panic ends only this query.
    fn respond(&self, query: &[u8], transport: Transport, asked: IpAddr) -> Option<Vec<u8>> {
        panic::catch_unwind(AssertUnwindSafe(|| self.look_up(query, transport, asked))).ok()?
    }

    fn look_up(&self, query: &[u8], transport: Transport, asked: IpAddr) -> Option<Vec<u8>> {
        let rights = self.rights();
        let is_too_old =
            (self.config.staleness_max).is_some_and(|max| self.freshness.staleness() > max);
        let may_read = |key: &[u8]| rights.as_ref().is_ok_and(|it| it.allow(key));
        let state = &mut *self.state();
        let access = match &rights {
            _ if !state.is_complete || is_too_old || self.away.is_on() => Access::NotReady,
            Ok(_) => Access::Keys(&may_read),
            Err(reason) => {
                if state.refusals.allow() {
                    tracing::warn!(
                        code = "dns-without-access",
                        "DNS queries are refused: {reason}"
                    );
                }
                Access::Denied
            }
        };
        let context = Context {
            transport,
            access,
            may_be_behind: self.freshness.may_be_behind(),
            name_servers: &|| self.name_servers(asked),
        };
        let Some(response) = state.catalog.respond(query, context, &mut state.random) else {
            state.counts.dropped += 1;
            return None;
        };
        if let (Code::NoSuchName, Ok(rights)) = (response.code, &rights) {
            let mut prefixes = self.config.settings.prefixes();
            if let Err(reason) = prefixes.try_for_each(|it| rights.check_any(USER_FLAG, it))
                && state.refusals.allow()
            {
                tracing::warn!(
                    code = "dns-without-access",
                    "DNS denies names that may exist: {reason}"
                );
            }
        }
        state.counts.responses[response.code as usize] += 1;
        state.counts.truncated += u64::from(response.is_truncated);
        Some(response.bytes)
    }
}

impl Responder for NameServer {
    fn respond_to_datagram(&self, query: &[u8], asked: IpAddr) -> Option<Vec<u8>> {
        self.respond(query, Transport::Udp, asked)
    }

    fn respond_to_stream(&self, query: &[u8], asked: IpAddr) -> Option<Vec<u8>> {
        self.respond(query, Transport::Tcp, asked)
    }
}
