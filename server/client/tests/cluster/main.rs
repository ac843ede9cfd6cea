//! The client with a cluster of members in the same process.

#![cfg(not(madsim))]

mod members;

use std::{
    any::Any,
    sync::{Arc, Mutex},
    time::Duration,
};

use members::{patient_client, run, start};
use quorate_client::{
    Attempt, AttemptObserver, CallOptions, Client, Credentials, WatchError, prefix_range,
};
use quorate_net::{ChannelOptions, NotSent};
use quorate_proto::etcdserverpb::*;
use quorate_runtime::clock;
use quorate_waiting::{Observed as _, eventually};
use tokio::{io::AsyncReadExt as _, net::TcpListener};
use tonic::{Code, Status};

/// Time limit for a state that a test waits for.
const LIMIT: Duration = Duration::from_secs(60);

/// Notes endpoint, method and error code of each attempt.
#[derive(Default)]
struct Noted(Mutex<Vec<String>>);

impl Noted {
    fn take(&self) -> Vec<String> {
        std::mem::take(&mut self.0.lock().expect("not poisoned"))
    }
}

impl AttemptObserver for Noted {
    fn begin(&self, attempt: &Attempt<'_>) -> u64 {
        let (_, method) = attempt.method.rsplit_once('/').expect("a path");
        let mut noted = self.0.lock().expect("not poisoned");
        noted.push(format!("{} {method}", attempt.endpoint));
        noted.len() as u64 - 1
    }

    fn end(&self, attempt: u64, result: Result<&dyn Any, &Status>) {
        let code = result.err().map_or(Code::Ok, Status::code);
        self.0.lock().expect("not poisoned")[attempt as usize] += &format!(" {code:?}");
    }
}

fn observed(client: &Client) -> (Client, Arc<Noted>) {
    let noted = Arc::<Noted>::default();
    let observer = Some(noted.clone() as Arc<dyn AttemptObserver>);
    (client.with(|options| options.observer = observer), noted)
}

#[test]
fn calls_use_the_next_endpoint_if_one_is_down() {
    run(async |cluster| {
        let (client, noted) = observed(&patient_client(cluster));
        client.put("a", "1").await.expect("all members are up");
        assert_eq!(noted.take(), ["0 Put Ok"]);
        cluster.stop(0).await;
        let single = client.with(|options| options.retries = false);
        let refused = single.put("a", "2").await.expect_err("the member is down");
        assert!(NotSent::is_source_of(&refused), "{refused}");
        assert_eq!(noted.take(), ["0 Put Unavailable"]);

        let first = client.with(|options| {
            options.endpoint = Some(0);
            options.timeout = Duration::from_millis(200);
        });
        assert!(first.get("a").await.is_err());
        let attempts = noted.take();
        assert!(attempts.len() > 2, "{attempts:?}");
        // The timeout can end the last attempt.
        let (last, repeated) = attempts.split_last().expect("more than two");
        assert!(last.starts_with("0 Range "), "{last}");
        let refused = repeated.iter().all(|it| it == "0 Range Unavailable");
        assert!(refused, "{attempts:?}");

        client.put("a", "3").await.expect("two members are up");
        assert_eq!(noted.take(), ["1 Put Ok"]);
        start(cluster, 0).await;
        cluster.stop(1).await;
        client.put("a", "4").await.expect("two members are up");
        assert_eq!(noted.take(), ["1 Put Unavailable", "2 Put Ok"]);
        let found = client.get("a").await.expect("two members are up");
        assert_eq!(found.expect("a key").value, "4");
    });
}

/// Reads a request for this key, and closes the connection without a response. Later connections
/// are refused.
async fn lose_request(listener: TcpListener, key: &[u8]) {
    let (mut connection, _) = listener.accept().await.expect("a connection");
    drop(listener);
    let mut received = Vec::new();
    while !received.windows(key.len()).any(|window| window == key) {
        let read = connection.read_buf(&mut received).await;
        assert_ne!(read.expect("an open connection"), 0);
    }
}

#[test]
fn write_is_not_repeated_if_it_may_have_been_executed() {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    runtime.expect("a runtime").block_on(async {
        for is_write in [true, false] {
            let listener = TcpListener::bind(("127.0.0.1", 0)).await.expect("a port");
            let addr = listener.local_addr().expect("a bound socket");
            let options = CallOptions {
                timeout: Duration::from_secs(1),
                ..CallOptions::default()
            };
            let client = Client::new([addr], ChannelOptions::for_clients(), options);
            let (client, noted) = observed(&client);
            let call = async {
                match is_write {
                    true => client.put("the key", "1").await.map(drop),
                    false => client.get("the key").await.map(drop),
                }
            };
            let (lost, ()) = tokio::join!(call, lose_request(listener, b"the key"));
            let lost = lost.expect_err("there is no response");
            assert_eq!(lost.code(), Code::Unavailable);
            // The last attempts to read were not sent, but the first one was.
            assert!(!NotSent::is_source_of(&lost), "{lost}");
            assert_eq!(noted.take().len() == 1, is_write);
        }
    });
}

fn create(prefix: &str, start_revision: i64) -> WatchCreateRequest {
    let (key, range_end) = prefix_range(prefix);
    WatchCreateRequest {
        key,
        range_end,
        start_revision,
        fragment: true,
        ..Default::default()
    }
}

#[test]
fn watch_gets_each_event_once_although_its_member_stops() {
    run(async |cluster| {
        let client = patient_client(cluster);
        client.put("w/0", "before").await.expect("put");
        let mut watch = client.watch(create("w/", 0)).await.expect("a watch");
        let mut written = Vec::new();
        let mut seen = Vec::new();
        for stopped in [None, Some(0), Some(1)] {
            if let Some(member) = stopped {
                cluster.stop(member).await;
            }
            // The response to this transaction has several fragments.
            let put = |number| PutRequest {
                key: format!("w/{number}").into(),
                value: vec![b'x'; members::FRAGMENT_BYTES].into(),
                ..Default::default()
            };
            let txn = TxnRequest {
                success: (0..3).map(|number| put(number).into()).collect(),
                ..Default::default()
            };
            let txn = client.call(txn).await.expect("two members are up");
            written.extend([txn.header.expect("a header").revision; 3]);
            written.push(client.put("w/a", "1").await.expect("two members are up"));
            while seen.len() < written.len() {
                let response = watch.next().await.expect("the watch is resumed");
                let kvs = response.events.into_iter().filter_map(|event| event.kv);
                seen.extend(kvs.map(|kv| kv.mod_revision));
            }
            assert_eq!(seen, written);
            if let Some(member) = stopped {
                start(cluster, member).await;
            }
        }
        watch.request_progress();
        let progress = watch.next().await.expect("progress");
        assert_eq!(progress.events, []);
        assert_eq!(
            progress.header.expect("a header").revision,
            written[written.len() - 1]
        );
    });
}

#[test]
fn watch_of_compacted_revisions_fails() {
    run(async |cluster| {
        let client = patient_client(cluster);
        for value in ["1", "2", "3"] {
            client.put("a", value).await.expect("put");
        }
        let (revision, physical) = (4, true);
        let compaction = CompactionRequest { revision, physical };
        client.call(compaction).await.expect("compact");
        let mut watch = client.watch(create("a", 2)).await.expect("a watch");
        for _ in 0..2 {
            let refused = watch.next().await.expect_err("compacted");
            assert!(matches!(refused, WatchError::Compacted(4)), "{refused:?}");
        }
    });
}

#[test]
fn lease_is_kept_alive_although_its_member_stops() {
    /// Long enough for a busy machine.
    const TTL_S: i64 = 9;
    run(async |cluster| {
        let client = patient_client(cluster);
        let grant = LeaseGrantRequest { ttl: TTL_S, id: 7 };
        client.call(grant).await.expect("a lease");
        let mut kept = client.keep_alive(7);
        kept.renewed().await.expect("the lease exists");
        let first_end = kept.alive_until();
        let stop = cluster.stop(0);
        let renew = async {
            while Some(clock::now()) <= first_end {
                let renewed = kept.renewed().await.expect("the lease exists");
                assert_eq!((renewed.id, renewed.ttl), (7, TTL_S));
                assert!(kept.alive_until() > Some(clock::now()));
            }
        };
        tokio::join!(stop, renew);
        let revoke = LeaseRevokeRequest { id: 7 };
        client.call(revoke).await.expect("the lease exists");
        let lost = kept.renewed().await.expect_err("the lease is revoked");
        assert_eq!(lost.code(), Code::NotFound);
        assert!(kept.alive_until() < Some(clock::now()));
    });
}

#[test]
fn a_session_outlasts_renewals_that_are_refused() {
    run(async |cluster| {
        let (client, name) = (patient_client(cluster), "root".to_owned());
        let set_password = async |client: &Client, password: &str| {
            let request = AuthUserChangePasswordRequest {
                name: name.clone(),
                password: password.into(),
                ..Default::default()
            };
            client.call(request).await.expect("changed");
        };
        let as_root =
            |it| client.with(|options| options.credentials = Credentials::password("root", it));
        add_root(&client).await;
        let (holder, noted) = observed(&as_root("pw"));
        let session = holder
            .session(Duration::from_secs(12))
            .await
            .expect("a session");
        set_password(&as_root("pw"), "other").await;
        let sees = async |attempt: &str| {
            let has_seen = async || {
                assert!(session.is_alive());
                let noted = noted.0.lock().expect("not poisoned").clone();
                noted.such_that(|noted| noted.iter().any(|it| it.ends_with(attempt)))
            };
            eventually(attempt, LIMIT, has_seen).await;
        };
        sees("Authenticate InvalidArgument").await;
        set_password(&as_root("other"), "pw").await;
        noted.0.lock().expect("not poisoned").fill(String::new());
        sees("LeaseKeepAlive Ok").await;
    });
}

#[test]
fn after_an_outage_a_dropped_guard_revokes_its_lease_and_a_session_does_not() {
    run(async |cluster| {
        let ttl = Duration::from_secs(5);
        let (client, noted) = observed(&patient_client(cluster));
        let guard = client.mutex("lock", ttl).lock().await.expect("the lock");
        let session = client.session(ttl).await.expect("a session");
        (0..3).for_each(|member| cluster.kill(member));
        tokio::join!(guard.lost(), session.ended());
        let revocations = || {
            let noted = noted.0.lock().expect("not poisoned");
            noted.iter().filter(|it| it.contains("LeaseRevoke")).count()
        };
        drop(session);
        // Its task runs on this thread.
        for _ in 0..100 {
            tokio::task::yield_now().await;
        }
        assert_eq!(revocations(), 0);
        drop(guard);
        eventually("a revocation", LIMIT, async || {
            revocations().such_that(|it| *it > 0)
        })
        .await;
    });
}

/// Adds the user `root` with the password `pw`, and enables authentication.
async fn add_root(client: &Client) {
    let (name, password) = ("root".to_owned(), "pw".to_owned());
    let user = AuthUserAddRequest {
        name: name.clone(),
        password,
        ..Default::default()
    };
    client.call(user).await.expect("a user");
    let (user, role) = (name.clone(), name);
    let grant = AuthUserGrantRoleRequest { user, role };
    client.call(grant).await.expect("granted");
    client.call(AuthEnableRequest {}).await.expect("enabled");
}

#[test]
fn client_with_a_password_renews_its_token() {
    run(async |cluster| {
        let client = patient_client(cluster);
        let as_root = |password| {
            let credentials = Credentials::password("root", password);
            observed(&client.with(|options| options.credentials = credentials))
        };
        let (root, noted) = as_root("pw");
        root.put("a", "1").await.expect("put");
        assert_eq!(
            noted.take(),
            ["0 Authenticate FailedPrecondition", "0 Put Ok"]
        );

        add_root(&client).await;
        noted.take();
        root.put("a", "2").await.expect("put");
        let renewed = ["0 Put InvalidArgument", "0 Authenticate Ok", "0 Put Ok"];
        assert_eq!(noted.take(), renewed);

        // A restarted member does not know its former tokens.
        let mut watch = root.watch(create("a", 0)).await.expect("a watch");
        cluster.stop(0).await;
        start(cluster, 0).await;
        let first = root.with(|options| options.endpoint = Some(0));
        noted.take();
        first.put("a", "3").await.expect("put");
        let renewed = ["0 Put Unauthenticated", "0 Authenticate Ok", "0 Put Ok"];
        assert_eq!(noted.take()[..3], renewed);
        assert_eq!(watch.next().await.expect("an event").events.len(), 1);

        let refused = client.put("a", "4").await.expect_err("there is no user");
        assert_eq!(refused.message(), "etcdserver: user name is empty");
        let refused = as_root("guessed").0.put("a", "4").await;
        let refused = refused.expect_err("the password is wrong");
        assert!(
            refused.message().contains("authentication failed"),
            "{refused}"
        );
        assert!(NotSent::is_source_of(&refused));
    });
}
