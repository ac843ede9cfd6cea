use quorate_ids::{ClusterId, DirectoryId, MemberId};

use super::*;
use crate::testing::{disk, run};

fn infra1() -> Owner {
    Owner {
        member_id: MemberId(0x8211),
        cluster_id: ClusterId(0xcdf8),
        name: "infra1".to_owned(),
    }
}

/// Marks the directory as that of a member that has joined its cluster.
async fn join(disk: &dyn Disk) -> Identity {
    let mut identity = Identity::claim(disk, &infra1(), DirectoryId(0x51))
        .await
        .unwrap();
    identity.is_member = true;
    identity.founders = BTreeMap::from([(MemberId(0x8212), DirectoryId(0x52))]);
    identity.record.force = Force::Used;
    identity.write(disk).await.unwrap();
    identity
}

#[test]
fn writes_a_readable_text_file() {
    run(async {
        let disk = disk(1);
        join(&disk).await;
        let text = String::from_utf8(disk.content(IDENTITY_FILE).unwrap()).unwrap();
        let expected = "quorate data directory\nformat 4\nmember 0000000000008211\n\
             cluster 000000000000cdf8\nname infra1\ninstance 0000000000000051\n\
             standing member\nfounder 0000000000008212 0000000000000052\nforced\n";
        let crc = crc32c::crc32c(expected.as_bytes());
        assert_eq!(text, format!("{expected}crc {crc:08x}\n"));
    });
}

#[test]
fn an_origin_and_a_pledge_are_read_back() {
    run(async {
        let disk = disk(1);
        let mut identity = join(&disk).await;
        assert_eq!(identity.origin_state(), OriginState::Missing);
        identity.origin = Some("restored:a1".parse().unwrap());
        identity.acceptor = "2 52 1 51 b2".parse().unwrap();
        identity.record.bars.insert(Bar::Displaced);
        identity.write(&disk).await.unwrap();
        let text = String::from_utf8(disk.content(IDENTITY_FILE).unwrap()).unwrap();
        for line in ["origin restored:00000000000000a1", "displaced"] {
            assert!(text.lines().any(|found| found == line), "{text}");
        }
        disk.crash();
        assert_eq!(Identity::load(&disk).await.unwrap(), Some(identity));
    });
}

#[test]
fn identity_of_a_joined_member_survives_a_crash_and_later_claims() {
    run(async {
        let disk = disk(1);
        assert_eq!(Identity::load(&disk).await.unwrap(), None);
        let identity = join(&disk).await;
        disk.crash();
        let found = Identity::open_joined(&disk).await.unwrap();
        assert_eq!(found.as_ref(), Some(&identity));
        let another = Owner {
            member_id: MemberId(7),
            cluster_id: ClusterId(8),
            name: "another\nname".to_owned(),
        };
        let found = Identity::claim(&disk, &another, DirectoryId(0x99))
            .await
            .unwrap();
        assert_eq!(found, identity);
    });
}

#[test]
fn waiting_member_keeps_its_instance_and_can_be_replaced() {
    run(async {
        let disk = disk(1);
        let first = Identity::claim(&disk, &infra1(), DirectoryId(0))
            .await
            .unwrap();
        assert_eq!(
            (first.directory_id, first.is_member),
            (DirectoryId(1), false)
        );
        assert_eq!(Identity::open_joined(&disk).await.unwrap(), None);
        disk.crash();
        assert_eq!(
            Identity::claim(&disk, &infra1(), DirectoryId(5))
                .await
                .unwrap(),
            first
        );
        let other = Owner {
            member_id: MemberId(7),
            ..infra1()
        };
        let theirs = Identity::claim(&disk, &other, DirectoryId(5))
            .await
            .unwrap();
        assert_eq!(
            (&theirs.owner, theirs.directory_id),
            (&other, DirectoryId(5))
        );
    });
}

#[test]
fn refuses_data_without_an_identity() {
    run(async {
        let disk = disk(1);
        disk.open_file("log-0000000000000001", true).unwrap();
        let error = Identity::claim(&disk, &infra1(), DirectoryId(1))
            .await
            .unwrap_err();
        assert!(error.to_string().contains("identity"), "{error}");
    });
}

#[test]
fn detects_damage_at_every_offset() {
    run(async {
        let disk = disk(1);
        let identity = join(&disk).await;
        for offset in 0..disk.content(IDENTITY_FILE).unwrap().len() {
            disk.flip_bits(IDENTITY_FILE, offset, 4);
            let error = Identity::load(&disk).await.unwrap_err();
            assert!(
                matches!(error, StorageError::Corrupt { .. }),
                "byte {offset}: {error}"
            );
            disk.flip_bits(IDENTITY_FILE, offset, 4);
        }
        assert_eq!(Identity::load(&disk).await.unwrap(), Some(identity));
    });
}

#[test]
fn can_be_claimed_after_a_crash_during_the_first_claim() {
    run(async {
        for seed in 0..50 {
            let disk = disk(seed);
            let owner = infra1();
            let mut start = Box::pin(Identity::claim(&disk, &owner, DirectoryId(3)));
            for _ in 0..seed % 6 {
                let poll = std::future::poll_fn(|context| {
                    std::task::Poll::Ready(start.as_mut().poll(context).is_ready())
                });
                if poll.await {
                    break;
                }
            }
            drop(start);
            disk.crash();
            Identity::claim(&disk, &owner, DirectoryId(4))
                .await
                .expect("the directory can be claimed");
        }
    });
}

#[test]
fn peers_are_read_from_format_3() {
    let text = "quorate data directory\nformat 3\nmember 0000000000008211\ncluster 0000000000000001\n\
                name a\ninstance 0000000000000007\nstanding member\n\
                peer 0000000000008212 https://b:2380\nrepairing\n";
    let content = format!("{text}crc {:08x}\n", crc32c::crc32c(text.as_bytes()));
    let identity = Identity::decode("identity", content.as_bytes()).unwrap();
    assert_eq!(identity.repair, Some(Repair::Fetched));
    let written = text.replace("format 3", "format 4");
    assert!(identity.encode().starts_with(written.as_bytes()));

    let mut peers = identity.peers.clone();
    peers.insert(MemberId(1), vec!["http://a\nretired".to_owned()]);
    peers.insert(MemberId(2), vec!["x".repeat(PEER_URL_BYTES_MAX + 1)]);
    assert_eq!(identity.clone().with_peers(peers), identity);

    let urls = ["http://first:1", "http://second:1"]
        .map(str::to_owned)
        .into();
    let identity = identity.with_peers(BTreeMap::from([(MemberId(1), urls)]));
    assert!(
        identity
            .to_string()
            .contains("second:1\npeer 0000000000000001 http://first")
    );
    assert_eq!(
        Identity::decode("identity", &identity.encode()).unwrap(),
        identity
    );
}

#[test]
fn a_divergence_needs_format_4() {
    run(async {
        let disk = disk(1);
        let mut identity = join(&disk).await;
        identity
            .record
            .bars
            .insert(Bar::Diverged("its running hash is 07".to_owned()));
        identity.write(&disk).await.unwrap();
        let text = String::from_utf8(disk.content(IDENTITY_FILE).unwrap()).unwrap();
        for line in ["format 4", "diverged its running hash is 07"] {
            assert!(text.lines().any(|found| found == line), "{text}");
        }
        assert_eq!(Identity::load(&disk).await.unwrap(), Some(identity));
    });
}

#[test]
fn only_a_member_that_was_left_behind_has_format_5() {
    run(async {
        let disk = disk(1);
        let mut identity = join(&disk).await;
        identity.record.bars.insert(Bar::LeftBehind);
        identity.write(&disk).await.unwrap();
        let text = String::from_utf8(disk.content(IDENTITY_FILE).unwrap()).unwrap();
        for line in ["format 5", "left-behind"] {
            assert!(text.lines().any(|found| found == line), "{text}");
        }
        assert_eq!(Identity::open_joined(&disk).await.unwrap(), Some(identity));
    });
}
