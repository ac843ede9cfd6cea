//! Rules for the text of all files: no markers of unfinished work, no path that exists on one machine
//! only, a README for each crate, and no broken links.

use super::{Report, Tree};

const UNFINISHED: &[&str] = &["TODO", "FIXME", "XXX", "HACK", "todo!", "unimplemented!"];

/// Directories of development machines.
const MACHINE_DIRS: &[&str] = &["/work", "/root"];

pub(super) fn unfinished_work(tree: &Tree, report: Report<'_>) {
    for (path, line, marker) in find(tree, UNFINISHED, "_", "_") {
        let message = format!("{marker}: finish the work or open an issue");
        report(path, line, message);
    }
}

pub(super) fn machine_paths(tree: &Tree, report: Report<'_>) {
    for (path, line, dir) in find(tree, MACHINE_DIRS, "_-.~}>)", "_-") {
        let message = format!("{dir} exists on one machine only: use a relative path");
        report(path, line, message);
    }
}

/// Finds words in all files, and returns them with path and line. A word is part of a longer one if
/// there is a letter or a digit next to it, a character of `before` before it, or one of `after`
/// after it.
fn find<'t>(
    tree: &'t Tree,
    words: &[&'t str],
    before: &str,
    after: &str,
) -> Vec<(&'t str, usize, &'t str)> {
    let mut found = Vec::new();
    for (path, text) in &tree.texts {
        for word in words {
            for (at, _) in text.match_indices(word) {
                let (start, end) = (&text[..at], &text[at + word.len()..]);
                let is_part = start.ends_with(|c: char| c.is_alphanumeric() || before.contains(c))
                    || end.starts_with(|c: char| c.is_alphanumeric() || after.contains(c));
                if !is_part {
                    found.push((path.as_str(), start.matches('\n').count() + 1, *word));
                }
            }
        }
    }
    found
}

pub(super) fn missing_readmes(tree: &Tree, report: Report<'_>) {
    for (path, text) in &tree.texts {
        if let Some(dir) = path.strip_suffix("Cargo.toml")
            && text.contains("[package]")
            && !tree.exists(&format!("{dir}README.md"))
        {
            let message = "the crate has no README.md: describe its purpose and invariants";
            report(path, 0, message.to_owned());
        }
    }
}

pub(super) fn broken_links(tree: &Tree, report: Report<'_>) {
    for (path, text) in tree.texts.iter().filter(|(path, _)| path.ends_with(".md")) {
        let mut is_fenced = false;
        for (number, line) in (1..).zip(text.lines()) {
            is_fenced ^= line.trim_start().starts_with("```");
            let targets = link_targets(line).filter(|target| !resolves(tree, path, target));
            for target in targets.filter(|_| !is_fenced) {
                report(path, number, format!("broken link: {target}"));
            }
        }
    }
}

/// Returns the targets of `[text](target)` outside inline code.
fn link_targets(line: &str) -> impl Iterator<Item = &str> {
    let prose = line.split('`').step_by(2);
    prose
        .flat_map(|prose| prose.split("](").skip(1))
        .filter_map(|after| after.split([')', ' ']).next())
}

fn resolves(tree: &Tree, from: &str, target: &str) -> bool {
    if target.contains("://") || target.starts_with("mailto:") || target.starts_with('#') {
        return true;
    }
    let file = target.split('#').next().unwrap_or_default();
    let mut parts: Vec<&str> = from.split('/').collect();
    parts.pop();
    for part in file.split('/') {
        match part {
            "" | "." => {}
            ".." if parts.pop().is_none() => return false,
            ".." => {}
            _ => parts.push(part),
        }
    }
    tree.exists(&parts.join("/"))
}
