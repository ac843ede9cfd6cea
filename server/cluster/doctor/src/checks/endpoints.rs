//! What the health pages of the endpoints show, when no endpoint answers a call. A login needs a leader, but these pages
//! need no login.

use quorate_proto::insight::{Finding, HealthPage, finding::Severity};

use super::{Check, State, availability, expired, list, takeover, verdict::running};

const REFUSED: Check = Check {
    name: "no-access",
    cause: "Nothing listens at these addresses. The members are stopped, or the endpoints are wrong.",
    next_step: "Check --endpoints, and start the members. If one exits, the last line of its log says why.",
};

const TLS: Check = Check {
    cause: "A server listens there, but it does not accept this client's TLS settings, or the client does not accept its certificate.",
    next_step: "Give https:// endpoints with the --cacert of the cluster, and --cert and --key if the members ask for a client \
                certificate. For a port without TLS, give an http:// endpoint.",
    ..REFUSED
};

const SILENT: Check = Check {
    cause: "The machines are down or frozen, their names do not resolve, or a firewall drops the packets. A new member is \
            also silent while it waits for the other initial members.",
    next_step: "Check --endpoints, the machines, and the network from here to them. If a member runs, its log says why it waits.",
    ..REFUSED
};

const NO_CALLS: Check = Check {
    cause: "The members run, but the calls fail. A proxy may not forward HTTP/2, or a disk may hang.",
    next_step: "Do what the evidence says, or give the members' own client URLs in --endpoints, and a longer --command-timeout.",
    ..REFUSED
};

/// Parts of the errors of a connection on which only one side speaks TLS, or whose handshake has failed.
const SIGNS_OF_TLS: [&str; 9] = [
    "fatal alert",
    "Broken pipe",
    "tls",
    "TLS",
    "certificate",
    "handshake",
    "invalid HTTP version",
    "connection closed",
    "reset by peer",
];

/// Why an endpoint answers no call.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Takeover,
    WithoutLeader,
    Waiting,
    Tls,
    Running,
    Refused,
    Silent,
}

fn kind(page: &Result<HealthPage, String>) -> Kind {
    match page {
        Ok(page) if takeover::reason(page).is_some() => Kind::Takeover,
        Ok(page) => match State::of_page(page) {
            State::WithoutLeader => Kind::WithoutLeader,
            State::Waiting => Kind::Waiting,
            State::Running | State::Unreachable => Kind::Running,
        },
        Err(error) if error.contains("onnection refused") => Kind::Refused,
        Err(error) if SIGNS_OF_TLS.iter().any(|it| error.contains(it)) => Kind::Tls,
        Err(_) => Kind::Silent,
    }
}

/// Returns a finding for each kind of problem. Each endpoint comes with its page, or with the reason why it has none.
pub fn of_endpoints(
    endpoints: &[(String, Result<HealthPage, String>)],
    call_error: &str,
) -> Vec<Finding> {
    let mut kinds: Vec<Kind> = endpoints.iter().map(|it| kind(&it.1)).collect();
    let answering = endpoints.iter().filter(|it| it.1.is_ok()).count();
    let is_down = |it: &Kind| matches!(it, Kind::Refused | Kind::Silent);
    let is_lost = kinds.iter().filter(|it| is_down(it)).count() * 2 >= kinds.len();
    kinds.sort();
    kinds.dedup();
    let finding = |own: Kind| {
        let each = endpoints
            .iter()
            .filter(|it| kind(&it.1) == own)
            .map(|(url, page)| match page {
                Ok(page) if page.reason.is_empty() => format!("{url} is healthy"),
                Ok(page) => format!("{url} says \"{}\"", page.reason),
                Err(error) => format!("{url}: {error}"),
            });
        let calls = (own == Kind::Running).then(|| format!("the calls fail: {call_error}"));
        let evidence = list(each.chain(calls)).unwrap_or_default();
        let running = running(answering, endpoints.len(), "given member");
        let (check, summary) = match own {
            Kind::Takeover => return takeover::of_waiting_endpoints(evidence),
            Kind::WithoutLeader if is_lost => (
                availability::NO_LEADER,
                format!("Quorum is lost: {running}"),
            ),
            Kind::WithoutLeader => (
                availability::NO_LEADER,
                format!("There is no leader, so nobody can log in; {running}"),
            ),
            Kind::Waiting => (
                availability::WAITING,
                "A member runs, but waits before it serves clients".to_owned(),
            ),
            Kind::Tls if let Some(found) = expired(&evidence) => return found,
            Kind::Tls => (
                TLS,
                "The members cannot be examined, because TLS fails".to_owned(),
            ),
            Kind::Running => (NO_CALLS, "The members run, but answer no calls".to_owned()),
            Kind::Refused if kinds == [own] => (
                REFUSED,
                "No given member is running: all connections are refused".to_owned(),
            ),
            Kind::Refused => (
                REFUSED,
                "Some given members are not running: connections to them are refused".to_owned(),
            ),
            Kind::Silent => (
                SILENT,
                "Given members do not answer, although they refuse no connection".to_owned(),
            ),
        };
        let mut finding = check.found(Severity::Failure, summary, evidence);
        if own == Kind::WithoutLeader && !is_lost {
            finding.next_step.insert_str(
                0,
                "Give all members in --endpoints to see which are missing. ",
            );
        }
        if is_down(&own) && kinds[0] == Kind::WithoutLeader {
            finding.caused_by = availability::NO_LEADER.name.to_owned();
        }
        finding
    };
    kinds.iter().copied().map(finding).collect()
}
