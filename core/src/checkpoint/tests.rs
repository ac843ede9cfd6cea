use super::*;
use crate::{
    auth::Author,
    codec::DecodeError,
    command::{Command, Entry, MemberAttributes, Renewal},
    kv::LeaseId,
    limits::CHECKPOINT_CHUNK_BYTES,
    machine::StateMachine,
    members::{Member, MemberChange, Role},
    request::PutRequest,
    validate::Valid,
    version::Version,
};

fn apply(machine: &mut StateMachine, command: Command) {
    let index = machine.applied_index() + 1;
    let applied = machine.apply(Entry {
        index,
        term: 1,
        time_ms: index,
        author: Author::Anonymous,
        command,
    });
    assert!(applied.result.is_ok());
}

fn put(machine: &mut StateMachine, key: String, value: Vec<u8>, lease: Option<LeaseId>) {
    let request = PutRequest {
        lease,
        ..PutRequest::new(key, value)
    };
    apply(
        machine,
        Command::Put(Valid::<PutRequest>::check(request).unwrap()),
    );
}

/// A state with several chunks: many leases, a key with a long history, and a value larger than a
/// chunk.
fn large() -> StateMachine {
    let mut machine = StateMachine::new();
    let attributes = MemberAttributes {
        member_id: 7,
        name: "n".into(),
        client_urls: vec!["u".into()],
        instance: 9,
    };
    let member = |id, role| Member {
        id,
        role,
        peer_urls: vec!["http://a".into()],
        name: String::new(),
        client_urls: Vec::new(),
        instance: 0,
    };
    let members = vec![member(7, Role::Voter), member(8, Role::Learner)];
    for change in [
        MemberChange::Found { members },
        MemberChange::Remove { id: 8 },
    ] {
        apply(&mut machine, Command::Members(change));
    }
    apply(&mut machine, Command::MemberAttributes(attributes));
    let version = Version::LATEST;
    apply(&mut machine, Command::ClusterVersion { version });
    let target = "3.4.0".parse().ok();
    apply(&mut machine, Command::Downgrade { target });
    for id in 1..=10_000 {
        let id = LeaseId::new(id).unwrap();
        apply(&mut machine, Command::LeaseGrant { id, ttl_s: 60 });
    }
    for number in 0..2000_usize {
        let lease = LeaseId::new(number as i64 % 3);
        put(
            &mut machine,
            format!("key{}", number % 700),
            vec![b'v'; number % 90],
            lease,
        );
        put(&mut machine, "hot".into(), vec![b'h'; 100], None);
    }
    put(
        &mut machine,
        "large".into(),
        vec![b'l'; 3 * CHECKPOINT_CHUNK_BYTES],
        None,
    );
    put(
        &mut machine,
        "k".repeat(2 * CHECKPOINT_CHUNK_BYTES),
        Vec::new(),
        None,
    );
    machine
}

/// Position of the version in a checkpoint.
const VERSION_OFFSET: usize = 1 + MAGIC.len();

pub(super) fn bytes(machine: &StateMachine) -> Vec<u8> {
    machine.checkpoint().flatten().collect()
}

/// Checks that a checkpoint in which any bit is flipped, or whose end is missing, is either rejected
/// or the unique encoding of another valid state.
pub(super) fn check_damaged(checkpoint: &[u8]) {
    let check = |damaged: &[u8]| {
        if let Ok(restored) = StateMachine::from_checkpoint([damaged]) {
            restored.validate();
            let mut written = bytes(&restored);
            // Without members, the older version differs only in its number.
            if damaged.get(VERSION_OFFSET) == Some(&ATTRIBUTES_VERSION) {
                written[VERSION_OFFSET] = ATTRIBUTES_VERSION;
            }
            assert_eq!(written, damaged);
        }
    };
    for end in 0..checkpoint.len() {
        check(&checkpoint[..end]);
    }
    for bit in 0..8 * checkpoint.len() {
        let mut damaged = checkpoint.to_vec();
        damaged[bit / 8] ^= 1 << (bit % 8);
        check(&damaged);
    }
}

#[test]
fn restores_a_large_state_from_chunks_of_any_size() {
    let machine = large();
    let chunks: Vec<_> = machine.checkpoint().collect();
    assert!(chunks.len() >= 7, "{} chunks", chunks.len());
    let odd_ones = chunks
        .iter()
        .filter(|chunk| chunk.len() > 2 * CHECKPOINT_CHUNK_BYTES)
        .count();
    assert_eq!(odd_ones, 2, "only large records create large chunks");
    for chunk_bytes in [1, CHECKPOINT_CHUNK_BYTES, usize::MAX] {
        let chunks = machine.checkpoint_in_chunks(chunk_bytes);
        let restored = StateMachine::from_checkpoint(chunks).unwrap();
        restored.validate();
        assert_eq!(restored.state_hash(), machine.state_hash());
        assert_eq!(bytes(&restored), bytes(&machine));
        assert_eq!(restored.size_bytes(), machine.size_bytes());
    }
}

#[test]
fn checkpoints_do_not_depend_on_physical_compaction() {
    let mut machine = large();
    let never_swept_stream = {
        let revision = machine.revision() - 100;
        apply(&mut machine, Command::Compact { revision });
        bytes(&machine)
    };
    let mut steps = 0;
    while machine.compact_step(500) {
        steps += 1;
        if steps % 2 == 1 {
            assert_eq!(bytes(&machine), never_swept_stream);
        }
        machine.validate();
    }
    assert!(steps > 4, "each step is limited");
    assert_eq!(bytes(&machine), never_swept_stream);
    let restored = StateMachine::from_checkpoint([never_swept_stream]).unwrap();
    assert_eq!(restored.size_bytes(), machine.size_bytes());
}

fn content_hash(machine: &StateMachine) -> u32 {
    crate::values::without_loading(|load| machine.content_hash_with(load))
}

#[test]
fn the_content_hash_does_not_depend_on_the_log() {
    let id = LeaseId::new(1).unwrap();
    let mut machine = StateMachine::new();
    apply(&mut machine, Command::LeaseGrant { id, ttl_s: 60 });
    put(&mut machine, "a".into(), b"1".to_vec(), None);
    let hash = content_hash(&machine);

    // Another leader, with a log index and a time that have longer encodings.
    machine.skip(1000, 300);
    let renewed_at_ms = 2000;
    let applied = machine.apply(Entry {
        index: 2000,
        term: 300,
        time_ms: renewed_at_ms,
        author: Author::Anonymous,
        command: Command::LeaseRenew {
            renewals: vec![Renewal { id, renewed_at_ms }],
        },
    });
    assert!(!applied.lease_changes.is_empty());
    assert_eq!(content_hash(&machine), hash);
    let restored = StateMachine::from_checkpoint(machine.checkpoint()).unwrap();
    assert_eq!(content_hash(&restored), hash);

    // Different states with encodings of equal length.
    let with = |value: &[u8]| {
        let mut machine = StateMachine::new();
        put(&mut machine, "a".into(), value.to_vec(), None);
        content_hash(&machine)
    };
    assert_ne!(with(b"1"), with(b"2"));
}

#[test]
fn restores_an_empty_state() {
    let checkpoint = StateMachine::new().checkpoint();
    let mut restored = StateMachine::from_checkpoint(checkpoint).unwrap();
    assert_eq!((restored.revision(), restored.compact_revision()), (1, -1));
    put(&mut restored, "k".into(), vec![], None);
    assert_eq!(restored.revision(), 2);
}

#[test]
fn rejects_damaged_records_or_restores_them_exactly() {
    let mut machine = StateMachine::new();
    apply(
        &mut machine,
        Command::LeaseGrant {
            id: LeaseId::new(1).unwrap(),
            ttl_s: 60,
        },
    );
    put(&mut machine, "a".into(), b"1".to_vec(), LeaseId::new(1));
    put(&mut machine, "b".into(), b"2".to_vec(), None);
    check_damaged(&bytes(&machine));
}

/// A head with the given revisions, both less than 64, and cluster time 9.
pub(super) fn head(revision: u8, compact_revision: u8) -> Vec<u8> {
    let numbers = [
        CHECKPOINT_VERSION,
        5,
        1,
        9,
        2 * revision,
        2 * compact_revision,
        0,
    ];
    [&[tag::HEAD][..], MAGIC, &numbers].concat()
}

#[test]
fn rejects_inconsistent_records() {
    let check = |records: &[&[u8]], expected: Result<(), DecodeError>| {
        let result = StateMachine::from_checkpoint(records).map(|restored| restored.validate());
        assert_eq!(result, expected, "{records:?}");
    };
    let inconsistent = |what| Err(DecodeError::Inconsistent(what));
    let key_a = &[tag::KEY, 1, b'a'][..];
    let key_b = &[tag::KEY, 1, b'b'][..];
    let put =
        |main: u8, create: u8, version: u8| [tag::PUT, 2 * main, 0, 2 * create, 2 * version, 0, 0];
    let lease = |id: u8| [tag::LEASE, 2 * id, 20, 5];

    check(&[&head(3, 0), key_a, &put(2, 2, 1), &put(3, 2, 2)], Ok(()));
    check(
        &[&head(3, 3), key_a, &put(2, 2, 1), key_b, &put(3, 3, 1)],
        Ok(()),
    );
    check(&[], Err(DecodeError::Truncated));
    check(&[&[]], Err(DecodeError::Truncated));
    check(
        &[&lease(1), &head(1, 0)],
        inconsistent("records are out of order"),
    );
    check(
        &[&head(1, 0), &head(1, 0)],
        inconsistent("records are out of order"),
    );
    check(&[&head(1, 2)], Err(DecodeError::Bounds("revision")));
    check(
        &[&head(1, 0), &lease(2), &lease(1)],
        inconsistent("leases are out of order"),
    );
    check(
        &[&head(1, 0), &[tag::LEASE, 2, 0, 5]],
        Err(DecodeError::Bounds("lease")),
    );
    check(
        &[&head(1, 0), &[tag::LEASE, 2, 20, 10]],
        Err(DecodeError::Bounds("lease")),
    );

    let gaps = || inconsistent("revisions are missing");
    check(&[&head(3, 0), key_a, &put(2, 2, 1)], gaps());
    check(&[&head(3, 0), key_a, &put(3, 3, 1)], gaps());
    check(&[&head(2, 0)], gaps());

    let ascend = || inconsistent("keys are out of order");
    check(
        &[&head(3, 0), key_b, &put(2, 2, 1), key_a, &put(3, 3, 1)],
        ascend(),
    );
    check(
        &[&head(2, 0), key_a, key_b, &put(2, 2, 1)],
        inconsistent("a key has no versions"),
    );
    check(
        &[&head(2, 0), &put(2, 2, 1)],
        inconsistent("a version has no key"),
    );

    let misplaced = || inconsistent("a version is out of order or invalid");
    check(
        &[&head(3, 0), key_a, &put(3, 2, 2), &put(2, 2, 1)],
        misplaced(),
    );
    check(&[&head(3, 0), key_a, &put(4, 4, 1)], misplaced());
    check(
        &[&head(3, 3), key_a, &put(2, 2, 1), &put(3, 2, 2)],
        misplaced(),
    );
    check(&[&head(2, 0), key_a, &put(2, 3, 1)], misplaced());
    check(&[&head(9, 9), key_a, &put(9, 8, 3)], misplaced());
    let attached = [tag::PUT, 4, 0, 4, 2, 2, 0];
    check(
        &[&head(2, 0), key_a, &attached],
        inconsistent("a key is attached to a lease that does not exist"),
    );
}

/// Puts the records of each chunk into a frame.
fn framed(chunks: &[&[u8]]) -> Vec<Vec<u8>> {
    let frame = |(number, records): (u32, &&[u8])| {
        let checksum = crc32c::crc32c(&[&number.to_le_bytes(), *records].concat());
        let numbers = [records.len() as u32, checksum].map(u32::to_le_bytes);
        [numbers.as_flattened(), records].concat()
    };
    (0..).zip(chunks).map(frame).collect()
}

#[test]
fn reads_the_oldest_versions_from_whole_frames() {
    let restore = |chunks: &[Vec<u8>]| StateMachine::from_checkpoint(chunks).map(|it| bytes(&it));
    let key = &[tag::KEY, 1, b'a', tag::PUT, 4, 0, 4, 2, 0, 0][..];
    let end = &[tag::END, 0, 0, 0, 0][..];
    let mut head = head(2, 0);
    let current = [&head, key].concat();
    let unknown = Err(DecodeError::Version(CHECKPOINT_VERSION));
    assert_eq!(restore(&framed(&[&head, key, end])), unknown);
    for version in FRAMED_VERSIONS {
        head[VERSION_OFFSET] = version;
        assert_eq!(restore(&[head.clone()]), Err(DecodeError::Version(version)));
        let chunks = framed(&[&head, key, end]);
        assert_eq!(restore(&chunks), Ok(current.clone()));
        assert_eq!(restore(&chunks[..2]), Err(DecodeError::Truncated));
        for trailing in [
            framed(&[&head, end, key]),
            framed(&[&head, &[end, key].concat()]),
        ] {
            assert_eq!(restore(&trailing), Err(DecodeError::TrailingBytes));
        }
        for (number, chunk) in chunks.iter().enumerate() {
            for position in 0..chunk.len() {
                let mut damaged = chunks.clone();
                damaged[number][position] ^= 1;
                restore(&damaged).expect_err("a bit is flipped");
                damaged[number].truncate(position);
                restore(&damaged).expect_err("the chunk is incomplete");
            }
        }
    }
}
