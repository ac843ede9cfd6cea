//! Reads the file or the directory of `--file`, and tells our format from Consul's.

use std::{
    fs::File,
    io::{self, Read as _},
    path::{Path, PathBuf},
};

use quorate_config::{cli::FILE_BYTES_MAX, file_kind};
use quorate_dns::Address;
use serde_json::Value;

use super::{consul_services::Agent, definition::Definition, log};
use crate::{Result, at, cli::ServiceFlags};

/// Other files in a directory are skipped, as Consul skips them.
const EXTENSIONS: [&str; 4] = ["json", "hcl", "yaml", "yml"];

/// The keys with which Consul's files define services and checks.
const BLOCKS: [&str; 4] = ["service", "services", "check", "checks"];

pub(super) fn read(path: &Path, node_address: Option<&str>) -> Result<Vec<Definition>> {
    let (mut all, mut agent) = (Vec::new(), Agent::new(node_address));
    for file in list(path).map_err(at(path))? {
        all.extend(read_one(&file, &mut agent).map_err(at(&file))?);
    }
    let (of_consul, notes) = agent.finish()?;
    for note in notes {
        log("warning:", &note);
    }
    if of_consul.is_empty() && !all.is_empty() && node_address.is_some() {
        return Err("--node-address is only for services in Consul's files; remove it".into());
    }
    all.extend(of_consul);
    match all.is_empty() {
        true => Err(at(path)("it must define at least one service").into()),
        false => Ok(all),
    }
}

fn list(path: &Path) -> io::Result<Vec<PathBuf>> {
    if !path.is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    let mut files = path
        .read_dir()?
        .map(|it| Ok(it?.path()))
        .collect::<io::Result<Vec<_>>>()?;
    files.retain(|it| !it.is_dir() && EXTENSIONS.iter().any(|known| has_extension(it, known)));
    files.sort();
    Ok(files)
}

fn has_extension(path: &Path, extension: &str) -> bool {
    path.extension().is_some_and(|it| it == extension)
}

/// Returns the services of our format. Those of Consul go to `agent`, because a later file may add checks to them.
fn read_one(path: &Path, agent: &mut Agent) -> Result<Vec<Definition>> {
    let mut content = Vec::new();
    File::open(path)?
        .take(FILE_BYTES_MAX as u64 + 1)
        .read_to_end(&mut content)?;
    let text = file_kind::decode(&content);
    // Configuration management leaves such files for services that a host does not have, and Consul skips them.
    if content.len() <= FILE_BYTES_MAX && text.as_ref().is_ok_and(|it| it.trim_ascii().is_empty()) {
        return Ok(Vec::new());
    }
    let as_ours = match ServiceFlags::of_file(&content) {
        Ok(all) => return all.iter().map(Definition::of_flags).collect(),
        Err(error) if content.len() > FILE_BYTES_MAX => return Err(error.into()),
        Err(error) => error,
    };
    let Ok(text) = text else {
        return Err(as_ours.into());
    };
    if text.lines().any(begins_block_of_hcl) {
        return Err(
            "HCL is not supported; write the same keys as JSON, which Consul reads, too".into(),
        );
    }
    if !text.trim_start().starts_with('{') {
        return match has_extension(path, "hcl") {
            true => {
                log(
                    "warning:",
                    &at(path)("skipped, because it is HCL, and defines no service or check"),
                );
                Ok(Vec::new())
            }
            false => Err(as_ours.into()),
        };
    }
    // Unlike that of JSON, this type refuses a key that occurs twice.
    let unique: yaml_serde::Value =
        serde_json::from_str(&text).map_err(|it| format!("invalid JSON: {it}"))?;
    let document = serde_json::to_value(unique)?;
    if has_our_address(&document["services"][0]) {
        return Err(as_ours.into());
    }
    agent.add_file(path, document).map(|()| Vec::new())
}

fn begins_block_of_hcl(line: &str) -> bool {
    let head = line
        .split_once(['{', '='])
        .map(|it| it.0)
        .filter(|it| !it.contains(':'));
    let name = head.and_then(|it| it.split_whitespace().next());
    name.is_some_and(|it| BLOCKS.contains(&it.trim_matches('"').to_ascii_lowercase().as_str()))
}

/// Consul has the port in a field of its own.
fn has_our_address(service: &Value) -> bool {
    service["address"]
        .as_str()
        .is_some_and(|it| it.parse::<Address>().is_ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_address_of_an_agent_is_not_guessed() {
        let added = Agent::new(None).add_file(
            Path::new(""),
            serde_json::json!({ "bind_addr": "10.0.0.1" }),
        );
        assert!(added.unwrap_err().to_string().ends_with("--node-address"));
    }

    #[test]
    fn a_byte_order_mark_and_utf_16_change_nothing() {
        let directory = tempfile::tempdir().unwrap();
        let consul = r#"{"service": {"name": "a", "port": 1, "tags": ["é"]}}"#;
        for (name, text) in [("consul", consul), ("empty", "\r\n")] {
            let marked = format!("\u{feff}{text}");
            let wide: Vec<u8> = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
            for content in [marked.as_bytes(), &wide] {
                let path = directory.path().join(name);
                std::fs::write(&path, content).unwrap();
                let mut agent = Agent::new(Some("node"));
                assert!(read_one(&path, &mut agent).unwrap().is_empty());
                let (services, _) = agent.finish().unwrap();
                let tags: Vec<_> = services.iter().flat_map(|it| &it.instance.tags).collect();
                assert_eq!(tags == ["é"], name == "consul", "{name}: {tags:?}");
            }
        }
    }

    /// Each line has a file, and a part of its summary or of its error.
    #[test]
    fn files_of_consul_are_read_or_refused_by_name() {
        let file = tempfile::NamedTempFile::new().unwrap();
        for line in include_str!("consul_files.txt").lines() {
            let (content, expected) = line.split_once(" => ").unwrap();
            std::fs::write(&file, content).unwrap();
            let summary = |it: &Definition| {
                format!(
                    "{} {} {:?} {} checks;",
                    it.title(),
                    it.instance.address,
                    it.instance.tags,
                    it.monitors.len()
                )
            };
            let found = read(file.path(), Some("node"))
                .map_or_else(|it| it.to_string(), |it| it.iter().map(summary).collect());
            assert!(found.contains(expected), "{line}: {found}");
        }
    }
}
