//! A watch client that checks the responses of a stream against the complete history.

use std::collections::{BTreeMap, VecDeque};

use quorate_core::{
    kv::{Event, KeyRange},
    limits::WatchLimits,
    watch::{CreateRequest, NO_WATCH_ID, PERMISSION_DENIED, WatchResponse},
};

use crate::{
    Model,
    model::{is_inside, watched, without_prev},
};

/// The client's side of one stream.
pub struct Client {
    limits: WatchLimits,
    /// Watch ids in use after all requests that were sent.
    ids: Vec<i64>,
    next_id: i64,
    /// Expected answers, in the order of the requests.
    due: VecDeque<Due>,
    /// Watchers whose created response was received.
    open: BTreeMap<i64, Watch>,
}

struct Due {
    response: WatchResponse,
    /// The watcher that this response creates.
    creates: Option<Watch>,
}

struct Watch {
    request: CreateRequest,
    /// The first revision whose events are not yet checked.
    next: i64,
    /// Received events from `next` on.
    seen: Vec<Event>,
    /// The compact revision when the request was sent, if the start was below it. Such a watcher
    /// must be cancelled.
    doomed: Option<i64>,
    canceled: bool,
}

impl Client {
    /// Creates the client of a stream without watchers.
    pub fn new(limits: WatchLimits) -> Self {
        Self {
            limits,
            ids: Vec::new(),
            next_id: 0,
            due: VecDeque::new(),
            open: BTreeMap::new(),
        }
    }

    /// Records a create request.
    pub fn ask(&mut self, mut request: CreateRequest, model: &Model) {
        request.range = watched(&request.range);
        let id = match self.assign_id(&request) {
            Ok(id) => id,
            Err(reason) => return self.refuse(reason, model),
        };
        self.ids.push(id);
        let revision = model.revision();
        let next = match request.start_revision {
            0 => revision + 1,
            start => start,
        };
        let compacted = model.compact_revision();
        self.due.push_back(Due {
            response: WatchResponse {
                watch_id: id,
                revision,
                created: true,
                ..WatchResponse::default()
            },
            creates: Some(Watch {
                request,
                next,
                seen: Vec::new(),
                doomed: (next < compacted).then_some(compacted),
                canceled: false,
            }),
        });
    }

    /// Records a create request that is refused for this reason.
    pub fn refuse(&mut self, reason: &str, model: &Model) {
        let response = WatchResponse {
            watch_id: NO_WATCH_ID,
            revision: model.revision(),
            created: true,
            canceled: true,
            cancel_reason: reason.to_owned(),
            ..WatchResponse::default()
        };
        let creates = None;
        self.due.push_back(Due { response, creates });
    }

    /// Returns the watch id of a new watcher, or the reason why it is refused.
    fn assign_id(&mut self, request: &CreateRequest) -> Result<i64, &'static str> {
        if request.start_revision < 0 {
            return Err("etcdserver: mvcc: required revision has been compacted");
        }
        if matches!(&request.range, KeyRange::Range { start, end } if end <= start) {
            return Err("mvcc: watcher range is empty");
        }
        if self.ids.contains(&request.watch_id) && request.watch_id != 0 {
            return Err("mvcc: duplicate watch ID provided on the WatchStream");
        }
        if request.watch_id != 0 {
            return Ok(request.watch_id);
        }
        let id = (self.next_id..)
            .find(|id| !self.ids.contains(id))
            .expect("ids do not run out");
        self.next_id = id + 1;
        Ok(id)
    }

    /// Records a cancel request. There is no answer if the id is unknown.
    pub fn cancel(&mut self, id: i64, model: &Model) {
        if self.ids.contains(&id) {
            self.ids.retain(|other| *other != id);
            let response = WatchResponse {
                watch_id: id,
                revision: model.revision(),
                canceled: true,
                ..WatchResponse::default()
            };
            let creates = None;
            self.due.push_back(Due { response, creates });
        }
    }

    /// Expects the end of each watcher whose range the user may no longer read.
    pub fn cancel_denied(&mut self, may_read: impl Fn(&KeyRange) -> bool, model: &Model) {
        let open = self
            .open
            .iter()
            .filter(|(id, it)| self.ids.contains(id) && !it.canceled);
        let denied = open.filter(|(_, it)| !may_read(&it.request.range));
        for id in denied.map(|(id, _)| *id).collect::<Vec<_>>() {
            self.cancel(id, model);
            let due = self.due.back_mut().expect("the id is known");
            PERMISSION_DENIED.clone_into(&mut due.response.cancel_reason);
        }
    }

    /// Checks a response of the stream.
    pub fn receive(&mut self, response: &WatchResponse, model: &Model) {
        if response.created || (response.canceled && response.compact_revision == 0) {
            return self.receive_answer(response);
        }
        // A client may also choose this id for a watcher.
        let is_progress = !response.canceled && response.events.is_empty();
        if response.watch_id == NO_WATCH_ID && is_progress {
            for watch in self.open.values_mut().filter(|watch| !watch.canceled) {
                watch.check_to(response.revision, model);
            }
            return;
        }
        let watch = self.open.get_mut(&response.watch_id);
        let watch = watch.unwrap_or_else(|| panic!("no watcher for {response:#?}"));
        assert!(!watch.canceled, "after the cancellation: {response:#?}");
        match response.canceled {
            true => watch.receive_compacted(response, model),
            false => watch.receive(response, &self.limits, model),
        }
    }

    fn receive_answer(&mut self, response: &WatchResponse) {
        let due = self.due.pop_front();
        let Due {
            response: expected,
            creates,
        } = due.unwrap_or_else(|| panic!("no request for {response:#?}"));
        assert_eq!(*response, expected);
        if response.canceled && !response.created {
            self.open.remove(&response.watch_id);
        }
        if let Some(watch) = creates {
            let before = self.open.insert(response.watch_id, watch);
            assert!(before.is_none(), "a watch id was assigned twice");
        }
    }

    /// Checks that all requests were answered and all events received.
    pub fn finish(&mut self, model: &Model) {
        assert!(self.due.is_empty(), "a request was not answered");
        for watch in self.open.values_mut().filter(|watch| !watch.canceled) {
            assert_eq!(watch.doomed, None, "compaction must cancel the watcher");
            watch.check_to(i64::MAX, model);
        }
    }

    /// Whether a progress request would be answered after all responses were sent: there must be
    /// watchers, and all must have reached their start revision.
    pub fn has_progress(&self, model: &Model) -> bool {
        let mut live = self
            .open
            .values()
            .filter(|watch| !watch.canceled)
            .peekable();
        let reached = |watch: &Watch| watch.request.start_revision <= model.revision();
        live.peek().is_some() && live.all(reached)
    }
}

impl Watch {
    fn receive(&mut self, response: &WatchResponse, limits: &WatchLimits, model: &Model) {
        let WatchResponse {
            revision,
            events,
            fragment,
            ..
        } = response;
        assert_eq!(self.doomed, None, "compacted events: {response:#?}");
        assert!(self.request.fragment || !fragment, "{response:#?}");
        let Some(last) = events.last() else {
            assert!(self.request.progress_notify, "{response:#?}");
            return self.check_to(*revision, model);
        };
        let mut mains: Vec<i64> = events.iter().map(Event::mod_revision).collect();
        mains.dedup();
        assert!(mains.len() <= limits.replay_revisions_max.max(1));
        assert!(last.mod_revision() <= *revision && *revision <= model.revision());
        self.seen.extend(events.iter().cloned());
        // Clients resume after the header, so no event that it covers may be missing.
        if !fragment {
            self.check_to(*revision, model);
        }
    }

    fn receive_compacted(&mut self, response: &WatchResponse, model: &Model) {
        let compact_revision = response.compact_revision;
        let expected = WatchResponse {
            watch_id: response.watch_id,
            canceled: true,
            compact_revision,
            ..WatchResponse::default()
        };
        assert_eq!(*response, expected);
        assert!(self.next < compact_revision && compact_revision <= model.compact_revision());
        assert!(
            self.doomed
                .is_none_or(|compacted| compacted == compact_revision)
        );
        self.canceled = true;
    }

    /// Checks that the received events are exactly those expected up to `revision`.
    fn check_to(&mut self, revision: i64, model: &Model) {
        let revisions = self.next..=revision.min(model.revision());
        let events = revisions.flat_map(|main| model.events(main));
        let wanted: Vec<Event> = events.filter_map(|event| self.wants(event)).collect();
        // Previous values are omitted if they were compacted before the events were read.
        let compacted = |event: &Event| event.mod_revision() <= model.compact_revision();
        let same = |(seen, wanted): (&Event, &Event)| {
            seen == wanted || (compacted(wanted) && *seen == without_prev(wanted))
        };
        let all = self.seen.len() == wanted.len() && self.seen.iter().zip(&wanted).all(same);
        assert!(
            all,
            "up to {revision}: expected {wanted:#?}, seen {:#?}",
            self.seen
        );
        self.seen.clear();
        self.next = self.next.max(revision.min(model.revision()) + 1);
    }

    /// The event as this watcher should receive it, or `None`.
    fn wants(&self, event: &Event) -> Option<Event> {
        let filtered = match event {
            Event::Put { .. } => self.request.no_put,
            Event::Delete { .. } => self.request.no_delete,
        };
        let shown = match self.request.prev_kv {
            true => event.clone(),
            false => without_prev(event),
        };
        (!filtered && is_inside(event.key(), &self.request.range)).then_some(shown)
    }
}
