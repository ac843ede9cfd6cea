//! The file of `quorate register --file`.

use clap::{Args as _, Command, FromArgMatches as _};
use quorate_config::cli::{
    flag_text,
    yaml::{self, Node},
};

use super::ServiceFlags;

/// The keys of a service in a file, besides `name`, with their flags.
const KEYS: [(&str, &str); 19] = [
    ("address", "address"),
    ("id", "id"),
    ("tags", "tag"),
    ("literal-tags", "literal-tag"),
    ("meta", "meta"),
    ("weight", "weight"),
    ("checks", "check"),
    ("check-cacert", "check-cacert"),
    ("check-cert", "check-cert"),
    ("check-key", "check-key"),
    ("check-server-name", "check-server-name"),
    ("check-headers", "check-header"),
    ("check-skip-verify", "check-skip-verify"),
    ("check-follow-redirects", "check-follow-redirects"),
    ("interval", "interval"),
    ("timeout", "timeout"),
    ("fall", "fall"),
    ("rise", "rise"),
    ("ttl", "ttl"),
];

/// The values of these keys have YAML's meaning. The others are text as it is written, such as the ID 0x1F.
const TYPED: [&str; 5] = [
    "weight",
    "fall",
    "rise",
    "check-skip-verify",
    "check-follow-redirects",
];

/// These keys may have a map. Its pairs are joined with this character.
const MAPS: [(&str, char); 2] = [("meta", '='), ("check-headers", ':')];

impl ServiceFlags {
    /// Parses the file of `--file`.
    ///
    /// # Errors
    /// The file has another form, an unknown key or an invalid value.
    pub fn of_file(file: &[u8]) -> Result<Vec<Self>, String> {
        let (parsed, written) = yaml::parse_with_text(file)?;
        if let Node::Map(keys) = parsed
            && let [(key, Node::List(services))] = &keys[..]
            && key == "services"
            && !services.is_empty()
            && let Node::List(written) = field(&written, key)
        {
            let parse = |(at, (node, written))| {
                let service = Self::of_node(node, written);
                service.map_err(|error| format!("service {}: {error}", at + 1))
            };
            return services
                .iter()
                .zip(written)
                .enumerate()
                .map(parse)
                .collect();
        }
        Err("it must have only the key `services`, with a list of at least one service".to_owned())
    }

    fn of_node(node: &Node, written: &Node) -> Result<Self, String> {
        let Node::Map(keys) = node else {
            return Err("it must consist of lines with KEY: VALUE".to_owned());
        };
        let (mut flags, mut name) = (Vec::new(), vec!["--".to_owned()]);
        for (key, value) in keys {
            let values = match value {
                Node::Null => return Err(format!("{key:?} has no value; give one, or remove it")),
                _ if TYPED.contains(&key.as_str()) => {
                    vec![flag_text(value).ok_or_else(|| no_text(key))?]
                }
                _ => texts(key, field(written, key))?,
            };
            match KEYS.iter().find(|(known, _)| known == key) {
                Some((_, flag)) => flags.extend(values.iter().map(|it| format!("--{flag}={it}"))),
                None if key == "name" => name.extend(values),
                None => {
                    return Err(format!(
                        "unknown key {key:?}; use name, {}",
                        KEYS.map(|it| it.0).join(", ")
                    ));
                }
            }
        }
        let parser = Self::augment_args(Command::new("service").no_binary_name(true));
        let matches = parser.try_get_matches_from(flags.into_iter().chain(name));
        matches
            .and_then(|it| Self::from_arg_matches(&it))
            .map_err(|error| {
                // The other paragraphs are about the command line.
                let text = error.to_string();
                let first = text.trim_start_matches("error: ").split("\n\n").next();
                first.unwrap_or_default().replace("\n ", "")
            })
    }
}

/// `name` is in lower case.
fn field<'a>(map: &'a Node, name: &str) -> &'a Node {
    let Node::Map(fields) = map else {
        return &Node::Null;
    };
    let found = fields.iter().find(|(key, _)| key.to_lowercase() == name);
    found.map_or(&Node::Null, |(_, value)| value)
}

fn texts(key: &str, written: &Node) -> Result<Vec<String>, String> {
    let text = |it: &Node, key: &str| match it {
        Node::Text(text) => Ok(text.clone()),
        _ => Err(no_text(key)),
    };
    match (written, MAPS.iter().find(|(known, _)| *known == key)) {
        (Node::List(items), _) => items.iter().map(|it| text(it, key)).collect(),
        (Node::Map(pairs), Some((_, joint))) => {
            let join = |(name, value): &(String, Node)| match name.contains(*joint) {
                true => Err(format!(
                    "the name {name:?} in {key:?} contains {joint:?}; choose another"
                )),
                false => Ok(format!(
                    "{name}{joint}{}",
                    text(value, &format!("{key}.{name}"))?
                )),
            };
            pairs.iter().map(join).collect()
        }
        (single, _) => Ok(vec![text(single, key)?]),
    }
}

fn no_text(key: &str) -> String {
    format!("{key:?} must have text; put quotes around it")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_has_the_flags_of_each_service() {
        let file = "services:\n- {name: a, address: 'h:1', tags: [x, 2], checks: 'cmd:a,b'}\n- {name: b, address: 'h:2', ttl: 1m}";
        let [a, b] = &ServiceFlags::of_file(file.as_bytes()).unwrap()[..] else {
            panic!("two services")
        };
        assert_eq!(
            (a.all_tags()[1].as_str(), &a.checks[..]),
            ("2", &["cmd:a,b".to_owned()][..])
        );
        assert_eq!((b.name.as_str(), b.ttl.as_secs(), b.fall), ("b", 60, 3));
    }

    #[test]
    fn text_stays_as_it_is_written() {
        let file = "Services:
- &first {name: 0o7, address: 'h:1', ID: 0x1F, tags: [1.10, True, 'a,b'], literal-tags: 'c=d,e', weight: 0x10}
- {<<: *first, meta: {Version: 1e3, 7: +1}, check-headers: {X-Id: 007}}";
        let [_, it] = &ServiceFlags::of_file(file.as_bytes()).unwrap()[..] else {
            panic!("two services")
        };
        assert_eq!(
            (it.name.as_str(), it.id.as_deref(), it.weight),
            ("0o7", Some("0x1F"), 16)
        );
        assert_eq!(it.all_tags(), ["1.10", "True", "a", "b", "c=d,e"]);
        assert_eq!(
            format!("{:?} {:?}", it.meta, it.check_headers),
            r#"[("Version", "1e3"), ("7", "+1")] [("x-id", "007")]"#
        );
    }

    #[test]
    fn a_written_key_replaces_a_merged_one_in_another_letter_case() {
        let file = "services: [{<<: [{ID: a, Name: a}, {name: b}], id: c, address: 'h:1'}]";
        let it = &ServiceFlags::of_file(file.as_bytes()).unwrap()[0];
        assert_eq!((it.name.as_str(), it.id.as_deref()), ("a", Some("c")));
    }

    #[test]
    fn mistakes_in_a_file_are_named() {
        for (services, expected) in [
            ("", "at least one service"),
            ("a", "service 1: it must consist"),
            ("{name: a, address: 'h:1', tags: 'a=b,c'}", "--literal-tag"),
            ("{name: a, address: 'h:1', tags: 'a, b'}", "without a space"),
            ("{name: a, address: 'h:1', meta: a}", "NAME=VALUE"),
            ("{name: a, address: 'h:1', meta: {a=b: c}}", "contains '='"),
            ("{name: a, address: 'h:1', meta: {a: }}", "meta.a"),
            ("{name: a, address: 'h:1', check-headers: a}", "NAME: VALUE"),
            ("{name: a, address: 'h:1', check-cert: a}", "--check-key"),
            ("{name: a, address: 'h:1', checks: }", "has no value"),
            (
                "{name: a, address: 'h:1', checks: tcp, checks: []}",
                "duplicate",
            ),
            ("{name: a}", "--address"),
            ("{name: a.b, address: 'h:1'}", "DNS name"),
            (
                "{name: a, address: 'h:1', check: tcp}",
                "unknown key \"check\"",
            ),
            ("{name: a, address: 'h:1', checks: [cmd: x]}", "quotes"),
            (
                "{name: a, address: 'h:1', interval: 5}",
                "such as 100ms, 5s",
            ),
        ] {
            let error =
                ServiceFlags::of_file(format!("services: [{services}]").as_bytes()).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }
}
