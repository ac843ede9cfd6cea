//! Certificates, and who can reach the ports.

use quorate_proto::insight::{Finding, finding::Severity};

use super::{Check, Cluster, failure_if, list};
use crate::units::time;

/// A certificate expires soon if less than this time is left.
const EXPIRY_SOON_S: i64 = 30 * 86_400;

pub(super) fn check(cluster: &Cluster<'_>) -> Vec<Finding> {
    [
        certificates(cluster),
        peer_ports(cluster),
        client_ports(cluster),
    ]
    .into_iter()
    .flatten()
    .collect()
}

const EXPIRY: Check = Check {
    name: "certificate-expiry",
    cause: "After the expiry, new connections of clients or members are refused.",
    next_step: "Replace the files. Members load them without a restart.",
};

/// Returns a finding if the error of a connection says that a certificate has expired.
pub fn expired(error: &str) -> Option<Finding> {
    let is_expiry = ["has expired", "expired certificate"]
        .iter()
        .any(|it| error.contains(it));
    is_expiry.then(|| {
        EXPIRY.found(
            Severity::Failure,
            "A certificate has expired",
            error.to_owned(),
        )
    })
}

fn certificates(cluster: &Cluster<'_>) -> Option<Finding> {
    let all = cluster.details().flat_map(|(name, details)| {
        let certificates = details.certificates.iter();
        certificates.map(move |it| {
            (
                name.clone(),
                it,
                it.expires_at_s.saturating_sub(details.now_s),
            )
        })
    });
    let soon: Vec<_> = all
        .filter(|(_, _, left_s)| *left_s < EXPIRY_SOON_S)
        .collect();
    let has_expired = soon
        .iter()
        .any(|(_, it, left_s)| *left_s < 0 && !it.has_successor);
    let each = soon.iter().map(|(name, it, left_s)| {
        let (port, span) = (&it.port, time(left_s.unsigned_abs()));
        let file = if it.has_successor {
            format!("an older CA, which may be unused, in {}", it.file)
        } else {
            it.file.clone()
        };
        match *left_s < 0 {
            true => format!("{file} on the {port} port of {name} expired {span} ago"),
            false => format!("{file} on the {port} port of {name} expires in {span}"),
        }
    });
    let summary = if has_expired {
        "A certificate has expired"
    } else {
        "A certificate expires soon"
    };
    Some(EXPIRY.found(failure_if(has_expired), summary, list(each)?))
}

/// Without authentication, the client port probably gives the same access, so it is only a warning.
fn peer_ports(cluster: &Cluster<'_>) -> Option<Finding> {
    const CHECK: Check = Check {
        name: "open-peer-port",
        cause: "Whoever reaches a peer port can pose as a member and read all data, without a login.",
        next_step: "Use https peer URLs with --peer-trusted-ca-file and --peer-client-cert-auth, or a firewall.",
    };
    let open = cluster.details().filter(|(_, it)| it.is_peer_port_open);
    let evidence =
        list(open.map(|(name, _)| {
            format!("{name} listens beyond loopback, and asks for no certificate")
        }))?;
    let has_authentication = cluster.details().any(|(_, it)| it.has_authentication);
    Some(CHECK.found(
        failure_if(has_authentication),
        "Other hosts may reach a peer port",
        evidence,
    ))
}

fn client_ports(cluster: &Cluster<'_>) -> Option<Finding> {
    const CHECK: Check = Check {
        name: "open-client-port",
        cause: "Whoever reaches a client port can read and change all keys.",
        next_step: "Add the user root, and run `etcdctl auth enable`; or use only https client URLs with \
                    --trusted-ca-file and --client-cert-auth.",
    };
    let open = cluster
        .details()
        .filter(|(_, it)| it.is_client_port_open && !it.has_authentication);
    let each = open.map(|(name, _)| {
        format!("{name} listens beyond loopback, and asks for no login or certificate")
    });
    Some(CHECK.found(
        Severity::Warning,
        "Other hosts may use a client port",
        list(each)?,
    ))
}
