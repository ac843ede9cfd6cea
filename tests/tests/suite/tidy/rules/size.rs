//! Limits on the length of files and functions. Tests are exempt.

use super::{Report, Tree};
use crate::tidy::source::Function;

/// Longer files are reported.
const FILE_LINES_SOFT: usize = 400;
/// Longer files are rejected.
const FILE_LINES_MAX: usize = 600;
const FUNCTION_LINES_MAX: usize = 70;

pub(super) fn too_long_files(tree: &Tree, report: Report<'_>) {
    files_over(FILE_LINES_MAX, tree, report);
}

/// Reports files that exceed the soft limit.
pub(crate) fn long_files(tree: &Tree, report: Report<'_>) {
    files_over(FILE_LINES_SOFT, tree, report);
}

fn files_over(lines_max: usize, tree: &Tree, report: Report<'_>) {
    for (path, source) in &tree.sources {
        let lines = source.lines;
        if lines > lines_max {
            let message = format!("{lines} lines without tests, over {lines_max}: split it");
            report(path, 0, message);
        }
    }
}

pub(super) fn too_long_functions(tree: &Tree, report: Report<'_>) {
    for (path, source) in &tree.sources {
        for function in &source.functions {
            let Function { name, line, lines } = function;
            if *lines > FUNCTION_LINES_MAX {
                let message =
                    format!("fn {name}: {lines} lines, over {FUNCTION_LINES_MAX}: split it");
                report(path, *line, message);
            }
        }
    }
}
