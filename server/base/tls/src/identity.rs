//! Names and addresses in client certificates, evaluated after the handshake.

use std::{
    io,
    net::{IpAddr, ToSocketAddrs as _},
};

use rustls::pki_types::CertificateDer;

use crate::{
    hosts::Hosts,
    rules::{common_name, parse},
};

/// Returns the common name of a verified certificate, or an empty string if it has none.
pub fn common_name_of(cert: &CertificateDer<'_>) -> String {
    let parsed = parse(cert).ok();
    parsed.as_ref().and_then(common_name).unwrap_or_default()
}

/// Reason why a member's certificate is not valid for the address from which it connects. The
/// messages are those of etcd.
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
    /// None of the names in the certificate resolves to the address.
    #[error("tls: \"{address}\" does not match any of DNSNames {names:?}{reason}")]
    Name {
        /// Remote address of the connection.
        address: IpAddr,
        /// The names in the certificate.
        names: Vec<String>,
        /// The error of the resolver, in parentheses.
        reason: String,
    },
}

/// Checks whether a member's certificate is valid for the address from which it connects. This may
/// resolve names, which can block for seconds. A certificate without names and addresses is
/// accepted.
///
/// # Errors
/// See [`AddressError`].
pub fn check_address(cert: &CertificateDer<'_>, address: IpAddr) -> Result<(), AddressError> {
    let hosts = Hosts::of(cert);
    if hosts.ips.contains(&address) || hosts.ips.is_empty() && hosts.names.is_empty() {
        return Ok(());
    }
    if hosts.names.is_empty() {
        let valid: Vec<String> = hosts.ips.iter().map(ToString::to_string).collect();
        return Err(AddressError::Ip {
            valid: valid.join(", "),
            address,
        });
    }
    let mut reason = String::new();
    match dns_lookup::lookup_addr(&address) {
        Ok(known) if hosts.names.iter().any(|name| matches(name, &known)) => return Ok(()),
        Ok(_) => {}
        Err(error) => reason = format!(" (lookup {address}: {error})"),
    }
    for name in hosts.names.iter().filter(|name| !name.starts_with("*.")) {
        match resolve(name) {
            Ok(addresses) if addresses.contains(&address) => return Ok(()),
            Ok(_) => {}
            Err(error) => reason = format!(" (lookup {name}: {error})"),
        }
    }
    Err(AddressError::Name {
        address,
        names: hosts.names,
        reason,
    })
}

/// Whether a name in a certificate matches a host name. As in etcd, the wildcard `*.` stands for
/// any number of labels. The system's resolver returns only one name per address, while etcd checks
/// all of them.
fn matches(pattern: &str, name: &str) -> bool {
    let name = name.strip_suffix('.').unwrap_or(name);
    match pattern.strip_prefix("*.") {
        Some(domain) => name
            .strip_suffix(domain)
            .is_some_and(|host| host.ends_with('.')),
        None => name == pattern,
    }
}

fn resolve(name: &str) -> io::Result<Vec<IpAddr>> {
    let addresses = (name, 0).to_socket_addrs()?;
    Ok(addresses
        .map(|address| address.ip().to_canonical())
        .collect())
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, DnType, KeyPair};

    use super::*;

    fn cert(hosts: &[&str], common_name: Option<&str>) -> CertificateDer<'static> {
        let hosts: Vec<String> = hosts.iter().map(ToString::to_string).collect();
        let mut params = CertificateParams::new(hosts).expect("hosts");
        params.distinguished_name = rcgen::DistinguishedName::new();
        if let Some(name) = common_name {
            params.distinguished_name.push(DnType::CommonName, name);
        }
        let key = KeyPair::generate().expect("a key");
        let cert = params.self_signed(&key).expect("a certificate");
        cert.der().clone()
    }

    #[test]
    fn common_name_is_optional() {
        assert_eq!(common_name_of(&cert(&[], Some("al"))), "al");
        assert_eq!(common_name_of(&cert(&[], None)), "");
    }

    #[test]
    fn certificate_must_be_valid_for_the_remote_address() {
        let check = |hosts: &[&str]| {
            let address = IpAddr::from([127, 0, 0, 1]);
            check_address(&cert(hosts, None), address).map_err(|error| error.to_string())
        };
        assert_eq!(check(&[]), Ok(()));
        assert_eq!(check(&["10.9.9.9", "127.0.0.1"]), Ok(()));
        assert_eq!(check(&["localhost"]), Ok(()));
        assert_eq!(check(&["10.9.9.9", "localhost"]), Ok(()));
        assert_eq!(
            check(&["10.9.9.9"]),
            Err("x509: certificate is valid for 10.9.9.9, not 127.0.0.1".to_owned())
        );
        let unknown = check(&["node.invalid"]).expect_err("no such host");
        let expected =
            r#"tls: "127.0.0.1" does not match any of DNSNames ["node.invalid"] (lookup"#;
        assert!(unknown.starts_with(expected), "{unknown}");
    }

    #[test]
    fn wildcards_match_subdomains() {
        assert!(matches("*.example.com", "a.example.com."));
        assert!(matches("a.example.com", "a.example.com"));
        assert!(!matches("*.example.com", "example.com"));
        assert!(!matches("*.example.com", "badexample.com"));
        assert!(!matches("*", "a"));
        assert!(!matches("a.example.com", "b.example.com"));
    }
}
