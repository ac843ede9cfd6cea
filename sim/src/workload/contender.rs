//! A client that competes with others for locks and elections.

use std::time::Duration;

use bytes::Bytes;
use madsim::time::sleep;

use super::Session;
use crate::{
    history::{Body, Outcome, Place, QueueAnswer, QueueCall, Request, Response},
    plan::{Stream, Workload},
    recorder::Recorder,
};

/// Pause after a failed call.
const FAILURE_PAUSE: Duration = Duration::from_millis(100);

/// Minimum and maximum time for which a contender usually keeps a lock, in milliseconds.
const TURN_MS: [u64; 2] = [1, 300];

/// Maximum number of proclamations of one leader.
const PROCLAMATIONS_MAX: u64 = 3;

/// Number of locks, and also of elections.
const NAMES: u64 = 2;

/// How often, in percent of its turns, a contender first asks for the leader of an election.
const ASK_PERCENT: u64 = 25;

pub(super) struct Contender {
    session: Session,
    stream: Stream,
    workload: Workload,
    recorder: Recorder,
    values: u64,
}

#[derive(Clone, Copy)]
struct Lease {
    id: i64,
    ttl_ms: u64,
}

impl Contender {
    pub(super) fn new(
        session: Session,
        stream: Stream,
        workload: &Workload,
        recorder: Recorder,
    ) -> Self {
        Self {
            session,
            stream,
            workload: workload.clone(),
            recorder,
            values: 0,
        }
    }

    /// Runs until the quiet phase begins. What it holds at that time is released by the expiry of
    /// its lease.
    pub(super) async fn run(mut self) {
        while !self.recorder.is_quiet() {
            match self.grant().await {
                Some(lease) => {
                    while self.compete(lease).await {
                        self.session.rest().await;
                    }
                }
                None => self.pause_and_switch().await,
            }
            self.session.rest().await;
        }
    }

    async fn pause_and_switch(&mut self) {
        self.session.go_on();
        sleep(FAILURE_PAUSE).await;
    }

    async fn grant(&mut self) -> Option<Lease> {
        let ttl_s = self.stream.within(self.workload.lease_ttl_s);
        let (id, ttl_s) = self.session.grant(ttl_s.cast_signed()).await?;
        let ttl_ms = ttl_s.unsigned_abs() * 1000;
        Some(Lease { id, ttl_ms })
    }

    /// Tries to get a lock or to win an election. Returns whether to use the lease again.
    async fn compete(&mut self, lease: Lease) -> bool {
        if self.recorder.is_quiet() {
            return false;
        }
        if self.stream.chance(self.workload.switch_percent) {
            self.session.go_on();
        }
        if self.stream.chance(ASK_PERCENT) {
            let name = election(&mut self.stream);
            self.call(QueueCall::Leader { name }).await;
        }
        let reuse = if self.stream.chance(50) {
            self.hold_lock(lease).await
        } else {
            self.lead(lease).await
        };
        reuse && self.keep_alive(lease).await
    }

    async fn hold_lock(&mut self, lease: Lease) -> bool {
        let name = name("lock", &mut self.stream);
        let lock = QueueCall::Lock {
            name,
            lease: lease.id,
        };
        let Some(QueueAnswer::Locked(key)) = self.call(lock).await else {
            return self.recover().await;
        };
        self.hold(lease).await;
        if self.stream.chance(self.workload.lease_abandon_percent) {
            return false;
        }
        if self.stream.chance(self.workload.lease_revoke_percent) {
            self.session.execute(Request::LeaseRevoke(lease.id)).await;
            return false;
        }
        self.call(QueueCall::Unlock { key }).await.is_some()
    }

    async fn lead(&mut self, lease: Lease) -> bool {
        let campaign = QueueCall::Campaign {
            name: election(&mut self.stream),
            lease: lease.id,
            value: self.value(),
        };
        let Some(QueueAnswer::Elected { key, created }) = self.call(campaign).await else {
            return self.recover().await;
        };
        let place = Place {
            key,
            created,
            lease: lease.id,
        };
        for _ in 0..self.stream.between(0, PROCLAMATIONS_MAX) {
            self.hold(lease).await;
            self.proclaim(&place).await;
        }
        if self.stream.chance(self.workload.lease_abandon_percent) {
            return false;
        }
        if self.call(QueueCall::Resign(place.clone())).await.is_none() {
            return self.recover().await;
        }
        if self.stream.chance(20) {
            // Some leaders proclaim another value although they have resigned.
            self.proclaim(&place).await;
        }
        true
    }

    async fn proclaim(&mut self, place: &Place) {
        let (place, value) = (place.clone(), self.value());
        self.call(QueueCall::Proclaim { place, value }).await;
    }

    /// Keeps the lock or the leadership for a while, sometimes for longer than the lease lasts.
    async fn hold(&mut self, lease: Lease) {
        let stay_ms = match self.stream.between(0, 19) {
            0 => lease.ttl_ms + self.stream.between(0, lease.ttl_ms),
            _ => self.stream.between(TURN_MS[0], TURN_MS[1]),
        };
        sleep(Duration::from_millis(stay_ms)).await;
    }

    /// Switches to another member after a failed call. Returns whether to use the lease again. A
    /// new lease corresponds to a client that was restarted.
    async fn recover(&mut self) -> bool {
        self.pause_and_switch().await;
        self.stream.chance(50)
    }

    async fn keep_alive(&mut self, lease: Lease) -> bool {
        let kept = self.session.execute(Request::LeaseKeepAlive(lease.id));
        let Outcome::Ok(Response {
            body: Body::LeaseKeepAlive { ttl_s },
            ..
        }) = kept.await
        else {
            return self.recover().await;
        };
        ttl_s > 0
    }

    /// Returns the answer if the call succeeded.
    async fn call(&mut self, call: QueueCall) -> Option<QueueAnswer> {
        match self.session.execute(Request::Queue(call.into())).await {
            Outcome::Ok(Response {
                body: Body::Queue(answer),
                ..
            }) => Some(answer),
            _ => None,
        }
    }

    fn value(&mut self) -> Bytes {
        self.values += 1;
        format!("c{}-{}", self.session.client(), self.values).into()
    }
}

/// Chooses an election, and returns its name.
pub(super) fn election(stream: &mut Stream) -> Bytes {
    name("election", stream)
}

fn name(of: &str, stream: &mut Stream) -> Bytes {
    let number = stream.between(1, NAMES);
    format!("{of}{number}").into()
}
