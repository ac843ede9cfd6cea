//! The host names and addresses for which a certificate is valid.

use std::net::IpAddr;

use rustls::pki_types::{CertificateDer, ServerName};
use x509_parser::extensions::GeneralName;

use crate::rules::parse;

/// The subject alternative names of a certificate. As in Go, the common name is not a host name.
#[derive(Clone, Debug, Default)]
pub struct Hosts {
    /// The IP addresses.
    pub ips: Vec<IpAddr>,
    /// The host names, which may begin with the wildcard `*.`.
    pub names: Vec<String>,
}

impl Hosts {
    /// Reads the names of a certificate. A malformed one has none.
    pub fn of(cert: &CertificateDer<'_>) -> Self {
        let mut hosts = Self::default();
        let parsed = parse(cert).ok();
        let names = parsed
            .as_ref()
            .and_then(|cert| cert.subject_alternative_name().ok()?);
        for name in names.iter().flat_map(|names| &names.value.general_names) {
            match name {
                GeneralName::DNSName(name) => hosts.names.push((*name).to_owned()),
                GeneralName::IPAddress(bytes) => hosts.ips.extend(ip(bytes)),
                _ => {}
            }
        }
        hosts
    }

    /// Whether the certificate is valid for this host. A wildcard stands for one label.
    pub(crate) fn contains(&self, host: &ServerName<'_>) -> bool {
        let name = match host {
            ServerName::DnsName(name) => name.as_ref(),
            ServerName::IpAddress(address) => {
                let address = IpAddr::from(*address).to_canonical();
                return self.ips.iter().any(|ip| ip.to_canonical() == address);
            }
            _ => return false,
        };
        let name = name.strip_suffix('.').unwrap_or(name);
        let domain = name.split_once('.').map(|(_, domain)| domain);
        self.names
            .iter()
            .any(|valid| match valid.strip_prefix("*.") {
                Some(valid) => domain.is_some_and(|domain| domain.eq_ignore_ascii_case(valid)),
                None => name.eq_ignore_ascii_case(valid),
            })
    }

    /// All addresses and names.
    pub(crate) fn listed(&self) -> Vec<String> {
        let ips = self.ips.iter().map(ToString::to_string);
        ips.chain(self.names.iter().cloned()).collect()
    }
}

fn ip(bytes: &[u8]) -> Option<IpAddr> {
    let four = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
    four.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from))
        .ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_match_as_in_go() {
        let hosts = Hosts {
            ips: vec![[10, 0, 0, 1].into()],
            names: ["A.test", "*.b.test", "c*.test", "10.0.0.2"]
                .map(String::from)
                .into(),
        };
        let contains = |host| hosts.contains(&ServerName::try_from(host).expect(host));
        for valid in [
            "a.test",
            "a.TEST.",
            "x.b.test",
            "10.0.0.1",
            "::ffff:10.0.0.1",
        ] {
            assert!(contains(valid), "{valid}");
        }
        for other in ["x.a.test", "b.test", "x.y.b.test", "cc.test", "10.0.0.2"] {
            assert!(!contains(other), "{other}");
        }
    }
}
