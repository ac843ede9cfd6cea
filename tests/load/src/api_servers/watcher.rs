//! The watcher with which an API server keeps its cache of one kind of object.

use std::{
    cell::{Cell, RefCell},
    time::Duration,
};

use futures_util::{StreamExt as _, stream};
use quorate_proto::{
    etcdserverpb::{
        WatchCreateRequest, WatchProgressRequest, WatchRequest, WatchResponse,
        watch_client::WatchClient, watch_request::RequestUnion,
    },
    mvccpb::event::EventType,
};
use tokio::time::sleep;
use tonic::Status;

use super::{link::Link, requests::Kind};
use crate::{LoadError, Recorder, channel::Channel, data};

/// Interval of progress requests. The API server sends them to serve lists from its cache.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(250);

pub(super) struct Watcher<'a> {
    kind: Kind,
    /// All events up to this revision have arrived. `i64::MAX` after the server has cancelled it.
    revision: Cell<i64>,
    /// Number of events that have arrived in order. An update or deletion counts only if it has `prev_kv`.
    events: Cell<u64>,
    /// Gets the latency of the puts that were due from `measured_from` on.
    latencies: &'a RefCell<Recorder>,
    measured_from: Duration,
}

impl<'a> Watcher<'a> {
    pub(super) fn new(
        kind: Kind,
        after_revision: i64,
        latencies: &'a RefCell<Recorder>,
        measured_from: Duration,
    ) -> Self {
        Self {
            kind,
            revision: Cell::new(after_revision),
            events: Cell::new(0),
            latencies,
            measured_from,
        }
    }

    /// Whether all events up to this revision have arrived, or the server has cancelled the watcher.
    pub(super) fn has_passed(&self, revision: i64) -> bool {
        self.revision.get() >= revision
    }

    pub(super) fn events(&self) -> u64 {
        self.events.get()
    }

    /// Receives events, also after the loss of a member. Returns if the server cancels the watcher.
    pub(super) async fn follow(&self, link: &Link<'_>) -> Result<(), LoadError> {
        let follow = async |channel| self.follow_on(channel).await;
        link.call("watch", follow).await.map(drop)
    }

    async fn follow_on(&self, channel: Channel) -> Result<(), Status> {
        let (key, range_end) = self.kind.range();
        let create = RequestUnion::CreateRequest(WatchCreateRequest {
            key,
            range_end,
            start_revision: self.revision.get() + 1,
            prev_kv: true,
            progress_notify: true,
            ..Default::default()
        });
        let progress = stream::repeat(RequestUnion::ProgressRequest(WatchProgressRequest {}));
        let progress = progress.then(|request| async {
            sleep(PROGRESS_INTERVAL).await;
            request
        });
        let requests = stream::iter([create]).chain(progress);
        let requests = requests.map(|request| WatchRequest {
            request_union: Some(request),
        });
        let mut client = WatchClient::new(channel).max_decoding_message_size(usize::MAX);
        let mut responses = client.watch(requests).await?.into_inner();
        while let Some(response) = responses.message().await? {
            if response.canceled {
                self.revision.set(i64::MAX);
                return Ok(());
            }
            self.receive(&response);
        }
        Err(Status::unavailable("the stream has ended"))
    }

    fn receive(&self, response: &WatchResponse) {
        if let Some(header) = &response.header
            && response.events.is_empty()
            && !response.created
        {
            self.revision.set(self.revision.get().max(header.revision));
        }
        let (now, mut latencies) = (data::uptime(), self.latencies.borrow_mut());
        for event in &response.events {
            let Some(kv) = &event.kv else { continue };
            if self.has_passed(kv.mod_revision) {
                let (kind, revision) = (self.kind, kv.mod_revision);
                latencies.failed(format!("{kind:?}: revision {revision} is out of order"));
                continue;
            }
            self.revision.set(kv.mod_revision);
            let is_whole = event.prev_kv.is_some() || kv.create_revision == kv.mod_revision;
            self.events.set(self.events.get() + u64::from(is_whole));
            let due = data::stamp(&kv.value);
            if event.r#type() == EventType::Put && due >= self.measured_from {
                latencies.succeeded(now.saturating_sub(due), 1);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use quorate_proto::{
        etcdserverpb::ResponseHeader,
        mvccpb::{Event, KeyValue},
    };

    use super::*;

    fn update(mod_revision: i64, has_previous: bool) -> WatchResponse {
        let kv = KeyValue {
            create_revision: 2,
            mod_revision,
            ..Default::default()
        };
        let event = Event {
            prev_kv: has_previous.then(|| kv.clone()),
            kv: Some(kv),
            ..Default::default()
        };
        WatchResponse {
            events: vec![event],
            ..Default::default()
        }
    }

    #[test]
    fn counts_only_whole_events_that_are_in_order() {
        let latencies = RefCell::default();
        let watcher = Watcher::new(Kind::Pods, 10, &latencies, Duration::ZERO);
        let progress = WatchResponse {
            header: Some(ResponseHeader {
                revision: 20,
                ..Default::default()
            }),
            ..Default::default()
        };
        let (repeated, without_previous) = (update(11, true), update(12, false));
        let after_its_progress = update(19, true);
        for response in [
            update(11, true),
            repeated,
            without_previous,
            progress,
            after_its_progress,
            update(21, true),
        ] {
            watcher.receive(&response);
        }
        assert_eq!((watcher.events(), latencies.borrow().errors), (2, 2));
        assert!(watcher.has_passed(21) && !watcher.has_passed(22));
    }
}
