//! Turns a path and its parameters into a call.

use std::time::Duration;

use percent_encoding::percent_decode_str;
use quorate_dns::Datacenter;

use crate::{
    AgentCall, CatalogQuery, KeyQuery, Refusal,
    catalog::Shape,
    parameters::{Parameters, Rest},
    registry::{Selection, Status},
};

/// Maximum length of the path and the parameters, which a waiting query keeps.
const REQUEST_BYTES_MAX: usize = 2048;

/// How long a query waits, as in Consul.
const WAIT_DEFAULT: Duration = Duration::from_secs(300);
const WAIT_MAX: Duration = Duration::from_secs(600);

/// A GET request.
#[derive(Debug, PartialEq, Eq)]
pub struct Request {
    /// What is asked.
    pub call: Call,
    /// How new the result of a query must be.
    pub demand: Demand,
    /// Whether the JSON is for people.
    pub is_pretty: bool,
}

/// What a request asks.
#[derive(Debug, PartialEq, Eq)]
pub enum Call {
    /// A fact about the member, which it always tells.
    Agent(AgentCall),
    /// A result that has an index.
    Query(Query),
}

/// A call whose result follows from keys.
#[derive(Debug, PartialEq, Eq)]
pub enum Query {
    /// About instances.
    Catalog(CatalogQuery),
    /// About the keys at `/v1/kv/`.
    Keys(KeyQuery),
}

/// How new a result must be.
#[derive(Debug, PartialEq, Eq)]
pub struct Demand {
    /// How long the member may have been without a leader. With `None`, the leader must confirm the result.
    pub staleness_max: Option<Duration>,
    /// The index of the result that the reader has, or 0.
    pub index: i64,
    /// How long it waits for another result.
    pub wait: Duration,
}

impl Request {
    /// Both texts are still percent-encoded.
    ///
    /// # Errors
    /// The call or a parameter is unknown or invalid.
    pub fn parse(path: &str, parameters: &str, datacenter: &Datacenter) -> Result<Self, Refusal> {
        if path.len() + parameters.len() > REQUEST_BYTES_MAX {
            return Err(Refusal::Invalid(format!(
                "the path and the parameters have more than {REQUEST_BYTES_MAX} bytes"
            )));
        }
        let mut parameters = Parameters::parse(parameters);
        let (call, is_pretty) = (call(path, &mut parameters)?, parameters.take_flag("pretty"));
        // Consul reads no other parameter of these calls.
        if let Call::Agent(AgentCall::Own | AgentCall::Datacenters) = call {
            parameters = Parameters::parse("");
        }
        let request = Self {
            call,
            demand: demand(&mut parameters)?,
            is_pretty,
        };
        let (own, mut asked) = (datacenter.as_str(), parameters.take_all("dc"));
        asked.extend(parameters.take_all("datacenter"));
        if (asked.iter()).any(|it| !it.is_empty() && !it.eq_ignore_ascii_case(own)) {
            return Err(Refusal::OtherDatacenter(own.to_owned()));
        }
        parameters.finish(rest(&request.call)).map(|()| request)
    }
}

/// Includes what later versions of Consul have added.
fn rest(call: &Call) -> Rest {
    match call {
        Call::Agent(_) => Rest::Only(&[]),
        Call::Query(Query::Keys(_)) => Rest::Only(&["ns", "partition"]),
        Call::Query(Query::Catalog(query)) => match (query.shape, &query.selection.node) {
            (Shape::Targets, _) => Rest::All,
            (_, Some(_)) => Rest::Only(&["ns", "partition", "peer", "filter"]),
            (_, None) => Rest::Only(&[
                "ns",
                "partition",
                "peer",
                "filter",
                "node-meta",
                "sameness-group",
            ]),
        },
    }
}

fn demand(parameters: &mut Parameters) -> Result<Demand, Refusal> {
    let staleness_max = parameters.take_time("max_stale")?;
    let staleness_max = staleness_max.or(parameters.take_flag("stale").then_some(Duration::MAX));
    if parameters.take_flag("consistent") && staleness_max.is_some() {
        let conflict = "Cannot specify ?stale with ?consistent, conflicting semantics.";
        return Err(Refusal::Invalid(conflict.into()));
    }
    let index = parameters
        .take("index")
        .map_or(Ok(0), |it| it.parse::<u64>());
    let invalid = |_| Refusal::Invalid("Invalid index: give the last X-Consul-Index".into());
    let wait = parameters.take_time("wait")?;
    Ok(Demand {
        staleness_max,
        index: index.map_err(invalid)?.try_into().unwrap_or(i64::MAX),
        wait: wait.unwrap_or(WAIT_DEFAULT).min(WAIT_MAX),
    })
}

fn call(path: &str, parameters: &mut Parameters) -> Result<Call, Refusal> {
    // Consul redirects the path without a slash to the one with it.
    if let Some(key) = path
        .strip_prefix("/v1/kv/")
        .or((path == "/v1/kv").then_some(""))
    {
        let query = KeyQuery::new(percent_decode_str(key).collect(), parameters)?;
        return Ok(Call::Query(Query::Keys(query)));
    }
    let path = percent_decode_str(path).decode_utf8_lossy();
    let parts: Vec<&str> = path.splitn(5, '/').skip(1).collect();
    let (shape, selection) = match parts[..] {
        ["v1", "agent", "self"] => return Ok(Call::Agent(AgentCall::Own)),
        ["v1", "status", "leader"] => return Ok(Call::Agent(AgentCall::Leader)),
        ["v1", "status", "peers"] => return Ok(Call::Agent(AgentCall::Peers)),
        ["v1", "catalog", "datacenters"] => return Ok(Call::Agent(AgentCall::Datacenters)),
        ["v1", "catalog", "nodes"] => (Shape::Nodes, Selection::default()),
        ["v1", "catalog", "services"] => (Shape::Services, Selection::default()),
        ["v1", "catalog", "node", name] => (Shape::Node, node(name)?),
        ["v1", "catalog", "service", name] => {
            (Shape::Instances, tagged(service(name)?, parameters))
        }
        ["v1", "health", "service", name] => (Shape::Health, healthy(service(name)?, parameters)?),
        ["v1", "health", "checks", name] => (Shape::Checks, service(name)?),
        ["v1", "health", "node", name] => (Shape::Checks, node(name)?),
        ["v1", "health", "state", name] => (Shape::Checks, state(name)?),
        ["http_sd"] => (Shape::Targets, healthy(Selection::default(), parameters)?),
        ["http_sd", name] => (Shape::Targets, healthy(service(name)?, parameters)?),
        _ => return Err(Refusal::UnknownCall),
    };
    let query = CatalogQuery { shape, selection };
    Ok(Call::Query(Query::Catalog(query)))
}

fn name(kind: &str, text: &str) -> Result<Option<String>, Refusal> {
    match text {
        "" => Err(Refusal::Invalid(format!("Missing {kind} name"))),
        _ => Ok(Some(text.to_ascii_lowercase())),
    }
}

fn service(text: &str) -> Result<Selection, Refusal> {
    Ok(Selection {
        service: name("service", text)?,
        ..Selection::default()
    })
}

fn node(text: &str) -> Result<Selection, Refusal> {
    Ok(Selection {
        node: name("node", text)?,
        ..Selection::default()
    })
}

fn state(text: &str) -> Result<Selection, Refusal> {
    let status = match text {
        "any" => None,
        "passing" => Some(Status::Passing),
        "warning" => Some(Status::Warning),
        "critical" => Some(Status::Critical),
        "" => {
            return Err(Refusal::Invalid(
                "Missing check state: give any, passing, warning or critical".into(),
            ));
        }
        _ => Some(Status::Other),
    };
    Ok(Selection {
        status,
        ..Selection::default()
    })
}

fn tagged(selection: Selection, parameters: &mut Parameters) -> Selection {
    let tags = parameters.take_all("tag");
    Selection { tags, ..selection }
}

fn healthy(selection: Selection, parameters: &mut Parameters) -> Result<Selection, Refusal> {
    Ok(Selection {
        status: parameters.take_bool("passing")?.then_some(Status::Passing),
        ..tagged(selection, parameters)
    })
}
