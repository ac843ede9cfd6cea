//! Instances register themselves with the code of `quorate register`, and a resolver asks all members.
//! So does a [reader](super::consul) of Consul's API.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use futures_util::future::join_all;
use hickory_proto::{
    op::{Message, MessageType, OpCode, Query, ResponseCode},
    rr::{Name, RData, RecordType},
};
use madsim::time::{Instant, timeout};
use quorate_dns::{Health, Instance, Prefix};
use quorate_net::dns::exchange_by_tcp;
use quorate_registration::{HealthCell, IdScope, Progress, Registration};

use super::{Code, Node, Result, consul};
use crate::{cluster::dns_addr, history::NodeEvent, plan::Plan};

pub(super) const SERVICE: &str = "web";

/// The instance that is always healthy, and the time to live that `quorate register` has by default.
const STEADY: &str = "steady";
const STEADY_TTL_S: u64 = 10;

/// All other instances have one ID, and must coexist.
const SHARED_ID: &str = "shared";

/// The name of a service, and of its only instance, which appears after some time.
const NEWCOMER: &str = "newcomer";
const NEWCOMER_DELAY: Duration = Duration::from_secs(3);

const QUERY_TIMEOUT: Duration = Duration::from_secs(1);

/// Whether each instance is healthy, by address.
#[derive(Clone, Default)]
struct Truth(Arc<Mutex<BTreeMap<String, bool>>>);

impl Truth {
    fn instances(&self) -> MutexGuard<'_, BTreeMap<String, bool>> {
        self.0.lock().expect("lock is not poisoned")
    }
}

pub(super) fn code(plan: &Plan) -> Code {
    let (mut code, truth) = (Code::default(), Truth::default());
    let (members, is_gentle) = (plan.cluster.members, plan.has_only_single_kills());
    let (has_newcomer, has_consul) = (
        plan.nodes().iter().any(|it| it == NEWCOMER),
        plan.has_consul(),
    );
    for name in plan.nodes() {
        let truth = truth.clone();
        match name.as_str() {
            "resolver" => code.node(name, async move |node| {
                join_all(
                    (1..=members).map(|member| keep_asking(&node, member, is_gentle, has_newcomer)),
                )
                .await;
                Ok(())
            }),
            "reader" => code.node(name, async move |node| {
                consul::keep_reading(&node, members).await
            }),
            NEWCOMER => code.node(name, async move |node| {
                node.sleep(NEWCOMER_DELAY).await;
                let cell = HealthCell::default();
                cell.set(Health::Passing);
                let mut registration = registration(&node, NEWCOMER, STEADY_TTL_S)?;
                let Err(refusal) = registration.maintain(&cell, |_| {}).await;
                Err(refusal.into())
            }),
            _ => code.node(name, async move |node| register(&node, &truth).await),
        }
    }
    code.finally(async move |node| {
        let instances = truth.instances().clone().into_iter();
        let healthy: Vec<_> = instances
            .filter_map(|(address, passes)| passes.then_some(address))
            .collect();
        for member in 1..=members {
            assert_eq!(
                resolve(&node, member, SERVICE).await?,
                healthy,
                "n{member} has other instances than the healthy ones"
            );
            if has_consul {
                consul::check_waking(&node, member).await?;
            }
        }
        Ok(())
    });
    code
}

fn address(node: &str) -> String {
    format!("{node}:80")
}

fn registration(node: &Node, service: &str, ttl_s: u64) -> Result<Registration> {
    let instance = Instance::at(address(node.name()).parse()?);
    let folders = "/services/".parse::<Prefix>()?.folders(&service.parse()?);
    let (client, ttl) = (node.client(), Duration::from_secs(ttl_s));
    let id = if node.name() == STEADY {
        STEADY
    } else {
        SHARED_ID
    };
    Ok(Registration::new(
        &client,
        folders,
        (id, IdScope::Service),
        instance,
        ttl,
    ))
}

async fn register(node: &Node, truth: &Truth) -> Result {
    let is_steady = node.name() == STEADY;
    let ttl_s = if is_steady {
        STEADY_TTL_S
    } else {
        node.random(1..=5)
    };
    let mut registration = registration(node, SERVICE, ttl_s)?;
    let cell = HealthCell::default();
    let check = async {
        loop {
            let passes = is_steady || node.random(0..=1) == 0;
            truth.instances().insert(address(node.name()), passes);
            cell.set(if passes {
                Health::Passing
            } else {
                Health::Failing("down".into())
            });
            node.sleep(Duration::from_millis(node.random(1..=1_500)))
                .await;
            if node.is_ending() {
                break;
            }
        }
    };
    let report = |progress: &Progress| node.note(format!("{progress:?}"));
    let (Err(refusal), ()) = tokio::join!(registration.maintain(&cell, report), check);
    Err(refusal.into())
}

/// If `is_gentle`, the steady instance must stay in the answers from its first appearance on.
async fn keep_asking(node: &Node, member: u64, is_gentle: bool, has_newcomer: bool) {
    let mut was_listed = false;
    while !node.is_ending() {
        if has_newcomer && node.random(0..=3) == 0 {
            // The oracle checks the answer.
            let _ = resolve(node, member, NEWCOMER).await;
        } else if let Ok(addresses) = resolve(node, member, SERVICE).await {
            let is_listed = addresses.contains(&address(STEADY));
            assert!(
                is_listed || !(was_listed && is_gentle),
                "a healthy instance is missing at n{member}"
            );
            was_listed |= is_listed;
        }
        node.sleep(Duration::from_millis(node.random(1..=150)))
            .await;
    }
}

async fn resolve(node: &Node, member: u64, service: &str) -> Result<Vec<String>> {
    let mut query = Message::new(1, MessageType::Query, OpCode::Query);
    query.add_query(Query::query(
        Name::from_ascii(format!("{service}.service.quorate"))?,
        RecordType::SRV,
    ));
    let (query, asked_at) = (query.to_vec()?, Instant::now());
    let response = timeout(QUERY_TIMEOUT, exchange_by_tcp(dns_addr(member), &query)).await??;
    let response = Message::from_vec(&response).expect("responses are valid");
    if response.response_code == ResponseCode::ServFail {
        return Err(format!("n{member} is not ready").into());
    }
    let addresses = response.answers.iter().map(|record| match &record.data {
        RData::SRV(it) => format!("{}:{}", it.target.to_ascii().trim_end_matches('.'), it.port),
        other => other.to_string(),
    });
    let mut addresses: Vec<_> = addresses.collect();
    addresses.sort();
    (node.record)(NodeEvent::Resolves {
        member,
        service: service.to_owned(),
        took_ns: asked_at.elapsed().as_nanos().try_into()?,
        addresses: addresses.clone(),
    });
    Ok(addresses)
}
