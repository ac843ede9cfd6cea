//! Checks that a member's certificate is valid for the address from which the member connects.

use std::net::{IpAddr, ToSocketAddrs as _};

use quorate_runtime::task;
use quorate_tls::Hosts;

use crate::dns::Resolver;

/// Why a member's certificate is not valid for the address from which it connects. The messages are those of etcd.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AddressError {
    /// The certificate contains only other addresses.
    #[error("x509: certificate is valid for {valid}, not {address}")]
    Ip {
        /// The addresses in the certificate.
        valid: String,
        /// Remote address of the connection.
        address: IpAddr,
    },
    /// None of the names in the certificate belongs to the address.
    #[error("tls: \"{address}\" does not match any of DNSNames {names:?}{reason}")]
    Name {
        /// Remote address of the connection.
        address: IpAddr,
        /// The names in the certificate.
        names: Vec<String>,
        /// The error of the resolver, in parentheses.
        reason: String,
    },
    /// The thread for the lookups has failed.
    #[error("cannot look up the names in the certificate: {0}")]
    Thread(String),
}

/// Checks whether a certificate for these `hosts` is valid for `address`. A certificate without names and addresses is
/// valid for any address.
///
/// # Errors
/// See [`AddressError`].
pub async fn check_address(hosts: Hosts, address: IpAddr) -> Result<(), AddressError> {
    if hosts.ips.contains(&address) || hosts.ips.is_empty() && hosts.names.is_empty() {
        return Ok(());
    }
    if hosts.names.is_empty() {
        let valid: Vec<String> = hosts.ips.iter().map(ToString::to_string).collect();
        let valid = valid.join(", ");
        return Err(AddressError::Ip { valid, address });
    }
    // Lookups can block for seconds, and the threads for blocking work also serve clients.
    let thread = task::spawn_thread("address", move || check_names(hosts.names, address));
    let thread = thread.map_err(|error| AddressError::Thread(error.to_string()))?;
    let stopped = || Err(AddressError::Thread("the thread has stopped".to_owned()));
    thread.join().await.unwrap_or_else(stopped)
}

/// The system's resolver is asked first, because it also knows other sources than DNS and `/etc/hosts`. But it returns
/// only the first name of an address, while etcd compares all of them.
async fn check_names(names: Vec<String>, address: IpAddr) -> Result<(), AddressError> {
    let is_valid = |host: &String| names.iter().any(|name| matches(name, host));
    if dns_lookup::lookup_addr(&address).is_ok_and(|first| is_valid(&first)) {
        return Ok(());
    }
    let mut reason = None;
    for name in names.iter().filter(|name| !name.starts_with("*.")) {
        let found = (name.as_str(), 0).to_socket_addrs();
        match found.map(|mut all| all.any(|it| it.ip().to_canonical() == address)) {
            Ok(true) => return Ok(()),
            Ok(false) => {}
            Err(error) => reason = Some(format!("lookup {name}: {error}")),
        }
    }
    let reason = match Resolver::of_system().names(address).await {
        Ok(hosts) if hosts.iter().any(is_valid) => return Ok(()),
        Ok(hosts) => reason.unwrap_or_else(|| format!("the address has the names {hosts:?}")),
        Err(error) => reason.unwrap_or_else(|| error.to_string()),
    };
    Err(AddressError::Name {
        address,
        names,
        reason: format!(" ({reason})"),
    })
}

/// Whether a name in a certificate matches a host name. As in etcd, the wildcard `*.` stands for any number of labels.
fn matches(pattern: &str, name: &str) -> bool {
    let name = name.strip_suffix('.').unwrap_or(name).to_ascii_lowercase();
    let pattern = pattern.to_ascii_lowercase();
    match pattern.strip_prefix("*.") {
        Some(domain) => name
            .strip_suffix(domain)
            .is_some_and(|host| host.ends_with('.')),
        None => name == pattern,
    }
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use super::*;

    async fn check(ips: &[&str], names: &[&str]) -> Result<(), String> {
        let hosts = Hosts {
            ips: ips.iter().map(|it| it.parse().expect(it)).collect(),
            names: names.iter().map(ToString::to_string).collect(),
        };
        let checked = check_address(hosts, IpAddr::from([127, 0, 0, 1])).await;
        checked.map_err(|error| error.to_string())
    }

    #[tokio::test]
    async fn certificate_must_be_valid_for_the_remote_address() {
        assert_eq!(check(&[], &[]).await, Ok(()));
        assert_eq!(check(&["10.9.9.9", "127.0.0.1"], &[]).await, Ok(()));
        assert_eq!(check(&[], &["localhost"]).await, Ok(()));
        assert_eq!(check(&["10.9.9.9"], &["localhost"]).await, Ok(()));
        assert_eq!(
            check(&["10.9.9.9"], &[]).await,
            Err("x509: certificate is valid for 10.9.9.9, not 127.0.0.1".to_owned())
        );
        let unknown = check(&[], &["node.invalid"]).await;
        let unknown = unknown.expect_err("no such host");
        let expected =
            r#"tls: "127.0.0.1" does not match any of DNSNames ["node.invalid"] (lookup"#;
        assert!(unknown.starts_with(expected), "{unknown}");
    }

    #[test]
    fn wildcards_match_subdomains() {
        assert!(matches("*.example.com", "a.example.com."));
        assert!(matches("a.example.com", "a.example.com"));
        assert!(matches("*.Example.com", "A.example.COM"));
        assert!(!matches("*.example.com", "example.com"));
        assert!(!matches("*.example.com", "badexample.com"));
        assert!(!matches("*", "a"));
        assert!(!matches("a.example.com", "b.example.com"));
    }
}
