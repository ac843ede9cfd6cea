//! Decides when a query is answered: when the member is current, and when the reader lacks the result.
//!
//! An index is a revision at which the result was as it is now. Usually it is that of the last change. It is a later one
//! if the member has forgotten that change. So a reader with this index or a greater one has the result, whichever member
//! it has asked before. While it waits, the index may grow for that reason alone, so the results are compared instead.

use std::{sync::Arc, time::Duration};

use quorate_consul::{Demand, Listing, Query, Refusal};
use quorate_runtime::clock;

use super::{ConsulServer, answers::Shared};

/// How long a query waits whose index the cluster has not reached, as after a restore. Its result may be outdated. But
/// without a pause, a reader that keeps its index would ask all the time.
const UNKNOWN_INDEX_WAIT_MAX: Duration = Duration::from_secs(5);

/// The result of a query.
pub(super) struct Found {
    pub(super) index: i64,
    pub(super) content: Content,
}

pub(super) enum Content {
    Catalog(Arc<Shared>),
    Keys(Listing),
}

impl ConsulServer {
    pub(super) async fn read(&self, query: &Query, wanted: &Demand) -> Result<Found, Refusal> {
        let began = clock::now();
        if !self.mirror.is_complete() {
            return Err(Refusal::NotCaughtUp);
        }
        if self.needs_leader(wanted) {
            let is_hopeless = self.node.leader().is_none() && self.freshness.may_be_behind();
            if is_hopeless || !self.freshness.confirm().await {
                return Err(Refusal::NoLeader);
            }
        }
        match wanted.index {
            0 => self.look_up(query).await,
            index if index > self.revision() => {
                let wait = wanted.wait.min(UNKNOWN_INDEX_WAIT_MAX);
                self.wait(query, wanted, began + wait).await
            }
            index => {
                let mut found = self.wait(query, wanted, began + wanted.wait).await?;
                found.index = found.index.max(index);
                Ok(found)
            }
        }
    }

    /// A reader that knows a later revision than this member must not go back in time.
    fn needs_leader(&self, wanted: &Demand) -> bool {
        let staleness = self.freshness.staleness();
        wanted.staleness_max.is_none_or(|max| staleness > max) || wanted.index > self.revision()
    }

    async fn wait(
        &self,
        query: &Query,
        wanted: &Demand,
        deadline: clock::Instant,
    ) -> Result<Found, Refusal> {
        let waiter = self.mirror.waiters.add(query)?;
        let known = match self.look_up(query).await? {
            found if found.index > wanted.index => return Ok(found),
            found => found.content.digest(),
        };
        loop {
            let is_over = clock::timeout_at(deadline, waiter.woken()).await.is_err();
            let found = self.look_up(query).await?;
            if found.content.digest() != known {
                return Ok(found);
            } else if self.freshness.may_be_behind() && self.needs_leader(wanted) {
                return Err(Refusal::NoLeader);
            } else if is_over {
                return Ok(found);
            }
        }
    }

    /// Whether a query finds a key now.
    pub(super) async fn finds_keys(&self, query: &Query, wanted: &Demand) -> Result<bool, Refusal> {
        let found = self
            .read(
                query,
                &Demand {
                    index: 0,
                    ..*wanted
                },
            )
            .await?;
        Ok(matches!(found.content, Content::Keys(listing) if !listing.is_empty()))
    }

    async fn look_up(&self, query: &Query) -> Result<Found, Refusal> {
        let (index, content) = match query {
            Query::Catalog(query) => {
                let answer = self.mirror.at(self.revision(), |copy| {
                    let rights = self.rights(&self.config.services)?;
                    let compute = || copy.registry.answer(query, &|key| rights.allow(key));
                    Ok(copy.answers.get(query, rights.version(), compute))
                });
                let shared = answer.await??;
                (shared.answer.index, Content::Catalog(shared))
            }
            Query::Keys(query) => {
                let prefix = self.config.keys.as_ref().ok_or(Refusal::NoKeys)?;
                let view = self.node.view().await;
                let listing = self.mirror.at(view.revision(), |copy| {
                    let rights = self.rights(prefix)?;
                    query.list(&view, prefix, &copy.deletions, &|key| rights.allow(key))
                });
                let listing = listing.await??;
                (listing.index, Content::Keys(listing))
            }
        };
        Ok(Found { index, content })
    }

    fn revision(&self) -> i64 {
        self.node.with_state(|it| it.revision())
    }
}

impl Content {
    fn digest(&self) -> u64 {
        match self {
            Self::Catalog(shared) => shared.digest,
            Self::Keys(listing) => listing.digest(),
        }
    }
}
