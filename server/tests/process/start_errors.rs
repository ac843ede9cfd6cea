//! Errors that prevent a start: the exit code is not 0, and one line says how to fix the problem.

use std::{
    fs,
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

use crate::harness::{Cluster, Member, MemberSpec, Port, Process, QUORATE, run, skip};

/// Time limit for a failed start.
const REFUSAL_LIMIT: Duration = Duration::from_secs(20);

/// A single member that could start.
fn member(directory: &Path, client_port: Port, peer_port: Port) -> Member {
    let spec = MemberSpec {
        program: PathBuf::from(QUORATE),
        name: "other".to_owned(),
        directory: directory.to_owned(),
        initial_cluster: format!("other={}", peer_port.url()),
        flags: vec![
            "--log-level=error".to_owned(),
            "--log-format=console".to_owned(),
        ],
    };
    Member::new(spec, client_port, peer_port)
}

/// Starts `member` with additional flags. It must exit with 1 and print one line, which is
/// returned without its code.
async fn refusal_of(member: &Member, flags: &[String], directory: &Path) -> String {
    refusal_by(member.command().args(flags), directory).await
}

/// Returns the same command without the capability by which root can write everywhere.
fn without_overriding_permissions(command: &Command) -> Option<Command> {
    let setpriv = || {
        let mut setpriv = Command::new("setpriv");
        setpriv.args(["--bounding-set=-dac_override", "--inh-caps=-dac_override"]);
        setpriv
    };
    let works = setpriv().arg("true").status().ok()?.success();
    let mut restricted = setpriv();
    restricted.args(["env", "-i"]).arg(command.get_program());
    restricted.args(command.get_args());
    works.then_some(restricted)
}

async fn refusal_by(command: &mut Command, directory: &Path) -> String {
    let log = directory.join("refusal.log");
    let _ = fs::remove_file(&log);
    let process = Process::spawn(command, &log);
    let status = process.end(REFUSAL_LIMIT).await;
    let text = fs::read_to_string(&log).expect("a log");
    assert_eq!(status.code(), Some(1), "{command:?}: {text}");
    assert_eq!(text.lines().count(), 1, "{command:?}: {text}");
    let line = text.trim_end();
    line.trim_end_matches(r#" code="fatal""#).to_owned()
}

async fn refusal(directory: &Path, flags: &[String]) -> String {
    refusal_of(
        &member(directory, Port::free(), Port::free()),
        flags,
        directory,
    )
    .await
}

#[track_caller]
fn assert_ends(line: &str, end: &str) {
    assert!(
        line.ends_with(end),
        "\n  printed:  {line}\n  expected: …{end}"
    );
}

#[test]
fn addresses_in_use_are_refused() {
    run(async |directory| {
        let cluster = Cluster::start(&directory, 1, &[]).await;
        let running = &cluster.members[0];
        let taken = running.client_url();
        let address = taken.trim_start_matches("http://");

        for flag in ["--listen-client-urls", "--listen-peer-urls"] {
            let line = refusal(&directory, &[format!("{flag}={taken}")]).await;
            let end = format!(
                "{flag}: cannot listen on {address}: Address already in use (os error 98); stop \
                 the process that uses it, or give another URL"
            );
            assert_ends(&line, &end);
        }
    });
}

#[test]
fn log_of_etcd_without_its_database_is_refused() {
    run(async |directory| {
        let etcd = directory.join("of-etcd");
        fs::create_dir_all(etcd.join("member/wal")).expect("writable");
        let log = etcd.join("member/wal/0000000000000000-0000000000000000.wal");
        fs::write(log, b"x").expect("writable");
        let line = refusal(&directory, &[format!("--data-dir={}", etcd.display())]).await;
        let expected = format!(
            "cannot take over the data of etcd: {}/member/snap/db: ",
            etcd.display()
        );
        assert!(line.contains(&expected), "{line}");
    });
}

#[test]
fn unwritable_data_directory_is_refused() {
    run(async |directory| {
        let file = directory.join("file");
        fs::write(&file, b"").expect("writable");
        let below = file.join("data");
        let line = refusal(&directory, &[format!("--data-dir={}", below.display())]).await;
        let end = format!(
            "data directory {}: not a directory; give another --data-dir",
            below.display()
        );
        assert_ends(&line, &end);

        let sealed = directory.join("sealed");
        fs::create_dir(&sealed).expect("writable");
        fs::set_permissions(&sealed, fs::Permissions::from_mode(0o500)).expect("set permissions");
        let mut command = member(&directory, Port::free(), Port::free()).command();
        command.arg(format!("--data-dir={}", sealed.display()));
        if fs::write(sealed.join("probe"), b"").is_ok() {
            let Some(restricted) = without_overriding_permissions(&command) else {
                return skip("test with a read-only directory", "root needs setpriv");
            };
            command = restricted;
        }
        let line = refusal_by(&mut command, &directory).await;
        let end = "not writable: Permission denied (os error 13); give this user write permission, \
                   or give another --data-dir";
        assert_ends(&line, end);
    });
}

#[test]
fn invalid_flags_are_refused() {
    run(async |directory| {
        let line = refusal(&directory, &["--name=stranger".to_owned()]).await;
        assert!(
            line.contains("couldn't find local name \"stranger\""),
            "{line}"
        );
        assert!(line.contains("--initial-cluster"), "{line}");

        let url = "--listen-client-urls=127.0.0.1:2379".to_owned();
        let log = directory.join("refusal.log");
        let _ = fs::remove_file(&log);
        let member = member(&directory, Port::free(), Port::free());
        let process = Process::spawn(member.command().arg(url), &log);
        assert_eq!(process.end(REFUSAL_LIMIT).await.code(), Some(2));
        let text = fs::read_to_string(&log).expect("a log");
        assert_eq!(text.lines().count(), 1, "{text}");
        assert!(
            text.contains("--listen-client-urls") && text.contains("127.0.0.1:2379"),
            "{text}"
        );
    });
}
