//! The queue behind locks and elections. As in etcd, each contender has the key `NAME/LEASE`, and the one
//! whose key was created first has its turn.
//!
//! Each place has a lease of its own, and is left by revoking it. So a request that arrives late cannot
//! create the key again, and two tasks of one process never share a place.

use std::{pin::pin, time::Duration};

use bytes::Bytes;
use futures_util::future::select;
use quorate_proto::etcdserverpb::{
    Compare, RangeRequest, TxnRequest, WatchCreateRequest,
    range_request::{SortOrder, SortTarget},
    watch_create_request::FilterType,
};
use quorate_runtime::clock;
use tonic::{Code, Status};

use crate::{
    Client, Session, WatchError, prefix_range,
    retry::{PERSIST_PAUSE, persist},
    txn,
};

#[derive(Clone, Debug)]
pub(crate) struct Queue {
    pub(crate) client: Client,
    pub(crate) prefix: Bytes,
    ttl: Duration,
}

/// A key in a queue.
#[derive(Debug)]
pub(crate) struct Place {
    pub(crate) client: Client,
    pub(crate) session: Session,
    pub(crate) key: Bytes,
    /// The revision at which the key was created.
    pub(crate) revision: i64,
}

impl Queue {
    pub(crate) fn new(client: &Client, name: &[u8], ttl: Duration) -> Self {
        Self {
            client: client.following_leader(),
            prefix: [name, b"/"].concat().into(),
            ttl,
        }
    }

    pub(crate) async fn wait_for_turn(&self, value: &[u8]) -> Result<Place, Status> {
        let place = self.take_turn(value, true).await?;
        Ok(place.expect("a contender that waits gets its turn"))
    }

    /// Joins the queue, again whenever the place is lost, and returns when it is the first. Unless `waits`,
    /// returns `None` if another one is.
    pub(crate) async fn take_turn(
        &self,
        value: &[u8],
        waits: bool,
    ) -> Result<Option<Place>, Status> {
        loop {
            let Some(place) = self.join(value).await? else {
                continue;
            };
            while place.session.is_alive() {
                let earlier = RangeRequest {
                    max_create_revision: place.revision - 1,
                    ..self.by_age(SortOrder::Descend)
                };
                let response = persist(|| {
                    self.client
                        .txn([place.exists()], [txn::range(earlier.clone())])
                })
                .await?;
                if !response.succeeded || !place.session.is_alive() {
                    break;
                }
                let Some(before) = txn::found(&response, 0) else {
                    return Ok(Some(place));
                };
                if !waits {
                    return place.session.close().await.map(|()| None);
                }
                let deleted = maybe_deleted(
                    &self.client,
                    &before.key,
                    response.header.unwrap_or_default().revision,
                );
                select(pin!(place.session.ended()), pin!(deleted)).await;
            }
            // If the lease still exists, its key would keep the others waiting until it expires.
            let _ = place.session.close().await;
        }
    }

    /// Returns `None` if the new lease has ended already.
    async fn join(&self, value: &[u8]) -> Result<Option<Place>, Status> {
        let session = persist(|| self.client.session(self.ttl))
            .await?
            .single_use();
        let key = Bytes::from(
            [
                &self.prefix[..],
                format!("{:x}", session.lease()).as_bytes(),
            ]
            .concat(),
        );
        // The condition keeps a late attempt from replacing a value that was proclaimed since then.
        let request = TxnRequest {
            compare: vec![txn::is_created_at(&key, 0)],
            success: vec![txn::put_with_lease(&key, value, session.lease())],
            failure: vec![txn::get(&key)],
        };
        let response = match persist(|| self.client.call(request.clone())).await {
            Err(status) if status.code() == Code::NotFound => return Ok(None),
            response => response?,
        };
        let revision = txn::found(&response, 0)
            .map_or(response.header.unwrap_or_default().revision, |kv| {
                kv.create_revision
            });
        Ok(Some(Place {
            client: self.client.clone(),
            session,
            key,
            revision,
        }))
    }

    /// A request for the oldest or the newest key.
    pub(crate) fn by_age(&self, order: SortOrder) -> RangeRequest {
        let (key, range_end) = prefix_range(&self.prefix);
        RangeRequest {
            key,
            range_end,
            limit: 1,
            sort_target: SortTarget::Create.into(),
            sort_order: order.into(),
            ..Default::default()
        }
    }
}

impl Place {
    pub(crate) fn exists(&self) -> Compare {
        txn::is_created_at(&self.key, self.revision)
    }

    /// Waits until the session has ended, or the key is gone.
    pub(crate) async fn lost(&self) {
        let deleted = async {
            while let Ok(response) =
                persist(|| self.client.txn([self.exists()], [txn::get(&self.key)])).await
                && response.succeeded
            {
                maybe_deleted(
                    &self.client,
                    &self.key,
                    response.header.unwrap_or_default().revision,
                )
                .await;
            }
        };
        select(pin!(self.session.ended()), pin!(deleted)).await;
    }
}

/// Waits until a key is deleted after a revision, or its watch fails.
async fn maybe_deleted(client: &Client, key: &Bytes, revision: i64) {
    let request = WatchCreateRequest {
        key: key.clone(),
        // Some versions of etcd omit a deletion at the revision of a compaction if the watch starts there.
        start_revision: revision,
        filters: vec![FilterType::Noput.into()],
        ..Default::default()
    };
    let event = async { client.watch(request).await?.next().await };
    if let Err(WatchError::Failed(_)) = event.await {
        clock::sleep(PERSIST_PAUSE).await;
    }
}
