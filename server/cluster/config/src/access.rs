//! `--cors` and `--host-whitelist`.

use std::collections::BTreeSet;

use quorate_net::url::{Url, UrlError};

/// Stands for all values.
const ANY: &str = "*";

/// Which web pages and host names may use the HTTP pages.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AccessConfig {
    /// Origins of web pages whose scripts may read responses. `None` means all.
    pub origins: Option<BTreeSet<String>>,
    /// Host names in requests without TLS. `None` means all.
    pub hosts: Option<BTreeSet<String>>,
}

impl AccessConfig {
    /// Evaluates the flags. An empty value means all.
    ///
    /// # Errors
    /// An origin is not a URL with a port.
    pub(super) fn new(cors: &str, host_whitelist: &str) -> Result<Self, UrlError> {
        let origins = allowed(cors);
        for origin in origins.iter().flatten() {
            Url::parse(origin)?;
        }
        Ok(Self {
            origins,
            hosts: allowed(host_whitelist),
        })
    }

    /// Whether scripts of pages with this origin may read responses.
    pub fn allows_origin(&self, origin: &str) -> bool {
        let origins = self.origins.as_ref();
        origins.is_none_or(|origins| origins.contains(origin))
    }

    /// Whether requests without TLS may name this host.
    pub fn allows_host(&self, host: &str) -> bool {
        self.hosts.as_ref().is_none_or(|hosts| hosts.contains(host))
    }
}

fn allowed(list: &str) -> Option<BTreeSet<String>> {
    let values = list.split(',').map(str::trim);
    let values: BTreeSet<_> = values
        .filter(|value| !value.is_empty())
        .map(str::to_owned)
        .collect();
    Some(values).filter(|values| !values.is_empty() && !values.contains(ANY))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn allows_everything_by_default() {
        for any in ["", "*", "http://a:1,*"] {
            let config = AccessConfig::new(any, any).expect("valid flags");
            assert_eq!(config, AccessConfig::default(), "{any}");
            assert!(config.allows_origin("http://b") && config.allows_host("b"));
        }
        let config = AccessConfig::new("http://a:1,https://b:2", "a, b").expect("valid flags");
        assert!(config.allows_origin("https://b:2") && !config.allows_origin("http://b:2"));
        assert!(config.allows_host("b") && !config.allows_host("c"));
        assert!(AccessConfig::new("http://a", "").is_err());
    }
}
