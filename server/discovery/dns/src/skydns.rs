//! The keys of SkyDNS, which CoreDNS's etcd plugin reads and external-dns writes. The path of a key has
//! the labels of its name in reverse order.

use hickory_proto::rr::Name;
use serde::Deserialize;

use crate::{
    Malformed, json,
    names::Host,
    records::{Entry, Server},
};

/// For values without these fields, as in CoreDNS.
const DEFAULT_PRIORITY: u16 = 10;
const DEFAULT_WEIGHT: u16 = 100;

/// Resolvers treat a longer time to live as 0 (RFC 2181, section 8).
const TTL_S_MAX: u32 = i32::MAX as u32;

/// 0 means that a number is missing.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Stored {
    host: String,
    port: u16,
    priority: u16,
    weight: u16,
    text: String,
    mail: bool,
    ttl: u32,
    /// Number of labels to remove from the beginning of a target.
    targetstrip: usize,
}

/// CoreDNS reads a text as in a zone file: `\DDD` is the byte with this decimal number, and `\;` is `;`.
fn unescape(mut text: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(text.len());
    loop {
        let number = text
            .get(1..4)
            .filter(|it| it.iter().all(u8::is_ascii_digit));
        let number = number.and_then(|it| str::from_utf8(it).ok()?.parse().ok());
        let (byte, length) = match (text, number) {
            ([], _) => return bytes,
            ([b'\\', ..], Some(number)) => (number, 4),
            ([b'\\', escaped, ..], None) => (*escaped, 2),
            ([plain, ..], _) => (*plain, 1),
        };
        bytes.push(byte);
        text = &text[length..];
    }
}

/// Returns the name of a key without its prefix.
pub(crate) fn name(path: &[u8]) -> Result<Name, Malformed> {
    let path = path.strip_suffix(b"/").unwrap_or(path);
    let name = Name::from_labels(path.rsplit(|it| *it == b'/'));
    name.map_err(|error| Malformed(format!("the key is no DNS name: {error}")))
}

pub(crate) fn entry(name: &Name, value: &[u8], default_ttl_s: u32) -> Result<Entry, Malformed> {
    let stored: Stored = json::parse(value)?;
    let or = |number, default| if number == 0 { default } else { number };
    let server = |host: Host| {
        let target = match &host {
            Host::Ip(_) => name,
            Host::Name(host) => host,
        };
        let target = match target.iter().len().saturating_sub(stored.targetstrip) {
            0 => target.clone(),
            labels => target.trim_to(labels),
        };
        Server {
            host,
            target,
            port: stored.port,
            priority: or(stored.priority, DEFAULT_PRIORITY),
            weight: or(stored.weight, DEFAULT_WEIGHT),
            takes_mail: stored.mail,
        }
    };
    let server = match (stored.host.as_str(), stored.text.as_str()) {
        ("", "") => return Err(Malformed::new("the value has neither host nor text")),
        ("", _) => None,
        (host, _) => Some(server(host.parse()?)),
    };
    Ok(Entry {
        server,
        text: unescape(stored.text.as_bytes()),
        tags: Vec::new(),
        name_labels: (name.iter().len().checked_sub(stored.targetstrip))
            .filter(|_| stored.targetstrip > 0)
            .and_then(|labels| labels.try_into().ok()),
        ttl_s: match stored.ttl {
            0 => default_ttl_s,
            ttl_s => ttl_s.min(TTL_S_MAX),
        },
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_has_the_escapes_of_zone_files() {
        let value = br#"{"text":"v=DKIM1\\;\\032k=\\\\ 100"}"#;
        let entry = entry(&Name::root(), value, 1).expect("valid");
        assert_eq!(entry.text, br"v=DKIM1; k=\ 100");
    }
}
