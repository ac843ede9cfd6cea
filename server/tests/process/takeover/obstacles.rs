//! The obstacles of a takeover, as a table. For each one, the doctor has a finding while etcd runs. A member that is
//! switched nevertheless names the cause, advises no force, and leaves a directory with which etcd starts again.
//!
//! These obstacles need a cluster or a machine of their own:
//!
//! | obstacle | doctor | test |
//! |---|---|---|
//! | an HTTP proxy in front of the peer ports | `peer-proxy` | `proxies.rs` |
//! | a peer URL at which nothing listens | `unreachable-member` | `networks.rs` |
//! | too little disk space; a missing `--wal-dir` | `free-space`, `data` | `refusals.rs` |
//! | too little memory; keys of the v2 API | `memory`, `v2-keys` | `doctor.rs` |
//! | older copies of directories; a member from an earlier takeover | none; the member waits | `mistakes.rs` |

use std::{
    fs,
    os::unix::fs::{FileExt as _, symlink},
    path::Path,
    process::Command,
};

use quorate_proto::etcdserverpb::{AlarmRequest, AlarmType, alarm_request::AlarmAction};

use super::{Etcd, LIMIT, assert_all_kept, assert_untouched, start_with, switch};
use crate::{
    harness::{
        Cluster, Member, Observed as _, Port, Process, QUORATE, Writers, copy_directory,
        eventually, execute, run,
    },
    tls::certs::Certs,
};

/// What is wrong with the first member.
#[derive(Clone, Copy)]
enum Cause {
    /// It has these further flags. `FREE` stands for the address of a free port, and `TAKEN` for that of another member.
    Flags(&'static str),
    /// A shell runs this before Quorate.
    Shell(&'static str),
    OthersAreStopped,
    CorruptAlarm,
}

use Cause::{CorruptAlarm, Flags, OthersAreStopped, Shell};

/// Each row has the cause, the check of the doctor's finding, and a part of the member's log.
#[rustfmt::skip]
const OBSTACLES: &[(Cause, &str, &str)] = &[
    (Flags("--no-such-flag"), "flags", "unknown flag --no-such-flag"),
    (Flags("--log-outputs=missing/etcd.log"), "flags", "cannot write to the log file"),
    (Shell("ulimit -n 100"), "limits", "the limit of open files is too low"),
    (Flags("--backup-to=ca.pem/backups"), "backups", "--backup-to ca.pem/backups"),

    (Flags("--listen-peer-urls=https://192.0.2.1:2380"), "ports", "give an address of this machine"),
    (Flags("--listen-consul=TAKEN"), "ports", "stop the process that uses it"),
    (Flags("--listen-peer-urls=https://FREE"), "ports", "this member cannot call itself"),

    (Flags("--peer-key-file=missing.key"), "certificates", "missing.key"),
    (Flags("--auth-token=jwt,sign-method=RS256,priv-key=missing.key"), "certificates", "missing.key"),
    (Flags("--root-password-file=missing.txt"), "certificates", "missing.txt"),
    (Flags("--peer-client-cert-file=stranger.pem --peer-client-key-file=stranger.key"), "certificates", "tls: "),
    (Flags("--peer-client-cert-file=expired.pem --peer-client-key-file=expired.key"), "certificates", "has expired"),
    (Flags("--peer-client-cert-file=elsewhere.pem --peer-client-key-file=elsewhere.key"), "certificate-address", "valid for 10.9.9.9, not 127.0.0.1"),
    (Flags("--peer-cert-allowed-cn=other"), "certificates", "client certificate authentication failed"),
    (Flags("--peer-trusted-ca-file=stranger.pem"), "unreachable-member", "signed by unknown authority"),

    (Flags("--data-dir=empty"), "data-directory", "has already been bootstrapped"),
    (Flags("--data-dir=."), "data-directory", "has no data, but"),
    (Flags("--data-dir=etcd/data/new.etcd"), "launcher", "Gardener"),
    (Flags("--data-dir=damaged"), "data", "if etcd cannot read it either"),
    (Flags("--take-over-etcd=false"), "data", "--take-over-etcd is false"),

    (Shell("export HTTPS_PROXY=http://proxy.invalid:3128"), "proxy-variable", "still missing"),
    (OthersAreStopped, "unreachable-member", "Connection refused"),
    (CorruptAlarm, "data", "it has the alarm CORRUPT"),
];

/// Starts etcd with TLS between its members, and creates the files that the rows name.
async fn start(etcd: &Etcd, directory: &Path) -> Cluster {
    Certs::new(directory).create_all_kinds();
    let mut cluster = etcd.stopped(directory, 3);
    let secure = |it: &Member| it.peer_url().replace("http:", "https:");
    for member in &mut cluster.members {
        member.run_in(directory);
        member.add_flags(&[
            &format!("--listen-peer-urls={}", secure(member)),
            "--peer-cert-file=server.pem",
            "--peer-key-file=server.key",
            "--peer-trusted-ca-file=ca.pem",
            "--peer-client-cert-auth",
        ]);
    }
    let urls: Vec<_> = cluster.members.iter().map(|it| vec![secure(it)]).collect();
    start_with(&mut cluster, &urls).await;
    let member = &cluster.members[0];
    member.serves().await;
    fs::create_dir_all(directory.join("etcd/data")).expect("writable");
    symlink(member.data_dir(), directory.join("etcd/data/new.etcd")).expect("a link");
    copy_directory(&member.data_dir(), &directory.join("damaged"));
    let log = directory.join("damaged/member/wal/0000000000000000-0000000000000000.wal");
    let log = fs::File::options().write(true).open(log).expect("writable");
    log.write_all_at(b"xxx", 40).expect("writable");
    cluster
}

async fn set_alarm(member: &Member, action: AlarmAction) {
    let request = AlarmRequest {
        action: action.into(),
        member_id: member.id().await,
        alarm: AlarmType::Corrupt.into(),
    };
    eventually("the alarm is set", LIMIT, async || {
        member.client().call(request).await
    })
    .await;
}

/// Returns a command that runs Quorate with these `arguments`, the flags of the first member, and the `cause`.
fn quorate(
    cluster: &Cluster,
    directory: &Path,
    arguments: &[&str],
    cause: Cause,
    free: &Port,
) -> Command {
    let (shell, flags) = match cause {
        Flags(flags) => ("true", flags),
        Shell(shell) => (shell, ""),
        OthersAreStopped | CorruptAlarm => ("true", ""),
    };
    let taken = format!("127.0.0.1:{}", cluster.members[1].client_port());
    let flags = flags
        .replace("FREE", &free.addr().to_string())
        .replace("TAKEN", &taken);
    let mut command = Command::new("/bin/sh");
    command.env_clear().current_dir(directory);
    command.args(["-c", &format!(r#"{shell} && exec "$@""#), "sh", QUORATE]);
    command
        .args(arguments)
        .args(cluster.members[0].command().get_args());
    command.args(flags.split_whitespace());
    command
}

#[test]
fn each_obstacle_is_found_beforehand_and_leaves_the_directory_to_etcd() {
    let Some(etcd) = Etcd::find() else { return };
    run(async |directory| {
        let (mut cluster, free) = (start(&etcd, &directory).await, Port::free());
        let writers = Writers::start(&cluster.clients(), 1, "w/");
        writers.write(20).await;
        let acknowledged = writers.stop().await;
        for (row, &(cause, check, message)) in OBSTACLES.iter().enumerate() {
            match cause {
                OthersAreStopped => cluster.members[1..].iter_mut().for_each(Member::kill),
                CorruptAlarm => set_alarm(&cluster.members[0], AlarmAction::Activate).await,
                Flags(_) | Shell(_) => {}
            }
            let arguments = ["doctor", "--strict", "--before-takeover"];
            eventually(
                &format!("row {row} has the finding {check}"),
                LIMIT,
                async || {
                    let said =
                        execute(quorate(&cluster, &directory, &arguments, cause, &free)).await;
                    said.err()
                        .ok_or("no warning")?
                        .containing(&format!("[{check}]"))
                },
            )
            .await;

            cluster.members[0].kill();
            let log = directory.join(format!("row{row}.txt"));
            let process =
                Process::spawn(&mut quorate(&cluster, &directory, &[], cause, &free), &log);
            let said = eventually(&format!("row {row} logs {message:?}"), LIMIT, async || {
                fs::read_to_string(&log)?.containing(message)
            })
            .await;
            assert!(!said.contains("--force-new-cluster"), "row {row}: {said}");
            process.kill();
            assert_untouched(&cluster.members[0]);

            cluster.members[0].start();
            match cause {
                OthersAreStopped => cluster.members[1..].iter_mut().for_each(Member::start),
                CorruptAlarm => set_alarm(&cluster.members[0], AlarmAction::Deactivate).await,
                Flags(_) | Shell(_) => {}
            }
            cluster.members[0].serves().await;
        }
        for member in &cluster.members {
            eventually("no alarm is left", LIMIT, async || {
                member.client().put("a", "b").await
            })
            .await;
            member
                .client()
                .get("a")
                .await
                .expect("the member has applied the put");
        }
        cluster.members.iter_mut().for_each(switch);
        assert_all_kept(&acknowledged, &cluster).await;
    });
}
