//! The reference of all flags, and the command lines of existing deployments of etcd.

use std::{collections::BTreeMap, env, fs, path::Path, process::Command};

use quorate_config::{
    Config,
    cli::{self, Invocation, Sources},
};

use crate::harness::peers;

/// After a change, run `UPDATE_FLAGS=1 cargo test -p quorate-server --test process flags`.
#[test]
fn reference_is_up_to_date() {
    let page = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/reference/flags.md");
    let expected = cli::reference();
    if env::var_os("UPDATE_FLAGS").is_some() {
        fs::write(&page, &expected).expect("writable");
    }
    let found = fs::read_to_string(page).expect("readable");
    assert!(
        found == expected,
        "docs/reference/flags.md is outdated; see the comment of this test"
    );
}

#[test]
fn all_flags_of_etcd_are_known() {
    let Some(peers) = peers() else {
        return;
    };
    let help = Command::new(peers.etcd)
        .arg("--help")
        .output()
        .expect("etcd starts");
    let help = String::from_utf8([help.stdout, help.stderr].concat()).expect("UTF-8");
    let flags = help
        .lines()
        .filter_map(|line| line.trim().strip_prefix("--"));
    let flags: Vec<_> = flags
        .filter_map(|line| line.split([' ', '=']).next())
        .collect();
    assert!(flags.len() > 50, "{help}");
    for flag in flags {
        let parsed = cli::parse(["etcd", &format!("--{flag}=")], &Sources::NONE);
        let is_unknown = parsed.is_err_and(|error| error.to_string().starts_with("unknown flag"));
        assert!(!is_unknown, "--{flag}");
    }
}

/// Blocks that begin with `== NAME`, followed by flags and `NAME=VALUE` variables, one per line. A
/// line `! TEXT` is an expected warning.
const DEPLOYMENTS: &str = include_str!("flags/deployments.txt");

#[test]
fn existing_deployments_are_accepted() {
    let blocks: Vec<&str> = DEPLOYMENTS.split("\n== ").skip(1).collect();
    assert!(blocks.len() > 3, "the file has been parsed");
    for block in blocks {
        let (name, lines) = block.split_once('\n').expect("a name and flags");
        let (mut flags, mut environment, mut expected) = (vec!["etcd"], BTreeMap::new(), vec![]);
        for line in lines.lines().filter(|line| !line.is_empty()) {
            match (line.strip_prefix("! "), line.split_once('=')) {
                (Some(warning), _) => expected.push(warning.to_owned()),
                (None, Some((variable, value))) if variable.starts_with("ETCD_") => {
                    environment.insert(variable.to_owned(), value.to_owned());
                }
                _ => flags.push(line),
            }
        }
        let sources = Sources {
            environment: &environment,
            ..Sources::NONE
        };
        match cli::parse(&flags, &sources) {
            Ok(Invocation::Run { options, warnings }) => {
                let config =
                    Config::new(*options).unwrap_or_else(|error| panic!("{name}: {error}"));
                let warnings = [warnings, config.warnings].concat();
                assert_eq!(warnings, expected, "{name}");
            }
            Ok(other) => panic!("{name}: {other:?}"),
            Err(error) => panic!("{name}: {error}"),
        }
    }
}
