//! Rules for the dependencies of crates: they point down the layers, and each is used.

use super::{Report, Tree};

/// The folders of the layers, from the lowest. `ARCHITECTURE.md` has a picture of them.
const LAYERS: &[&str] = &[
    "core/",
    "server/base/",
    "server/client/",
    "server/data/",
    "server/discovery/",
    "server/cluster/",
    "server/serve/",
    "server/offline/",
    "server/member/",
    "server/tools/",
    "server/Cargo.toml",
    "sim/",
    "tests/",
];

/// A line of a manifest.
struct Dependency<'t> {
    name: &'t str,
    line: usize,
    is_for_tests: bool,
}

/// Tests may use higher layers, for example to start a server.
pub(super) fn upward_dependencies(tree: &Tree, report: Report<'_>) {
    let layer = |manifest: &str| LAYERS.iter().position(|it| manifest.starts_with(it));
    // The fuzzers are tests.
    for (manifest, text) in manifests(tree).filter(|(path, _)| !path.starts_with("core/fuzz/")) {
        let Some(own) = layer(manifest) else {
            report(
                manifest,
                0,
                format!("no layer: move the crate into one of {LAYERS:?}"),
            );
            continue;
        };
        for Dependency { name, line, .. } in dependencies(text).filter(|it| !it.is_for_tests) {
            let declaration = format!("[package]\nname = \"{name}\"");
            let used = manifests(tree).find(|(_, text)| text.contains(&declaration));
            if used.and_then(|(manifest, _)| layer(manifest)) > Some(own) {
                let message = format!("{name} is in a higher layer: move what both need down");
                report(manifest, line, message);
            }
        }
    }
}

pub(super) fn unused_dependencies(tree: &Tree, report: Report<'_>) {
    let all: Vec<&str> = manifests(tree).map(|(path, _)| directory(path)).collect();
    // Crates are nested, and the innermost one owns a file.
    let owner = |path: &str| all.iter().copied().filter(|it| path.starts_with(it)).max();
    for (manifest, text) in manifests(tree) {
        let own = directory(manifest);
        let tests = format!("{own}tests/");
        let files: Vec<_> = tree
            .sources
            .keys()
            .filter(|path| owner(path) == Some(own))
            .collect();
        for Dependency {
            name,
            line,
            is_for_tests,
        } in dependencies(text)
        {
            let library = name.replace('-', "_");
            let mut users = files
                .iter()
                .filter(|it| is_for_tests || !it.starts_with(&tests));
            if !users.any(|file| uses(tree.text(file), &library)) {
                let message = format!("{name} is unused: remove it, or declare it only for tests");
                report(manifest, line, message);
            }
        }
    }
}

fn uses(code: &str, library: &str) -> bool {
    let continues = |c: char| c.is_alphanumeric() || "_:".contains(c);
    let begins_a_path = |(at, _): (usize, &str)| !code[..at].ends_with(continues);
    code.match_indices(&format!("{library}::"))
        .any(begins_a_path)
        || code.contains(&format!("use {library} as "))
}

/// Returns the path and the text of each crate's manifest.
fn manifests(tree: &Tree) -> impl Iterator<Item = (&str, &str)> {
    let all = tree.texts.iter().map(|(path, text)| (&**path, &**text));
    all.filter(|(path, text)| path.ends_with("Cargo.toml") && text.contains("[package]"))
}

fn directory(manifest: &str) -> &str {
    manifest.trim_end_matches("Cargo.toml")
}

fn dependencies(manifest: &str) -> impl Iterator<Item = Dependency<'_>> {
    let mut section = "";
    (1..).zip(manifest.lines()).filter_map(move |(line, text)| {
        if text.starts_with('[') {
            section = text;
        }
        let name = text.split(['.', '=', ' ']).next()?;
        let is_dependency =
            section.ends_with("dependencies]") && name.starts_with(char::is_alphabetic);
        is_dependency.then(|| Dependency {
            name,
            line,
            is_for_tests: section.ends_with("dev-dependencies]"),
        })
    })
}
