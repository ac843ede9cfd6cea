//! Checks each rule with trees that violate it and with trees that do not: see `cases.txt`.

use std::{
    collections::{BTreeMap, BTreeSet},
    iter::{RepeatN, repeat_n},
};

use super::{Exception, Tree, check, rules};

#[test]
fn rules_report_exactly_the_marked_violations() {
    let mut violated = BTreeSet::new();
    for case in include_str!("cases.txt").split("\n=== ").skip(1) {
        let (rule, files) = case.split_once('\n').expect("a tree has files");
        let (tree, expected) = parse(files);
        let mut found = Vec::new();
        for finding in check(&tree, &[]) {
            assert_eq!(finding.rule, rule, "{finding}");
            violated.insert(finding.rule);
            found.push(finding.to_string());
        }
        found.sort();
        let mut pairs = found.iter().zip(&expected);
        let agrees = found.len() == expected.len()
            && pairs.all(|(found, expected)| found.starts_with(expected));
        assert!(agrees, "{rule}\nexpected {expected:#?}\nfound {found:#?}");
    }
    for (rule, _) in rules::RULES {
        assert!(violated.contains(rule), "{rule:?} has no violation");
    }
}

/// Returns a tree and the start of each expected finding.
fn parse(files: &str) -> (Tree, Vec<String>) {
    let mut texts = BTreeMap::new();
    let mut expected = Vec::new();
    for file in files.trim_end().split("--- ").skip(1) {
        let mut path = "";
        let mut text = String::new();
        // Line 0 is the path.
        for (number, line) in file.lines().flat_map(repeated).enumerate() {
            let mut parts = line.split(" <- ");
            let content = parts.next().unwrap_or_default().trim_end();
            if number == 0 {
                path = content;
            } else {
                text.push_str(&format!("{content}\n"));
            }
            expected.extend(parts.map(|message| format!("{path}:{number}: {message}")));
        }
        texts.insert(path.to_owned(), text);
    }
    expected.sort();
    (Tree::new(texts), expected)
}

fn repeated(line: &str) -> RepeatN<&str> {
    let (line, count) = line.split_once(" ×").unwrap_or((line, "1"));
    repeat_n(line, count.parse().expect("a number follows ×"))
}

#[test]
fn rejects_exceptions_without_a_match_or_a_reason() {
    let (tree, _) = parse("--- core/src/lib.rs\nuse tokio::sync;");
    let findings = |what, reason| {
        let exception = Exception {
            rule: "core is pure",
            path: "core/src/lib.rs",
            what,
            reason,
        };
        check(&tree, &[exception]).len()
    };
    assert_eq!(findings("tokio", "for the test"), 0);
    assert_eq!(findings("tokio", ""), 1);
    assert_eq!(findings("std::fs", "for the test"), 2);
}

#[test]
fn reports_files_over_the_soft_limit_without_rejecting_them() {
    let (tree, _) = parse("--- core/src/lib.rs\nfn a() {} ×401");
    let mut long_files = 0;
    rules::size::long_files(&tree, &mut |_, _, _| long_files += 1);
    assert_eq!(long_files, 1);
    assert_eq!(check(&tree, &[]), []);
}
