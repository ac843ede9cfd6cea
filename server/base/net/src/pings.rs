//! Detects clients that ping too often, by the rules of grpc-go, which etcd's clients follow.
//!
//! A ping is a strike if it comes too soon after the previous one. The minimum interval is
//! configured for connections with an open stream, and two hours for others. If the server has sent
//! HEADERS or DATA since the last ping, the ping is allowed and all strikes are cleared. The
//! connection is closed when it exceeds [`STRIKES_MAX`].
//!
//! When a call ends a long silence, Go's client pings after the HEADERS of the call, but hyper pings before them. So unlike
//! in grpc-go, a new stream takes back the strike of the last ping, if only the lack of a stream has caused that strike.
//! Without this rule, a client in Rust would lose its connection after three calls that had timed out.

use std::{collections::VecDeque, time::Duration};

use quorate_runtime::clock::{self, Instant};

use super::frames::{ACK, DATA, END_STREAM, HEADERS, Head, PING, RST_STREAM};

/// Number of strikes that a connection may have.
const STRIKES_MAX: u32 = 2;

/// Shortest time between two pings of a client without an open stream.
const IDLE_MIN_TIME: Duration = Duration::from_secs(2 * 3600);

/// Ping statistics of one connection.
#[derive(Debug)]
pub(super) struct Pings {
    /// Shortest time between two pings of a client with an open stream.
    min_time: Duration,
    /// The ids of the open streams, in ascending order.
    open: VecDeque<u32>,
    last_stream: u32,
    /// Whether HEADERS or DATA were sent since the last ping.
    has_answered: bool,
    /// Whether the last ping was a strike only because no stream was open.
    was_idle: bool,
    last: Option<Instant>,
    strikes: u32,
}

impl Pings {
    pub(super) fn new(min_time: Duration) -> Self {
        Self {
            min_time,
            open: VecDeque::new(),
            last_stream: 0,
            has_answered: false,
            was_idle: false,
            last: None,
            strikes: 0,
        }
    }

    /// The last stream that the client has opened.
    pub(super) fn last_stream(&self) -> u32 {
        self.last_stream
    }

    /// Records a frame from the client. Returns whether the connection has to be closed.
    pub(super) fn received(&mut self, head: Head) -> bool {
        match head.kind {
            // Other HEADERS frames are the trailers of an open stream.
            HEADERS if head.stream > self.last_stream => {
                self.last_stream = head.stream;
                self.open.push_back(head.stream);
                self.strikes -= u32::from(std::mem::take(&mut self.was_idle));
            }
            RST_STREAM => self.ended(head.stream),
            PING if !head.has(ACK) => return self.pinged(clock::now()),
            _ => {}
        }
        false
    }

    /// Records a frame that was sent to the client.
    pub(super) fn sent(&mut self, head: Head) {
        match head.kind {
            HEADERS | DATA => {
                self.has_answered = true;
                if head.has(END_STREAM) {
                    self.ended(head.stream);
                }
            }
            RST_STREAM => self.ended(head.stream),
            _ => {}
        }
    }

    fn ended(&mut self, stream: u32) {
        if let Ok(place) = self.open.binary_search(&stream) {
            self.open.remove(place);
        }
    }

    fn pinged(&mut self, now: Instant) -> bool {
        let last = self.last.replace(now);
        self.was_idle = false;
        if std::mem::take(&mut self.has_answered) {
            self.strikes = 0;
            return false;
        }
        let is_within = |time| last.is_some_and(|last| now - last < time);
        let is_early = is_within(self.min_time);
        self.was_idle = !is_early && self.open.is_empty() && is_within(IDLE_MIN_TIME);
        self.strikes += u32::from(is_early || self.was_idle);
        self.strikes > STRIKES_MAX
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIVE_SECONDS: Duration = Duration::from_secs(5);

    fn head(kind: u8, flags: u8, stream: u32) -> Head {
        Head {
            kind,
            flags,
            stream,
        }
    }

    /// Returns how many pings are allowed. `gaps_ms` are the times before each of them.
    fn allowed(pings: &mut Pings, gaps_ms: &[u64]) -> usize {
        let mut now = Instant::START;
        let mut too_many = |gap_ms: &u64| {
            now += Duration::from_millis(*gap_ms);
            pings.pinged(now)
        };
        gaps_ms
            .iter()
            .position(&mut too_many)
            .unwrap_or(gaps_ms.len())
    }

    #[test]
    fn allows_three_early_pings_with_an_open_stream() {
        let mut pings = Pings::new(FIVE_SECONDS);
        pings.received(head(HEADERS, 0, 1));
        assert_eq!(allowed(&mut pings, &[0, 4999, 4999, 4999, 4999]), 3);
    }

    #[test]
    fn allows_any_number_of_pings_at_the_minimum_interval() {
        let mut pings = Pings::new(FIVE_SECONDS);
        pings.received(head(HEADERS, END_STREAM, 1));
        assert_eq!(allowed(&mut pings, &[5000; 100]), 100);
    }

    #[test]
    fn waiting_does_not_clear_strikes() {
        let mut pings = Pings::new(FIVE_SECONDS);
        pings.received(head(HEADERS, 0, 1));
        assert_eq!(
            allowed(&mut pings, &[0, 1, 9000, 1, 9000, 9000, 1, 9000]),
            6
        );
    }

    #[test]
    fn requires_longer_intervals_without_an_open_stream() {
        let two_hours = 2 * 3600 * 1000;
        let mut pings = Pings::new(FIVE_SECONDS);
        assert_eq!(allowed(&mut pings, &[0, two_hours, two_hours]), 3);
        let mut pings = Pings::new(FIVE_SECONDS);
        assert_eq!(allowed(&mut pings, &[0, 6000, 6000, 6000]), 3);
    }

    #[test]
    fn a_ping_before_each_unanswered_call_is_allowed_at_the_minimum_interval() {
        let mut pings = Pings::new(FIVE_SECONDS);
        for call in 0..10 {
            assert!(!pings.pinged(Instant::START + call * FIVE_SECONDS));
            pings.received(head(HEADERS, 0, 2 * call + 1));
            pings.received(head(RST_STREAM, 0, 2 * call + 1));
        }
        assert_eq!(pings.strikes, 0);
    }

    #[test]
    fn pings_before_and_during_unanswered_calls_are_allowed_at_the_minimum_interval() {
        let mut pings = Pings::new(FIVE_SECONDS);
        for call in 0..10 {
            assert!(!pings.pinged(Instant::START + 2 * call * FIVE_SECONDS));
            pings.received(head(HEADERS, 0, 2 * call + 1));
            assert!(!pings.pinged(Instant::START + (2 * call + 1) * FIVE_SECONDS));
            pings.received(head(RST_STREAM, 0, 2 * call + 1));
        }
        assert_eq!(pings.strikes, 0);
    }

    #[test]
    fn a_response_clears_all_strikes() {
        let mut pings = Pings::new(FIVE_SECONDS);
        for stream in [1, 3, 5, 7, 9] {
            pings.received(head(HEADERS, END_STREAM, stream));
            pings.sent(head(HEADERS, 0, stream));
            pings.sent(head(DATA, 0, stream));
            pings.sent(head(HEADERS, END_STREAM, stream));
            assert_eq!(allowed(&mut pings, &[0, 0, 0]), 3);
        }
        // Nothing was sent since, and the last three pings were one allowed ping and two strikes.
        assert_eq!(allowed(&mut pings, &[0]), 0);
    }

    #[test]
    fn tracks_open_streams() {
        let mut pings = Pings::new(FIVE_SECONDS);
        for stream in [1, 3, 5, 7] {
            pings.received(head(HEADERS, END_STREAM, stream));
        }
        pings.sent(head(HEADERS, END_STREAM, 3));
        pings.sent(head(RST_STREAM, 0, 3));
        assert_eq!(pings.open, [1, 5, 7]);
        pings.received(head(RST_STREAM, 0, 1));
        pings.sent(head(DATA, END_STREAM, 7));
        assert_eq!(pings.open, [5]);
        // Trailers of a request do not open a stream.
        pings.received(head(HEADERS, END_STREAM, 1));
        pings.sent(head(RST_STREAM, 0, 5));
        assert!(pings.open.is_empty());
        assert_eq!(pings.last_stream(), 7);
    }

    #[test]
    fn ignores_ping_acknowledgements() {
        let mut pings = Pings::new(FIVE_SECONDS);
        assert!((0..10).all(|_| !pings.received(head(PING, ACK, 0))));
        assert_eq!(allowed(&mut pings, &[0, 0, 0, 0]), 3);
    }
}
