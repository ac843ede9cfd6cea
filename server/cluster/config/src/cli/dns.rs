//! Flags of the name server, and of Consul's API.

use clap::Args;
use quorate_dns::{Datacenter, Domain, Prefix};
use quorate_net::url::UrlError;

use super::{GoDuration, UrlList};

/// Default prefix of registrations.
pub const SERVICES_PREFIX: &str = "/services/";

const DNS: &str = "DNS";
const CONSUL: &str = "Consul's API";

/// Values of `--listen-dns` and the flags that belong to it.
#[derive(Clone, Debug, Args)]
pub struct DnsFlags {
    /// Answer DNS queries for services at these IP:PORT, over UDP and TCP
    #[arg(long, value_name = "ADDRESSES", help_heading = DNS)]
    pub listen_dns: Option<String>,
    /// Services have the names NAME.service.DOMAIN
    #[arg(long, value_name = "DOMAIN", help_heading = DNS, default_value = "quorate")]
    pub dns_domain: Domain,
    /// The data centre in DNS names, such as NAME.service.dc1.DOMAIN, and in Consul's API
    #[arg(long, value_name = "NAME", help_heading = DNS, default_value = "dc1")]
    pub datacenter: Datacenter,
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
    /// Answer no DNS query after this time without contact to a leader [default: unlimited]
    #[arg(long, value_name = "TIME", help_heading = DNS)]
    pub dns_max_stale: Option<GoDuration>,
}

/// Values of `--listen-consul` and the flags that belong to it.
#[derive(Clone, Debug, Args)]
pub struct ConsulFlags {
    /// Serve the reading calls of Consul's HTTP API at these IP:PORT, or https://IP:PORT with --cert-file
    #[arg(long, value_name = "ADDRESSES", help_heading = CONSUL, value_parser = addresses)]
    pub listen_consul: Option<UrlList>,
    /// Serve the keys below this prefix at /v1/kv/ [default: none]
    #[arg(long, value_name = "PREFIX", help_heading = CONSUL)]
    pub consul_kv_prefix: Option<String>,
    /// With authentication, Consul's API serves only the keys that this user may read
    #[arg(long, value_name = "NAME", help_heading = CONSUL)]
    pub consul_user: Option<String>,
}

/// Like [`UrlList::parse`], but the scheme may be missing.
fn addresses(text: &str) -> Result<UrlList, UrlError> {
    let url = |it: &str| match it.contains("://") {
        true => it.to_owned(),
        false => format!("http://{it}"),
    };
    let items = text.split(',').map(str::trim).filter(|it| !it.is_empty());
    UrlList::parse(&items.map(url).collect::<Vec<_>>().join(","))
}
