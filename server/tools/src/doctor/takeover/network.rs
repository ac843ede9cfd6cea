//! Checks whether the members would reach and accept each other.

use std::{
    collections::BTreeMap,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket},
    time::{Duration, Instant},
};

use futures_util::future::join_all;
use quorate_core::members::{Member, majority};
use quorate_founding::OriginState;
use quorate_member::{LISTENER_TIMEOUT, Listener, PROXY_REMEDY, Preview};
use quorate_net::{check_address, ignored_proxy_variable, url::Url};
use quorate_proto::insight::{Finding, finding::Severity};
use quorate_replication::peers::{Dialer, Outgoing};
use quorate_runtime::task;

use super::Check;
use crate::progress::Step;

/// The examination of a member needs a few connections. If it takes longer than this, the network prolongs a takeover.
const EXAMINATION_TIME_MAX: Duration = Duration::from_secs(4);

/// A member, and what answers at its peer URLs.
struct Called<'a> {
    member: &'a Member,
    is_own: bool,
    listener: Listener,
    took: Duration,
}

impl Called<'_> {
    fn answers(&self) -> bool {
        matches!(self.listener, Listener::Quorate | Listener::Etcd { .. })
    }
}

/// Calls each member, including this one, at its peer URLs. `is_running` says whether etcd runs on this machine.
pub(super) async fn check(outgoing: Outgoing, preview: &Preview, is_running: bool) -> Vec<Finding> {
    let _step = Step::begin("calling the members");
    let dialer = Dialer::of_applicant(None, OriginState::Missing, outgoing.clone());
    let calls = preview.members.iter().map(|member| {
        let peer = dialer.dial(&member.name, &member.peer_urls);
        async move {
            let (is_own, started) = (member.id == preview.member_id.get(), Instant::now());
            let listener = Listener::of(&peer, LISTENER_TIMEOUT).await;
            let is_meaningless = is_own && listener.refuses_only_loopback(&member.peer_urls).await;
            Called {
                member,
                is_own,
                listener: if is_meaningless {
                    Listener::Quorate
                } else {
                    listener
                },
                took: started.elapsed(),
            }
        }
    });
    let all: Vec<Called<'_>> = join_all(calls).await;
    let voters = all.iter().filter(|it| it.member.is_voter());
    let reached_count = voters
        .clone()
        .filter(|it| it.is_own || it.answers())
        .count();
    let has_majority = reached_count >= majority(voters.count());
    let finding = |called: &Called<'_>| {
        // No other member would reach this one, so it would wait for ever.
        let is_cut_off = called.is_own && is_running && all.len() > 1;
        match has_majority && !is_cut_off {
            true => check_listener(called, Severity::Warning),
            false => check_listener(called, Severity::Failure),
        }
    };
    let mut findings: Vec<Finding> = all.iter().filter_map(finding).collect();
    findings.extend(check_speed(&all));
    findings.extend(check_own_certificate(&outgoing, &all).await);
    findings.extend(ignored_proxy_variable().map(|variable| {
        Check("proxy-variable", Severity::Warning).found(
            &format!("Quorate ignores {variable}"),
            format!("{variable} is set"),
            "etcd calls other members through that proxy, unless NO_PROXY lists them. Quorate always connects directly, as this check has done.",
            "Allow direct connections between the peer ports of all members. The variable still applies to backups in S3.",
        )
    }));
    findings
}

fn check_speed(all: &[Called<'_>]) -> Option<Finding> {
    let slowest = all
        .iter()
        .filter(|it| it.answers())
        .max_by_key(|it| it.took)?;
    (slowest.took > EXAMINATION_TIME_MAX).then(|| {
        Check("slow-calls", Severity::Warning).found(
            "New connections between the members are slow",
            format!("the calls to {:?} took {:.0} s", slowest.member.name, slowest.took.as_secs_f64()),
            "Each new connection waits for name servers. A takeover needs several in a row, so writes may stop for a minute.",
            "Correct /etc/resolv.conf, or add the members to /etc/hosts on all machines.",
        )
    })
}

/// `silence` is the severity if the member cannot be called.
fn check_listener(called: &Called<'_>, silence: Severity) -> Option<Finding> {
    let (member, urls) = (called.member, called.member.peer_urls.join(","));
    let behind_proxy = |severity, evidence: &str| {
        Check("peer-proxy", severity).found(
            &format!("Member {:?} is behind an HTTP proxy at {urls}", member.name),
            evidence,
            "The members of etcd use HTTP/1.1, but those of Quorate need HTTP/2 from end to end. Through such a proxy, the takeover would not complete, and the cluster would stop serving.",
            &format!("Before the takeover, {PROXY_REMEDY}."),
        )
    };
    let silent = |evidence: &str, cause, next_step: &str| {
        let summary = format!("Member {:?} does not answer at {urls}", member.name);
        Check("unreachable-member", silence).found(&summary, evidence, cause, next_step)
    };
    Some(match &called.listener {
        Listener::Quorate => return None,
        Listener::Etcd { proxy, .. } => behind_proxy(Severity::Warning, proxy.as_ref()?),
        Listener::QuorateBehindProxy => behind_proxy(
            Severity::Failure,
            "that member runs Quorate, and its pages arrive, but calls to it fail",
        ),
        Listener::FailingTls(error) => silent(
            error,
            "A server runs there, but one side refuses the certificate of the other.",
            "Correct the peer certificates or --peer-trusted-ca-file; see docs/operate/tls.md.",
        ),
        Listener::Unknown(error) => silent(
            error,
            "The member is stopped, or cannot be reached. etcd works as long as a member can call the others; Quorate needs both directions.",
            &format!(
                "If that member is stopped, start it before you switch any member, or the cluster may lose its majority. If it runs, make its name known in DNS or /etc/hosts, allow its peer port in the firewall, or give it a URL that all members reach with `etcdctl member update {:x} --peer-urls=URL`.",
                member.id
            ),
        ),
    })
}

/// Makes the checks that the other members would make when this one calls, if they have the same settings.
async fn check_own_certificate(outgoing: &Outgoing, all: &[Called<'_>]) -> Vec<Finding> {
    let others = || all.iter().filter(|it| !it.is_own);
    let secure_urls = |called: &Called<'_>| -> Vec<Url> {
        let urls = called.member.peer_urls.iter().flat_map(|it| Url::parse(it));
        urls.filter(Url::is_tls).collect()
    };
    let is_needed = others().any(|it| !secure_urls(it).is_empty());
    let Some(tls) = outgoing.tls.as_ref().filter(|_| is_needed) else {
        return Vec::new();
    };
    let hosts = match tls.check_as_client() {
        Ok(Some(hosts)) if tls.options().check_addresses => hosts,
        Ok(_) => return Vec::new(),
        Err(reason) => {
            return vec![Check("certificates", Severity::Failure).found(
                "The other members would refuse this member's certificate",
                reason,
                "This member's own settings for the peer port refuse the certificate with which it calls.",
                "Replace the certificate, or correct --peer-trusted-ca-file or the allowed names; see docs/operate/tls.md.",
            )];
        }
    };
    // For each address of this machine: whether all members that are called from it have answered.
    let mut sources = BTreeMap::<IpAddr, bool>::new();
    for called in others() {
        for url in secure_urls(called) {
            let found = task::run_blocking(move || source_address(&url)).await;
            if let Some(source) = outgoing.local_addr.or(found) {
                *sources.entry(source).or_insert(true) &= called.answers();
            }
        }
    }
    let mut findings = Vec::new();
    for (source, is_accepted) in sources {
        let Err(error) = check_address(hosts.clone(), source).await else {
            continue;
        };
        let (severity, cause) = match is_accepted {
            true => (
                Severity::Warning,
                "The other members accept this certificate now, so they have other names for the address, see another address, or skip this check.",
            ),
            false => (
                Severity::Failure,
                "A member refuses calls from an address for which the caller's certificate is not valid.",
            ),
        };
        findings.push(Check("certificate-address", severity).found(
            &format!("This member's certificate is not valid for {source}, from which it calls"),
            error,
            cause,
            "Add the address to the certificate, or give it a matching name in DNS or /etc/hosts on all machines. Behind NAT, set --peer-skip-client-san-verification on all members.",
        ));
    }
    findings
}

/// Returns the address from which this machine would connect to a URL. Connecting a UDP socket sends nothing.
fn source_address(url: &Url) -> Option<IpAddr> {
    url.addresses().ok()?.into_iter().find_map(|target| {
        let any = match target {
            SocketAddr::V4(_) => IpAddr::from(Ipv4Addr::UNSPECIFIED),
            SocketAddr::V6(_) => IpAddr::from(Ipv6Addr::UNSPECIFIED),
        };
        let socket = UdpSocket::bind((any, 0)).ok()?;
        socket.connect(target).ok()?;
        Some(socket.local_addr().ok()?.ip())
    })
}
