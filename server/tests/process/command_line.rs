//! Exit codes and output of the binary for `--help`, `--version` and invalid flags.

use std::process::{Command, Output};

fn quorate(arguments: &[&str], variables: &[(&str, &str)]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_quorate"))
        .args(arguments)
        .env_clear()
        .envs(variables.iter().copied())
        .output()
        .expect("run the binary")
}

#[track_caller]
fn assert_refused(output: &Output, code: i32, line: &str) {
    assert_eq!(
        String::from_utf8_lossy(&output.stderr),
        format!("quorate: {line}\n")
    );
    assert_eq!(output.status.code(), Some(code));
    assert!(output.stdout.is_empty());
}

#[test]
fn version_and_help_are_written_to_stdout() {
    for (flag, first_words) in [("--version", "etcd Version: "), ("--help", "A replicated")] {
        let output = quorate(&[flag], &[]);
        assert_eq!(output.status.code(), Some(0));
        assert!(String::from_utf8_lossy(&output.stdout).starts_with(first_words));
        assert!(output.stderr.is_empty());
    }
}

#[test]
fn prints_completions_and_the_manual_page() {
    for (arguments, flag) in [
        (["completions", "bash"].as_slice(), " --data-dir "),
        (&["completions", "fish"], " -l data-dir "),
        (&["completions", "zsh"], "'--data-dir="),
        (&["man"], r"\-\-data\-dir"),
    ] {
        let output = quorate(arguments, &[]);
        assert_eq!(output.status.code(), Some(0));
        let text = String::from_utf8_lossy(&output.stdout);
        assert!(text.contains(flag), "{arguments:?} printed\n{text}");
        // Flags without effect are accepted, but not recommended.
        assert!(!text.contains("unsafe"), "{arguments:?} printed\n{text}");
    }
    let output = quorate(&["completions", "cobol"], &[]);
    assert_eq!(output.status.code(), Some(2));
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(error.contains("possible values: bash"), "{error}");
}

#[test]
fn help_completions_and_manual_list_the_subcommands() {
    let names = "backup cert completions config gateway man member migrate restore";
    for (arguments, before) in [
        (["--help"].as_slice(), "\n  "),
        (&["help"], "\n  "),
        (&["completions", "bash"], "quorate,"),
        (&["man"], ".SS \"quorate "),
    ] {
        let output = quorate(arguments, &[]);
        assert!(output.status.success(), "{arguments:?}");
        let text = String::from_utf8_lossy(&output.stdout);
        for name in names.split(' ') {
            assert!(
                text.contains(&format!("{before}{name}")),
                "{arguments:?}: {name}"
            );
        }
    }
}

#[test]
fn comparing_a_missing_directory_does_not_create_it() {
    let missing = format!(
        "{}/missing-{}",
        env!("CARGO_TARGET_TMPDIR"),
        std::process::id()
    );
    let output = quorate(&["member", "compare", &missing], &[]);
    assert_eq!(output.status.code(), Some(1));
    assert!(!std::path::Path::new(&missing).exists());
}

#[test]
fn subcommands_accept_the_flags_of_a_member_in_all_spellings() {
    let output = quorate(&["config", "show", "-name", "a", "--data-dir=b"], &[]);
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(
        text.starts_with("name: a  # command line\ndata-dir: b "),
        "{text}"
    );
    for arguments in [
        ["config", "check", "--name=a", "-h"].as_slice(),
        &["man", "quorate"],
    ] {
        assert!(quorate(arguments, &[]).status.success(), "{arguments:?}");
    }
}

#[test]
fn the_short_help_fits_on_one_screen_and_leads_to_the_long_one() {
    let [short, long] =
        ["-h", "--help"].map(|flag| String::from_utf8(quorate(&[flag], &[]).stdout).unwrap());
    assert!(
        short.lines().count() < 24 && short.contains("--help") && short.contains("doctor"),
        "{short}"
    );
    assert!(long.contains("--election-timeout"), "{long}");
}

#[test]
fn proxies_that_cannot_start_explain_why() {
    for (arguments, line) in [
        (
            ["grpc-proxy", "start"].as_slice(),
            "there is no grpc-proxy; etcd's works with Quorate, too: etcd grpc-proxy start \
             --endpoints=ADDRESSES",
        ),
        (
            &["gateway", "start", "--endpoints=localhost"],
            "error parsing endpoint \"localhost\": invalid socket address; write it as HOST:PORT",
        ),
        (
            &["gateway", "start", "--endpoints=http://127.0.0.1:23790"],
            "endpoint 127.0.0.1:23790 should not resolve to the gateway listen addr \
             (127.0.0.1:23790)",
        ),
    ] {
        assert_refused(&quorate(arguments, &[]), 1, line);
    }
}

#[test]
fn unknown_flag_exits_with_2() {
    let output = quorate(&["--data-dri", "x"], &[]);
    assert_refused(
        &output,
        2,
        "unknown flag --data-dri; did you mean --data-dir?",
    );
}

#[test]
fn invalid_configuration_exits_with_1() {
    let output = quorate(&["--heartbeat-interval=500"], &[]);
    let line = "--election-timeout[1000ms] should be at least as 5 times as \
                --heartbeat-interval[500ms]; increase the first or decrease the second";
    assert_refused(&output, 1, line);
    let output = quorate(&["serve"], &[]);
    assert_refused(
        &output,
        1,
        r#""serve" is not a valid flag; flags start with --, see quorate --help"#,
    );
}

#[test]
fn flag_and_its_environment_variable_exit_with_1() {
    let output = quorate(&["--name", "a"], &[("ETCD_NAME", "b")]);
    let line = "conflicting environment variable is shadowed by corresponding command-line flag \
                (either unset environment variable or disable flag)): ETCD_NAME";
    assert_refused(&output, 1, line);
}

#[test]
fn flags_are_read_from_the_environment() {
    let output = quorate(&[], &[("ETCD_ELECTION_TIMEOUT", "60000")]);
    let line = "--election-timeout[60000ms] is too long, and should be set less than 50000ms; \
                lower it";
    assert_refused(&output, 1, line);
}
