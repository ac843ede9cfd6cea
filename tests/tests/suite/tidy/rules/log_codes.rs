//! Each warning and error of the server has a field `code`, and the manual has a next step for each code.

use std::collections::BTreeSet;

use super::{Report, Tree};

const MANUAL: &str = "docs/recover/troubleshooting.md";
const SECTION: &str = "## Messages of a running member";

const MACROS: [&str; 2] = ["warn!(", "error!("];

pub(super) fn unexplained(tree: &Tree, report: Report<'_>) {
    let (explained, mut used) = (explained(tree.text(MANUAL)), BTreeSet::new());
    for (path, source) in tree.sources.iter().filter(|it| it.0.starts_with("server/")) {
        let text = tree.text(path);
        // Tests have no names.
        let is_product = |(line, _): &(usize, &str)| source.names.iter().any(|it| it.line == *line);
        let calls: Vec<_> = after(text, MACROS).filter(is_product).collect();
        if calls.is_empty() {
            continue;
        }
        for (line, arguments) in calls {
            if !arguments.trim_start().starts_with("code") {
                report(path, line, "no code: begin with `code = \"…\"`".into());
            }
        }
        for (line, rest) in after(text, ["code = \"", "code: \""]).filter(is_product) {
            let code = rest.split('"').next().unwrap_or_default();
            if !explained.contains(code) {
                report(
                    path,
                    line,
                    format!("{code} has no next step: add it to {MANUAL}"),
                );
            }
            used.insert(code);
        }
    }
    for code in explained.difference(&used) {
        report(
            MANUAL,
            0,
            format!("{code} is never logged: alerts may use it, so do not rename it"),
        );
    }
}

/// Returns the line number and the following text for each place where one of these words occurs.
fn after<'a>(text: &'a str, words: [&'static str; 2]) -> impl Iterator<Item = (usize, &'a str)> {
    let places = words.into_iter().flat_map(|word| text.match_indices(word));
    let whole = places.filter(|(at, _)| !text[..*at].ends_with('_'));
    whole.map(|(at, word)| (text[..at].split('\n').count(), &text[at + word.len()..]))
}

/// Returns the codes in the first cell of each row whose last cell is not empty.
fn explained(manual: &str) -> BTreeSet<&str> {
    let lines = manual.lines().skip_while(|line| *line != SECTION);
    let rows = lines.filter(|line| !line.ends_with("| |"));
    let cells = rows.filter_map(|row| row.split('|').nth(1));
    cells
        .flat_map(|cell| cell.split('`').skip(1).step_by(2))
        .collect()
}
