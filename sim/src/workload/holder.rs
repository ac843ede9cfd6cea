//! A client that holds one lease after another, with keys attached.

use std::time::Duration;

use madsim::time::sleep;
use quorate_core::{kv::LeaseId, request::PutRequest};

use super::{Session, keys::KeyChooser};
use crate::{
    history::{Body, Outcome, Request, Response},
    plan::{Stream, Workload},
    recorder::Recorder,
};

/// Pause after a failed operation.
const FAILURE_PAUSE: Duration = Duration::from_millis(100);

/// Maximum number of keep-alives for one lease.
const KEEP_ALIVES_MAX: u64 = 8;

/// Maximum delay of a keep-alive that just misses the expiry, in milliseconds.
const LATE_MS_MAX: u64 = 150;

pub(super) struct Holder {
    session: Session,
    stream: Stream,
    chooser: KeyChooser,
    workload: Workload,
    recorder: Recorder,
}

impl Holder {
    pub(super) fn new(
        session: Session,
        stream: Stream,
        workload: &Workload,
        recorder: Recorder,
    ) -> Self {
        let chooser = KeyChooser::new(session.client(), workload);
        Self {
            session,
            stream,
            chooser,
            workload: workload.clone(),
            recorder,
        }
    }

    /// Runs until the quiet phase begins. The last lease then expires.
    pub(super) async fn run(mut self) {
        while !self.recorder.is_quiet() {
            match self.grant().await {
                Some((lease, ttl_s)) => self.hold(lease, ttl_s).await,
                None => {
                    self.pause_and_switch().await;
                    self.session.rest().await;
                }
            }
        }
    }

    async fn pause_and_switch(&mut self) {
        self.session.go_on();
        sleep(FAILURE_PAUSE).await;
    }

    /// Returns a new lease and its time to live in seconds.
    async fn grant(&mut self) -> Option<(i64, i64)> {
        let ttl_s = self.stream.within(self.workload.lease_ttl_s);
        self.session.grant(ttl_s.cast_signed()).await
    }

    /// Attaches keys to a lease and renews it a few times, unless it is revoked, abandoned or lost
    /// before.
    async fn hold(&mut self, lease: i64, ttl_s: i64) {
        for _ in 0..self.stream.between(0, 3) {
            self.attach(lease).await;
        }
        let ttl_ms = ttl_s.unsigned_abs() * 1000;
        for _ in 0..self.stream.between(0, KEEP_ALIVES_MAX) {
            // Usually a third of the time to live, as in etcd's clients; sometimes shortly before
            // or after the expiry.
            let wait_ms = match self.stream.between(0, 9) {
                0 => ttl_ms - self.stream.between(0, ttl_ms / 4),
                1 => self.stream.between(1, 50),
                2 => ttl_ms + self.stream.between(0, LATE_MS_MAX),
                // Like a process that was suspended and does not notice it.
                3 => ttl_ms + self.stream.between(0, ttl_ms),
                _ => ttl_ms / 3,
            };
            sleep(Duration::from_millis(wait_ms)).await;
            if self.recorder.is_quiet() || self.stream.chance(self.workload.lease_abandon_percent) {
                return;
            }
            if self.stream.chance(self.workload.lease_revoke_percent) {
                self.session.execute(Request::LeaseRevoke(lease)).await;
                return;
            }
            if !self.keep(lease).await {
                return;
            }
        }
        if self.stream.chance(30) {
            // Without a keep-alive, the lease should have expired.
            sleep(Duration::from_millis(ttl_ms + 500)).await;
            self.session.execute(Request::LeaseTimeToLive(lease)).await;
        }
    }

    async fn attach(&mut self, lease: i64) {
        let key = self.chooser.one(&mut self.stream);
        let put = PutRequest {
            lease: LeaseId::new(lease),
            ..PutRequest::new(key, self.chooser.value(&mut self.stream))
        };
        self.session.execute(Request::Put(put)).await;
    }

    /// Sends a keep-alive. After a failure, it is either repeated at the same member, or the client
    /// switches to another one. Returns false if the lease no longer exists.
    async fn keep(&mut self, lease: i64) -> bool {
        if self.stream.chance(self.workload.switch_percent) {
            self.session.go_on();
        }
        if self.stream.chance(20) {
            self.session.execute(Request::LeaseTimeToLive(lease)).await;
        }
        while !self.recorder.is_quiet() {
            match self.session.execute(Request::LeaseKeepAlive(lease)).await {
                Outcome::Ok(Response {
                    body: Body::LeaseKeepAlive { ttl_s },
                    ..
                }) => return ttl_s > 0,
                // This way, a suspended leader gets a keep-alive as soon as it continues.
                _ if self.stream.chance(self.workload.stay_percent) => sleep(FAILURE_PAUSE).await,
                _ => {
                    self.pause_and_switch().await;
                    break;
                }
            }
        }
        true
    }
}
