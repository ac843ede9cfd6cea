//! The connection of one API server for one kind of object.

use std::time::Duration;

use tokio::{sync::Mutex, time::sleep};
use tonic::Status;

use crate::{LoadError, channel::Channel};

/// How often a call is tried, and the pause after each failure.
const ATTEMPTS_MAX: usize = 1_000;
const RETRY_PAUSE: Duration = Duration::from_millis(20);

/// A connection that moves to the next member after an error.
pub(super) struct Link<'a> {
    endpoints: &'a [String],
    current: Mutex<Current>,
}

struct Current {
    /// Grows with each move. Its remainder is the index of the member.
    turn: usize,
    channel: Option<Channel>,
}

impl<'a> Link<'a> {
    /// Connects at the first call.
    pub(super) fn new(endpoints: &'a [String], turn: usize) -> Self {
        let channel = None;
        let current = Mutex::new(Current { turn, channel });
        Self { endpoints, current }
    }

    /// Repeats a call until it succeeds. Returns its result, and the number of failed attempts.
    pub(super) async fn call<T>(
        &self,
        name: &str,
        call: impl AsyncFn(Channel) -> Result<T, Status>,
    ) -> Result<(T, usize), LoadError> {
        let mut failures = 0;
        loop {
            let (turn, channel) = self.channel().await;
            let result = match channel {
                Ok(channel) => call(channel).await.map_err(LoadError::call(name)),
                Err(error) => Err(error),
            };
            match result {
                Ok(answer) => return Ok((answer, failures)),
                Err(error) if failures + 1 == ATTEMPTS_MAX => return Err(error),
                Err(_) => failures += 1,
            }
            self.leave(turn).await;
            sleep(RETRY_PAUSE).await;
        }
    }

    async fn channel(&self) -> (usize, Result<Channel, LoadError>) {
        let mut current = self.current.lock().await;
        let channel = match current.channel.clone() {
            Some(channel) => Ok(channel),
            None => Channel::connect(&self.endpoints[current.turn % self.endpoints.len()]).await,
        };
        current.channel = channel.as_ref().ok().cloned();
        (current.turn, channel)
    }

    /// All calls on a connection fail together, but it moves only once.
    async fn leave(&self, turn: usize) {
        let mut current = self.current.lock().await;
        if current.turn == turn {
            (current.turn, current.channel) = (turn + 1, None);
        }
    }
}
