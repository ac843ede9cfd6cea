//! Finds the members by the SRV records of a domain.

use std::net::{SocketAddr, ToSocketAddrs as _};

use quorate_config::{Initial, SrvService};
use quorate_net::{
    dns::{LookupError, Resolver, SrvRecord},
    url::Url,
};
use quorate_runtime::task;

use crate::start::lookups::LookupWait;

/// Services of the peer ports, with the schemes of their URLs.
const SERVICES: [(&str, &str); 2] = [("etcd-server-ssl", "https"), ("etcd-server", "http")];

/// How often the lookup of one service may time out while the other service has records. A name server that forwards
/// unknown names may never answer for a service that does not exist.
const TIMEOUTS_MAX: u32 = 3;

/// Why the records do not determine the members. The messages begin with those of etcd.
#[derive(Debug, thiserror::Error)]
pub enum SrvError {
    /// Only the suffix of the service is given.
    #[error(
        "couldn't find local name {0:?} in the initial cluster configuration: --discovery-srv-name \
         has no effect without a domain; set --discovery-srv"
    )]
    NoDomain(String),
    /// There are no records.
    #[error(
        "error setting up initial cluster: {0}; create a record for the peer port of each member, or \
         list them in --initial-cluster"
    )]
    NoRecords(String),
    /// A host has no address yet. The member waits for it.
    #[error("{url} has no address: {reason}; correct the SRV record, or create the address")]
    NoAddress {
        /// The URL of a member.
        url: String,
        /// The error of the system.
        reason: String,
    },
    /// No record leads to this member.
    #[error(
        "error setting up initial cluster: cannot find local etcd member {name:?} in SRV records; \
         one of them ({found}) must lead to the same address as --initial-advertise-peer-urls"
    )]
    NotListed {
        /// Name of this member.
        name: String,
        /// URLs of the records.
        found: String,
    },
}

/// Returns the members in the form of `--initial-cluster`. This member is recognized by its address
/// and gets its name; the others are numbered. Each member therefore returns other names, but derives
/// the same IDs.
pub(super) async fn find(
    initial: &Initial,
    service: &SrvService,
    resolver: &Resolver,
) -> Result<String, SrvError> {
    if service.domain.is_empty() {
        return Err(SrvError::NoDomain(initial.name().to_owned()));
    }
    let (mut wait, mut timeouts) = (LookupWait::default(), 0);
    loop {
        let (mut found, mut failures) = (Vec::new(), Vec::<(&str, LookupError)>::new());
        for (name, scheme) in SERVICES {
            match resolver.srv(&service.record(name)).await {
                Ok(records) => found.push((scheme, records)),
                Err(error) => failures.push((name, error)),
            }
        }
        if let Some((_, error)) = failures.iter().find(|it| it.1.is_timeout()) {
            timeouts += u32::from(!found.is_empty());
            if found.is_empty() || timeouts < TIMEOUTS_MAX {
                wait.pause(error).await;
                continue;
            }
        }
        if found.is_empty() {
            let texts = failures.iter().map(|(name, error)| {
                let service = service.service(name);
                format!("error querying DNS SRV records for {service} {error}")
            });
            return Err(SrvError::NoRecords(Vec::from_iter(texts).join("; ")));
        }
        let initial = initial.clone();
        // The system's resolver blocks.
        match task::run_blocking(move || list(&initial, &found)).await {
            Ok(list) => {
                tracing::info!(initial_cluster = list, "found the members by SRV records");
                return Ok(list);
            }
            Err(error @ SrvError::NoAddress { .. }) => wait.pause(&error).await,
            Err(error) => return Err(error),
        }
    }
}

/// Lists the members of these records, which are grouped by the scheme of their URLs.
fn list(initial: &Initial, found: &[(&str, Vec<SrvRecord>)]) -> Result<String, SrvError> {
    let advertised = initial.advertised().iter();
    let advertised = advertised.filter(|url| url.host().is_some());
    let own = advertised.map(|url| Ok((url, addresses(url.authority())?)));
    let own = own.collect::<Result<Vec<_>, SrvError>>()?;
    let (mut members, mut urls) = (Vec::new(), Vec::new());
    for (scheme, records) in found {
        // As in etcd, each scheme has numbers of its own. So a member that has records for both is
        // one member with two URLs.
        let numbers = (0_u32..).map(|number| number.to_string());
        let mut others = numbers.filter(|number| number != initial.name());
        for record in records {
            let authority = format!("{}:{}", record.host, record.port);
            let url = format!("{scheme}://{authority}");
            let found = addresses(&authority)?;
            let is_own =
                |(_, own): &&(&Url, Vec<SocketAddr>)| own.iter().any(|addr| found.contains(addr));
            urls.push(url.clone());
            match own.iter().find(is_own) {
                None => members.extend(others.next().map(|number| format!("{number}={url}"))),
                Some((own, _)) if own.as_str().starts_with(&format!("{scheme}:")) => {
                    members.push(format!("{}={url}", initial.name()));
                }
                Some((own, _)) => tracing::info!(
                    record = url,
                    advertised = %own,
                    "ignoring an SRV record of this member with another scheme"
                ),
            }
        }
    }
    let name = initial.name().to_owned();
    match members
        .iter()
        .any(|member| member.starts_with(&format!("{name}=")))
    {
        true => Ok(members.join(",")),
        false => Err(SrvError::NotListed {
            name,
            found: urls.join(", "),
        }),
    }
}

/// Resolves `HOST:PORT`. A host without an address is an error: if it were omitted, as in etcd, the
/// members could derive different clusters.
fn addresses(authority: &str) -> Result<Vec<SocketAddr>, SrvError> {
    let resolved = authority
        .to_socket_addrs()
        .map_err(|error| SrvError::NoAddress {
            url: authority.to_owned(),
            reason: error.to_string(),
        })?;
    Ok(resolved.collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_config::{Config, InitialCluster};

    const BOTH_SCHEMES: &str =
        "--initial-advertise-peer-urls http://127.0.0.1:1,https://127.0.0.1:2";

    fn records(hosts: &[(&str, u16)]) -> Vec<SrvRecord> {
        let record = |(host, port): &(&str, u16)| SrvRecord {
            priority: 0,
            weight: 0,
            host: (*host).to_owned(),
            port: *port,
        };
        hosts.iter().map(record).collect()
    }

    fn initial(flags: &str) -> Initial {
        let flags = format!("--discovery-srv a.test {flags}");
        let config = Config::from_flags(flags.split_whitespace());
        config.expect("valid flags").initial
    }

    fn members(
        flags: &str,
        found: &[(&str, Vec<SrvRecord>)],
    ) -> Result<(String, InitialCluster), String> {
        let initial = initial(flags);
        let list = list(&initial, found).map_err(|error| error.to_string())?;
        let cluster = initial.with_list(list.clone()).cluster();
        Ok((list, cluster.map_err(|error| error.to_string())?))
    }

    #[test]
    fn members_with_different_names_derive_the_same_cluster() {
        let found = [(
            "http",
            records(&[("127.0.0.1", 1), ("localhost", 2), ("127.0.0.1", 3)]),
        )];
        let member = |name: &str, port: u16| {
            let url = format!("http://127.0.0.1:{port}");
            let flags = format!("--name {name} --initial-advertise-peer-urls {url}");
            members(&flags, &found).expect("it is listed")
        };
        let (first, second) = (member("a", 1), member("b", 2));
        let urls = [
            "http://127.0.0.1:1",
            "http://localhost:2",
            "http://127.0.0.1:3",
        ];
        assert_eq!(
            first.0,
            format!("a={},0={},1={}", urls[0], urls[1], urls[2])
        );
        assert_eq!(
            second.0,
            format!("0={},b={},1={}", urls[0], urls[1], urls[2])
        );
        assert_eq!(first.1.cluster_id, second.1.cluster_id);
        assert_ne!(first.1.member_id, second.1.member_id);
    }

    #[test]
    fn records_of_both_schemes_are_combined() {
        let https = ("https", records(&[("127.0.0.1", 2), ("127.0.0.1", 4)]));
        let http = ("http", records(&[("127.0.0.1", 1), ("127.0.0.1", 3)]));
        let (_, cluster) = members(BOTH_SCHEMES, &[https, http.clone()]).expect("it is listed");
        assert!(cluster.members.len() == 2 && cluster.own().peer_urls.len() == 2);
        // The second record has the wrong scheme.
        let https = ("https", records(&[("127.0.0.1", 1)]));
        let own = "--initial-advertise-peer-urls http://127.0.0.1:1";
        let (list, _) = members(own, &[https, http]).expect("it is listed");
        assert_eq!(list, "default=http://127.0.0.1:1,0=http://127.0.0.1:3");
    }

    #[test]
    fn unknown_members_are_refused() {
        let other = [("http", records(&[("127.0.0.1", 7)]))];
        let error = members("--name c", &other).expect_err("it is not listed");
        let expected = "error setting up initial cluster: cannot find local etcd member \"c\" in SRV \
                        records; one of them (http://127.0.0.1:7) must lead to the same address as \
                        --initial-advertise-peer-urls";
        assert_eq!(error, expected);
        let missing = [("http", records(&[("missing.invalid", 1)]))];
        let error = members("", &missing).expect_err("the host has no address");
        assert!(
            error.contains("missing.invalid:1 has no address"),
            "{error}"
        );
    }
}
