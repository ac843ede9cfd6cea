//! Causes each finding of `quorate doctor`, follows its advice, and sees it go. Further ones are in `corruption`,
//! `dev`, `full_disk`, `peer_port`, `sharing`, `tls::expiry` and `upgrade`.

use std::{fs, process::Command, sync::Arc, time::Duration};

use quorate_proto::etcdserverpb::CompactionRequest;
use quorate_runtime::disk::memory::MemoryDisk;
use serde_json::Value;

use crate::{
    full_disk::Mounted,
    harness::{
        Cluster, FAST, FAST_ALONE, InProcess, Member, Observed as _, Port, QUORATE, Writers,
        eventually, execute, peers, refusal, run, skip,
    },
    inspect::value_file,
    snapshots::{create, text},
    storage_faults::flip,
    tokens,
};

const LIMIT: Duration = Duration::from_secs(60);

/// Findings that the machine of the test can cause. Waiting would not help: for example, the doctor counts the
/// elections of the last 15 minutes.
const OF_A_BUSY_MACHINE: [&str; 3] = [
    "warning slow-disk",
    "warning frequent-elections",
    "warning little-disk-space",
];

pub(crate) fn doctor(endpoints: &str, flags: &[&str]) -> Command {
    let mut command = Command::new(QUORATE);
    command
        .env_clear()
        .env("ETCDCTL_ENDPOINTS", endpoints)
        .arg("doctor")
        .args(flags);
    command
}

/// Returns each finding as its severity and its name. The exit code must agree with them.
async fn findings(mut command: Command) -> Vec<String> {
    command.arg("--output=json");
    let printed = execute(command).await;
    let (Ok(text) | Err(text)) = &printed;
    let json: Value = serde_json::from_str(text).unwrap_or_else(|_| panic!("not JSON: {text}"));
    let finding = |it: &Value| {
        let field = |name: &str| {
            it[name]
                .as_str()
                .filter(|text| !text.is_empty())
                .expect(name)
        };
        for name in ["summary", "cause", "evidence", "next_step"] {
            field(name);
        }
        format!("{} {}", field("severity"), field("check"))
    };
    let found: Vec<String> = json["findings"]
        .as_array()
        .expect("a list")
        .iter()
        .map(finding)
        .collect();
    let is_ok = !found.iter().any(|it| it.starts_with("failure"));
    assert_eq!(
        (printed.is_ok(), &json["ok"]),
        (is_ok, &is_ok.into()),
        "{text}"
    );
    found
}

pub(crate) async fn finds_with(command: impl Fn() -> Command, expected: &str) {
    let look = async || {
        findings(command())
            .await
            .such_that(|found| found.iter().any(|it| it == expected))
    };
    eventually(expected, LIMIT, look).await;
}

pub(crate) async fn finds(member: &Member, expected: &str) {
    finds_with(|| doctor(&member.client_url(), &[]), expected).await;
}

/// Waits until the cluster can be examined, and has no finding of this check.
pub(crate) async fn loses_with(command: impl Fn() -> Command, check: &str) {
    let is_gone = async || {
        let found = findings(command()).await;
        let is_there =
            |it: &String| it.ends_with(&format!(" {check}")) || it.ends_with("no-access");
        found.such_that(|found| !found.iter().any(is_there))
    };
    eventually(&format!("no {check}"), LIMIT, is_gone).await;
}

pub(crate) async fn loses(member: &Member, check: &str) {
    loses_with(|| doctor(&member.client_url(), &[]), check).await;
}

/// Waits until the doctor reports only findings that are in `allowed` or in [`OF_A_BUSY_MACHINE`].
pub(crate) async fn has_only(command: impl Fn() -> Command, allowed: &[&str]) {
    let is_allowed =
        |it: &String| allowed.contains(&it.as_str()) || OF_A_BUSY_MACHINE.contains(&it.as_str());
    let look = async || {
        findings(command())
            .await
            .such_that(|found| found.iter().all(is_allowed))
    };
    eventually("no other finding", LIMIT, look).await;
}

async fn restart(member: &mut Member, flags: &[&str]) {
    member.stop().await;
    member.add_flags(flags);
    member.start();
    member.serves().await;
}

async fn compact(member: &Member) {
    let revision = member.serves().await.header.expect("a header").revision;
    let compaction = CompactionRequest {
        revision,
        physical: true,
    };
    let client = member.client().with_timeout(LIMIT);
    client.call(compaction).await.expect("compaction");
}

#[test]
fn a_healthy_cluster_has_no_finding_until_members_fail() {
    run(async |directory| {
        let backups = format!("--backup-to={}", directory.join("backups").display());
        let mut cluster = Cluster::start(&directory, 3, &[FAST, &[&backups]].concat()).await;
        let endpoint = cluster.members[0].client_url();
        let writers = Writers::start(&cluster.clients(), 2, "w/");
        writers.write(100).await;
        let is_healthy = || has_only(|| doctor(&endpoint, &[]), &[]);
        is_healthy().await;
        writers.stop().await;

        cluster.members[2].kill();
        finds(&cluster.members[0], "warning no-fault-tolerance").await;
        let said = execute(doctor(&endpoint, &[]))
            .await
            .expect_err("a failure");
        let name = cluster.members[2].name();
        assert!(
            said.contains(&format!(
                "FAILURE: Member {name} does not answer [unreachable-member]"
            )),
            "{said}"
        );
        cluster.members[1].kill();
        finds(&cluster.members[0], "failure no-leader").await;
        cluster.members[0].kill();
        assert_eq!(
            findings(doctor(&endpoint, &[])).await,
            ["failure no-access"]
        );
        cluster.members.iter_mut().for_each(Member::start);
        is_healthy().await;
    });
}

#[test]
fn a_member_that_is_cut_off_lags() {
    run(async |directory| {
        let mut cluster = Cluster::start(&directory, 3, FAST).await;
        let elsewhere = Port::free();
        cluster.members[2].stop().await;
        cluster.members[2].add_flags(&[&format!("--listen-peer-urls={}", elsewhere.url())]);
        cluster.members[2].start();
        let writers = Writers::start(&cluster.clients()[..2], 8, "w/");
        writers.write(1100).await;
        writers.stop().await;
        finds(&cluster.members[0], "warning lagging-member").await;
        let repaired = format!("--listen-peer-urls={}", cluster.members[2].peer_url());
        restart(&mut cluster.members[2], &[&repaired]).await;
        loses(&cluster.members[0], "lagging-member").await;
    });
}

#[test]
fn frequent_elections_are_found() {
    run(async |directory| {
        let mut cluster = Cluster::start(&directory, 3, FAST).await;
        eventually("frequent elections", LIMIT, async || {
            let leader = cluster.leader().await;
            let next = cluster.members[(leader + 1) % 3].id().await;
            cluster.members[leader].client().move_leader(next).await?;
            let found = findings(doctor(&cluster.members[0].client_url(), &[])).await;
            found.such_that(|found| found.iter().any(|it| it == "warning frequent-elections"))
        })
        .await;
        for member in &mut cluster.members {
            restart(member, &["--election-timeout=2000"]).await;
        }
        loses(&cluster.members[0], "frequent-elections").await;
    });
}

#[test]
fn a_stalled_disk_is_found() {
    run(async |directory| {
        let cluster = Cluster::stopped(&directory, 1, FAST_ALONE);
        let (member, disk) = (&cluster.members[0], Arc::new(MemoryDisk::new(|_| 0)));
        let running = InProcess::start_on(member, disk.clone(), None);
        member.serves().await;
        let resume = disk.stall();
        let found = async {
            finds(member, "failure slow-disk").await;
            resume.raise();
        };
        let _ = tokio::join!(member.client().put("a", "1"), found);
        // The usual time of a sync follows the latest ones.
        let writers = Writers::start(&cluster.clients(), 1, "w/");
        loses(member, "slow-disk").await;
        writers.stop().await;
        running.stop().await;
    });
}

#[test]
fn a_single_member_without_upkeep_has_warnings() {
    run(async |directory| {
        let mut cluster = Cluster::stopped(&directory, 3, FAST);
        let (first, others) = cluster.members.split_first_mut().expect("members");
        first.add_flags(&[&format!(
            "--initial-cluster={}={}",
            first.name(),
            first.peer_url()
        )]);
        first.start();
        let (member, endpoint) = (&*first, first.client_url());
        finds(member, "warning no-backups").await;
        finds(member, "warning no-fault-tolerance").await;
        execute(doctor(&endpoint, &[]))
            .await
            .expect("warnings are no failures");
        execute(doctor(&endpoint, &["--strict"]))
            .await
            .expect_err("now they are");
        let write = async |_| {
            for _ in 0..101 {
                member.client().put("a", "").await.expect("put");
            }
        };
        futures_util::future::join_all((0..100).map(write)).await;
        finds(member, "warning uncompacted-history").await;

        compact(member).await;
        let backups = format!("--backup-to={}", directory.join("backups").display());
        let advised = [backups.as_str()];
        restart(first, &advised).await;
        for member in others {
            member.add_flags(&advised);
            member.join(&first.peer_url()).await;
        }
        has_only(|| doctor(&endpoint, &[]), &[]).await;
    });
}

#[test]
fn a_lack_of_quota_or_memory_is_found() {
    run(async |directory| {
        for (limit, value_bytes, first_puts, finding) in [
            (
                "--quota-backend-bytes=1000000",
                50_000,
                12,
                "warning little-space",
            ),
            (
                "--memory-limit=67108864",
                1_000_000,
                46,
                "warning little-memory",
            ),
        ] {
            let mut cluster = Cluster::stopped(
                &create(&directory, &limit[2..7]),
                1,
                &[FAST_ALONE, &[limit]].concat(),
            );
            let member = &mut cluster.members[0];
            member.keep_values_in_memory();
            member.start();
            member.serves().await;
            let put = async || member.client().put("a", vec![0; value_bytes]).await;
            // Far from the warning, the doctor would only take time.
            for _ in 0..first_puts {
                put().await.expect("there is space");
            }
            eventually(finding, LIMIT, async || {
                put().await.expect("the warning comes before the limit");
                let found = findings(doctor(&member.client_url(), &[])).await;
                found.such_that(|found| found.iter().any(|it| it == finding))
            })
            .await;
            eventually("writes are refused", LIMIT, async || refusal(put().await)).await;
            finds(member, "failure alarm").await;
            member.client().delete("a").await.expect("deleted");
            compact(member).await;
            loses(member, "alarm").await;
            loses(member, finding.trim_start_matches("warning ")).await;
        }
    });
}

#[test]
fn a_small_disk_is_found() {
    run(async |directory| {
        let place = directory.join("disk");
        let Some(mounted) = Mounted::new(&place, 250) else {
            return;
        };
        let cluster = Cluster::start(&place, 1, FAST_ALONE).await;
        finds(&cluster.members[0], "warning little-disk-space").await;
        mounted.resize(1000);
        loses(&cluster.members[0], "little-disk-space").await;
    });
}

#[test]
fn failing_backups_and_damaged_values_are_found() {
    run(async |directory| {
        let backups = directory.join("backups");
        let flags = [
            &format!("--backup-to={}", backups.display()),
            "--backup-interval=1s",
        ];
        let mut cluster = Cluster::start(&directory, 1, &[FAST_ALONE, &flags].concat()).await;
        let member = &mut cluster.members[0];
        member.wait_for_log("full backup written").await;
        fs::rename(&backups, directory.join("moved")).expect("writable");
        fs::write(&backups, "no directory").expect("writable");
        member
            .client()
            .put("a", vec![0; 100_000])
            .await
            .expect("put");
        finds(member, "failure old-backup").await;

        flip(&value_file(member).await, 50_000);
        member
            .client()
            .get("a")
            .await
            .expect_err("the value is damaged");
        finds(member, "failure damaged-values").await;

        member.client().delete("a").await.expect("deleted");
        compact(member).await;
        fs::remove_file(&backups).expect("writable");
        fs::rename(directory.join("moved"), &backups).expect("writable");
        loses(member, "damaged-values").await;
        loses(member, "old-backup").await;
    });
}

#[test]
fn certificates_and_passwords_are_used_and_examined() {
    run(async |directory| {
        let mut cluster = Cluster::start(&directory, 1, FAST_ALONE).await;
        let member = &mut cluster.members[0];
        crate::grpc::send(member.client(), "user add al secret")
            .await
            .expect("a user");
        tokens::enable(member.client()).await;
        let endpoint = member.client_url();
        assert_eq!(
            findings(doctor(&endpoint, &[])).await,
            ["failure no-access"]
        );
        assert_eq!(
            findings(doctor(&endpoint, &["--user=root:wrong"])).await,
            ["failure no-access"]
        );
        finds_with(
            || doctor(&endpoint, &["--user=al:secret"]),
            "note not-examined",
        )
        .await;
        let root = format!("--user=root:{}", tokens::PASSWORD);
        loses_with(|| doctor(&endpoint, &[&root]), "not-examined").await;
        member.stop().await;

        let certificates = directory.join("certificates");
        let place = format!("--dir={}", certificates.display());
        for arguments in [&["init"][..], &["member", "m=127.0.0.1", "--days=3"]] {
            let mut command = Command::new(QUORATE);
            command.arg("cert").args(arguments).arg(&place);
            execute(command).await.expect("a certificate");
        }
        let file = |flag: &str, name: &str| format!("--{flag}={}", text(&certificates.join(name)));
        let url = endpoint.replace("http", "https");
        member.add_flags(&[
            &file("cert-file", "member-m.crt"),
            &file("key-file", "member-m.key"),
            &format!("--listen-client-urls={url}"),
        ]);
        member.start();
        let flags = [
            &file("cacert", "ca.crt"),
            "--user=root",
            &format!("--password={}", tokens::PASSWORD),
        ];
        finds_with(
            || doctor(url.trim_start_matches("https://"), &flags),
            "warning certificate-expiry",
        )
        .await;
    });
}

#[test]
fn open_ports_are_found() {
    run(async |directory| {
        let inside = |script: &str| {
            let mut command = Command::new("unshare");
            // When the shell ends, the namespace of processes takes the member with it.
            command.args([
                "--map-root-user",
                "--net",
                "--pid",
                "--kill-child",
                "sh",
                "-c",
            ]);
            command
                .arg(format!("ip link set lo up && {script}"))
                .arg(QUORATE)
                .current_dir(&directory);
            command
        };
        if !inside("true").output().is_ok_and(|it| it.status.success()) {
            return skip("test of open ports", "network namespaces cannot be created");
        }
        let examine = async |member: &str, doctor: &str| {
            let script = format!(
                r#"{{ "$0" {member} 2>member.log &
                for attempt in $(seq 300); do "$0" doctor {doctor} >found && break; sleep 0.1; done; cat found; }}"#
            );
            let said = execute(inside(&script)).await.expect("the script ends");
            assert!(said.contains("0 failures"), "{said}");
            ["[open-peer-port]", "[open-client-port]"].map(|it| said.contains(it))
        };
        let open = "--listen-peer-urls=http://0.0.0.0:2380 --listen-client-urls=http://0.0.0.0:2379 \
                    --advertise-client-urls=http://127.0.0.1:2379";
        assert_eq!(examine(open, "").await, [true, true]);

        for arguments in [&["init"][..], &["member", "m=127.0.0.1"]] {
            let mut command = Command::new(QUORATE);
            command
                .arg("cert")
                .args(arguments)
                .arg("--dir=.")
                .current_dir(&directory);
            execute(command).await.expect("a certificate");
        }
        let tls = "--cert-file=member-m.crt --key-file=member-m.key --trusted-ca-file=ca.crt --client-cert-auth";
        let closed = format!(
            "{} {tls} {} --data-dir=other --initial-advertise-peer-urls=https://127.0.0.1:2380",
            open.replace("http:", "https:"),
            tls.replace("--", "--peer-")
        );
        let user = "--cacert=ca.crt --cert=member-m.crt --key=member-m.key";
        assert_eq!(examine(&closed, user).await, [false, false]);
    });
}

#[test]
fn etcd_is_examined_as_far_as_it_tells() {
    run(async |directory| {
        let Some(peers) = peers() else {
            return;
        };
        let mut etcd =
            Cluster::start_program(&peers.etcd, &create(&directory, "etcd"), 3, FAST).await;
        let endpoint = etcd.members[0].client_url();
        let has_only_a_note = async || {
            findings(doctor(&endpoint, &[]))
                .await
                .equal_to(["note not-examined"])
        };
        eventually("only a note", LIMIT, has_only_a_note).await;
        etcd.members[1].kill();
        finds(&etcd.members[0], "failure unreachable-member").await;

        let other = Cluster::start(&create(&directory, "other"), 1, FAST_ALONE).await;
        let said = execute(doctor(
            &format!("{endpoint},{}", other.members[0].client_url()),
            &[],
        ))
        .await;
        assert!(
            said.expect_err("a failure")
                .contains("belong to different clusters")
        );
    });
}

#[test]
fn the_advice_for_etcd_works_on_etcd() {
    run(async |directory| {
        let Some(peers) = peers() else {
            return;
        };
        let flags = [FAST, &["--quota-backend-bytes=2000000"]].concat();
        let mut etcd = Cluster::new(&peers.etcd, &directory, Port::pairs(3), &flags);
        let (first, others) = etcd.members.split_first_mut().expect("members");
        first.add_flags(&[&format!(
            "--initial-cluster={}={}",
            first.name(),
            first.peer_url()
        )]);
        first.start();
        first.serves().await;
        let etcdctl = async |line: &str| {
            let mut command = Command::new(&peers.etcdctl);
            command
                .arg(format!("--endpoints={}", first.client_url()))
                .args(line.split(' '));
            execute(command).await
        };
        eventually("writes are refused", LIMIT, async || {
            refusal(first.client().put("a", vec![0; 100_000]).await)
        })
        .await;
        finds(first, "failure alarm").await;
        let said = execute(doctor(&first.client_url(), &[]))
            .await
            .expect_err("a failure");
        assert!(
            !said.contains("--join") && said.contains(" etcdctl member add`"),
            "{said}"
        );
        compact(first).await;
        for line in ["defrag --cluster", "alarm disarm"] {
            let command = format!("`ETCDCTL_ENDPOINTS={} etcdctl {line}`", first.client_url());
            assert!(said.contains(&command), "{said}");
            etcdctl(line).await.expect(line);
        }
        loses(first, "alarm").await;
        loses(first, "little-space").await;

        for member in others {
            let add = format!(
                "member add {} --peer-urls={}",
                member.name(),
                member.peer_url()
            );
            let printed = eventually("a new member", LIMIT, async || etcdctl(&add).await).await;
            let cluster = printed
                .lines()
                .find_map(|it| it.strip_prefix("ETCD_INITIAL_CLUSTER="));
            let cluster = format!(
                "--initial-cluster={}",
                cluster.expect("flags").trim_matches('"')
            );
            member.add_flags(&[&cluster, "--initial-cluster-state=existing"]);
            member.start();
            member.serves().await;
        }
        loses(first, "no-fault-tolerance").await;
    });
}

#[test]
fn a_frozen_first_endpoint_does_not_block_the_login() {
    run(async |directory| {
        let cluster = Cluster::start(&directory, 1, FAST_ALONE).await;
        let frozen = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let endpoints = format!(
            "{},{}",
            frozen.local_addr().unwrap(),
            cluster.members[0].client_url()
        );
        let flags = ["--user=root:secret", "--command-timeout=2s"];
        let is_examined = async || {
            let found = findings(doctor(&endpoints, &flags)).await;
            found.such_that(|found| found.iter().all(|it| it != "failure no-access"))
        };
        eventually("an examination", LIMIT, is_examined).await;
    });
}
