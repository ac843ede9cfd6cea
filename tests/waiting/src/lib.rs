#![doc = include_str!("../README.md")]

use std::{
    error::Error,
    fmt::{Debug, Display},
    time::Duration,
};

use quorate_runtime::clock;

/// Interval between two checks of an expected state.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Only the end of a long observation, such as a log, is printed.
const CHARACTERS_SHOWN: usize = 3000;

/// What a check saw instead of the expected state: an error, or a value as text.
pub type Seen = Box<dyn Error + Send + Sync>;

/// Polls `check` until it succeeds, and returns its value. The error of `check` says what it saw instead.
///
/// # Panics
/// `check` does not succeed within `limit`.
pub async fn eventually<T, E: Display, F: Future<Output = Result<T, E>>>(
    what: &str,
    limit: Duration,
    check: impl Fn() -> F,
) -> T {
    let start = clock::now();
    let mut wait = Wait {
        what,
        seen: Some("nothing, because the first check has not returned".to_owned()),
    };
    loop {
        match check().await {
            Ok(found) => {
                wait.seen = None;
                return found;
            }
            Err(seen) => wait.seen = Some(seen.to_string()),
        }
        if start.elapsed() >= limit {
            panic!(
                "timeout after {limit:?}: {}",
                wait.give_up().unwrap_or_default()
            );
        }
        clock::sleep(POLL_INTERVAL).await;
    }
}

/// A wait also ends without success if the whole test reaches its time limit, or if a check panics. Then
/// the destructor prints the last observation.
struct Wait<'a> {
    what: &'a str,
    /// `None` if there is nothing to print any more.
    seen: Option<String>,
}

impl Wait<'_> {
    fn give_up(&mut self) -> Option<String> {
        let seen = self.seen.take()?;
        let start = seen.char_indices().nth_back(CHARACTERS_SHOWN);
        let shown = &seen[start.map_or(0, |(position, _)| position)..];
        Some(format!("{}\nlast seen: {shown}", self.what))
    }
}

impl Drop for Wait<'_> {
    fn drop(&mut self) {
        if let Some(message) = self.give_up() {
            eprintln!("interrupted while waiting: {message}");
        }
    }
}

/// Conditions for the checks of [`eventually`]. Each returns the value, or the value as text if it is not
/// the expected one.
pub trait Observed: Debug + Sized {
    /// The value must satisfy `is_expected`.
    fn such_that(self, is_expected: impl FnOnce(&Self) -> bool) -> Result<Self, Seen> {
        match is_expected(&self) {
            true => Ok(self),
            false => Err(format!("{self:?}").into()),
        }
    }

    /// The value must equal `expected`.
    fn equal_to<T>(self, expected: T) -> Result<Self, Seen>
    where
        Self: PartialEq<T>,
    {
        self.such_that(|seen| *seen == expected)
    }

    /// The text must contain `part`.
    fn containing(self, part: &str) -> Result<Self, Seen>
    where
        Self: AsRef<str>,
    {
        match self.as_ref().contains(part) {
            true => Ok(self),
            false => Err(self.as_ref().into()),
        }
    }
}

impl<T: Debug> Observed for T {}

/// The condition that a call fails. Returns its error.
pub fn refusal<T: Debug, E>(result: Result<T, E>) -> Result<E, Seen> {
    match result {
        Ok(answer) => Err(format!("a success: {answer:?}").into()),
        Err(error) => Ok(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[should_panic(expected = "a sum of 3\nlast seen: [1, 1]")]
    fn a_wait_that_gives_up_says_what_it_saw_last() {
        let check = async || [1, 1].such_that(|[a, b]| a + b == 3);
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_time()
            .build();
        runtime
            .unwrap()
            .block_on(eventually("a sum of 3", POLL_INTERVAL, check));
    }
}
