//! etcd changes the databases that Quorate writes, whatever the shape of their trees. A page that
//! etcd can read may still make it crash when an element is removed.

use std::{ops::Range, path::Path};

use quorate_proto::etcdserverpb::{
    AuthRoleAddRequest, AuthRoleDeleteRequest, AuthUserAddRequest, CompactionRequest,
    DeleteRangeRequest, RequestOp, TxnRequest, request_op::Request,
};
use tonic::Code;

use super::{contents::Contents, create, round_trip::restore, text};
use crate::harness::{Client, Cluster, FAST_ALONE, Peers, execute, peers, put, run, save};

/// The longest key of bbolt.
const NAME_BYTES_MAX: usize = 32_768;

/// Number of revisions that fit into a branch page.
const CHILDREN: usize = 123;

/// A leaf holds two values of the first size, and one of the others.
const HALF_PAGE: usize = 1_900;
const PAGE: usize = 3_000;
const TWO_PAGES: usize = 5_000;

const KEYS_PER_TXN: usize = 100;

/// The content of a database.
#[derive(Debug, Default)]
struct Shape {
    keys: usize,
    value_bytes: usize,
    /// The length of each name.
    roles: Vec<usize>,
}

impl Shape {
    /// Writes all keys, and the last one again.
    async fn fill(&self, client: &Client) {
        let value = "v".repeat(self.value_bytes);
        let numbers: Vec<usize> = (0..self.keys).collect();
        for numbers in numbers
            .chunks(KEYS_PER_TXN)
            .chain(numbers.rchunks(1).next())
        {
            let puts = numbers.iter().map(|number| RequestOp {
                request: Some(Request::RequestPut(put(&key(*number), &value))),
            });
            let txn = TxnRequest {
                success: puts.collect(),
                ..TxnRequest::default()
            };
            client.call(txn).await.expect("written");
        }
        for name in self.role_names() {
            let added = client.call(AuthRoleAddRequest { name }).await;
            added.expect("a new role");
        }
    }

    /// Removes the old version, and then elements at the end, at the start, and in the middle.
    async fn empty(&self, client: &Client) {
        // Before any write, which would add to the last leaf.
        let status = client.status().await.expect("status");
        compact(client, status.header.expect("a header").revision).await;
        let third = self.keys / 3;
        for numbers in [2 * third..self.keys, 0..third, third..2 * third] {
            remove(client, numbers).await;
        }
        let names: Vec<String> = self.role_names().collect();
        let (first, last) = names.split_at(names.len() / 2);
        for role in last.iter().rev().chain(first).cloned() {
            let deleted = client.call(AuthRoleDeleteRequest { role }).await;
            deleted.expect("the role exists");
        }
    }

    fn role_names(&self) -> impl Iterator<Item = String> {
        let name =
            |(number, bytes): (usize, &usize)| format!("{number:03}{}", "r".repeat(bytes - 3));
        self.roles.iter().enumerate().map(name)
    }
}

fn key(number: usize) -> String {
    format!("k{number:05}")
}

/// Deletes keys, and compacts everything before a later put.
async fn remove(client: &Client, numbers: Range<usize>) {
    let delete = DeleteRangeRequest {
        key: key(numbers.start).into(),
        range_end: key(numbers.end).into(),
        prev_kv: false,
    };
    client.call(delete).await.expect("delete");
    compact(client, client.put("later", "").await.expect("put")).await;
}

async fn compact(client: &Client, revision: i64) {
    let compaction = CompactionRequest {
        revision,
        physical: true,
    };
    client.call(compaction).await.expect("compaction");
}

/// Restores a snapshot of Quorate in etcd, removes the content of both, and lets etcd check its file.
async fn check(shape: &Shape, peers: &Peers, directory: &Path) {
    println!("{shape:?}");
    let quorate = Cluster::start(&create(directory, "quorate"), 1, FAST_ALONE).await;
    let source = quorate.members[0].client();
    shape.fill(source).await;
    let (file, etcdutl) = (
        directory.join("snapshot.db"),
        peers.etcd.with_file_name("etcdutl"),
    );
    save(source, &file).await;
    let command = [text(&etcdutl), "snapshot", "restore", text(&file)];
    let etcd = restore(&peers.etcd, &command, &create(directory, "etcd")).await;
    let copy = etcd.members[0].client();
    let expected = Contents::of(source).await;
    Contents::of(copy).await.assert_same(&expected, "restored");

    tokio::join!(shape.empty(source), shape.empty(copy));
    let expected = Contents::of(source).await;
    Contents::of(copy).await.assert_same(&expected, "emptied");
    save(copy, &file).await;
    let mut status = std::process::Command::new(etcdutl);
    status.args(["snapshot", "status", text(&file)]);
    execute(status).await.expect("a consistent database");
}

#[test]
fn etcd_compacts_a_leaf_that_does_not_fit_into_a_full_branch() {
    let Some(peers) = peers() else { return };
    let shape = Shape {
        keys: 2 * CHILDREN + 1,
        value_bytes: HALF_PAGE,
        ..Shape::default()
    };
    run(async |directory| check(&shape, &peers, &directory).await);
}

#[test]
fn etcd_deletes_roles_whose_names_do_not_share_a_page() {
    let Some(peers) = peers() else { return };
    let shape = Shape {
        roles: vec![2_100; 2],
        ..Shape::default()
    };
    run(async |directory| check(&shape, &peers, &directory).await);
}

#[test]
fn etcd_empties_trees_of_many_shapes() {
    let Some(peers) = peers() else { return };
    // With the old version, there is one leaf less than full branches hold, or up to two more.
    let sizes = [
        (CHILDREN - 2, TWO_PAGES, 1_400),
        (CHILDREN, PAGE, 2_100),
        (2 * CHILDREN, TWO_PAGES, 9_000),
        (2 * CHILDREN + 1, PAGE, NAME_BYTES_MAX),
    ];
    for (number, (keys, value_bytes, name_bytes)) in sizes.into_iter().enumerate() {
        // Names of the full length, a half and a third of it, in turn.
        let roles = (0..9 + 4 * number).map(|role| name_bytes / (1 + role % 3));
        let shape = Shape {
            keys,
            value_bytes,
            roles: roles.collect(),
        };
        run(async |directory| check(&shape, &peers, &directory).await);
    }
}

#[test]
fn names_that_no_snapshot_can_hold_are_refused() {
    run(async |directory| {
        let cluster = Cluster::start(&directory, 1, FAST_ALONE).await;
        let (client, name) = (cluster.members[0].client(), "n".repeat(NAME_BYTES_MAX + 1));
        let user = AuthUserAddRequest {
            name: name.clone(),
            ..Default::default()
        };
        let user = client.call(user).await.map(drop);
        let role = client.call(AuthRoleAddRequest { name }).await.map(drop);
        for added in [user, role] {
            let status = added.expect_err("the name is too long");
            assert_eq!(status.code(), Code::InvalidArgument);
            let limit = format!("at most {NAME_BYTES_MAX} bytes");
            assert!(status.message().contains(&limit), "{status}");
        }
    });
}
