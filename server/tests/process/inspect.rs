//! `quorate inspect` shows the same data in all kinds of sources, and changes none of them.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    process::Command,
    time::{Duration, SystemTime},
};

use quorate_proto::etcdserverpb::DefragmentRequest;

use crate::{
    harness::{
        Client, Cluster, FAST_ALONE, Member, QUORATE, Seen, copy_directory, creating, eventually,
        execute, peers, run, save, skip,
    },
    snapshots::{create, text},
    storage_faults::{FIRST_SEGMENT, HEADER_BYTES, files, flip, flip_in_last},
    tokens,
};

const LIMIT: Duration = Duration::from_secs(60);

async fn inspect(path: &Path, arguments: &str) -> Result<String, String> {
    let mut command = Command::new(QUORATE);
    command
        .arg("inspect")
        .arg(path)
        .args(arguments.split_whitespace());
    execute(command).await
}

/// All files below a path, with the time of their last change.
fn survey(path: &Path) -> BTreeMap<PathBuf, (u64, SystemTime)> {
    let found = fs::metadata(path).expect("it exists");
    let mut all = BTreeMap::from([(
        path.to_owned(),
        (found.len(), found.modified().expect("a time")),
    )]);
    for entry in fs::read_dir(path).into_iter().flatten().flatten() {
        all.extend(survey(&entry.path()));
    }
    all
}

fn large() -> String {
    "large ".repeat(2000)
}

/// Writes checkpoints until there is a value file, which needs the cluster version.
pub(crate) async fn value_file(member: &Member) -> PathBuf {
    eventually("a value file", LIMIT, async || {
        member.client().call(DefragmentRequest {}).await?;
        files(&member.files(), "values-")
            .pop()
            .ok_or(Seen::from("no such file"))
    })
    .await
}

/// Writes revisions 2 to 9.
async fn fill(client: &Client) {
    for (key, value) in [
        ("/a/b/1", "one"),
        ("/a/b/2", "two"),
        ("/a/same", "x"),
        ("/c/d/large", &large()),
    ] {
        client.put(key, value).await.expect("put");
    }
    client
        .call(DefragmentRequest {})
        .await
        .expect("a checkpoint");
    client.put("/a/b/1", "new\n\x1b[2J").await.expect("put");
    client.delete("/a/b/2").await.expect("delete");
    client.put("/a/same", "x").await.expect("put");
    client.put(b"\xff\n", "").await.expect("put");
}

async fn assert_shows_the_data(path: &Path) {
    let before = survey(path);
    let shows = async |arguments| inspect(path, arguments).await.expect(arguments);
    let summary = shows("").await;
    assert!(
        summary.contains("\nrevision         9\n") && summary.contains("\nkeys             4, "),
        "{summary}"
    );
    assert_eq!(
        shows("sizes --limit 2").await,
        "KEYS  SIZE      HISTORY  PREFIX\n\
         1     11.9 KiB  0 B      /c/d/\n\
         1     142 B     408 B    /a/b/\n\
         2     266 B     136 B    (smaller folders)\n\
         4     12.3 KiB  544 B    (all)\n"
    );
    assert_eq!(shows("keys /a/ --revision 3").await, "/a/b/1\n/a/b/2\n");
    assert_eq!(
        shows("key /a/b/2 --revision 6").await,
        "REVISION  VERSION  SIZE  LEASE\n\
         7         deleted  -     -\n\
         3         1        3 B   -\n\n\
         The value at revision 6:\ntwo\n"
    );
    assert_eq!(shows("key /c/d/large --raw").await, large());
    assert_eq!(shows(r"key \xff\x0a --raw").await, "");
    assert_eq!(
        shows("diff 5 --values").await,
        "changed  /a/b/1\n  - one\n  + new\n  + \\x1b[2J\n\
         deleted  /a/b/2\n  - two\n\
         added    \\xff\\x0a\n  + \n\
         1 added, 1 changed, 1 deleted\n"
    );
    assert!(shows("verify").await.contains("ok, revision 9, 4 keys"));
    let future = inspect(path, "diff 10")
        .await
        .expect_err("a future revision");
    assert!(future.contains("choose one from 1 to 9"), "{future}");
    assert_eq!(survey(path), before);
}

#[test]
fn directories_snapshots_and_backups_show_the_same_data() {
    run(async |directory| {
        let (backups, snapshot) = (directory.join("backups"), directory.join("snapshot.db"));
        let flags = [
            &format!("--backup-to={}", backups.display()),
            "--backup-interval=1s",
        ];
        let mut cluster = Cluster::start(&directory, 1, &[FAST_ALONE, &flags].concat()).await;
        let member = &mut cluster.members[0];
        fill(member.client()).await;
        tokens::enable(member.client()).await;
        let token = member
            .client()
            .log_in("root", tokens::PASSWORD)
            .await
            .expect("a token");
        save(&member.client().with_token(Some(&token)), &snapshot).await;
        let has_all = async || inspect(&backups, "keys --revision 9").await;
        eventually("a backup has all revisions", LIMIT, has_all).await;
        for path in [member.data_dir(), member.files()] {
            assert!(
                inspect(&path, "")
                    .await
                    .expect_err("it runs")
                    .contains("in use by another process; stop the member")
            );
        }
        member.kill();
        for path in [member.data_dir(), snapshot, backups] {
            assert_shows_the_data(&path).await;
        }
        let log = inspect(&member.data_dir(), "log").await.expect("the log");
        for entry in [
            "put /c/d/large (11.7 KiB)",
            "delete /a/b/2",
            r"put \xff\x0a (0 B)",
            "add user root",
            "log in root",
        ] {
            assert!(log.contains(&format!("  {entry}\n")), "{entry}: {log}");
        }
        assert!(!log.contains("$2") && !log.contains(&token[..8]), "{log}");
        let one = inspect(&member.data_dir(), "log --from 3 --limit 1")
            .await
            .expect("the log");
        assert_eq!(one.lines().nth(1), log.lines().nth(3));
        assert_eq!(one.lines().nth(2), Some(""));
    });
}

#[test]
fn a_directory_of_etcd_shows_the_same_data() {
    run(async |directory| {
        let Some(peers) = peers() else {
            return;
        };
        let mut cluster = Cluster::start_program(&peers.etcd, &directory, 1, FAST_ALONE).await;
        fill(cluster.members[0].client()).await;
        cluster.members[0].stop().await;
        let data_dir = cluster.members[0].data_dir();
        assert_shows_the_data(&data_dir).await;
        fs::write(data_dir.join("identity"), "").expect("writable");
        let said = inspect(&data_dir, "").await.expect_err("two kinds of data");
        assert!(said.contains("data of both Quorate and etcd"), "{said}");
    });
}

#[test]
fn damage_in_each_kind_of_file_is_found() {
    run(async |directory| {
        let mut cluster = Cluster::start(&directory, 1, FAST_ALONE).await;
        let member = &mut cluster.members[0];
        fill(member.client()).await;
        save(member.client(), &directory.join("snapshot.db")).await;
        value_file(member).await;
        for value in ["recent", "last"] {
            member.client().put("/a/same", value).await.expect("put");
        }
        let has_copy = async || files(&member.files(), "vote").pop().ok_or("no such file");
        eventually("the vote is stored twice", LIMIT, has_copy).await;
        member.stop().await;
        for (name, offset, expected) in [
            (FIRST_SEGMENT, HEADER_BYTES + 30, FIRST_SEGMENT),
            ("checkpoint-", 100, "checkpoint-"),
            ("values-", 5000, "the value of /c/d/large at revision 5"),
            ("vote", 20, "vote: wrong checksum"),
        ] {
            let copy = directory.join(format!("copy-{name}"));
            copy_directory(&member.data_dir(), &copy);
            flip(&files(&copy.join("member"), name)[0], offset);
            let before = survey(&copy);
            let said = inspect(&copy, "verify").await.expect_err(name);
            assert!(
                said.lines()
                    .any(|it| it.starts_with("DAMAGED") && it.contains(expected)),
                "{said}"
            );
            assert_eq!(survey(&copy), before);
        }
        // A checkpoint has the first entry, but not this one.
        let copy = directory.join(format!("copy-{FIRST_SEGMENT}"));
        flip_in_last(&copy.join("member").join(FIRST_SEGMENT), b"recent");
        let said = inspect(&copy, "keys").await;
        let said = said.expect("the checkpoint is intact");
        assert!(
            said.contains("/c/d/large\n") && said.contains("later writes are missing"),
            "{said}"
        );
        assert!(
            said.contains("repairs itself") && !said.contains("empty its"),
            "{said}"
        );
        let mut compare = Command::new(QUORATE);
        compare.args(["member", "compare"]).arg(&copy);
        let said = execute(compare).await.expect_err("it is damaged");
        assert!(said.contains("--salvage`, with all directories"), "{said}");
        flip(&directory.join("snapshot.db"), 9000);
        inspect(&directory.join("snapshot.db"), "verify")
            .await
            .expect_err("damaged");
        let said = inspect(&create(&directory, "empty"), "")
            .await
            .expect_err("no data");
        assert!(said.contains("give a data directory, a snapshot"), "{said}");
    });
}

#[test]
fn long_steps_show_progress_on_a_terminal() {
    run(async |directory| {
        if !Command::new("script")
            .args(["-qec", "true", "/dev/null"])
            .output()
            .is_ok_and(|it| it.status.success())
        {
            return skip(
                "test of progress on a terminal",
                "needs `script` of util-linux",
            );
        }
        let (cluster, snapshot) = (
            Cluster::start(&directory, 1, FAST_ALONE).await,
            directory.join("snapshot.db"),
        );
        save(cluster.members[0].client(), &snapshot).await;
        let new = Cluster::stopped(&create(&directory, "new"), 1, &[]);
        let restore = creating(&[QUORATE, "restore", text(&snapshot)], &new.members[0]);
        let words = restore.get_args().map(|it| format!("'{}'", it.display()));
        let mut command = Command::new("script");
        command.env("TERM", "xterm").args([
            "-qec",
            &format!("'{QUORATE}' {}", words.collect::<Vec<_>>().join(" ")),
            "/dev/null",
        ]);
        let said = execute(command).await.expect("restored");
        for part in [
            "reading the snapshot [",
            "writing the data directory",
            "\r\x1b[2Krestored revision",
        ] {
            assert!(said.contains(part), "{part:?}: {said:?}");
        }
    });
}

#[test]
fn the_samples_of_all_formats_are_read_in_place() {
    run(async |_| {
        let samples = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/format");
        let before = survey(&samples);
        for sample in fs::read_dir(&samples)
            .expect("readable")
            .flatten()
            .filter(|it| it.path().is_dir() && it.file_name() != "backups")
        {
            let said = inspect(&sample.path(), "verify").await;
            assert!(
                said.as_ref().is_ok_and(|it| it.contains("ok, revision")),
                "{sample:?}: {said:?}"
            );
        }
        assert_eq!(survey(&samples), before);
    });
}
