use std::{collections::BTreeMap, io, process::ExitCode, time::Duration};

use super::*;

fn environment(variables: &[(&str, &str)]) -> BTreeMap<String, String> {
    variables
        .iter()
        .map(|(name, value)| (name.to_string(), value.to_string()))
        .collect()
}

fn parse_flags(flags: &[&str], variables: &[(&str, &str)]) -> Result<Invocation, UsageError> {
    let sources = Sources {
        environment: &environment(variables),
        read_file: &|path| match path {
            "file" => Ok(FILE.into()),
            _ => Err(io::ErrorKind::NotFound.into()),
        },
        has_data: &|path| path.ends_with("f.etcd") || path.ends_with("c.etcd"),
        ..Sources::NONE
    };
    parse(["quorate"].iter().chain(flags), &sources)
}

fn options(flags: &[&str], variables: &[(&str, &str)]) -> Options {
    match parse_flags(flags, variables) {
        Ok(Invocation::Run { options, .. }) => *options,
        other => panic!("{flags:?} gave {other:?}"),
    }
}

fn refusal_of(flags: &[&str]) -> String {
    let error = parse_flags(flags, &[]).unwrap_err();
    let code = if error.exit_code() == ExitCode::from(2) {
        2
    } else {
        1
    };
    format!("{code}: {error}")
}

fn printed(flag: &str) -> String {
    match parse_flags(&[flag], &[]) {
        Ok(Invocation::Print(text)) => text,
        other => panic!("{flag} gave {other:?}"),
    }
}

#[test]
fn defaults_are_those_of_etcd() {
    let options = options(&[], &[]);
    assert_eq!(options.name, "default");
    assert_eq!(
        (options.heartbeat_interval, options.election_timeout),
        (100, 1000)
    );
    assert_eq!(
        (options.quota_backend_bytes, options.max_request_bytes),
        (0, 1_572_864)
    );
    assert_eq!(options.max_txn_ops, 128);
    assert_eq!(options.max_concurrent_streams, u32::MAX);
    assert_eq!(options.initial_cluster_token, "etcd-cluster");
    assert_eq!(options.initial_cluster_state, ClusterState::New);
    assert_eq!(
        (options.log_level, options.log_format),
        (LogLevel::Info, None)
    );
    assert!(options.data_dir.is_none() && options.initial_cluster.is_none());
}

#[test]
fn accepts_one_or_two_dashes_and_equals_signs() {
    for flags in [
        ["-name", "x"].as_slice(),
        &["--name", "x"],
        &["-name=x"],
        &["--name=x"],
    ] {
        assert_eq!(options(flags, &[]).name, "x");
    }
    assert_eq!(
        options(&["-quota-backend-bytes", "-1"], &[]).quota_backend_bytes,
        -1
    );
}

#[test]
fn last_value_of_a_repeated_flag_wins() {
    assert_eq!(options(&["--name", "a", "--name", "b"], &[]).name, "b");
}

#[test]
fn urls_are_sorted_and_deduplicated() {
    let flags = ["--listen-peer-urls", "http://b:1, http://a:1,http://b:1"];
    let urls = options(&flags, &[])
        .listen_peer_urls
        .unwrap()
        .into_given()
        .unwrap();
    assert_eq!(format!("{urls:?}"), "[http://a:1, http://b:1]");
    let empty = options(&["--listen-peer-urls", ""], &[])
        .listen_peer_urls
        .unwrap();
    assert_eq!(empty.into_given(), None);
}

#[test]
fn environment_variables_set_missing_flags() {
    let variables = [
        ("ETCD_NAME", "e"),
        ("ETCD_MAX_TXN_OPS", "7"),
        ("ETCD_DATA_DIR", ""),
    ];
    let options = options(&["--log-level", "warn"], &variables);
    assert_eq!((options.name.as_str(), options.max_txn_ops), ("e", 7));
    assert_eq!(
        (options.log_level, options.data_dir),
        (LogLevel::Warn, None)
    );
}

#[test]
fn rejects_a_flag_together_with_its_variable() {
    let error = parse_flags(&["-name", "y"], &[("ETCD_NAME", "x")]).unwrap_err();
    assert_eq!(
        error.to_string(),
        "conflicting environment variable is shadowed by corresponding command-line flag (either \
         unset environment variable or disable flag)): ETCD_NAME"
    );
    assert_eq!(error.exit_code(), ExitCode::from(1));
}

#[test]
fn error_contains_the_name_of_an_invalid_variable() {
    let refused = |name, value| parse_flags(&[], &[(name, value)]).unwrap_err().to_string();
    assert_eq!(
        refused("ETCD_HEARTBEAT_INTERVAL", "abc"),
        r#"invalid value "abc" for ETCD_HEARTBEAT_INTERVAL: not an integer such as 1000, 1_000 or 0x3e8; a duration such as 5s works, too"#
    );
    assert_eq!(
        refused("ETCD_LOG_FORMAT", "xml"),
        r#"invalid value "xml" for ETCD_LOG_FORMAT: [possible values: console, json]"#
    );
}

/// Returns the warnings of valid flags.
fn warnings(flags: &[&str], variables: &[(&str, &str)]) -> Vec<String> {
    match parse_flags(flags, variables) {
        Ok(Invocation::Run { warnings, .. }) => warnings,
        other => panic!("{flags:?} gave {other:?}"),
    }
}

#[test]
fn reports_unknown_variables() {
    let variables = [
        ("ETCD_NAM", "x"),
        ("ETCDCTL_API", "3"),
        ("ETCD_VERSION", "3"),
        ("PATH", ""),
    ];
    let expected = ["ETCD_NAM", "ETCD_VERSION"];
    let expected = expected.map(|name| format!("unrecognized environment variable {name}"));
    assert_eq!(warnings(&[], &variables), expected);
}

#[test]
fn unreadable_variables_of_other_scripts_give_warnings() {
    let variables = [
        ("ETCD_MEMORY_LIMIT", "192m"),
        ("ETCD_BACKUP_INTERVAL", "daily"),
        ("ETCD_BACKUP_RETENTION", "5"),
    ];
    let (found, usual) = (options(&[], &variables), options(&[], &[]));
    assert_eq!(found.memory_limit, usual.memory_limit);
    assert_eq!(found.backup.backup_interval, usual.backup.backup_interval);
    assert_eq!(found.backup.backup_retention.0, Duration::ZERO);
    assert_eq!(warnings(&[], &variables).len(), 3);

    let with_flag = options(&["--backup-retention=2s"], &variables);
    assert_eq!(with_flag.backup.backup_retention.0, Duration::from_secs(2));
    let strict = parse_flags(&[], &[("ETCD_BACKUP_FULL_INTERVAL", "daily")]);
    assert!(matches!(strict, Err(UsageError::Variable { .. })));
    assert!(parse_flags(&["--backup-interval=daily"], &[]).is_err());
}

const FILE: &str = "
name: f
max-txn-ops: 7
grpc-keepalive-min-time: 1000000000
nam: x
";

#[test]
fn flags_override_the_configuration_file() {
    let flags = ["--config-file=file", "--name=c"];
    let variables = [("ETCD_NAME", "e"), ("ETCD_MAX_TXN_OPS", "8")];
    let options = options(&flags, &variables);
    assert_eq!((options.name.as_str(), options.max_txn_ops), ("c", 7));
    assert_eq!(options.grpc_keepalive_min_time.0, Duration::from_secs(1));
    let expected = [
        "environment variables are ignored because of --config-file: ETCD_NAME, ETCD_MAX_TXN_OPS",
        "unknown key nam in the configuration file; did you mean name?",
        "--name differs from the configuration file and takes precedence; etcd would ignore it",
    ];
    assert_eq!(warnings(&flags, &variables), expected);
    let missing = parse_flags(&[], &[("ETCD_CONFIG_FILE", "other")]).unwrap_err();
    assert_eq!(
        missing.to_string(),
        "cannot load the configuration file other: entity not found"
    );
}

#[test]
fn flags_that_agree_with_the_file_get_no_warning() {
    let same = [
        "--config-file=file",
        "--name=f",
        "--election-timeout=1000",
        "--grpc-keepalive-min-time=1s",
    ];
    assert_eq!(warnings(&same, &[]), warnings(&same[..1], &[]));
}

#[test]
fn flags_must_not_lead_away_from_the_data() {
    for flag in ["--data-dir=stale", "--name=stale"] {
        let refusal = refusal_of(&["--config-file=file", flag]);
        assert!(
            refusal.starts_with("1: the data is in \"f.etcd\""),
            "{refusal}"
        );
    }
}

#[test]
fn explains_flags_without_effect() {
    let flags = [
        "--max-wals=5",
        "--unsafe-no-fsync",
        "--memory-mlock=false",
        "--wal-dir=",
    ];
    let expected = [
        "--max-wals has no effect: files are removed as soon as they are not needed",
        "--unsafe-no-fsync has no effect: writes are always synced",
    ];
    assert_eq!(warnings(&flags, &[]), expected);
    let proxy = "--proxy is deprecated in 3.5 and will be decommissioned in 3.6. It has no effect: \
                 there is no proxy for the v2 API";
    assert_eq!(warnings(&["--proxy=off"], &[]), [proxy]);
    let pre_vote = "--pre-vote has no effect: elections always begin with a pre-vote";
    assert_eq!(warnings(&["--pre-vote=false"], &[]), [pre_vote]);
    assert_eq!(warnings(&["--pre-vote=true"], &[]), [""; 0]);
}

#[test]
fn rejects_invalid_arguments_with_a_single_line() {
    let cases = [
        (
            ["--nam", "x"].as_slice(),
            "2: unknown flag --nam; did you mean --name?",
        ),
        (
            &["-listen-client-url=x"],
            "2: unknown flag --listen-client-url; did you mean --listen-client-urls?",
        ),
        (&["--zzz"], "2: unknown flag --zzz; see quorate --help"),
        (
            &["foo"],
            "1: \"foo\" is not a valid flag; flags start with --, see quorate --help",
        ),
        (
            &["--name"],
            "2: a value is required for '--name <NAME>' but none was supplied; see quorate --help",
        ),
        (
            &["--election-timeout", "x"],
            "2: invalid value 'x' for '--election-timeout <MS>': not an integer such as 1000, 1_000 or 0x3e8; a duration such as 5s works, too; \
             see quorate --help",
        ),
        (
            &["--listen-client-urls", "foo"],
            "2: invalid value 'foo' for '--listen-client-urls <URLS>': URL scheme must be http, \
             https, unix, or unixs: foo; see quorate --help",
        ),
        (
            &["--log-level", "loud"],
            "2: invalid value 'loud' for '--log-level <LEVEL>' [possible values: debug, info, \
             warn, error]; see quorate --help",
        ),
    ];
    for (flags, expected) in cases {
        assert_eq!(refusal_of(flags), expected);
    }
}

#[test]
fn help_flag_has_three_spellings() {
    for flag in ["-h", "--help", "-help"] {
        assert!(matches!(parse_flags(&[flag], &[]), Ok(Invocation::Help)));
    }
}

#[test]
fn accepts_older_names_but_not_both() {
    let (older, newer) = ("--experimental-memory-mlock", "--memory-mlock=false");
    let variable = ("ETCD_EXPERIMENTAL_MEMORY_MLOCK", "true");
    assert!(options(&[older], &[]).memory_mlock);
    assert!(options(&[], &[variable]).memory_mlock);
    assert_eq!(warnings(&[], &[variable]), [""; 0]);
    let expected = "1: both --experimental-memory-mlock and --memory-mlock flags are set. Use only \
                    --memory-mlock";
    assert_eq!(refusal_of(&[newer, older]), expected);
}

#[test]
fn version_flag_accepts_one_or_two_dashes() {
    for flag in ["--version", "-version"] {
        assert!(printed(flag).starts_with("etcd Version: "));
    }
}

#[test]
fn accepts_flags_of_etcd_without_effect() {
    let refuses = |flags: &[&str]| options(flags, &[]).strict_reconfig_check;
    assert!(refuses(&[]) && refuses(&["--strict-reconfig-check"]));
    assert!(!refuses(&["--strict-reconfig-check=false"]));
    let unknown = parse_flags(&["--feature-gates=Fast=true"], &[]).unwrap_err();
    assert!(
        unknown
            .to_string()
            .contains("unrecognized feature gate: Fast"),
        "{unknown}"
    );
}

#[test]
fn gates_add_up_and_the_last_list_of_names_counts() {
    let flags = [
        "--feature-gates=InitialCorruptCheck=true,SetMemberLocalAddr=true",
        "--feature-gates=SetMemberLocalAddr=false",
        "--peer-cert-allowed-cn=old",
        "--peer-cert-allowed-cn=a,b",
    ];
    let options = options(&flags, &[]);
    assert!(options.feature_gates().is_enabled(INITIAL_CORRUPT_CHECK));
    assert!(!options.feature_gates().is_enabled(SET_MEMBER_LOCAL_ADDR));
    assert_eq!(options.tls.peer_cert_allowed_cn, ["a", "b"]);
}

#[test]
fn the_printed_version_follows_the_flag_from_any_source() {
    let printed = |flags: &str, variables: &[(&str, &str)]| {
        let variables = variables
            .iter()
            .map(|(name, value)| (name.to_string(), value.to_string()));
        let sources = Sources {
            environment: &variables.collect(),
            read_file: &|path| Ok(path.replace('=', ": ").into()),
            ..Sources::NONE
        };
        match parse(
            format!("etcd --version {flags}").split_whitespace(),
            &sources,
        ) {
            Ok(Invocation::Print(text)) => {
                text.lines().next().unwrap().replace("etcd Version: ", "")
            }
            other => other.unwrap_err().to_string(),
        }
    };
    let (old, wrong) = (
        ("ETCD_REPORT_VERSION", "3.5.30"),
        ("ETCD_MAX_TXN_OPS", "many"),
    );
    assert_eq!(printed("", &[wrong]), "3.7.4");
    assert_eq!(printed("", &[wrong, old]), "3.5.30");
    assert_eq!(printed("--report-version=3.5.30", &[]), "3.5.30");
    assert_eq!(
        printed("--config-file=report-version=3.5.30", &[]),
        "3.5.30"
    );
    assert_eq!(printed("--config-file=[", &[]), "3.7.4");
    assert!(printed("", &[("ETCD_REPORT_VERSION", "3.6.0")]).contains("3.7.4, 3.5.30"));
}
