//! Rules for modules: each file is compiled, and the modules of the server have no cycles.

use std::collections::{BTreeMap, BTreeSet};

use super::{Report, Tree};

/// The modules that each module uses, with path and line of the first use.
type Uses<'t> = BTreeMap<&'t str, BTreeMap<&'t str, (&'t str, usize)>>;

pub(super) fn undeclared_files(tree: &Tree, report: Report<'_>) {
    for path in tree.sources.keys().filter(|path| !is_declared(tree, path)) {
        let message = "no `mod` declares this file: use or remove it";
        report(path, 0, message.to_owned());
    }
}

fn is_declared(tree: &Tree, path: &str) -> bool {
    let Some((_, below)) = path.split_once("/src/") else {
        return true;
    };
    if matches!(below, "lib.rs" | "main.rs") || below.starts_with("bin/") {
        return true;
    }
    let module = path.trim_end_matches(".rs").trim_end_matches("/mod");
    let (dir, name) = module.rsplit_once('/').unwrap_or_default();
    let parents = ["", "/mod", "/lib", "/main"].map(|file| format!("{dir}{file}.rs"));
    parents
        .iter()
        .filter_map(|parent| tree.sources.get(parent))
        .any(|parent| parent.modules.iter().any(|module| module == name))
}

/// The crates whose top-level modules are independent parts. Cargo allows no cycle between crates.
const OF_PARTS: [&str; 2] = ["server/src/", "server/member/src/"];

/// These modules must not depend on each other in a cycle, so that each can be understood and tested
/// without the modules above it.
pub(super) fn server_cycles(tree: &Tree, report: Report<'_>) {
    for directory in OF_PARTS {
        cycles(&uses(tree, directory), report);
    }
}

fn cycles(uses: &Uses<'_>, report: Report<'_>) {
    for (module, used_modules) in uses {
        for (used, (path, line)) in used_modules {
            if let Some(way) = way(uses, used, module, &mut BTreeSet::new()) {
                let message =
                    format!("{module} uses {way}: move what both need into one module below them");
                report(path, *line, message);
            }
        }
    }
}

fn uses<'t>(tree: &'t Tree, directory: &str) -> Uses<'t> {
    let mut uses = Uses::new();
    for (path, source) in &tree.sources {
        let Some(below) = path.strip_prefix(directory) else {
            continue;
        };
        let module = below.split(['/', '.']).next().unwrap_or_default();
        for name in &source.names {
            let mut words = name.text.split("::");
            if words.next() == Some("crate")
                && let Some(used) = words.next().filter(|used| *used != module)
            {
                let used_modules = uses.entry(module).or_default();
                used_modules.entry(used).or_insert((path, name.line));
            }
        }
    }
    uses
}

/// Returns how `from` depends on `to`, as "a, which uses b".
fn way<'t>(
    uses: &Uses<'t>,
    from: &'t str,
    to: &str,
    seen: &mut BTreeSet<&'t str>,
) -> Option<String> {
    if from == to {
        return Some(to.to_owned());
    }
    if !seen.insert(from) {
        return None;
    }
    let mut used_modules = uses.get(from)?.keys();
    let rest = used_modules.find_map(|used| way(uses, used, to, seen))?;
    Some(format!("{from}, which uses {rest}"))
}
