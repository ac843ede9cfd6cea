//! Backups of earlier releases, and clusters whose directories are older than origins. `basics/format.rs` opens the
//! sample directories of single members.

use std::{fs, path::Path};

use quorate_proto::etcdserverpb::DefragmentRequest;

use crate::{
    harness::{Cluster, FAST, Member, QUORATE, Writers, assert_kept, copy_directory, run},
    second_founding::assert_second_founding_is_refused,
    snapshots::doubts::Backups,
};

/// Returns a copy of the backups that a release has written.
fn sample(name: &str, directory: &Path) -> Backups {
    let samples = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/format/backups");
    copy_directory(&samples.join(name), &directory.join(name));
    Backups(directory.join(name))
}

#[test]
fn the_backups_of_each_release_are_restored() {
    for release in ["early-build", "0.1.0", "0.2.0", "0.3.0", "0.4.0"] {
        run(async |directory| {
            let backups = sample(release, &directory);
            backups.ask(&["verify"]).await.expect("all are intact");
            backups.assert_restores(4).await;
        });
    }
}

#[test]
fn a_doubt_that_an_earlier_release_has_marked_stops_a_restore() {
    run(async |directory| {
        let backups = sample("0.4.0-in-doubt", &directory);
        backups.assert_offers("different histories", 5).await;
        backups.assert_offers("different histories", 9).await;
    });
}

/// Gives the directory of a stopped member the layout and the identity of an early build.
fn make_early(member: &Member) {
    let (flat, nested) = (member.data_dir(), member.files());
    for name in ["snap", "vote"] {
        let _ = fs::remove_file(nested.join(name));
    }
    for file in fs::read_dir(&nested).expect("readable").flatten() {
        fs::rename(file.path(), flat.join(file.file_name())).expect("moved");
    }
    fs::remove_dir(nested).expect("empty");
    let identity = fs::read_to_string(flat.join("identity")).expect("readable");
    let lines = identity.split_inclusive('\n').take(7);
    let text = String::from_iter(lines).replace("format 4", "format 1");
    let crc = crc32c::crc32c(text.as_bytes());
    fs::write(flat.join("identity"), format!("{text}crc {crc:08x}\n")).expect("writable");
}

/// The line with the origin in the identity file of a member.
fn origin(member: &Member) -> Option<String> {
    let identity = fs::read_to_string(member.files().join("identity")).expect("readable");
    let line = identity.lines().find(|line| line.starts_with("origin "));
    line.map(str::to_owned)
}

#[test]
fn a_cluster_without_an_origin_keeps_its_data_and_gets_one_at_restarts() {
    run(async |directory| {
        let mut cluster = Cluster::grow(QUORATE.as_ref(), &directory, 3, FAST).await;
        let writers = Writers::start(&cluster.clients(), 1, "w/");
        writers.write(20).await;
        cluster.members.iter_mut().for_each(Member::kill);
        cluster.members.iter().for_each(make_early);
        cluster.members.iter_mut().for_each(Member::start);
        writers.write(20).await;
        for member in &mut cluster.members {
            member.serves().await;
            let checkpoint = member.client().call(DefragmentRequest {}).await;
            checkpoint.expect("a checkpoint is written");
            member.crash().await;
            writers.write(20).await;
        }
        let origins = Vec::from_iter(cluster.members.iter().map(origin));
        let is_upgraded = origins[0]
            .as_ref()
            .is_some_and(|it| it.contains("upgraded/"));
        assert!(
            is_upgraded && origins.iter().all(|it| *it == origins[0]),
            "{origins:?}"
        );
        let acknowledged = writers.stop().await;
        cluster.wait_until_caught_up().await;
        for member in &cluster.members {
            assert_kept(&acknowledged, member).await;
        }
        assert_second_founding_is_refused(&mut cluster).await;
    });
}
