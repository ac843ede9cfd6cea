//! Scheduled backups, in a directory and, if there is a server for it, in an S3 bucket.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

use quorate_proto::etcdserverpb::DeleteRangeRequest;

use super::{contents::Contents, create, fill, text};
use crate::harness::{
    Cluster, FAST_ALONE, Member, Observed as _, Port, Process, QUORATE, Seen, creating, eventually,
    execute, peers, provide, run,
};

const LIMIT: Duration = Duration::from_secs(60);

/// User and password of the S3 server.
const SECRET: &str = "only-for-tests";

/// Where the backups are.
struct Place {
    location: String,
    environment: Vec<(&'static str, String)>,
}

impl Place {
    async fn execute(&self, mut command: Command) -> Result<String, String> {
        command
            .arg(&self.location)
            .env_clear()
            .envs(self.environment.clone());
        execute(command).await
    }

    async fn ask(&self, subcommand: &str) -> Result<String, String> {
        let mut command = Command::new(QUORATE);
        command.args(["backup", subcommand]);
        self.execute(command).await
    }

    async fn wait_for(&self, revision: i64) {
        let listed = async || {
            self.ask("list")
                .await?
                .containing(&format!(" {revision}  "))
        };
        eventually("the revision is in a backup", LIMIT, listed).await;
    }

    async fn restore(&self, directory: &Path, flags: &[&str]) -> Cluster {
        let mut cluster = Cluster::stopped(directory, 1, FAST_ALONE);
        let member = &mut cluster.members[0];
        let command = creating(&[&[QUORATE, "backup", "restore"], flags].concat(), member);
        self.execute(command).await.expect("restored");
        member.start();
        member.serves().await;
        cluster
    }

    /// Starts a member that writes backups here.
    async fn start(&self, member: &Member) -> Process {
        let process = self.spawn(member);
        member.serves().await;
        process
    }

    fn spawn(&self, member: &Member) -> Process {
        let mut command = member.command();
        command.args(["--backup-to", &self.location, "--backup-interval=200ms"]);
        command.envs(self.environment.clone());
        Process::spawn(&mut command, &member.data_dir().with_extension("log"))
    }

    /// Somebody deletes all keys by mistake, and then the member is lost.
    async fn recover(&self, directory: &Path) {
        let mut source = Cluster::start(directory, 1, FAST_ALONE).await;
        let member = &mut source.members[0];
        let client = member.client().clone();
        fill(&client).await;
        // More than one part of an upload.
        for _ in 0..8 {
            client.put("large", vec![7; 1 << 20]).await.expect("put");
        }
        member.stop().await;
        let process = self.start(member).await;
        member.wait_for_log("full backup written").await;
        let before = client.put("k0", "the last good value").await.expect("put");
        let keys = client.local("").await.expect("keys");
        let mistake = DeleteRangeRequest {
            key: "a".into(),
            range_end: "z".into(),
            prev_kv: false,
        };
        client.call(mistake).await.expect("deleted");
        self.wait_for(before + 1).await;
        let expected = Contents::of(&client).await;
        process.kill();

        let said = self.ask("verify").await.expect("valid");
        assert!(
            said.contains(&format!("ok, revision {}, 0 keys", before + 1)),
            "{said}"
        );
        let newest = self
            .restore(&create(directory, "newest"), &["--bump-revision=0"])
            .await;
        Contents::of(newest.members[0].client())
            .await
            .assert_same(&expected, "restored");
        let earlier = self
            .restore(
                &create(directory, "earlier"),
                &[&format!("--revision={before}")],
            )
            .await;
        assert!(earlier.members[0].client().local("").await.expect("keys") == keys);
        self.restores_once(earlier, before, member).await;
        self.restores_as_generation(&create(directory, "generation"), before)
            .await;
    }

    /// An empty member founds no cluster over the backups, and follows its own advice.
    async fn restores_as_generation(&self, directory: &Path, revision: i64) {
        let mut cluster = Cluster::stopped(directory, 1, FAST_ALONE);
        let member = &mut cluster.members[0];
        member.add_flags(&["--auto-join", "--generation=1"]);
        let process = self.spawn(member);
        member.wait_for_log("has backups").await;
        process.kill();
        member.add_flags(&[&format!("--generation=2 backup revision={revision}")]);
        let process = self.start(member).await;
        assert!(!member.client().local("k0").await.expect("keys").is_empty());
        member.wait_for_log("full backup written").await;
        process.kill();
        fs::remove_dir_all(format!("{}-2", text(&member.data_dir()))).expect("removed");
        let _process = self.spawn(member);
        member.wait_for_log("generation-2 has backups").await;
    }

    /// With `--once`, only the directory of the same restore is accepted, and stays as it is.
    async fn restores_once(&self, mut restored: Cluster, revision: i64, other: &Member) {
        let again = async |member: &Member, flag, revision| {
            let revision = format!("--revision={revision}");
            self.execute(creating(
                &[QUORATE, "backup", "restore", flag, &revision],
                member,
            ))
            .await
        };
        let member = &mut restored.members[0];
        member.client().put("later", "1").await.expect("put");
        member.kill();
        for (member, flag, revision) in [
            (&*member, "--bump-revision=0", revision),
            (other, "--once", revision),
            (member, "--once", revision + 1),
        ] {
            let refused = again(member, flag, revision)
                .await
                .expect_err("it has data");
            assert!(refused.contains("not empty"), "{refused}");
        }
        again(member, "--once", revision)
            .await
            .expect("it is restored");
        member.start();
        member.serves().await;
        let kept = async || {
            member
                .client()
                .local("later")
                .await?
                .pop()
                .ok_or(Seen::from("no such key"))
        };
        eventually("the later key is kept", LIMIT, kept).await;
    }
}

#[test]
fn backups_in_a_directory_are_restored_and_verified() {
    run(async |directory| {
        let backups = directory.join("backups");
        let place = Place {
            location: text(&backups).to_owned(),
            environment: Vec::new(),
        };
        place.recover(&directory).await;

        let list = |directory: &Path| -> BTreeSet<PathBuf> {
            let entries = fs::read_dir(directory).expect("readable").flatten();
            entries.map(|entry| entry.path()).collect()
        };
        let mut files = list(list(&backups).first().expect("a series"));
        let full = files.pop_first().expect("a full backup");
        let incremental = files.pop_first().expect("an incremental one");
        if let Some(peers) = peers() {
            for (file, is_snapshot) in [(&full, true), (&incremental, false)] {
                let mut restore = Command::new(peers.etcd.with_file_name("etcdutl"));
                restore.args(["snapshot", "restore", text(file), "--data-dir"]);
                restore.arg(directory.join(is_snapshot.to_string()));
                assert_eq!(execute(restore).await.is_ok(), is_snapshot);
            }
        }
        let mut content = fs::read(&full).expect("readable");
        content[100_000] ^= 1;
        fs::write(&full, content).expect("writable");
        let said = place.ask("verify").await.expect_err("damaged");
        assert!(said.contains(".db: expected sha256"), "{said}");
    });
}

/// Starts MinIO, with the bucket `bucket`.
fn start_s3(program: &Path, directory: &Path, port: &Port) -> (Process, Place) {
    let buckets = create(directory, "buckets");
    create(&buckets, "bucket");
    let mut command = Command::new(program);
    let address = format!("127.0.0.1:{}", port.number());
    command.args(["server", text(&buckets), "--address", &address]);
    command.env_clear().envs([
        ("HOME", text(directory)),
        ("MINIO_ROOT_USER", SECRET),
        ("MINIO_ROOT_PASSWORD", SECRET),
        ("MINIO_BROWSER", "off"),
        ("MINIO_UPDATE", "off"),
    ]);
    let place = Place {
        location: "s3://bucket/some/prefix".to_owned(),
        environment: vec![
            ("AWS_ENDPOINT_URL", port.url()),
            ("AWS_ACCESS_KEY_ID", SECRET.to_owned()),
            ("AWS_SECRET_ACCESS_KEY", SECRET.to_owned()),
        ],
    };
    (
        Process::spawn(&mut command, &directory.join("s3.log")),
        place,
    )
}

#[test]
fn backups_in_a_bucket_are_restored() {
    let Some(program) = provide("s3-server", &[]) else {
        return;
    };
    run(async |directory| {
        let port = Port::free();
        let (_server, place) = start_s3(program.as_ref(), &directory, &port);
        place.recover(&directory).await;
    });
}

#[test]
fn a_bucket_with_object_lock_takes_backups_with_checksums() {
    let Some(program) = provide("s3-server", &[]) else {
        return;
    };
    let help = Command::new("curl").args(["--help", "all"]).output();
    if !help.is_ok_and(|it| String::from_utf8_lossy(&it.stdout).contains("--aws-sigv4")) {
        return println!("skipped: Object Lock: needs a curl that signs requests");
    }
    run(async |directory| {
        let port = Port::free();
        let (_server, mut place) = start_s3(program.as_ref(), &directory, &port);
        let put = async |path: &str, arguments: &[&str]| {
            let mut command = Command::new("curl");
            command.args([
                "--noproxy",
                "*",
                "--fail-with-body",
                "--silent",
                "--request",
                "PUT",
            ]);
            command.args([
                "--aws-sigv4",
                "aws:amz:us-east-1:s3",
                "--user",
                &format!("{SECRET}:{SECRET}"),
            ]);
            command.args(["--header", "x-amz-content-sha256: UNSIGNED-PAYLOAD"]);
            command
                .args(arguments)
                .arg(format!("{}/{path}", port.url()));
            execute(command).await.map_err(Seen::from)
        };
        let create = async || {
            put(
                "locked",
                &["--header", "x-amz-bucket-object-lock-enabled: true"],
            )
            .await
        };
        eventually("the bucket is created", LIMIT, create).await;
        let rule = "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule><DefaultRetention>\
                    <Mode>COMPLIANCE</Mode><Days>1</Days></DefaultRetention></Rule></ObjectLockConfiguration>";
        put("locked?object-lock=", &["--data", rule])
            .await
            .expect("a retention");
        "s3://locked/main".clone_into(&mut place.location);
        place
            .environment
            .push(("AWS_CHECKSUM_ALGORITHM", "sha256".to_owned()));
        place.recover(&directory).await;
    });
}
