//! Quotas for prefixes, fair turns, priorities of leaders, and learners that serve clients.

use std::{path::Path, process::Command, time::Duration};

use quorate_proto::etcdserverpb::{CompactionRequest, DeleteRangeRequest, PutRequest};
use tonic::{Code, Status};

use crate::{
    doctor,
    harness::{
        Client, Cluster, FAST_ALONE, InProcess, Member, Observed as _, PATIENT, QUORATE, Seen,
        Writers, assert_kept, eventually, execute, peers, refusal, run, save,
    },
    membership::machines::with_spare,
    snapshots::{create, round_trip::restore, text},
};

const LIMIT: Duration = Duration::from_secs(60);

/// Runs `quorate quota`.
pub(crate) async fn quota(member: &Member, arguments: &str) -> Result<String, String> {
    let mut command = Command::new(QUORATE);
    command
        .env_clear()
        .env("ETCDCTL_ENDPOINTS", member.client_url());
    command.arg("quota").args(arguments.split(' '));
    execute(command).await
}

/// Sets a quota, as soon as the member serves.
pub(crate) async fn set_quota(member: &Member, arguments: &str) -> String {
    let set = async || quota(member, &format!("set {arguments}")).await;
    eventually("the quota is set", LIMIT, set).await
}

/// Overwrites one key until that is refused.
pub(crate) async fn fill(client: &Client, key: &str) -> Status {
    let refused = async || refusal(client.put(key, vec![7; 20_000]).await);
    let refused = eventually("a put is refused", LIMIT, refused).await;
    assert_eq!(refused.code(), Code::ResourceExhausted, "{refused}");
    refused
}

async fn doctor_shows(member: &Member, expected: &str) {
    let shows = async || {
        let (Ok(text) | Err(text)) = execute(doctor::doctor(&member.client_url(), &[])).await;
        text.containing(expected)
    };
    eventually(expected, LIMIT, shows).await;
}

async fn assert_full(member: &Member) {
    let refused = member.client().put("events/new", "").await;
    assert_eq!(refused.expect_err("full").code(), Code::ResourceExhausted);
    member.client().put("pods/a", "").await.expect("written");
    let listed = quota(member, "list").await.expect("listed");
    assert!(listed.trim_end().ends_with(" full"), "{listed}");
}

#[test]
fn a_full_prefix_refuses_only_its_own_puts_until_it_is_compacted() {
    run(async |directory| {
        let mut cluster = Cluster::start(&directory, 3, PATIENT).await;
        let said = set_quota(&cluster.members[0], "events/ 100TiB").await;
        assert!(said.contains("This protects nothing"), "{said}");
        let said = set_quota(&cluster.members[0], "/registry/pods/ 1GiB").await;
        assert!(said.contains("deletions hang"), "{said}");
        quota(&cluster.members[0], "del /registry/pods/")
            .await
            .expect("deleted");
        let said = set_quota(&cluster.members[0], "events/ 100KiB").await;
        assert!(
            said.trim_end().ends_with("No key begins with it yet."),
            "{said}"
        );
        let client = cluster.members[1].client().clone();
        let refused = fill(&client, "events/a").await;
        let text = "quorate: a prefix has reached its quota: events/; raise it with";
        assert!(refused.message().starts_with(text), "{refused}");
        doctor::finds(&cluster.members[2], "failure prefix-quota").await;
        for member in &mut cluster.members {
            member.crash().await;
        }
        cluster.leader().await;
        for member in &cluster.members {
            assert_full(member).await;
            assert_eq!(member.client().metric("quorate_prefix_is_full").await, 1.0);
            assert_eq!(member.client().alarms().await.expect("listed"), []);
            assert!(member.client().http_get("/readyz").await.0.contains("200"));
        }

        let delete = DeleteRangeRequest {
            key: "events/a".into(),
            ..Default::default()
        };
        client.call(delete).await.expect("deletes go on");
        assert_full(&cluster.members[1]).await;
        let compaction = CompactionRequest {
            revision: client.put("pods/a", "").await.expect("written"),
            physical: false,
        };
        client.call(compaction).await.expect("compacted");
        let has_room = async || client.put("events/a", "").await;
        eventually("the prefix has room", LIMIT, has_room).await;
        doctor::loses(&cluster.members[2], "prefix-quota").await;

        fill(&client, "events/a").await;
        let member = &cluster.members[0];
        quota(member, "del events/").await.expect("deleted");
        client.put("events/a", "").await.expect("written");
        let said = quota(member, "del events/").await.expect_err("no quota");
        assert!(said.contains("this prefix has no quota"), "{said}");
    });
}

#[test]
fn quotas_are_in_snapshots_and_backups_and_etcd_ignores_them() {
    run(async |directory| {
        let (file, backups) = (directory.join("snapshot.db"), directory.join("backups"));
        let backup_to = format!("--backup-to={}", text(&backups));
        let flags = [FAST_ALONE, &[&backup_to, "--backup-interval=200ms"]].concat();
        let source = Cluster::start(&create(&directory, "source"), 1, &flags).await;
        let (member, client) = (&source.members[0], source.members[0].client());
        member.wait_for_log("full backup written").await;
        set_quota(member, "events/ 100KiB").await;
        fill(client, "events/a").await;
        let revision = client.put("pods/a", "").await.expect("written");
        save(client, &file).await;
        eventually("the revision is in a backup", LIMIT, async || {
            let mut list = Command::new(QUORATE);
            list.args(["backup", "list", text(&backups)]);
            let listed = execute(list).await?;
            listed.containing(&format!(" {revision}  "))
        })
        .await;

        let from_file = [QUORATE, "restore", "--bump-revision=0", text(&file)];
        let from_backup = [QUORATE, "backup", "restore", "--bump-revision=0"];
        let from_backup = [&from_backup[..], &[text(&backups)]].concat();
        for (name, command) in [("file", &from_file[..]), ("backup", &from_backup)] {
            let restored = restore(Path::new(QUORATE), command, &create(&directory, name)).await;
            let member = &restored.members[0];
            let is_full = async || member.client().metric("quorate_prefix_is_full").await == 1.0;
            let marked = async || is_full().await.equal_to(true);
            eventually("the new leader marks the prefix", LIMIT, marked).await;
            assert_full(member).await;
        }
        let Some(peers) = peers() else { return };
        let etcdutl = peers.etcd.with_file_name("etcdutl");
        let command = [text(&etcdutl), "snapshot", "restore", text(&file)];
        let etcd = restore(&peers.etcd, &command, &create(&directory, "etcd")).await;
        let etcd = &etcd.members[0];
        let keys = etcd.client().local("").await.expect("keys");
        assert_eq!(keys, client.local("").await.expect("keys"));
        let said = quota(etcd, "list").await.expect_err("etcd has none");
        assert!(said.contains("this is etcd"), "{said}");
    });
}

#[test]
fn a_client_whose_writes_wait_is_named_and_loses_none() {
    run(async |directory| {
        let cluster = Cluster::stopped(&directory, 1, PATIENT);
        let member = &cluster.members[0];
        let running = InProcess::start(member, |_| {});
        member.serves().await;
        let writers = Writers::start(&cluster.clients(), 900, "w/");
        doctor::finds(member, "note busy-clients").await;
        assert!(member.client().metric("quorate_flow_waiting_writes").await > 0.0);
        assert_eq!(writers.failures(), [""; 0]);
        assert_kept(&writers.stop().await, member).await;
        running.stop().await;
    });
}

#[test]
fn the_running_member_with_the_highest_priority_leads() {
    run(async |directory| {
        let mut cluster = Cluster::stopped(&directory, 3, PATIENT);
        for (member, priority) in cluster.members.iter_mut().zip([0, 1, 2]) {
            member.add_flags(&[&format!("--leader-priority={priority}")]);
        }
        let leads = async |cluster: &Cluster, member| {
            let is_it = async || cluster.leader().await.equal_to(member);
            eventually("the preferred member leads", LIMIT, is_it).await;
        };
        cluster.members.iter_mut().for_each(Member::start);
        leads(&cluster, 2).await;
        cluster.members[2].stop().await;
        leads(&cluster, 1).await;
        let writers = Writers::start(&cluster.clients()[..2], 1, "w/");
        cluster.members[2].start();
        leads(&cluster, 2).await;
        doctor_shows(&cluster.members[0], "leader, priority 2").await;
        assert_eq!(writers.failures(), [""; 0]);
        cluster.members[2].kill();
        leads(&cluster, 1).await;
        assert_kept(&writers.stop().await, &cluster.members[1]).await;
    });
}

#[test]
fn a_learner_serves_clients_only_with_its_flag() {
    run(async |directory| {
        let mut cluster = with_spare(&directory, 1).await;
        let (url, voter) = (cluster.members[0].peer_url(), cluster.clients().remove(0));
        let member = &mut cluster.members[1];
        member.add_flags(&["--serve-as-learner"]);
        member.join(&url).await;
        let learner = member.client().clone();
        assert!(member.serves().await.is_learner);
        let is_ready = async || learner.http_get("/readyz").await.0.contains("200");
        let ready = async || is_ready().await.equal_to(true);
        eventually("it is ready", LIMIT, ready).await;

        let revision = learner.put("k", "1").await.expect("forwarded");
        let mut watch = learner.watch("k", revision).await.expect("a stream");
        voter.put("k", "2").await.expect("written");
        let found = learner.get("k").await.expect("read");
        assert_eq!(found.expect("a key").value, "2");
        assert_eq!(watch.events(2).await.expect("events").len(), 2);
        learner.grant(7, 600).await.expect("granted");
        assert_eq!(learner.keep_alive_once(7).await.expect("renewed"), 600);

        member.kill();
        voter.put("k", "3").await.expect("it is in no majority");
        member.add_flags(&["--serve-as-learner=false"]);
        member.start();
        member.serves().await;
        let refused = learner.put("k", "4").await.expect_err("a plain learner");
        assert_eq!(
            refused.message(),
            "etcdserver: rpc not supported for learner"
        );
        assert!(!is_ready().await);
        doctor_shows(member, "Give the URL of a running voter").await;

        // Go's client moves on to the voter only at the code of its own release.
        if let Some(peers) = peers() {
            let endpoints: Vec<_> = cluster.members.iter().map(|it| it.client_url()).collect();
            let mut etcdctl =
                crate::harness::Etcdctl::new(&peers.etcdctl, endpoints.join(","), &directory);
            for _ in 0..10 {
                assert_eq!(etcdctl.run("put k 5").await.trim(), "OK");
            }
        }
    });
}

#[test]
fn a_learner_replaces_a_learner_but_no_voter() {
    run(async |directory| {
        let mut cluster = with_spare(&directory, 3).await;
        let (url, voter) = (cluster.members[0].peer_url(), cluster.clients().remove(0));
        let [first, _, failed, member] = &mut cluster.members[..] else {
            unreachable!("four members");
        };
        member.add_flags(&["--serve-as-learner"]);
        member.join(&url).await;
        doctor_shows(first, "learner, serving").await;
        let old_id = member.id().await;
        voter.put("k", "1").await.expect("written");

        member.kill();
        failed.kill();
        std::fs::remove_dir_all(member.data_dir()).expect("removed");
        member.add_flags(&[&format!("--replace={}", failed.name())]);
        let refused = member.fails_to_start().await;
        assert!(refused.contains("a learner cannot replace it"), "{refused}");

        member.add_flags(&[&format!("--replace={}", member.name())]);
        member.join(&url).await;
        assert!(member.serves().await.is_learner);
        assert_ne!(member.id().await, old_id);
        let read = async || {
            member
                .client()
                .get("k")
                .await?
                .ok_or(Seen::from("no such key"))
        };
        assert_eq!(eventually("it serves", LIMIT, read).await.value, "1");
    });
}

#[test]
fn kept_values_overshoot_a_quota_by_one_value_and_metrics_omit_its_name() {
    run(async |directory| {
        let cluster = Cluster::start(&directory, 1, FAST_ALONE).await;
        let client = cluster.members[0].client();
        set_quota(&cluster.members[0], "secret/ 1MB").await;
        client
            .put("secret/a", vec![0; 300_000])
            .await
            .expect("it fits");
        let size = async || {
            client
                .metric(r##"quorate_prefix_size_bytes{prefix="#1"}"##)
                .await
        };
        eventually("it is counted", LIMIT, async || {
            size().await.such_that(|it| *it > 0.0)
        })
        .await;
        let keep = PutRequest {
            key: "secret/a".into(),
            ignore_value: true,
            ..PutRequest::default()
        };
        let results =
            futures_util::future::join_all((0..50).map(|_| client.call(keep.clone()))).await;
        let refusals = results.into_iter().filter_map(|it| Some(it.err()?.code()));
        assert_eq!(Vec::from_iter(refusals), [Code::ResourceExhausted; 47]);
        assert_eq!(size().await, 4.0 * 300_136.0);
        assert!(!client.http_get("/metrics").await.1.contains("secret/"));
    });
}
