//! Tests generation and shrinking of random scripts without servers. Meanwhile, the core is compared
//! with the reference model. `server/tests/process/differential` runs the scripts on servers.

use quorate_tests::{
    differential::{Admission, generate, shrink, text},
    scenario::{Block, CoreExecutor, Request, Step, parse, replay},
};
use quorate_text::{
    parse::{self as read, Line, Words},
    write,
};

const SEEDS: std::ops::Range<u64> = 1..21;
const STEPS: usize = 600;

#[test]
fn generation_is_deterministic() {
    assert_eq!(generate(7, STEPS), generate(7, STEPS));
    assert_ne!(generate(7, STEPS), generate(8, STEPS));
}

#[test]
fn requests_survive_writing_and_reading() {
    let scripts = SEEDS.flat_map(|seed| generate(seed, STEPS));
    for step in scripts.flat_map(|command| command.steps) {
        match step {
            Step::Call(Request::Txn(request)) => {
                let text = write::txn(&request);
                let lines = text.lines().skip(1).map(|text| Line { number: 1, text });
                let lines: Vec<_> = lines.collect();
                assert_eq!(read::txn(&lines), Ok(request), "{text}");
            }
            Step::Call(Request::Auth(request)) => {
                let text = write::auth_request(&request).text();
                let mut words = Words::split(&text);
                let parsed = read::auth_request(words.next_word(), &mut words);
                assert_eq!(parsed, Ok(request), "{text}");
            }
            _ => {}
        }
    }
}

#[test]
fn scripts_cover_all_calls_and_errors() {
    let mut all = String::new();
    for seed in SEEDS {
        let script = text(&generate(seed, STEPS));
        all += &replay(&script, CoreExecutor::start).expect("a valid scenario");
    }
    let has = |part: &str| assert!(all.contains(part), "no script contains {part:?}");
    for (subject, commands) in [
        ("watch", "create cancel progress receive"),
        ("lease", "grant revoke keep-alive timetolive list"),
        ("auth", "enable disable status"),
        ("user", "add delete passwd grant-role revoke-role get list"),
        (
            "role",
            "add delete grant-permission revoke-permission get list",
        ),
        ("as", "root nobody"),
    ] {
        let commands = commands.split(' ');
        commands.for_each(|command| has(&format!("{subject} {command}")));
    }
    let words = "put get del compact hashkv login sort= limit= min_create_revision= keys_only \
        count_only serializable prev_kv ignore_value ignore_lease DELETE canceled";
    words.split_whitespace().for_each(has);
    for text in [
        "txn\n",
        "  then txn\n",
        "progress\n",
        "key is not provided",
        "duplicate key given",
        "too many operations",
        "has been compacted",
        "is a future revision",
        "requested lease not found",
        "lease already exists",
        "too large lease TTL",
        "permission denied",
        "user name is empty",
        "key not found",
        "duplicate watch ID",
        "watcher range is empty",
    ] {
        has(text);
    }
}

#[test]
fn rejects_steps_where_quorate_and_etcd_differ() {
    let before = "put a 1\n\nput b 2\n\ntxn\n  then del \\0..\n  then put b 3\n\n";
    for (text, is_admitted) in [
        ("hashkv", true),
        ("compact 3\n\nhashkv", false),
        ("compact 3\n\nhashkv revision=3", false),
        ("compact 0\n\nhashkv", false),
        ("compact 3", true),
        ("compact 4", false),
        ("watch create a\n\nwatch progress", true),
        (
            "compact 3\n\nwatch create a start_revision=2\n\nwatch progress",
            false,
        ),
        ("role get root", false),
        ("txn\n  then put a \"\" ignore_value", true),
        (
            "txn\n  then del a\n  else txn\n    then put b \"\" ignore_value",
            false,
        ),
    ] {
        let scenario = parse(&format!("{before}{text}")).expect("a valid scenario");
        let mut steps = scenario.blocks.iter().flat_map(|block| &block.steps);
        let mut admission = Admission::default();
        assert_eq!(
            steps.all(|step| admission.admit(step)),
            is_admitted,
            "{text}"
        );
    }
}

#[test]
fn shrinks_to_the_steps_that_show_the_difference() {
    let put_before_nested_txn = |script: &[Block]| {
        let put = script
            .iter()
            .position(|command| command.text.starts_with("put "))?;
        let has_nested_txn = |command: &Block| command.text.contains("then txn");
        let txn = script[put..].iter().position(has_nested_txn)?;
        Some(put + txn + 1)
    };
    let script = generate(3, STEPS);
    assert!(put_before_nested_txn(&script).is_some());
    let shrunk = text(&shrink(script, put_before_nested_txn));
    assert!(shrunk.starts_with("put "), "{shrunk}");
    assert_eq!(shrunk.lines().count(), 4, "{shrunk}");
    assert!(shrunk.ends_with("\n\ntxn\n  then txn\n"), "{shrunk}");
}
