//! Checks conventions of the source tree that the compiler cannot check. The test fails with one
//! line for each violation.
//!
//! The rules work on text and tokens, not on types. They catch oversights, not deliberate evasion.

mod cases;
mod exceptions;
mod rules;
mod source;
mod tree;

use std::{fmt, path::Path};

use exceptions::{EXCEPTIONS, Exception};
use tree::Tree;

/// Called for each violation of a rule, with the path of the file, the line number (0 for the whole
/// file), and what is wrong and how to fix it.
type Report<'r> = &'r mut dyn FnMut(&str, usize, String);

/// A violation of a rule.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Finding {
    path: String,
    line: usize,
    message: String,
    rule: &'static str,
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{}:{}: {} [{}]",
            self.path, self.line, self.message, self.rule
        )
    }
}

#[test]
fn source_tree_follows_the_rules() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"))
        .parent()
        .expect("the package has a parent directory");
    let tree = Tree::read(root).expect("cannot read the source tree");
    rules::size::long_files(&tree, &mut |path, line, message| {
        println!("long: {path}:{line}: {message}");
    });
    let findings = check(&tree, EXCEPTIONS);
    let lines: Vec<String> = findings.iter().map(Finding::to_string).collect();
    assert!(lines.is_empty(), "\n{}", lines.join("\n"));
}

/// Returns all violations except the accepted ones. An exception that matches no violation or has no
/// reason is a violation, too.
fn check(tree: &Tree, exceptions: &[Exception]) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (rule, check) in rules::RULES {
        check(tree, &mut |path, line, message| {
            findings.push(Finding {
                path: path.to_owned(),
                line,
                message,
                rule,
            });
        });
    }
    let is_wrong = |exception: &&Exception| {
        exception.reason.is_empty() || !findings.iter().any(|finding| exception.accepts(finding))
    };
    let wrong: Vec<&Exception> = exceptions.iter().filter(is_wrong).collect();
    findings.retain(|finding| {
        !exceptions
            .iter()
            .any(|exception| exception.accepts(finding))
    });
    findings.extend(wrong.into_iter().map(Exception::objection));
    findings.sort();
    findings
}
