//! Measures how the time of a request is divided among its stages, such as replication.
//!
//! [`measure`] runs the code that handles a request. Wherever the next stage begins, this code calls
//! [`begin`], however deep it is. Without [`measure`], the functions of this module do nothing.

use std::{
    cell::Cell,
    future::Future,
    mem,
    pin::Pin,
    task::{Context, Poll},
    time::Duration,
};

use bytes::Bytes;
use pin_project_lite::pin_project;

use crate::clock::{self, Instant};

/// Maximum number of stages that are recorded. Only requests that are retried often have more; the
/// time of the others counts for the last one.
const STAGES_MAX: usize = 32;

/// Most requests have no more stages than this, so that one allocation is enough.
const STAGES_USUAL: usize = 4;

thread_local! {
    /// The request that is being handled at the moment.
    static CURRENT: Cell<Option<Stages>> = const { Cell::new(None) };
}

/// The stages of a request so far.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Stages {
    begun: Vec<(&'static str, Instant)>,
    key: Option<Bytes>,
    further_keys: Vec<Bytes>,
    is_read_only: bool,
    is_refused: bool,
    user: Option<Box<str>>,
    subject: Option<Box<str>>,
}

impl Stages {
    /// Begins with the first stage.
    pub fn new(name: &'static str, at: Instant) -> Self {
        let mut begun = Vec::with_capacity(STAGES_USUAL);
        begun.push((name, at));
        Self {
            begun,
            ..Self::default()
        }
    }

    /// Returns the name, the begin and the end of each stage, if the request has ended at `end`.
    pub fn until(&self, end: Instant) -> impl Iterator<Item = (&'static str, Instant, Instant)> {
        let ends = self.begun.iter().skip(1).map(|(_, begin)| *begin);
        let stages = self.begun.iter().zip(ends.chain([end]));
        stages.map(|((name, begin), end)| (*name, *begin, end.max(*begin)))
    }

    /// Returns the total time of the stages with each name, in the order in which they began.
    pub fn totals(&self, end: Instant) -> Vec<(&'static str, Duration)> {
        let mut totals: Vec<(&str, Duration)> = Vec::new();
        for (name, begin, end) in self.until(end) {
            match totals.iter_mut().find(|(known, _)| *known == name) {
                Some((_, total)) => *total += end - begin,
                None => totals.push((name, end - begin)),
            }
        }
        totals
    }

    /// The first key that the request is about, if it is about keys.
    pub fn key(&self) -> Option<&[u8]> {
        self.key.as_deref()
    }

    /// The first key, and those of [`set_further_keys`].
    pub fn keys(&self) -> impl Iterator<Item = &[u8]> {
        let further = self
            .further_keys
            .iter()
            .filter(|it| Some(*it) != self.key.as_ref());
        self.key.iter().chain(further).map(|it| &it[..])
    }

    /// See [`set_refused`].
    pub fn is_refused(&self) -> bool {
        self.is_refused
    }

    /// Whether the request is a transaction that cannot write.
    pub fn is_read_only(&self) -> bool {
        self.is_read_only
    }

    /// The user who has made the request, if that is known.
    pub fn user(&self) -> Option<&str> {
        self.user.as_deref()
    }

    /// What the request is about, besides keys.
    pub fn subject(&self) -> Option<&str> {
        self.subject.as_deref()
    }

    fn begin(&mut self, name: &'static str, at: Instant) {
        let is_new = self.begun.last().is_none_or(|(last, _)| *last != name);
        if is_new && self.begun.len() < STAGES_MAX {
            self.begun.push((name, at));
        }
    }
}

/// Begins the next stage of the request that is being handled.
pub fn begin(name: &'static str) {
    change(|stages| stages.begin(name, clock::now()));
}

/// Same as [`begin`], for a stage that has begun earlier.
pub fn begin_at(name: &'static str, at: Instant) {
    change(|stages| stages.begin(name, at));
}

/// Records the first key that the request is about.
pub fn set_key(key: &Bytes) {
    change(|stages| stages.key = Some(key.clone()));
}

/// Records further keys of the request. They may repeat the first one.
pub fn set_further_keys(keys: Vec<Bytes>) {
    change(|stages| stages.further_keys = keys);
}

/// Records that the request is refused, although the code of its error does not show that.
pub fn set_refused() {
    change(|stages| stages.is_refused = true);
}

/// Records that the request is a transaction that cannot write.
pub fn set_read_only() {
    change(|stages| stages.is_read_only = true);
}

/// Records the user who has made the request.
pub fn set_user(name: &str) {
    change(|stages| stages.user = Some(name.into()));
}

/// Records what the request is about, besides keys.
pub fn set_subject(subject: String) {
    change(|stages| stages.subject = Some(subject.into()));
}

fn change(change: impl FnOnce(&mut Stages)) {
    if let Some(mut stages) = CURRENT.take() {
        change(&mut stages);
        CURRENT.set(Some(stages));
    }
}

/// Records the stages of `request` while it runs.
pub fn measure<F: Future>(stages: &mut Stages, request: F) -> Measured<'_, F> {
    Measured { request, stages }
}

pin_project! {
    /// Future returned by [`measure`].
    #[must_use = "futures do nothing unless polled"]
    pub struct Measured<'a, F> {
        #[pin]
        request: F,
        stages: &'a mut Stages,
    }
}

impl<F: Future> Future for Measured<'_, F> {
    type Output = F::Output;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<F::Output> {
        let this = self.project();
        let outer = CURRENT.replace(Some(mem::take(*this.stages)));
        let polled = this.request.poll(cx);
        **this.stages = CURRENT.replace(outer).unwrap_or_default();
        polled
    }
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use std::future::poll_fn;

    use futures_util::{FutureExt as _, future::join};

    use super::*;

    const MS: Duration = Duration::from_millis(1);

    #[test]
    fn each_request_has_its_own_stages() {
        let request = |name| async move {
            begin(name);
            let mut is_resumed = false;
            poll_fn(|_| match mem::replace(&mut is_resumed, true) {
                true => Poll::Ready(()),
                false => Poll::Pending,
            })
            .await;
            begin("end");
            set_key(&Bytes::from(name));
        };
        let (mut one, mut two) = (Stages::default(), Stages::default());
        let mut both = Box::pin(join(
            measure(&mut one, request("one")),
            measure(&mut two, request("two")),
        ));
        assert_eq!((&mut both).now_or_never(), None);
        begin("outside");
        assert_eq!((&mut both).now_or_never(), Some(((), ())));
        drop(both);
        for (stages, name) in [(one, "one"), (two, "two")] {
            let names = stages.until(clock::now()).map(|(name, ..)| name);
            assert_eq!(names.collect::<Vec<_>>(), [name, "end"]);
            assert_eq!(stages.key(), Some(name.as_bytes()));
        }
    }

    #[test]
    fn repeated_stages_are_added_up() {
        let mut stages = Stages::default();
        let at = |ms: u32| Instant::START + MS * ms;
        stages.begin("wait", at(1));
        stages.begin("wait", at(2));
        stages.begin("send", at(4));
        stages.begin("wait", at(5));
        let totals = stages.totals(at(15));
        assert_eq!(totals, [("wait", 13 * MS), ("send", MS)]);
    }
}
