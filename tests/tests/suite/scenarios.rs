//! Replays every scenario on the core and compares the answers with the recorded ones. Meanwhile, the
//! core is compared with the reference model.
//!
//! `UPDATE_SCENARIOS=1 cargo test -p quorate-tests --test suite scenarios::` records the answers of the
//! core. Review the diff before you commit it.

use std::{env, fs, path::Path};

use quorate_tests::scenario::{CoreExecutor, Fault, Recorded, check_corner_cases, corpus, replay};

#[test]
fn answers_match_the_recorded_ones() {
    let mut differences = Vec::new();
    for mut scenario in corpus() {
        if env::var_os("UPDATE_SCENARIOS").is_some()
            && let Ok(replayed) = replay(&scenario.text, CoreExecutor::start)
        {
            fs::write(&scenario.path, &replayed).expect("cannot write a scenario");
            scenario.text = replayed;
        }
        differences.extend(scenario.difference("core", CoreExecutor::start));
    }
    assert!(differences.is_empty(), "\n{}", differences.join("\n"));
}

#[test]
fn every_corner_case_is_covered() {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("scenarios");
    let readme = fs::read_to_string(directory.join("README.md")).expect("cannot read the README");
    let source = |path: &str| fs::read_to_string(directory.join(path)).ok();
    let wrong = check_corner_cases(&readme, &corpus(), source);
    assert!(wrong.is_empty(), "\n{}", wrong.join("\n"));
}

#[test]
fn every_scenario_has_a_title_and_an_explanation() {
    for scenario in corpus() {
        let name = scenario.name();
        let mut lines = scenario.text.lines();
        let title = lines.next().unwrap_or_default();
        assert!(title.starts_with("# "), "{name}: no title");
        let explained = lines.skip_while(|line| *line == "#");
        let explained = explained.take_while(|line| line.starts_with('#')).count();
        assert!(explained >= 2, "{name}: no explanation of why this matters");
    }
}

#[test]
fn reports_answers_that_differ_from_the_record() {
    let wrong = Recorded {
        path: "wrong.txt".into(),
        text: "put a 1\n----\nrevision=3\n".to_owned(),
    };
    let difference = wrong.difference("core", CoreExecutor::start);
    let expected = "wrong.txt:3:\n  recorded: revision=3\n  core: revision=2";
    assert_eq!(difference.as_deref(), Some(expected));
}

#[test]
fn reports_the_line_of_a_syntax_error() {
    for (text, line, message) in [
        ("# A comment.\n\nfetch a\n", 3, "unknown command \"fetch\""),
        (
            "get a limit=few\n",
            1,
            "\"few\" is not a number or out of range",
        ),
        ("get a prev_kv\n", 1, "unexpected \"prev_kv\""),
        ("put a\n", 1, "incomplete command: put KEY VALUE"),
        (
            "put a \\q\n",
            1,
            "invalid escape in \"\\\\q\": use \\xNN, \\0 or \\\\",
        ),
        ("get a\nget b\n", 2, "only a txn may have indented lines"),
        (
            "txn\n  then get a\n  when a\n",
            3,
            "a line of a txn starts with if, then or else",
        ),
        (
            "get a\n\nserver --max-txn-ops=3\n",
            3,
            "must be the first command",
        ),
        ("restart\n----\nok\n", 1, "has no answer: remove the ----"),
        ("lease grant 0 10\n", 1, "the id must not be 0"),
    ] {
        let wrong = text.lines().nth(line - 1).unwrap_or_default().trim();
        let message = format!("{wrong:?}: {message}");
        let fault = Fault { line, message };
        assert_eq!(replay(text, CoreExecutor::start), Err(fault));
    }
    let fault = replay("as alice\n", CoreExecutor::start).expect_err("alice has no token");
    let message = "alice has not logged in since the server was started";
    assert_eq!((fault.line, fault.message.as_str()), (1, message));
}
