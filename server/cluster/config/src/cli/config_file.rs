//! The file of `--config-file`: the flags as YAML or JSON (docs/etcd/server.md §3).

use super::yaml::{self, Node};

/// Flags of a file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct FileFlags {
    /// Names and values. Keys without a value are omitted.
    pub(super) flags: Vec<(String, String)>,
    /// Keys that are not a flag.
    pub(super) unknown: Vec<String>,
    /// Values that may not be read as their author meant them.
    pub(super) warnings: Vec<String>,
}

const CLIENT_SECURITY: &str = "client-transport-security";
const PEER_SECURITY: &str = "peer-transport-security";

/// Groups of keys, with the prefix of their flags.
const GROUPS: [(&str, &str); 7] = [
    (CLIENT_SECURITY, ""),
    (PEER_SECURITY, "peer-"),
    ("discovery-config", "discovery-"),
    ("client", ""),
    ("secure", ""),
    ("auth", ""),
    ("socket-options", "socket-"),
];

/// Keys whose flags have different names.
const RENAMED: [(&str, &str); 7] = [
    ("allowed-cn", "client-cert-allowed-cn"),
    ("allowed-hostname", "client-cert-allowed-hostname"),
    ("crl-file", "client-crl-file"),
    ("discovery-username", "discovery-user"),
    (
        "experimental-snapshot-catch-up-entries",
        "snapshot-catchup-entries",
    ),
    ("peer-allowed-cn", "peer-cert-allowed-cn"),
    ("peer-allowed-hostname", "peer-cert-allowed-hostname"),
];

/// The keys of both security groups.
const SECURITY_KEYS: [&str; 9] = [
    "allowed-cn",
    "allowed-hostname",
    "auto-tls",
    "cert-file",
    "client-cert-auth",
    "client-cert-file",
    "client-key-file",
    "key-file",
    "trusted-ca-file",
];

/// A key resembles another one if it differs in at most this many letters, or if one is a part of
/// the other that has at least this many.
const TYPOS_MAX: usize = 2;
const PART_LETTERS_MIN: usize = 6;

/// By convention, keys with these prefixes only hold anchors.
const ANCHOR_PREFIXES: [&str; 2] = ["x-", "."];

/// What a flag accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Accepts {
    Bool,
    Integer,
    /// In a file, a number without a unit is in nanoseconds.
    Duration,
    Other,
}

/// Returns the kind of values of a flag, or `None` if there is no such flag.
type Known<'a> = &'a dyn Fn(&str) -> Option<Accepts>;

/// Parses a file.
///
/// # Errors
/// The file is not valid, does not contain keys and values, or has a misspelled security key.
pub(super) fn parse(file: &[u8], known: Known<'_>) -> Result<FileFlags, String> {
    let mut flags = FileFlags::default();
    match yaml::parse(file)? {
        Node::Null => {}
        Node::Map(keys) => flags.add(&keys, "", &[CLIENT_SECURITY, PEER_SECURITY], known)?,
        _ => return Err("the file must consist of lines with KEY: VALUE".to_owned()),
    }
    Ok(flags)
}

impl FileFlags {
    /// Adds the keys of a group. An unknown key must not resemble one of `critical`.
    fn add(
        &mut self,
        keys: &[(String, Node)],
        prefix: &str,
        critical: &[&str],
        known: Known<'_>,
    ) -> Result<(), String> {
        for (key, value) in keys {
            if text(value).is_some_and(|text| text.is_empty()) {
                continue;
            }
            if let Some((_, inner)) = GROUPS.iter().find(|(group, _)| group == key) {
                let is_security = [CLIENT_SECURITY, PEER_SECURITY].contains(&key.as_str());
                let critical: &[&str] = if is_security { &SECURITY_KEYS } else { &[] };
                match value {
                    Node::Map(keys) => {
                        self.add(keys, &format!("{prefix}{inner}"), critical, known)?
                    }
                    _ if is_security => {
                        return Err(format!(
                            "{key} must be followed by indented KEY: VALUE lines"
                        ));
                    }
                    _ => self.unknown.push(key.clone()),
                }
                continue;
            }
            let name = format!("{prefix}{key}");
            let renamed = RENAMED.iter().find(|(from, _)| *from == name);
            let name = renamed.map_or(name, |(_, flag)| (*flag).to_owned());
            match known(&name).zip(text(value)) {
                Some((accepts, text)) => self.add_flag(name, accepts, value, text)?,
                None if ANCHOR_PREFIXES.iter().any(|it| key.starts_with(it)) => {}
                None => {
                    check_spelling(key, value, keys, critical)?;
                    self.unknown.push(key.clone());
                }
            }
        }
        Ok(())
    }

    fn add_flag(
        &mut self,
        name: String,
        accepts: Accepts,
        value: &Node,
        text: String,
    ) -> Result<(), String> {
        let has_comma = |item: &Node| matches!(item, Node::Text(item) if item.contains(','));
        if name.ends_with("allowed-cn")
            && matches!(value, Node::List(names) if names.iter().any(has_comma))
        {
            return Err("allowed-cn: a name must not contain a comma".to_owned());
        }
        let text = match (accepts, integer(value)) {
            (Accepts::Bool, _) => boolean(&text).map_or(text, |value| value.to_string()),
            // Only in a file, this means the default.
            (Accepts::Integer, Some(0)) if name == "self-signed-cert-validity" => return Ok(()),
            (Accepts::Integer | Accepts::Duration, Some(number)) => {
                if text.parse().is_ok_and(|decimal: i128| decimal != number) {
                    let warning = format!("{name}: {text} is an octal number, and means {number}");
                    self.warnings.push(warning);
                }
                let unit = if accepts == Accepts::Duration {
                    "ns"
                } else {
                    ""
                };
                format!("{number}{unit}")
            }
            (Accepts::Other, None) if matches!(value, Node::Float(_)) => {
                let warning = format!("{name} is read as the number {text}; put it in quotes");
                self.warnings.push(warning);
                text
            }
            _ => text,
        };
        if self
            .flags
            .iter()
            .any(|(other, it)| *other == name && *it != text)
        {
            return Err(format!(
                "{name} has different values inside and outside of its section; etcd uses the one \
                 inside, so remove the other"
            ));
        }
        self.flags.push((name, text));
        Ok(())
    }
}

/// Refuses an unknown key that was probably meant as a critical one, unless this makes no difference.
fn check_spelling(
    key: &str,
    value: &Node,
    siblings: &[(String, Node)],
    critical: &[&str],
) -> Result<(), String> {
    let letters = |key: &str| key.replace(|c: char| !c.is_alphanumeric(), "");
    let found = letters(key);
    let similar = critical.iter().filter_map(|name| {
        let meant = letters(name);
        let typos = strsim::damerau_levenshtein(&found, &meant);
        let is_part = found.len() >= PART_LETTERS_MIN && meant.contains(&found);
        (typos <= TYPOS_MAX || is_part || found.contains(&meant)).then_some((typos, *name))
    });
    let Some((_, meant)) = similar.min().filter(|(_, meant)| *meant != key) else {
        return match critical.contains(&key) {
            true => Err(format!("{key} must be a value, not a map")),
            false => Ok(()),
        };
    };
    let is_off = text(value).is_some_and(|text| boolean(&text) == Some(false));
    let is_repeated = siblings.iter().any(|(key, it)| key == meant && it == value);
    match is_off || is_repeated {
        true => Ok(()),
        false => Err(format!(
            "unknown key {key:?} would be ignored, which may turn off a protection; write {meant}, \
             or remove it"
        )),
    }
}

/// Returns the value as it would be written on the command line, or `None` for a map.
pub fn text(value: &Node) -> Option<String> {
    match value {
        Node::Null => Some(String::new()),
        Node::Bool(value) => Some(value.to_string()),
        Node::Integer(value) => Some(value.to_string()),
        Node::Float(value) => Some(format!("{value:?}")),
        Node::Text(value) => Some(value.clone()),
        Node::List(values) => {
            let values: Option<Vec<_>> = values.iter().map(text).collect();
            values.map(|values| values.join(","))
        }
        Node::Map(_) => None,
    }
}

/// The spellings of YAML 1.1.
fn boolean(text: &str) -> Option<bool> {
    match text.to_ascii_lowercase().as_str() {
        "true" | "yes" | "y" | "on" => Some(true),
        "false" | "no" | "n" | "off" => Some(false),
        _ => None,
    }
}

/// Returns a whole number in any spelling that etcd accepts.
fn integer(value: &Node) -> Option<i128> {
    let whole = |value: f64| (value.fract() == 0.0).then_some(value as i128);
    let text = match value {
        Node::Integer(value) => return Some(*value),
        Node::Float(value) => return whole(*value),
        Node::Text(text) => text.replace('_', "").to_ascii_lowercase(),
        _ => return None,
    };
    let digits = text.strip_prefix(['+', '-']).unwrap_or(&text);
    let sign = if text.starts_with('-') { -1 } else { 1 };
    let mut prefixes = [("0x", 16), ("0o", 8), ("0b", 2), ("0", 8), ("", 10)].into_iter();
    let exact = prefixes
        .find_map(|(prefix, radix)| u64::from_str_radix(digits.strip_prefix(prefix)?, radix).ok());
    exact
        .map(|value| sign * i128::from(value))
        .or_else(|| whole(text.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<FileFlags, String> {
        super::parse(text.as_bytes(), &|name| match name {
            "grpc-keepalive-interval" => Some(Accepts::Duration),
            "max-txn-ops" => Some(Accepts::Integer),
            "unknown" | "peer-peer-client-cert-auth" | "ca-file" | "x-tls" => None,
            _ if name.contains(['_', '?']) => None,
            _ => Some(Accepts::Other),
        })
    }

    #[test]
    fn converts_keys_to_flags() {
        let text = "
            name: a
            wal-dir:
            discovery: ''
            heartbeat-interval: 100
            grpc-keepalive-interval: 5000000000
            log-outputs: [stderr, /tmp/a]
            client-transport-security:
              client-cert-auth: true
              allowed-hostname: [a, b]
            peer-transport-security: {cert-file: c, allowed-cn: [d], auto-tls: false}
            socket-options: {reuse-port: true}
            discovery-config:
              token: t
              client: {endpoints: [e, f], secure: {cacert: g}, auth: {username: h}}
            unknown: 1
        ";
        let parsed = parse(text).expect("valid YAML");
        let flags: Vec<_> = parsed
            .flags
            .iter()
            .map(|(name, value)| format!("{name}={value}"))
            .collect();
        let expected = [
            "client-cert-allowed-hostname=a,b",
            "client-cert-auth=true",
            "discovery-cacert=g",
            "discovery-endpoints=e,f",
            "discovery-token=t",
            "discovery-user=h",
            "grpc-keepalive-interval=5000000000ns",
            "heartbeat-interval=100",
            "log-outputs=stderr,/tmp/a",
            "name=a",
            "peer-auto-tls=false",
            "peer-cert-allowed-cn=d",
            "peer-cert-file=c",
            "socket-reuse-port=true",
        ];
        let mut sorted = flags;
        sorted.sort();
        assert_eq!(sorted, expected);
        assert_eq!(parsed.unknown, ["unknown"]);
    }

    #[test]
    fn a_misspelled_security_key_is_refused() {
        let client = |keys| format!("client-transport-security: {{{keys}}}");
        for (text, meant) in [
            (client("client_cert_auth: true"), "client-cert-auth"),
            (client("trusted-ca-fil?: a"), "trusted-ca-file"),
            (client("ca-file: a, trusted-ca-file: b"), "trusted-ca-file"),
            (
                "peer-transport-security: {peer-client-cert-auth: on}".into(),
                "client-cert-auth",
            ),
            (
                "peer_transport_security: {auto-tls: true}".into(),
                PEER_SECURITY,
            ),
        ] {
            let error = parse(&text).expect_err(&text);
            assert!(error.contains(&format!("write {meant},")), "{error}");
        }
        assert!(parse("client-transport-security: [a]").is_err());
        assert!(parse(&client("trusted-ca-file: {a: b}")).is_err());
        for harmless in [
            "client_cert_auth: no",
            "ca-file: a, trusted-ca-file: a",
            "unknown: 1",
        ] {
            assert_eq!(parse(&client(harmless)).expect(harmless).unknown.len(), 1);
        }
    }

    #[test]
    fn ambiguous_security_values_are_refused() {
        let twice =
            |outer| format!("client-transport-security: {{key-file: a}}\nkey-file: {outer}");
        assert!(parse(&twice("a")).is_ok());
        assert!(
            parse(&twice("b"))
                .expect_err("two keys")
                .contains("different values")
        );
        let comma = parse("peer-transport-security: {allowed-cn: ['Doe, J']}");
        assert!(comma.expect_err("it would admit Doe").contains("comma"));
    }

    #[test]
    fn warns_of_values_that_look_different() {
        let warnings = |text| parse(text).expect(text).warnings;
        let octal = "max-txn-ops: 0100 is an octal number, and means 64";
        assert_eq!(warnings("max-txn-ops: 0100"), [octal]);
        let number = "name is read as the number 1.1; put it in quotes";
        assert_eq!(warnings("name: 1.10"), [number]);
        assert_eq!(parse("x-tls: &tls {a: b}"), Ok(FileFlags::default()));
    }

    #[test]
    fn rejects_other_content() {
        assert_eq!(parse("# nothing"), Ok(FileFlags::default()));
        assert_eq!(parse(r#"{"name":"a"}"#).expect("JSON").flags.len(), 1);
        assert!(parse("- a").is_err() && parse("a: [").is_err());
    }
}
