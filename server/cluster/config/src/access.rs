//! `--cors` and `--host-whitelist`.

use std::{collections::BTreeSet, net::IpAddr};

use quorate_net::url::{Url, UrlError};

/// Stands for all values.
const ANY: &str = "*";

/// Which web pages and host names may use the HTTP pages.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AccessConfig {
    /// Origins of other sites' web pages that may send requests, as browsers spell them. `None` means all.
    pub origins: Option<BTreeSet<String>>,
    /// Host names in requests without TLS. `None` means all.
    pub hosts: Option<BTreeSet<String>>,
    /// Host names in such requests that come from a web page, in lower case. `None` means all.
    page_hosts: Option<BTreeSet<String>>,
}

impl AccessConfig {
    /// Evaluates the flags of a member that advertises these URLs.
    ///
    /// # Errors
    /// An origin is not a URL with a port.
    pub(super) fn new<'a>(
        cors: &str,
        host_whitelist: &str,
        advertised: impl Iterator<Item = &'a Url>,
    ) -> Result<Self, UrlError> {
        let origins = listed(cors).map(|all| all.iter().map(|it| origin(it)).collect());
        let hosts = listed(host_whitelist);
        let machine = dns_lookup::get_hostname().unwrap_or_default();
        let own = advertised.filter_map(Url::host).map(str::to_owned);
        let own = own.chain(["localhost".to_owned(), machine]);
        Ok(Self {
            origins: origins.transpose()?,
            page_hosts: (hosts.clone())
                .map(|hosts| own.chain(hosts).map(|it| it.to_lowercase()).collect()),
            hosts: hosts.filter(|hosts| !hosts.is_empty()),
        })
    }

    /// Whether web pages with this origin may send requests.
    pub fn allows_origin(&self, origin: &str) -> bool {
        let origins = self.origins.as_ref();
        origins.is_none_or(|origins| origins.contains(origin))
    }

    /// Whether requests without TLS may name this host.
    pub fn allows_host(&self, host: &str) -> bool {
        self.hosts.as_ref().is_none_or(|hosts| hosts.contains(host))
    }

    /// Whether a web page may name this host in a request without TLS. Any other name may belong to the page's author,
    /// who can make it resolve to this member (DNS rebinding).
    pub fn knows_host(&self, host: &str) -> bool {
        let is_listed = |hosts: &BTreeSet<String>| hosts.contains(&host.to_lowercase());
        host.parse::<IpAddr>().is_ok() || self.page_hosts.as_ref().is_none_or(is_listed)
    }
}

/// Returns the values of a flag, or `None` if one of them stands for all.
fn listed(list: &str) -> Option<BTreeSet<String>> {
    let values = list.split(',').map(str::trim);
    let values = values.filter(|it| !it.is_empty()).map(str::to_owned);
    Some(values.collect()).filter(|values: &BTreeSet<_>| !values.contains(ANY))
}

/// The flag needs a port, as in etcd, but browsers omit the default port from an origin.
fn origin(text: &str) -> Result<String, UrlError> {
    let default_port = match Url::parse(text)?.is_tls() {
        true => ":443",
        false => ":80",
    };
    let short = text.strip_suffix(default_port).unwrap_or(text);
    Ok(short.to_lowercase())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(cors: &str, hosts: &str) -> AccessConfig {
        let advertised = Url::parse("http://DB1.example:2379").expect("a URL");
        AccessConfig::new(cors, hosts, [advertised].iter()).expect("valid flags")
    }

    #[test]
    fn only_listed_origins_are_allowed() {
        assert!(!config("", "").allows_origin("http://b"));
        assert!(config("http://a:1,*", "").allows_origin("http://b"));
        let listed = config("http://a:1, https://B:443", "");
        assert!(listed.allows_origin("http://a:1") && listed.allows_origin("https://b"));
        assert!(!listed.allows_origin("http://b") && !listed.allows_origin("http://a"));
        assert!(AccessConfig::new("http://a", "", [].iter()).is_err());
    }

    #[test]
    fn web_pages_need_a_known_host_and_other_clients_only_a_listed_one() {
        let usual = config("*", "");
        let machine = dns_lookup::get_hostname().expect("a name");
        for known in ["10.1.2.3", "::1", "localhost", "db1.EXAMPLE", &machine] {
            assert!(usual.knows_host(known), "{known}");
        }
        assert!(!usual.knows_host("evil.example") && usual.allows_host("evil.example"));
        let listed = config("", "a, b");
        assert!(listed.knows_host("b") && listed.allows_host("b"));
        assert!(!listed.knows_host("c") && !listed.allows_host("c"));
        assert!(config("", "*").knows_host("c") && config("", "*").allows_host("c"));
    }
}
