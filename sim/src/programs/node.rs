//! What a program gets from the simulator.

use std::{
    fmt::Display,
    net::SocketAddr,
    ops::RangeInclusive,
    sync::{Arc, Mutex},
    time::{Duration, Instant, SystemTime},
};

use quorate_client::{CallOptions, Client};
use quorate_net::ChannelOptions;
use quorate_runtime::{Signal, clock};

use crate::{history::NodeEvent, plan::Stream};

/// The simulated machine on which a program runs. Clones are for further tasks of the program.
#[derive(Clone)]
pub struct Node {
    pub(super) name: String,
    pub(super) members: Vec<SocketAddr>,
    pub(super) random: Arc<Mutex<Stream>>,
    pub(super) faults_over: Signal,
    pub(super) record: Arc<dyn Fn(NodeEvent) + Send + Sync>,
}

impl Node {
    /// The name of this node.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The client URLs of the members.
    pub fn endpoints(&self) -> Vec<String> {
        self.members
            .iter()
            .map(|addr| format!("http://{addr}"))
            .collect()
    }

    /// Returns a new client of all members, which begins with a random one.
    pub fn client(&self) -> Client {
        let mut members = self.members.clone();
        members.rotate_left(self.random(1..=self.members.len() as u64) as usize);
        Client::new(
            members,
            ChannelOptions::for_clients(),
            CallOptions::default(),
        )
    }

    /// Adds a remark to the trace, and to this node's lane in the report.
    pub fn note(&self, text: impl Display) {
        (self.record)(NodeEvent::Notes(one_line(text)));
    }

    /// Whether all faults are over. A program should then begin no new work, so that the final checks see a
    /// state that does not change.
    pub fn is_ending(&self) -> bool {
        self.faults_over.is_raised()
    }

    /// Returns a number that depends only on the seed.
    ///
    /// # Panics
    /// The range is empty.
    #[track_caller]
    pub fn random(&self, range: RangeInclusive<u64>) -> u64 {
        assert!(!range.is_empty(), "the range {range:?} is empty");
        let mut random = self.random.lock().expect("lock is not poisoned");
        random.between(*range.start(), *range.end())
    }

    /// Waits by this node's clock.
    pub async fn sleep(&self, time: Duration) {
        clock::sleep(time).await;
    }

    /// Reads this node's monotonic clock, which faults make fast or slow. `Instant::now` is always exact.
    pub fn now(&self) -> Instant {
        clock::now().into_std()
    }

    /// Reads this node's wall clock, which also jumps. `SystemTime::now` is always exact.
    pub fn wall_clock(&self) -> SystemTime {
        SystemTime::UNIX_EPOCH + clock::wall()
    }
}

/// Returns text that can be a line of a trace, and that does not control a terminal.
pub(super) fn one_line(text: impl Display) -> String {
    let text = text.to_string().replace(char::is_control, " ");
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}
