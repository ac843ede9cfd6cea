//! The system under test: two replicas and a watch hub. One replica compacts physically and is
//! sometimes restored from a checkpoint. The other one never compacts physically.

use quorate_core::{
    Applied, Entry, StateMachine, View,
    codec::{DecodeError, decode_command, encode_command},
    command::Proposal,
    watch::{CreateRequest, Hub, Poll, StreamId, WatchResponse},
};

use crate::transitions::{Reference, STREAMS};

/// The encoded size that the hub assumes for each event, bytes.
pub(crate) const EVENT_ENCODED_BYTES: usize = 100;

/// The system under test.
pub struct System {
    /// The replica that compacts physically.
    pub swept: StateMachine,
    /// The replica that never compacts physically.
    pub never_swept: StateMachine,
    /// The watch hub of the first replica.
    pub hub: Hub,
    streams: Vec<Stream>,
}

struct Stream {
    id: StreamId,
    /// Whether it had nothing to do when it was last polled, and was not woken since.
    asleep: bool,
}

impl System {
    /// Creates the system in the initial state of a run.
    pub fn new(reference: &Reference) -> Self {
        let hub = Hub::new(reference.watch_limits, |_| EVENT_ENCODED_BYTES, 1);
        let mut system = Self {
            swept: StateMachine::new(),
            never_swept: StateMachine::new(),
            hub,
            streams: Vec::new(),
        };
        for _ in 0..STREAMS {
            let id = system.hub.open();
            system.streams.push(Stream { id, asleep: false });
        }
        for entry in &reference.setup {
            system.apply(entry);
        }
        system
    }

    /// Applies an entry to both replicas, after encoding and decoding it, and publishes its events.
    pub fn apply(&mut self, entry: &Entry) -> [Applied; 2] {
        let applied = [&mut self.swept, &mut self.never_swept]
            .map(|replica| replica.apply(through_the_log(entry)));
        let [
            Applied {
                revision, events, ..
            },
            _,
        ] = &applied;
        let woken = self.hub.publish(*revision, events);
        for stream in &mut self.streams {
            stream.asleep &= !woken.contains(&stream.id);
        }
        applied
    }

    /// Skips an entry that is not a command.
    pub fn skip(&mut self, index: u64, term: u64) {
        self.swept.skip(index, term);
        self.never_swept.skip(index, term);
    }

    /// Restores one replica from a checkpoint of the other.
    pub fn restore(&mut self) -> Result<(), DecodeError> {
        self.swept = StateMachine::from_checkpoint(self.never_swept.checkpoint())?;
        Ok(())
    }

    /// Both replicas.
    pub fn views(&self) -> [&View; 2] {
        [&self.swept, &self.never_swept]
    }

    /// Handles a create request.
    pub fn create(&mut self, stream: usize, request: CreateRequest) {
        let (revision, compacted) = (self.swept.revision(), self.swept.compact_revision());
        let id = self.wake(stream);
        self.hub.create(id, request, revision, compacted);
    }

    /// Handles a cancel request.
    pub fn cancel(&mut self, stream: usize, watch_id: i64) {
        let id = self.wake(stream);
        self.hub.cancel(id, watch_id);
    }

    /// Handles a progress request.
    pub fn request_progress(&mut self, stream: usize) {
        let id = self.wake(stream);
        self.hub.request_progress(id);
    }

    /// Handles a tick of the stream's progress timer.
    pub fn tick(&mut self, stream: usize) {
        let id = self.wake(stream);
        self.hub.tick_progress(id);
    }

    /// Polls a stream once. Returns the response, `Some(None)` after a catch-up, or `None` if there
    /// was nothing to do.
    ///
    /// # Panics
    ///
    /// If the stream has something to do although it was not woken.
    pub fn poll(&mut self, stream: usize) -> Option<Option<WatchResponse>> {
        let Stream { id, asleep } = &mut self.streams[stream];
        let polled = self.hub.poll(*id);
        let is_empty = matches!(polled, Poll::Empty);
        assert!(
            is_empty || !*asleep,
            "a stream was not woken for {polled:?}"
        );
        *asleep = is_empty;
        match polled {
            Poll::Response(response) => Some(Some(response)),
            Poll::CatchUp(catch_up) => {
                self.hub.caught_up(catch_up.run_packing(&self.swept.view()));
                Some(None)
            }
            Poll::Empty => None,
        }
    }

    fn wake(&mut self, stream: usize) -> StreamId {
        let Stream { id, asleep } = &mut self.streams[stream];
        *asleep = false;
        *id
    }
}

/// Encodes and decodes an entry as the log does.
///
/// # Panics
///
/// If the decoded entry differs.
pub fn through_the_log(entry: &Entry) -> Entry {
    let mut command = Vec::new();
    encode_command(&entry.author, &entry.command, &mut command);
    let proposal = Proposal {
        request_id: entry.index,
        time_ms: 0,
        command: command.into(),
    };
    let stamped = Proposal::stamp(proposal.encode(), entry.time_ms).expect("a proposal");
    let proposal = Proposal::decode(stamped).expect("a stamped proposal");
    let (author, command) = decode_command(&proposal.command).expect("a command");
    let read = Entry {
        index: proposal.request_id,
        term: entry.term,
        time_ms: proposal.time_ms,
        author,
        command,
    };
    assert_eq!(read, *entry, "decoding returns the encoded entry");
    read
}
