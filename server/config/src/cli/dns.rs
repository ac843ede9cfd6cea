//! Flags of the name server.

use clap::Args;
use quorate_dns::{Domain, Prefix};

use super::GoDuration;

/// Default prefix of registrations.
pub(super) const SERVICES_PREFIX: &str = "/services/";

const DNS: &str = "DNS";

/// Values of `--listen-dns` and the flags that belong to it.
#[derive(Clone, Debug, Args)]
pub struct DnsFlags {
    /// Answer DNS queries for services at these IP:PORT, over UDP and TCP
    #[arg(long, value_name = "ADDRESSES", help_heading = DNS)]
    pub listen_dns: Option<String>,
    /// Services have the names NAME.service.DOMAIN
    #[arg(long, value_name = "DOMAIN", help_heading = DNS, default_value = "quorate")]
    pub dns_domain: Domain,
    /// Key prefix under which service instances are registered
    #[arg(long, value_name = "PREFIX", help_heading = DNS, default_value = SERVICES_PREFIX)]
    pub services_prefix: Prefix,
    /// Further zones, with records in the format of CoreDNS's etcd plugin
    #[arg(long, value_name = "ZONES", help_heading = DNS)]
    pub dns_zones: Option<String>,
    /// Key prefix under which the records of --dns-zones are stored
    #[arg(long, value_name = "PREFIX", help_heading = DNS, default_value = "/skydns/")]
    pub dns_zones_prefix: Prefix,
    /// How long answers may be cached, unless a record has its own TTL
    #[arg(long, value_name = "TIME", help_heading = DNS, default_value = "0s")]
    pub dns_ttl: GoDuration,
    /// With authentication, DNS serves only the keys that this user may read
    #[arg(long, value_name = "NAME", help_heading = DNS)]
    pub dns_user: Option<String>,
}
