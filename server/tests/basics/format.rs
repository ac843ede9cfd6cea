//! Reads sample data directories of earlier versions, because their formats stay supported.
//!
//! The samples have segments of 4 KiB; `format/v5.txt` describes the content of `format/v5`. Release 0.4.0
//! has written `format/v13`.
//!
//! After a change of a format, increment [`NEWEST`], add it to [`SUPPORTED`], and create a new sample
//! with `cargo test --test basics format:: -- --ignored`. Never change a committed sample.

use std::{
    fmt::Write as _,
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use quorate_core::{
    Command, StateMachine, Valid, Version,
    alarm::{Alarm, AlarmAction, AlarmKind},
    auth::{AuthRequest, Author, Credential},
    kv::{Event, KeyRange, LeaseId},
    members::{MemberChange, Rules},
    quota::QuotaChange,
    request::{DeleteRangeRequest, PutRequest},
    stamp::Stamp,
};
use quorate_node::Node;
use quorate_runtime::clock;

use crate::{
    LIMIT,
    harness::{Observed as _, copy_directory, eventually, with_member},
};

/// The sample in the current formats.
const NEWEST: &str = "v14";

const SUPPORTED: &[&str] = &[
    "v1", "v2", "v3", "v4", "v5", "v6", "v7", "v8", "v9", "v10", "v11", "v12", "v13", "v14",
];

fn sample(version: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("tests/format")
        .join(version)
}

/// Copies a sample to a temporary directory.
fn copy(version: &str) -> PathBuf {
    let scratch = Path::new(env!("CARGO_TARGET_TMPDIR"))
        .join(format!("format-{version}-{}", std::process::id()));
    copy_directory(&sample(version), &scratch);
    scratch
}

fn with_all_values(node: &Node) -> StateMachine {
    let view = node.replica().try_view().expect("no snapshot is installed");
    let (mut checkpoint, values) = (view.checkpoint(), node.values());
    let mut load = |reference| values.read_blocking(reference);
    let chunks = std::iter::from_fn(|| checkpoint.next_with(&mut load).expect("intact values"));
    StateMachine::from_checkpoint(chunks).expect("a valid state")
}

/// Describes a state in the format of `format/*.txt`, which must not change.
fn describe(node: &Node) -> String {
    let state = with_all_values(node);
    let mut out = String::new();
    let mut say = |line: String| writeln!(out, "{line}").expect("write to a string");
    say(format!("revision {}", state.revision()));
    let hash = state.hash_kv(0).expect("hash of the current revision");
    say(format!("hash {:08x}", hash.hash));
    for member in state.members().iter() {
        let (id, instance) = (member.id, member.instance);
        let (name, urls) = (&member.name, member.client_urls.join(","));
        say(format!("member {id:x} {name} {urls} {instance:016x}"));
    }
    let version = state.cluster_version().map(|version| version.to_string());
    say(format!("version {version:?}"));
    for alarm in state.alarms() {
        say(format!("alarm {:?} of {:x}", alarm.kind, alarm.member_id));
    }
    for (quota, _) in state.quotas() {
        say(format!("{quota:?}"));
    }
    for (id, ttl_s, _) in state.leases() {
        let keys = state.lease(id).map_or(0, |lease| lease.keys.len());
        say(format!("lease {} of {ttl_s} s: {keys} keys", id.get()));
    }
    for name in state.users() {
        let user = state.user(name).expect("the user exists");
        say(format!("user {name}: {}", user.roles.join(",")));
    }
    for revision in 1..=state.revision() {
        if let Some(Stamp { wall_ms, actor }) = state.stamp(revision) {
            say(format!("{revision} at {wall_ms} by {actor:?}"));
        }
    }
    let first = state.compact_revision().max(1);
    for (revision, events) in state
        .history(first + 1)
        .expect("the revision is not compacted")
    {
        for event in &*events {
            let key = String::from_utf8_lossy(event.key());
            match event {
                Event::Delete { .. } => say(format!("{revision}: delete {key}")),
                Event::Put { kv, .. } => {
                    let value = String::from_utf8_lossy(&kv.value);
                    let (created, version) = (kv.create_revision, kv.version);
                    let lease = kv.lease.map_or(0, LeaseId::get);
                    say(format!(
                        "{revision}: put {key} = {value}, created {created}, version {version}, \
                         lease {lease}"
                    ));
                }
            }
        }
    }
    out
}

/// Returns the description after the member has raised the cluster version to this one, which it does at some time
/// after its start.
fn with_version(description: &str, version: Version) -> String {
    let raised = |line: &str| match line.starts_with("version ") {
        true => format!("version Some(\"{version}\")\n"),
        false => format!("{line}\n"),
    };
    description.lines().map(raised).collect()
}

#[test]
fn samples_of_supported_versions_are_read() {
    for version in SUPPORTED {
        let scratch = copy(version);
        let expected = fs::read_to_string(sample(version).with_extension("txt"))
            .expect("read the description");
        // The second start reads the checkpoint that the first one has written, and the files that it
        // has moved.
        for start in ["first", "second"] {
            let found = with_member(&scratch, async |server| {
                let node = server.node();
                node.read_barrier().await.expect("the member is the leader");
                let found = describe(node);
                node.defragment().await.expect("write a checkpoint");
                assert!(!scratch.join("identity").exists(), "the files are moved");
                found
            });
            let found = found.expect("start the server");
            let raised = [Version::BASE, Version::LATEST].map(|it| with_version(&expected, it));
            if !raised.contains(&found) {
                assert_eq!(found, expected, "{start} start of {version}");
            }
        }
        fs::remove_dir_all(scratch).expect("remove the directory");
    }
}

/// Commands that create all kinds of persistent data.
fn commands() -> Vec<Command> {
    let lease = LeaseId::new(7).expect("not 0");
    let put = |key: &'static str, value: String, lease| {
        let request = PutRequest {
            lease,
            ..PutRequest::new(key, value)
        };
        Command::Put(Valid::<PutRequest>::check(request).expect("valid"))
    };
    let mut commands = vec![Command::LeaseGrant {
        id: lease,
        ttl_s: 1_000_000_000,
    }];
    let user = || "al".to_owned();
    commands.extend(
        [
            AuthRequest::RoleAdd { name: "r".into() },
            AuthRequest::UserAdd {
                name: user(),
                credential: Credential::PasswordHash("hash".into()),
            },
            AuthRequest::UserGrantRole {
                user: user(),
                role: "r".into(),
            },
            AuthRequest::UserChangePassword {
                name: user(),
                password_hash: "another".into(),
            },
        ]
        .map(|request| Command::Auth(Valid::<AuthRequest>::check(request).expect("valid"))),
    );
    commands.push(put("old", "before the compaction".to_owned(), None));
    // The leader marks the prefixes with a limit of 1 as full.
    let quota = |prefix: &'static str, limit_bytes| {
        Command::Quota(QuotaChange::Set {
            prefix: prefix.into(),
            limit_bytes,
        })
    };
    commands.extend([quota("o", 1), quota("b/", 1 << 20), quota("d", 1 << 30)]);
    // The checkpoints have the pending raise, and the log has the raise itself.
    commands.push(Command::RequireRaise);
    for number in 0..60 {
        commands.push(put("a", format!("{number}").repeat(40), None));
        commands.push(put("b/c", format!("value {number}"), Some(lease)));
    }
    commands.push(Command::Compact { revision: 110 });
    commands.push(quota("a", 1));
    commands.push(Command::RaiseRevision { revision: 200 });
    commands.push(Command::Quota(QuotaChange::Delete { prefix: "d".into() }));
    commands.push(put("d", "deleted".to_owned(), None));
    let delete = DeleteRangeRequest {
        range: KeyRange::Key("d".into()),
        prev_kv: false,
    };
    let delete = Valid::<DeleteRangeRequest>::check(delete).expect("valid");
    commands.push(Command::DeleteRange(delete));
    commands.push(Command::Alarm {
        action: AlarmAction::Activate,
        alarm: Alarm {
            kind: AlarmKind::NoSpace,
            member_id: 7,
        },
    });
    commands
}

#[test]
#[ignore = "writes the sample in the current formats"]
fn write_sample() {
    let data_dir = sample(NEWEST);
    assert!(!data_dir.exists(), "committed samples must not be changed");
    let described = with_member(&data_dir, async |server| {
        let node = server.node();
        server.ready().await;
        // With a learner, the identity file has a peer.
        let learner = MemberChange::Add {
            id: 2,
            peer_urls: vec!["http://127.0.0.1:1".to_owned()],
            is_learner: true,
        };
        let is_latest = async || {
            node.with_state(|state| state.cluster_version())
                .equal_to(Some(Version::LATEST))
        };
        eventually("the latest cluster version", LIMIT, is_latest).await;
        let rules = Rules {
            is_strict: false,
            learners_max: 1,
        };
        let added = node.change_members(&learner, rules).await;
        added.expect("add a learner");
        let user = |name: &str| Author::User {
            name: name.to_owned(),
            auth_revision: 1,
        };
        let authors = [Author::Anonymous, user("al"), user("bo")]
            .into_iter()
            .cycle();
        for (command, author) in commands().into_iter().zip(authors) {
            node.propose(&author, &command)
                .await
                .expect("apply the command");
            // Leaves time for checkpoints between the entries.
            clock::sleep(Duration::from_millis(20)).await;
        }
        describe(node)
    });
    let described = described.expect("start the server");
    fs::write(data_dir.with_extension("txt"), described).expect("write the description");
}
