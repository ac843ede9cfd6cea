//! Settings of the name server, and of Consul's API.

use std::{fmt::Display, net::SocketAddr, str::FromStr, time::Duration};

use quorate_dns::{Datacenter, Prefix, Settings};

use super::{ConfigError, Listen};
use crate::cli::{ConsulFlags, DnsFlags};

/// Maximum of `--dns-ttl`.
const TTL_S_MAX: u32 = 86_400;

/// Minimum of `--dns-max-stale`. A member asks its leader only once a second.
const STALENESS_MIN: Duration = Duration::from_secs(3);

/// Where and how DNS queries are answered.
#[derive(Clone, Debug)]
pub struct DnsConfig {
    /// At least one address.
    pub listen: Vec<SocketAddr>,
    /// Which keys are served under which names.
    pub settings: Settings,
    /// Whose permissions apply while authentication is enabled.
    pub user: Option<String>,
    /// After this time without a leader, no query is answered.
    pub staleness_max: Option<Duration>,
}

/// Where and how Consul's API is served.
#[derive(Clone, Debug)]
pub struct ConsulConfig {
    /// At least one listener, with the TLS settings of the clients.
    pub listen: Vec<Listen>,
    /// The only data centre.
    pub datacenter: Datacenter,
    /// The prefix of the registrations.
    pub services: Prefix,
    /// The prefix of the keys at `/v1/kv/`, if any are served.
    pub keys: Option<Prefix>,
    /// Whose permissions apply while authentication is enabled.
    pub user: Option<String>,
}

impl ConsulFlags {
    /// Returns a warning for each flag that has no effect.
    pub(super) fn warnings(&self) -> Vec<String> {
        let is_served = self
            .listen_consul
            .as_ref()
            .is_some_and(|it| !it.0.is_empty());
        let flags = [
            ("consul-kv-prefix", &self.consul_kv_prefix),
            ("consul-user", &self.consul_user),
        ];
        let warn = |(flag, value): (&str, &Option<String>)| match (
            is_served,
            value.as_ref()?.is_empty(),
        ) {
            (false, false) => Some(format!("--{flag} has no effect without --listen-consul")),
            (true, true) if flag == flags[0].0 => Some(format!(
                "an empty --{flag} serves no keys; give one such as /consul/"
            )),
            _ => None,
        };
        flags.into_iter().filter_map(warn).collect()
    }
}

impl ConsulConfig {
    /// Returns `None` if the API is not served.
    pub(super) fn new(flags: ConsulFlags, dns: &DnsFlags, listen: Vec<Listen>) -> Option<Self> {
        (!listen.is_empty()).then(|| Self {
            listen,
            datacenter: dns.datacenter.clone(),
            services: dns.services_prefix.clone(),
            // Only the empty text is no prefix.
            keys: flags.consul_kv_prefix.and_then(|it| it.parse().ok()),
            user: flags.consul_user.filter(|it| !it.is_empty()),
        })
    }
}

impl DnsConfig {
    /// Returns `None` if there is no name server.
    pub(super) fn new(flags: DnsFlags) -> Result<Option<Self>, ConfigError> {
        let wrong = |flag, reason: &str| ConfigError::Dns {
            flag,
            reason: reason.to_owned(),
        };
        let listen = list(flags.listen_dns).map_err(|_| {
            wrong(
                "listen-dns",
                "write each address as IP:PORT, such as 127.0.0.1:8600",
            )
        })?;
        let ttl_s = u32::try_from(flags.dns_ttl.0.as_secs()).ok();
        let ttl_s = ttl_s.filter(|it| *it <= TTL_S_MAX && flags.dns_ttl.0.subsec_nanos() == 0);
        let settings = Settings {
            domain: flags.dns_domain,
            datacenter: flags.datacenter,
            services: flags.services_prefix,
            zones: list(flags.dns_zones).map_err(|reason| wrong("dns-zones", &reason))?,
            skydns: flags.dns_zones_prefix,
            ttl_s: ttl_s.ok_or_else(|| {
                wrong(
                    "dns-ttl",
                    &format!("give whole seconds, up to {TTL_S_MAX}s"),
                )
            })?,
        };
        if settings.zones.contains(&settings.domain) {
            return Err(wrong(
                "dns-zones",
                "one is --dns-domain; choose another domain, such as one below the zone",
            ));
        }
        let (one, other) = (settings.services.as_str(), settings.skydns.as_str());
        if !settings.zones.is_empty() && (one.starts_with(other) || other.starts_with(one)) {
            return Err(wrong(
                "dns-zones-prefix",
                "it overlaps with --services-prefix; choose another",
            ));
        }
        let staleness_max = flags.dns_max_stale.map(|it| it.0);
        if staleness_max.is_some_and(|it| it < STALENESS_MIN) {
            let reason = format!("give at least {STALENESS_MIN:?}, or omit the flag for no limit");
            return Err(wrong("dns-max-stale", &reason));
        }
        let user = flags.dns_user.filter(|it| !it.is_empty());
        Ok((!listen.is_empty()).then_some(Self {
            listen,
            settings,
            user,
            staleness_max,
        }))
    }
}

fn list<T: FromStr<Err: Display>>(text: Option<String>) -> Result<Vec<T>, String> {
    let items = text.iter().flat_map(|it| it.split(',')).map(str::trim);
    let items = items.filter(|it| !it.is_empty()).map(T::from_str);
    items
        .map(|it| it.map_err(|error| error.to_string()))
        .collect()
}

#[cfg(test)]
mod tests {
    use crate::Config;

    #[test]
    fn flags_that_cannot_work_are_refused() {
        for (flags, expected) in [
            ("--listen-dns=8600", "IP:PORT"),
            ("--dns-domain=a..b", "no DNS name"),
            ("--dns-zones=a,*.b", "no DNS name"),
            ("--dns-zones=Quorate.", "one is --dns-domain"),
            ("--dns-zones=a --services-prefix=/", "overlaps"),
            ("--dns-ttl=500ms", "whole seconds"),
            ("--dns-max-stale=0s", "at least 3s"),
            ("--datacenter=Service", "another meaning"),
            ("--listen-consul=8500", "listen-consul"),
            ("--listen-consul=127.0.0.1:2379", "listen-consul"),
            ("--listen-consul=https://127.0.0.1:8501", "--cert-file"),
        ] {
            let error = Config::from_flags(flags.split(' '))
                .expect_err(flags)
                .to_string();
            assert!(error.contains(expected), "{error}");
        }
    }
}
