//! Keeps a lease alive.

use std::time::Duration;

use quorate_proto::etcdserverpb::{
    LeaseKeepAliveRequest, LeaseKeepAliveResponse, LeaseRevokeRequest,
};
use quorate_runtime::clock::{self, Elapsed, Instant};
use tonic::{Code, Status};

use crate::{Client, retry::is_fault_of_member, stream::Resumable};

/// How often a lease is renewed during its time to live.
const RENEWALS_PER_TTL: u32 = 3;

/// How long a revocation waits for the first member. It doubles for each further one, in case all are slow.
const REVOKE_PATIENCE: Duration = Duration::from_secs(1);

/// Keeps a lease alive, through another member if the current one fails. For a single renewal, or a
/// stream that is not resumed, pass a `LeaseKeepAliveRequest` to [`Client::call`].
pub struct LeaseKeepAlive {
    connection: Resumable<LeaseKeepAliveRequest, LeaseKeepAliveResponse>,
    lease: i64,
    renew_at: Instant,
    /// When a request was sent that has no response yet.
    asked_at: Option<Instant>,
    /// How long a member may take to respond.
    patience: Duration,
    alive_until: Option<Instant>,
}

impl Client {
    /// Returns what keeps a lease alive while [`LeaseKeepAlive::renewed`] is called in a loop.
    pub fn keep_alive(&self, lease: i64) -> LeaseKeepAlive {
        let now = clock::now();
        LeaseKeepAlive {
            connection: Resumable::new(self.clone()),
            lease,
            renew_at: now,
            asked_at: None,
            patience: self.deadline() - now,
            alive_until: None,
        }
    }

    /// Like [`Self::keep_alive`], for a lease whose grant or renewal was requested at `asked_at`.
    pub(crate) fn keep_granted_alive(
        &self,
        lease: i64,
        asked_at: Instant,
        ttl: Duration,
    ) -> LeaseKeepAlive {
        let client = self.following_leader().with(|options| {
            // If a member does not answer, there must be time to try another before the lease expires.
            options.timeout = options.timeout.min(ttl / RENEWALS_PER_TTL);
        });
        let mut renewals = client.keep_alive(lease);
        renewals.note_renewal(asked_at, ttl);
        renewals
    }

    /// Revokes a lease, which deletes its keys. It is no error if the lease is gone already. If a member does not answer
    /// soon, the next one is asked.
    ///
    /// # Errors
    /// See [`Client::call`].
    pub async fn revoke(&self, lease: i64) -> Result<(), Status> {
        let (options, deadline) = (&self.options, self.deadline());
        let mut patience = match self.has_choice() {
            true => REVOKE_PATIENCE.min(options.timeout / 2),
            false => Duration::MAX,
        };
        loop {
            let left = deadline - clock::now();
            let client = self.with(|options| options.timeout = left.min(patience));
            match client.call(LeaseRevokeRequest { id: lease }).await {
                Err(status) if is_fault_of_member(&status) && patience < left => {}
                Err(status) if status.code() != Code::NotFound => return Err(status),
                _ => return Ok(()),
            }
            patience = patience.saturating_mul(2);
        }
    }
}

impl LeaseKeepAlive {
    /// The time until which the lease certainly exists, unless it is revoked. `None` before the
    /// first renewal.
    pub fn alive_until(&self) -> Option<Instant> {
        self.alive_until
    }

    /// Renews the lease when a third of its time to live has passed, the first time immediately.
    /// The future can be dropped and this function called again.
    ///
    /// # Errors
    /// `NOT_FOUND`: the lease does not exist. `DEADLINE_EXCEEDED`: it was not renewed before
    /// [`Self::alive_until`]. Others: a member refused the request, or the connection was lost and
    /// the client does not retry.
    pub async fn renewed(&mut self) -> Result<LeaseKeepAliveResponse, Status> {
        clock::sleep_until(self.renew_at).await;
        let limit = self.alive_until;
        let limit = limit.unwrap_or_else(|| self.connection.client.deadline());
        let renewed = clock::timeout_at(limit, self.renew()).await;
        let too_late = || Status::deadline_exceeded("the lease was not renewed in time");
        renewed.unwrap_or_else(|Elapsed| Err(too_late()))
    }

    async fn renew(&mut self) -> Result<LeaseKeepAliveResponse, Status> {
        loop {
            match self.ask().await {
                Ok(response) if response.ttl > 0 => return Ok(response),
                Ok(_) => return Err(Status::not_found("etcdserver: requested lease not found")),
                Err(status) => self.connection.recover(status).await?,
            }
        }
    }

    /// Sends a request, unless an earlier call has sent one, and waits for the response.
    async fn ask(&mut self) -> Result<LeaseKeepAliveResponse, Status> {
        let request = LeaseKeepAliveRequest { id: self.lease };
        let asked_at = match (&self.connection.stream, self.asked_at) {
            (Some(_), Some(asked_at)) => asked_at,
            (Some((stream, _)), None) => {
                stream.send(request);
                clock::now()
            }
            // The request is sent when the stream is opened.
            (None, _) => clock::now(),
        };
        self.asked_at = Some(asked_at);
        let stream = self.connection.open(|| request).await?;
        let response = clock::timeout(self.patience, stream.message()).await;
        let silent = || Status::unavailable("the member does not respond");
        let response = response.unwrap_or_else(|Elapsed| Err(silent()))?;
        self.asked_at = None;

        let ttl = Duration::from_secs(response.ttl.max(0).unsigned_abs());
        self.note_renewal(asked_at, ttl);
        Ok(response)
    }

    fn note_renewal(&mut self, asked_at: Instant, ttl: Duration) {
        self.patience = ttl / RENEWALS_PER_TTL;
        self.renew_at = asked_at + self.patience;
        self.alive_until = Some(asked_at + ttl);
    }
}
