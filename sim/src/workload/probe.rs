//! Requests that show whether a member serves clients again after the last fault.

use std::time::Duration;

use bytes::Bytes;
use madsim::time::sleep;
use quorate_core::{
    kv::KeyRange,
    request::{PutRequest, RangeRequest},
};

use super::{FIRST_PROBE, Session, Users, client_number};
use crate::{
    history::{Outcome, QueueCall, Request, Response, reason},
    plan::Plan,
    recorder::Recorder,
};

/// Timeout of one attempt, unless the links are so long that a write needs more.
const TIMEOUT_MIN: Duration = Duration::from_secs(2);

/// Timeout for the refusal of a token. It is long enough to show a refusal that comes too late.
const TOKEN_TIMEOUT: Duration = Duration::from_secs(6);

/// Pause between attempts.
const RETRY: Duration = Duration::from_millis(100);

/// Time to live of a probe's lease, in seconds. It is longer than all probes together take.
const LEASE_TTL_S: i64 = 30;

/// The lock for which all probes wait.
const LOCK: &str = "probe";

/// Writes a key through `member`, takes a lock if `plan` has contenders, and reads the key. Each
/// request is repeated until it succeeds. Then tries the invalid tokens of earlier lineages.
pub async fn probe(member: u64, plan: Plan, users: Users, recorder: Recorder) {
    let client = client_number(FIRST_PROBE + member, &recorder);
    let mut session = Session::new(&plan, client, member, users.root(), recorder);
    let timeout = TIMEOUT_MIN.max(Duration::from_micros(2 * plan.cluster.write_us()));
    session.set_timeout(timeout);
    let mut probe = Probe {
        session,
        timeout,
        tries: 0,
    };
    let key = Bytes::from(format!("probe{member}"));
    probe.write(&key).await;
    if plan.workload.contenders > 0 {
        let patience = Duration::from_millis(plan.schedule.quiet_ms);
        probe.take_turn(patience).await;
    }
    probe.read(key).await;
    probe.session.set_timeout(TOKEN_TIMEOUT);
    probe.session.try_inherited_tokens().await;
}

struct Probe {
    session: Session,
    timeout: Duration,
    tries: i64,
}

impl Probe {
    /// Sends a request. If it fails, returns the reason after a pause.
    async fn ask(&mut self, request: Request) -> Result<Response, String> {
        match self.session.execute(request).await {
            Outcome::Ok(response) => Ok(response),
            Outcome::Failed(text) | Outcome::Unknown(text) => {
                sleep(RETRY).await;
                Err(text)
            }
        }
    }

    async fn write(&mut self, key: &Bytes) {
        loop {
            self.tries += 1;
            let value = format!("c{}-{}", self.session.client(), self.tries);
            let put = PutRequest::new(key.clone(), value);
            if self.ask(Request::Put(put)).await.is_ok() {
                return;
            }
        }
    }

    /// Takes the lock, and releases it. An attempt takes at most `patience`.
    async fn take_turn(&mut self, patience: Duration) {
        let mut lease = self.grant().await;
        loop {
            let lock = QueueCall::Lock {
                name: LOCK.into(),
                lease,
            };
            self.session.set_timeout(patience);
            let locked = self.ask(Request::Queue(lock.into())).await;
            self.session.set_timeout(self.timeout);
            match locked {
                Ok(_) => break,
                Err(text) if is_lost(&text) => {
                    self.end(lease).await;
                    lease = self.grant().await;
                }
                // With the same lease, the next attempt keeps its place in the queue.
                Err(_) => {}
            }
        }
        // This releases the lock.
        self.end(lease).await;
    }

    /// Revokes a lease. Requests with this lease that arrive later cannot take the lock any more.
    async fn end(&mut self, lease: i64) {
        while let Err(text) = self.ask(Request::LeaseRevoke(lease)).await
            && !is_lost(&text)
        {}
    }

    async fn grant(&mut self) -> i64 {
        loop {
            match self.session.grant(LEASE_TTL_S).await {
                Some((lease, _)) => return lease,
                None => sleep(RETRY).await,
            }
        }
    }

    async fn read(&mut self, key: Bytes) {
        let get = Request::Range(RangeRequest::new(KeyRange::Key(key)).into());
        while self.ask(get.clone()).await.is_err() {}
    }
}

/// Whether the lease, or its place in the queue, no longer exists.
fn is_lost(text: &str) -> bool {
    [reason::LEASE_NOT_FOUND, reason::SESSION_EXPIRED].contains(&text)
}
