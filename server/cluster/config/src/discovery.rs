//! How the members of a new cluster find each other without `--initial-cluster`.

use std::time::Duration;

use quorate_net::url::{Url, UrlError};
use quorate_tls::TlsOptions;

use super::{ConfigError, port::file};
use crate::cli::DiscoveryFlags;

/// Where the members of a new cluster are listed.
#[derive(Clone, Debug)]
pub enum Discovery {
    /// In the SRV records of a domain.
    Srv(SrvService),
    /// In the keys of another cluster.
    Registry(Box<Registry>),
}

/// The names of SRV records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SrvService {
    /// The domain. Empty if only the suffix is given.
    pub domain: String,
    /// Suffix of the service. May be empty.
    pub suffix: String,
}

/// A cluster in which the members of a new one register: v3 discovery of etcd 3.6.
#[derive(Clone, Debug)]
pub struct Registry {
    /// Identifies the new cluster, also in its IDs.
    pub token: String,
    /// Client URLs of the other cluster.
    pub endpoints: Vec<Url>,
    /// TLS settings, if an endpoint uses TLS.
    pub tls: Option<TlsOptions>,
    /// Name and password.
    pub user: Option<(String, String)>,
    /// Time limit for connecting.
    pub dial_timeout: Duration,
    /// Time limit for a request.
    pub request_timeout: Duration,
    /// Idle time before a ping.
    pub keep_alive_interval: Duration,
    /// Time to wait for the response to a ping.
    pub keep_alive_timeout: Duration,
}

/// Reason why the flags of v3 discovery are invalid. The messages are those of etcd.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RegistryFlagsError {
    /// Only one of the two is set.
    #[error("both --discovery-token and --discovery-endpoints must be set")]
    Incomplete,
    /// There is an empty endpoint.
    #[error("--discovery-endpoints must not contain empty endpoints")]
    EmptyEndpoint,
    /// An endpoint is not a URL.
    #[error("invalid value for --discovery-endpoints: {0}; write each as http://HOST:PORT")]
    Endpoint(UrlError),
}

impl Discovery {
    /// Returns `None` if the members are determined by the other flags. `has_list` tells whether
    /// `--initial-cluster` is given.
    pub(super) fn new(flags: &DiscoveryFlags, has_list: bool) -> Result<Option<Self>, ConfigError> {
        let has_srv = !flags.discovery_srv.is_empty();
        let has_endpoints = !flags.discovery_endpoints.is_empty();
        let ways = [has_list, has_srv, has_endpoints];
        if ways.into_iter().filter(|is_set| *is_set).count() > 1 {
            return Err(ConfigError::SeveralBootstraps);
        }
        if has_endpoints == flags.discovery_token.is_empty() {
            return Err(RegistryFlagsError::Incomplete.into());
        }
        if has_endpoints {
            let registry = Registry::new(flags)?;
            return Ok(Some(Self::Registry(Box::new(registry))));
        }
        // As in etcd, the suffix alone also prevents that this member forms a cluster of its own.
        let is_srv = has_srv || !has_list && !flags.discovery_srv_name.is_empty();
        Ok(is_srv.then(|| {
            Self::Srv(SrvService {
                domain: flags.discovery_srv.clone(),
                suffix: flags.discovery_srv_name.clone(),
            })
        }))
    }
}

impl Registry {
    fn new(flags: &DiscoveryFlags) -> Result<Self, RegistryFlagsError> {
        let tls = TlsOptions {
            cert_file: file(&flags.discovery_cert),
            key_file: file(&flags.discovery_key),
            trusted_ca_file: file(&flags.discovery_cacert),
            accepts_any_server: flags.discovery_insecure_skip_tls_verify,
            ..TlsOptions::default()
        };
        let is_secure = !flags.discovery_insecure_transport
            || tls.accepts_any_server
            || tls.has_certificate()
            || tls.trusted_ca_file.is_some();
        let endpoint = |text: &str| match text.trim() {
            "" => Err(RegistryFlagsError::EmptyEndpoint),
            text if text.contains("://") => Url::parse(text).map_err(RegistryFlagsError::Endpoint),
            text => {
                let scheme = if is_secure { "https" } else { "http" };
                Url::parse(&format!("{scheme}://{text}")).map_err(RegistryFlagsError::Endpoint)
            }
        };
        let endpoints = flags.discovery_endpoints.split(',').map(endpoint);
        let endpoints: Vec<_> = endpoints.collect::<Result<_, _>>()?;
        let (user, password) = (&flags.discovery_user, &flags.discovery_password);
        let user = match user.split_once(':').filter(|_| password.is_empty()) {
            Some((user, password)) => (user.to_owned(), password.to_owned()),
            None => (user.clone(), password.clone()),
        };
        Ok(Self {
            token: flags.discovery_token.clone(),
            tls: endpoints.iter().any(Url::is_tls).then_some(tls),
            endpoints,
            user: Some(user).filter(|(user, _)| !user.is_empty()),
            dial_timeout: flags.discovery_dial_timeout.0,
            request_timeout: flags.discovery_request_timeout.0,
            keep_alive_interval: flags.discovery_keepalive_time.0,
            keep_alive_timeout: flags.discovery_keepalive_timeout.0,
        })
    }
}

impl SrvService {
    /// Returns the name of the records of a service, such as `_etcd-server-ssl`.
    pub fn record(&self, service: &str) -> String {
        format!("{}._tcp.{}", self.service(service), self.domain)
    }

    /// Returns the service with the suffix.
    pub fn service(&self, service: &str) -> String {
        match self.suffix.as_str() {
            "" => format!("_{service}"),
            suffix => format!("_{service}-{suffix}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Config;

    fn registry(flags: &str) -> Registry {
        let flags = format!("--discovery-token=t {flags}");
        let config = Config::from_flags(flags.split_whitespace()).expect("valid flags");
        match config.initial.discovery() {
            Some(Discovery::Registry(registry)) => (**registry).clone(),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn only_one_way_to_find_the_members_is_allowed() {
        let both = "both --discovery-token and --discovery-endpoints must be set";
        let several = "multiple discovery or bootstrap flags are set. Choose one of \
                       \"initial-cluster\", \"discovery\", \"discovery-endpoints\" or \"discovery-srv\"";
        let empty = "--discovery-endpoints must not contain empty endpoints";
        for (flags, expected) in [
            ("--discovery-token=t", both),
            ("--discovery-endpoints=a:1", both),
            ("--discovery-srv=a --initial-cluster=a=http://a:1", several),
            (
                "--discovery-srv=a --discovery-token=t --discovery-endpoints=a:1",
                several,
            ),
            ("--discovery-token=t --discovery-endpoints=a:1,,b:1", empty),
        ] {
            let refused = Config::from_flags(flags.split_whitespace());
            assert_eq!(refused.expect_err(flags), expected);
        }
        let flags = [
            "--initial-cluster=default=http://localhost:2380",
            "--discovery-srv-name=x",
        ];
        let config = Config::from_flags(flags).expect("the suffix has no effect");
        assert!(config.initial.discovery().is_none());
    }

    #[test]
    fn endpoints_use_tls_if_it_is_configured() {
        let urls = |flags: &str| {
            let registry = registry(&format!("--discovery-endpoints=a:1,http://b:1 {flags}"));
            let urls: Vec<_> = registry.endpoints.iter().map(Url::to_string).collect();
            assert_eq!(registry.tls.is_some(), urls[0].starts_with("https"));
            urls.join(" ")
        };
        assert_eq!(urls(""), "http://a:1 http://b:1");
        for flag in [
            "insecure-transport=false",
            "insecure-skip-tls-verify",
            "cacert=f",
        ] {
            assert_eq!(
                urls(&format!("--discovery-{flag}")),
                "https://a:1 http://b:1"
            );
        }
    }

    #[test]
    fn user_may_include_the_password() {
        let user = |flags: &str| registry(&format!("--discovery-endpoints=a:1 {flags}")).user;
        let expected = Some(("u".to_owned(), "p".to_owned()));
        assert_eq!(user("--discovery-user=u:p"), expected);
        assert_eq!(user("--discovery-user=u --discovery-password=p"), expected);
        assert_eq!(user(""), None);
    }
}
