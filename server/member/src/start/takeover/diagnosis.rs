//! Finds out why a takeover cannot call a member. A failed call alone does not tell a member that still runs etcd from
//! one behind a proxy, or from one that refuses a certificate.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, Weak},
    time::Duration,
};

use quorate_admission::Listener;
use quorate_replication::peers::PeerClient;
use quorate_runtime::{clock, task};

/// A takeover that ends sooner needs no diagnosis.
const FIRST_DELAY: Duration = Duration::from_millis(300);

/// Pause between two examinations of a member.
const INTERVAL: Duration = Duration::from_secs(1);

/// Time limit for each answer. It includes the lookups with which the member checks the caller's certificate.
pub const LISTENER_TIMEOUT: Duration = Duration::from_secs(30);

/// The obstacle at each member's peer URLs. Each member is examined by a task of its own, until this is dropped.
#[derive(Default)]
pub(super) struct Diagnosis(Arc<Mutex<Obstacles>>);

#[derive(Default)]
struct Obstacles {
    own: Option<String>,
    of_others: BTreeMap<String, String>,
}

impl Diagnosis {
    /// Examines another member from now on.
    pub(super) fn follow(&self, peer_urls: &[String], peer: PeerClient) {
        let urls = peer_urls.join(",");
        let note = move |all: &mut Obstacles, listener: Listener| match listener.obstacle() {
            Some(obstacle) => drop(all.of_others.insert(urls.clone(), obstacle)),
            None => drop(all.of_others.remove(&urls)),
        };
        task::spawn(keep_examining(
            Arc::downgrade(&self.0),
            peer,
            Vec::new(),
            note,
        ));
    }

    /// Calls this member at its own URLs from now on. That shows what the others would meet, while they still run etcd
    /// and serve clients. Some networks let no machine reach itself at its public address, so a failure is only reported.
    pub(super) fn follow_own(&self, peer_urls: &[String], own: PeerClient) {
        let urls = peer_urls.join(",");
        let note = move |all: &mut Obstacles, listener: Listener| {
            let obstacle = match listener {
                Listener::Etcd { .. } => Some("a member of etcd answers there".to_owned()),
                listener => listener.obstacle(),
            };
            let text = obstacle.map(|obstacle| {
                format!(
                    "this member cannot call itself at {urls}, so the others probably cannot either; correct this before \
                     you switch another member: {obstacle}"
                )
            });
            match &text {
                _ if text == all.own => {}
                Some(text) => tracing::warn!(code = "own-peer-url-fails", "takeover: {text}"),
                None => tracing::info!("takeover: this member now reaches itself at {urls}"),
            }
            all.own = text;
        };
        task::spawn(keep_examining(
            Arc::downgrade(&self.0),
            own,
            peer_urls.to_vec(),
            note,
        ));
    }

    /// Says why this member cannot call itself, if it cannot.
    pub(super) fn own_obstacle(&self) -> Option<String> {
        lock(&self.0).own.clone()
    }

    /// Names each other member that Quorate cannot call, with the reason. Running etcd is no obstacle.
    pub(super) fn obstacles(&self) -> Vec<String> {
        let all = lock(&self.0);
        let named = all.of_others.iter();
        named.map(|(urls, it)| format!("{urls}: {it}")).collect()
    }
}

fn lock(all: &Mutex<Obstacles>) -> MutexGuard<'_, Obstacles> {
    all.lock().expect("no holder of this lock panics")
}

/// `own_urls` is empty if the peer is another member.
async fn keep_examining(
    all: Weak<Mutex<Obstacles>>,
    peer: PeerClient,
    own_urls: Vec<String>,
    note: impl Fn(&mut Obstacles, Listener),
) {
    clock::sleep(FIRST_DELAY).await;
    while all.strong_count() > 0 {
        let listener = Listener::of(&peer, LISTENER_TIMEOUT).await;
        if !listener.refuses_only_loopback(&own_urls).await
            && let Some(all) = all.upgrade()
        {
            note(&mut lock(&all), listener);
        }
        clock::sleep(INTERVAL).await;
    }
}
