//! Clients that write continuously and record the acknowledged writes.

use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use quorate_net::NotSent;
use quorate_proto::mvccpb::KeyValue;
use quorate_runtime::task;
use tokio::task::JoinHandle;

use super::{Client, Member, Observed as _, eventually};

/// Time limit for the next write, which may have to wait for an election.
const WRITE_LIMIT: Duration = Duration::from_secs(60);

/// Pause after a failed write, because the member is probably down.
const FAILURE_PAUSE: Duration = Duration::from_millis(20);

/// Keys of acknowledged writes, with their revisions. The value of each key is the key itself.
pub(crate) type Acknowledged = BTreeMap<String, i64>;

/// Concurrent writers. Each puts its own keys, one after the other and each only once.
pub(crate) struct Writers {
    stop: Arc<AtomicBool>,
    acknowledged: Arc<Mutex<Acknowledged>>,
    failures: Arc<Mutex<Vec<String>>>,
    tasks: Vec<JoinHandle<()>>,
}

impl Writers {
    /// Starts `per_client` writers on each client. Their keys begin with `prefix`.
    pub(crate) fn start(clients: &[Client], per_client: usize, prefix: &str) -> Self {
        let (stop, acknowledged) = (Arc::<AtomicBool>::default(), Arc::default());
        let failures = Arc::<Mutex<Vec<String>>>::default();
        let mut tasks = Vec::new();
        for (member, client) in clients.iter().enumerate() {
            for writer in 0..per_client {
                let writer = Writer {
                    client: client.clone(),
                    prefix: format!("{prefix}{member}/{writer}/"),
                    stop: stop.clone(),
                    acknowledged: Arc::clone(&acknowledged),
                    failures: failures.clone(),
                };
                tasks.push(task::spawn(writer.run()));
            }
        }
        Self {
            stop,
            acknowledged,
            failures,
            tasks,
        }
    }

    /// Writes that failed after they were sent, with the error. A client cannot safely retry these
    /// on another member.
    pub(crate) fn failures(&self) -> Vec<String> {
        let failures = self.failures.lock();
        failures.expect("not poisoned").clone()
    }

    /// Number of acknowledged writes.
    pub(crate) fn count(&self) -> usize {
        self.acknowledged.lock().expect("not poisoned").len()
    }

    /// Waits until `count` more writes are acknowledged. On a slow machine that may take any time, while writes succeed.
    pub(crate) async fn write(&self, count: usize) {
        let enough = self.count() + count;
        let mut written = 0;
        while written < enough {
            let has_grown = async || {
                let seen = (self.count(), self.failures().pop());
                seen.such_that(|(count, _last_failure)| *count > written)
            };
            (written, _) = eventually("a further write", WRITE_LIMIT, has_grown).await;
        }
    }

    /// Stops the writers, and returns the acknowledged writes.
    pub(crate) async fn stop(self) -> Acknowledged {
        self.stop.store(true, Ordering::Relaxed);
        for task in self.tasks {
            task.await.expect("the writer did not panic");
        }
        std::mem::take(&mut *self.acknowledged.lock().expect("not poisoned"))
    }
}

struct Writer {
    client: Client,
    prefix: String,
    stop: Arc<AtomicBool>,
    acknowledged: Arc<Mutex<Acknowledged>>,
    failures: Arc<Mutex<Vec<String>>>,
}

impl Writer {
    async fn run(self) {
        for number in 0.. {
            if self.stop.load(Ordering::Relaxed) {
                return;
            }
            let key = format!("{}{number:06}", self.prefix);
            match self.client.put(&key, &key).await {
                Ok(revision) => {
                    let mut all = self.acknowledged.lock().expect("not poisoned");
                    all.insert(key, revision);
                }
                // The write may still have been applied, but was not acknowledged.
                Err(status) => {
                    if !NotSent::is_source_of(&status) {
                        let mut all = self.failures.lock().expect("not poisoned");
                        all.push(format!("{key}: {}", status.message()));
                    }
                    tokio::time::sleep(FAILURE_PAUSE).await;
                }
            }
        }
    }
}

/// Checks that a member has all acknowledged writes. Returns all its keys below `w/`.
pub(crate) async fn assert_kept(acknowledged: &Acknowledged, member: &Member) -> Vec<KeyValue> {
    let read = async || member.client().local("w/").await;
    let kvs = eventually("the member answers", WRITE_LIMIT, read).await;
    let broken = broken_writes(acknowledged, &kvs);
    let shown = &broken[..broken.len().min(10)];
    let (count, of) = (broken.len(), acknowledged.len());
    assert!(
        broken.is_empty(),
        "{}: {count} of {of} acknowledged writes lost or changed: {shown:#?}",
        member.name()
    );
    println!("{}: {of} acknowledged writes, all kept", member.name());
    kvs
}

/// `kvs` are sorted by key.
fn broken_writes(acknowledged: &Acknowledged, kvs: &[KeyValue]) -> Vec<String> {
    let mut broken = Vec::new();
    for (key, &revision) in acknowledged {
        let found = kvs.binary_search_by(|kv| kv.key.as_ref().cmp(key.as_bytes()));
        let Ok(found) = found else {
            broken.push(format!("{key}: lost, acknowledged at revision {revision}"));
            continue;
        };
        let kv = &kvs[found];
        let expected = (revision, revision, 1, key.as_bytes());
        if (
            kv.create_revision,
            kv.mod_revision,
            kv.version,
            kv.value.as_ref(),
        ) != expected
        {
            broken.push(format!(
                "{key}: acknowledged at revision {revision}, but {kv:?}"
            ));
        }
    }
    broken
}

#[test]
fn lost_and_changed_writes_are_detected() {
    let kv = |key: &str, revision| KeyValue {
        key: key.to_owned().into(),
        value: key.to_owned().into(),
        create_revision: revision,
        mod_revision: revision,
        version: 1,
        lease: 0,
    };
    let acknowledged = Acknowledged::from([("a".to_owned(), 2), ("b".to_owned(), 3)]);
    let kept = vec![kv("a", 2), kv("aa", 4), kv("b", 3)];
    assert_eq!(broken_writes(&acknowledged, &kept), [""; 0]);

    assert_eq!(broken_writes(&acknowledged, &[]).len(), 2);
    assert_eq!(broken_writes(&acknowledged, &kept[..1]).len(), 1);
    let mut moved = kept.clone();
    moved[2] = kv("b", 4);
    assert_eq!(broken_writes(&acknowledged, &moved).len(), 1);
    let mut changed = kept.clone();
    changed[0].value = "x".into();
    assert_eq!(broken_writes(&acknowledged, &changed).len(), 1);
    let mut twice = kept;
    twice[0].version = 2;
    assert_eq!(broken_writes(&acknowledged, &twice).len(), 1);
}
