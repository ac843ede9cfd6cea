use super::*;
use crate::{
    auth::{AuthRequest, Author, Permission, PermissionKind},
    command::{Command, Entry, MemberAttributes, Renewal},
    kv::{KeyRange, LeaseId},
    limits::{LEASE_BATCH_MAX, TXN_DEPTH_MAX},
    machine::StateMachine,
    members::{Member, MemberChange, Role},
    quota::{Quota, QuotaChange},
    request::{
        Compare, CompareTarget, DeleteRangeRequest, Op, PutRequest, RangeRequest, Relation, Sort,
        SortOrder, SortTarget, TxnRequest,
    },
    validate::Valid,
};

/// Encodes a command whose author is a member.
fn encode(command: &Command) -> Vec<u8> {
    let mut out = Vec::new();
    encode_command(&Author::Member, command, &mut out);
    out
}

/// Decodes a command whose author is a member.
fn decode(command: &[u8]) -> Result<Command, DecodeError> {
    let (author, command) = decode_command(&[&[0], command].concat().into())?;
    assert_eq!(author, Author::Member);
    Ok(command)
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn id(id: i64) -> LeaseId {
    LeaseId::new(id).unwrap()
}

/// One command of each type.
fn commands() -> Vec<Command> {
    let put = PutRequest {
        lease: Some(id(-7)),
        prev_kv: true,
        ..PutRequest::new("k", "val")
    };
    let range = RangeRequest {
        limit: 300,
        sort: Some(Sort {
            target: SortTarget::Mod,
            order: SortOrder::Descend,
        }),
        keys_only: true,
        ..RangeRequest::new(KeyRange::From("a".into()))
    };
    let delete = DeleteRangeRequest {
        range: KeyRange::Range {
            start: "a".into(),
            end: "c".into(),
        },
        prev_kv: true,
    };
    let compare = |relation, target| Compare {
        range: KeyRange::Key("q".into()),
        relation,
        target,
    };
    let txn = TxnRequest {
        compares: vec![
            compare(Relation::NotEqual, CompareTarget::Lease(-1)),
            compare(Relation::Less, CompareTarget::Value("x".into())),
        ],
        success: vec![Op::Range(range), Op::Txn(TxnRequest::default())],
        failure: vec![Op::Put(PutRequest::new("k", ""))],
    };
    vec![
        Command::Put(Valid::<PutRequest>::check(put).unwrap()),
        Command::DeleteRange(Valid::<DeleteRangeRequest>::check(delete).unwrap()),
        Command::Txn(Valid::<TxnRequest>::check(txn.clone(), 128).unwrap()),
        Command::Compact { revision: 1000 },
        Command::LeaseGrant {
            id: id(i64::MIN),
            ttl_s: 60,
        },
        Command::LeaseRevoke { id: id(1) },
        Command::LeaseRenew {
            renewals: vec![Renewal {
                id: id(2),
                renewed_at_ms: 128,
            }],
        },
        Command::LeaseExpire {
            term: 3,
            ids: vec![id(4), id(5)],
        },
        Command::MemberAttributes(MemberAttributes {
            member_id: 1,
            name: "n1".into(),
            client_urls: vec!["http://a".into()],
            instance: 128,
        }),
        Command::ClusterVersion {
            version: "3.5.0".parse().unwrap(),
        },
        Command::Authenticate {
            user: "al".into(),
            auth_revision: 300,
            secret: "xyz".into(),
        },
        Command::LeaseRenewalsFlushed { term: 3 },
        Command::Members(MemberChange::Found {
            members: vec![Member {
                id: 1,
                role: Role::Voter,
                peer_urls: vec!["http://a".into()],
                name: "n1".into(),
                client_urls: Vec::new(),
                instance: 0,
            }],
        }),
        Command::Members(MemberChange::Add {
            id: 2,
            peer_urls: vec!["http://b".into()],
            is_learner: false,
        }),
        Command::Members(MemberChange::Add {
            id: 2,
            peer_urls: Vec::new(),
            is_learner: true,
        }),
        Command::Members(MemberChange::Remove { id: 2 }),
        Command::Members(MemberChange::Update {
            id: 2,
            peer_urls: Vec::new(),
        }),
        Command::Members(MemberChange::Promote { id: 2 }),
        Command::Members(MemberChange::GrantVote { id: 2 }),
        Command::Members(MemberChange::RemoveOthers { id: 2 }),
        Command::Members(MemberChange::Replace {
            removed: 1,
            id: 2,
            peer_urls: Vec::new(),
        }),
        Command::Downgrade {
            target: Some("3.5.0".parse().unwrap()),
        },
        Command::Downgrade { target: None },
        Command::BoundedTxn {
            request: Valid::<TxnRequest>::check(txn, 128).unwrap(),
            keys_max: 300,
        },
        Command::Quota(QuotaChange::Set {
            prefix: "a".into(),
            limit_bytes: 300,
        }),
        Command::Quota(QuotaChange::Delete { prefix: "a".into() }),
        Command::Quota(QuotaChange::Mark(Quota {
            prefix: "a".into(),
            limit_bytes: 300,
            is_full: true,
        })),
        Command::RequireRaise,
        Command::RaiseRevision { revision: 1000 },
    ]
}

/// Logs are read by later versions, so a released layout must never change.
#[test]
fn the_layout_does_not_change() {
    let expected = [
        "0101016b0376616c0d",
        "02010201610163",
        "0302010171030501010171020401780201030161 05d8040003020400000001020001 6b0000",
        "04d00f",
        "05ffffffffffffffffff0178",
        "0602",
        "0701048001",
        "0803020 80a",
        "0901026e310108687474703a2f2f618001",
        "0a05332e352e30",
        "0d02616cac020378797a",
        "0e03",
        "0f00 0101020108687474703a2f2f61026e310000",
        "0f01 020108687474703a2f2f62",
        "0f02 0200",
        "0f03 02",
        "0f04 0200",
        "0f05 02",
        "0f06 02",
        "0f07 02",
        "0f08 010200",
        "1001 05332e352e30",
        "1000",
        "11ac02 02010171030501010171020401780201030161 05d8040003020400000001020001 6b0000",
        "1200 0161ac02",
        "1201 0161",
        "1202 0161ac0201",
        "13",
        "14 d00f",
    ];
    for (command, expected) in commands().iter().zip(expected) {
        let expected = format!("00{}", expected.replace(' ', ""));
        assert_eq!(hex(&encode(command)), expected, "{command:?}");
    }
    let proposal = Proposal {
        request_id: 1,
        time_ms: 0x0203,
        command: b"rest"[..].into(),
    };
    assert_eq!(
        hex(&proposal.encode()),
        "01010000000000000003020000000000007265 7374".replace(' ', "")
    );
}

#[test]
fn the_state_does_not_keep_received_buffers_alive() {
    let auth = |request| Command::Auth(Valid::<AuthRequest>::check(request).unwrap());
    let role = || "r".to_owned();
    let permission = Permission {
        kind: PermissionKind::Read,
        range: KeyRange::From("k".into()),
    };
    let commands = [
        Command::LeaseGrant {
            id: id(-7),
            ttl_s: 1,
        },
        auth(AuthRequest::RoleAdd { name: role() }),
        auth(AuthRequest::RoleGrantPermission {
            role: role(),
            permission,
        }),
        commands().swap_remove(0),
    ];
    let mut machine = StateMachine::new();
    for (index, command) in (1..).zip(commands) {
        let mut encoded = Vec::new();
        encode_command(&Author::Member, &command, &mut encoded);
        let received = Bytes::from(encoded);
        let (author, command) = decode_command(&received).unwrap();
        let applied = machine.apply(Entry {
            index,
            term: 1,
            time_ms: 0,
            author,
            command,
        });
        assert!(applied.result.is_ok());
        drop(applied);
        assert!(received.try_into_mut().is_ok(), "entry {index}");
    }
}

#[test]
fn rejects_invalid_commands() {
    let refused = |encoded: &[u8], error| assert_eq!(decode(encoded), Err(error));
    // A put without a key, and one with both a value and `ignore_value`.
    refused(
        &[1, 0, 0, 0, 0],
        DecodeError::Invalid(Error::KeyNotProvided),
    );
    refused(
        &[1, 2, 1, b'k', 1, b'v', 0],
        DecodeError::Invalid(Error::ValueProvided),
    );
    // Two puts of the same key.
    let put = [2, 0, 1, b'k', 0, 0];
    let twice = [&[3, 0, 2][..], &put, &put, &[0]].concat();
    refused(&twice, DecodeError::Invalid(Error::DuplicateKey));
    // A revoke with lease ID 0.
    refused(&[6, 0], DecodeError::Bounds("lease id"));
    refused(
        &[99],
        DecodeError::Tag {
            what: "command",
            tag: 99,
        },
    );
    refused(&[], DecodeError::Truncated);
    refused(&[4, 2, 0], DecodeError::TrailingBytes);
}

#[test]
fn limits_batch_sizes_and_nesting_depth() {
    let expire = |count| Command::LeaseExpire {
        term: 1,
        ids: vec![id(1); count],
    };
    assert!(decode_command(&encode(&expire(LEASE_BATCH_MAX)).into()).is_ok());
    assert_eq!(
        decode_command(&encode(&expire(LEASE_BATCH_MAX + 1)).into()),
        Err(DecodeError::Bounds("lease batch"))
    );

    // Each level has no compares and one operation, a nested transaction.
    let nested = |levels: usize| {
        let open = [0, 1, 4].repeat(levels - 1);
        let close = [0].repeat(levels - 1);
        [&[3][..], &open, &[0, 0, 0], &close].concat()
    };
    assert!(decode(&nested(TXN_DEPTH_MAX)).is_ok());
    let too_deep = DecodeError::Bounds("transaction depth");
    assert_eq!(decode(&nested(TXN_DEPTH_MAX + 1)), Err(too_deep));
    assert_eq!(decode(&nested(100_000)), Err(too_deep));
}

#[test]
fn rejects_proposals_with_an_unknown_version() {
    assert_eq!(Proposal::decode(Bytes::new()), Err(DecodeError::Truncated));
    assert_eq!(
        Proposal::decode(vec![1; 16].into()),
        Err(DecodeError::Truncated)
    );
    assert_eq!(
        Proposal::decode(vec![3; 16].into()),
        Err(DecodeError::Version(3))
    );
    assert_eq!(
        Proposal::stamp(vec![0; 20].into(), 1),
        Err(DecodeError::Version(0))
    );
    assert!(Proposal::decode(vec![1; 17].into()).is_ok());
}
