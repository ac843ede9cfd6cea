//! Parses the members and hosts on the command line of `quorate cert member`.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use http::Uri;

use super::{CertError, files};

/// A member and the hosts in its certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberHosts {
    /// Name of the member.
    pub name: String,
    /// Host names and IP addresses, without duplicates.
    pub hosts: Vec<String>,
}

/// Parses `NAME=HOST,HOST,NAME=HOST`. Hosts can be written as URLs. Entries with the same name are
/// combined.
pub(super) fn parse(lists: &[String]) -> Result<Vec<MemberHosts>, CertError> {
    let mut members: Vec<MemberHosts> = Vec::new();
    for list in lists {
        let mut current = None;
        for entry in list.split(',') {
            let host = match entry.split_once('=') {
                Some((name, host)) => {
                    current = Some(position(&mut members, name)?);
                    host
                }
                None => entry,
            };
            let current = current.ok_or_else(|| CertError::Member(entry.to_owned()))?;
            add(&mut members[current].hosts, host_of(host)?);
        }
    }
    for member in &mut members {
        add(&mut member.hosts, "localhost".to_owned());
        add(&mut member.hosts, Ipv4Addr::LOCALHOST.to_string());
        add(&mut member.hosts, Ipv6Addr::LOCALHOST.to_string());
    }
    Ok(members)
}

/// Returns the position of a member in the list. Adds the member if it is missing.
fn position(members: &mut Vec<MemberHosts>, name: &str) -> Result<usize, CertError> {
    let name = name.trim();
    files::check_name(name)?;
    if let Some(position) = members.iter().position(|member| member.name == name) {
        return Ok(position);
    }
    members.push(MemberHosts {
        name: name.to_owned(),
        hosts: Vec::new(),
    });
    Ok(members.len() - 1)
}

fn host_of(text: &str) -> Result<String, CertError> {
    let text = text.trim();
    let url = text.parse::<Uri>().ok().filter(|_| text.contains("://"));
    let host = url
        .as_ref()
        .map_or(Some(text), Uri::host)
        .unwrap_or_default();
    // IPv6 addresses can have brackets, as in URLs.
    let host = host.trim_matches(['[', ']']);
    match is_host(host) {
        true => Ok(host.to_owned()),
        false => Err(CertError::Host(text.to_owned())),
    }
}

/// Whether the text is an IP address or a host name, which can start with a wildcard.
fn is_host(host: &str) -> bool {
    let is_label = |label: &str| {
        let is_valid = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_');
        !label.is_empty() && label.chars().all(is_valid)
    };
    let name = host.strip_prefix("*.").unwrap_or(host);
    // The last label of a host name is never a number, so this is an invalid address.
    let is_address = name
        .rsplit('.')
        .next()
        .is_some_and(|last| last.parse::<u32>().is_ok());
    host.parse::<IpAddr>().is_ok() || !is_address && name.split('.').all(is_label)
}

fn add(hosts: &mut Vec<String>, host: String) {
    if !hosts.contains(&host) {
        hosts.push(host);
    }
}
