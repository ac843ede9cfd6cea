//! Watches that the server itself uses.

use std::vec;

use quorate_core::{
    Error,
    auth::AuthError,
    kv::{Event, KeyRange},
    watch::CreateRequest,
};
use quorate_node::NodeError;
use quorate_replication::replica::{Reader, WatchStream};
use quorate_storage::Values;

use crate::{context::Context, errors::ApiError};

/// The events of a watch.
pub(crate) struct Events {
    watch: WatchStream,
    values: Values,
    ready: vec::IntoIter<Event>,
}

impl Events {
    /// Watches a range from a revision on. `reader` is the client that gets the events, if there is one.
    pub(crate) fn of(
        context: &Context,
        reader: Option<Reader>,
        range: KeyRange,
        start_revision: i64,
    ) -> Self {
        let watch = context.node.watch();
        watch.create_for(
            reader,
            CreateRequest {
                range,
                start_revision,
                progress_notify: false,
                no_put: false,
                no_delete: false,
                prev_kv: false,
                watch_id: 0,
                fragment: false,
            },
        );
        Self {
            watch,
            values: context.node.values().clone(),
            ready: Vec::new().into_iter(),
        }
    }

    /// The next event.
    ///
    /// # Errors
    /// The event was compacted before it was read, its value is damaged, the reader has lost its permission, or the
    /// server stops.
    pub(crate) async fn next(&mut self) -> Result<Event, ApiError> {
        loop {
            if let Some(mut event) = self.ready.next() {
                self.values.load(&mut event).await?;
                return Ok(event);
            }
            let response = self.watch.next().await.ok_or(NodeError::Stopped)?;
            if response.canceled {
                return Err(match response.compact_revision {
                    0 => AuthError::PermissionDenied.into(),
                    _ => Error::Compacted.into(),
                });
            }
            self.ready = response.events.into_iter();
        }
    }

    /// Waits until a key is deleted.
    ///
    /// # Errors
    /// The errors of [`Self::next`].
    pub(crate) async fn deleted(&mut self) -> Result<(), ApiError> {
        while !matches!(self.next().await?, Event::Delete { .. }) {}
        Ok(())
    }
}
