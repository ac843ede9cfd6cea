//! Probe points of the product: counts how often a run reaches each, and triggers crashes at them.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard},
};

use madsim::task::NodeId;
use quorate_probe::ProposalStep;
use tokio::sync::oneshot;

use super::{logging, proposals::Proposals};
use crate::{
    history::{Told, What},
    plan::Point,
    recorder::Recorder,
};

/// Crashes a member. Returns whether it was running.
type Trap = Box<dyn FnOnce() -> bool + Send>;

/// The probe points of one run. Clones share their state.
#[derive(Clone, Default)]
pub struct Points(Arc<Mutex<Inner>>);

#[derive(Default)]
struct Inner {
    passed: BTreeMap<&'static str, u64>,
    armed: Vec<Armed>,
}

/// A crash that is waiting for its point.
struct Armed {
    fault: u64,
    node: NodeId,
    point: Point,
    /// Number of passages to skip.
    passages: u64,
    trap: Trap,
    sprung: oneshot::Sender<bool>,
}

impl Points {
    /// Starts observing points and proposals, for the rest of the process.
    pub fn watch(recorder: &Recorder) -> Self {
        let points = Self::default();
        let counted = points.clone();
        quorate_core::probe::watch(move |name| counted.pass(name));
        let seen = Seen {
            proposals: Mutex::default(),
            recorder: recorder.clone(),
        };
        quorate_probe::watch_proposals(move |request_id, step| seen.proposal(request_id, step));
        points
    }

    /// Calls `trap` when `node` reaches `point`, after skipping `passages` passages. The receiver
    /// gets the result of `trap`. `fault` identifies the trap in [`Self::disarm`].
    pub fn arm(
        &self,
        fault: u64,
        (node, point): (NodeId, Point),
        passages: u64,
        trap: impl FnOnce() -> bool + Send + 'static,
    ) -> oneshot::Receiver<bool> {
        let (sprung, hears) = oneshot::channel();
        self.inner().armed.push(Armed {
            fault,
            node,
            point,
            passages,
            trap: Box::new(trap),
            sprung,
        });
        hears
    }

    /// Removes the traps of `fault` that have not been triggered.
    pub fn disarm(&self, fault: u64) {
        self.inner().armed.retain(|armed| armed.fault != fault);
    }

    /// Records how often each point was reached.
    pub fn record(&self, recorder: &Recorder) {
        for (point, times) in &self.inner().passed {
            recorder.push(What::Passed {
                point: (*point).to_owned(),
                times: *times,
            });
        }
    }

    fn pass(&self, point: &'static str) {
        let sprung = {
            let mut inner = self.inner();
            *inner.passed.entry(point).or_default() += 1;
            inner.spring(madsim::plugin::node(), point)
        };
        // Call the trap without holding the lock, because it may pass points itself.
        if let Some(armed) = sprung {
            let _ = armed.sprung.send((armed.trap)());
        }
    }

    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.0.lock().expect("lock is not poisoned")
    }
}

/// Receives the events of proposals.
struct Seen {
    proposals: Mutex<Proposals>,
    recorder: Recorder,
}

impl Seen {
    fn proposal(&self, request_id: u64, step: ProposalStep) {
        if let (ProposalStep::Appending { term }, Some(member)) = (step, logging::running_member())
        {
            let wall_ms = quorate_runtime::clock::wall_ms();
            (self.recorder.of_member(member)).told(member, Told::Appends { term, wall_ms });
        }
        let mut proposals = self.proposals.lock().expect("lock is not poisoned");
        if let (Some(told), Some(member)) =
            (proposals.note(request_id, step), logging::running_member())
        {
            self.recorder
                .of_member(member)
                .push(What::Told { member, told });
        }
    }
}

impl Inner {
    fn spring(&mut self, node: NodeId, point: &str) -> Option<Armed> {
        let is_here = |armed: &Armed| armed.node == node && armed.point.name() == point;
        let at = self.armed.iter().position(is_here)?;
        let armed = &mut self.armed[at];
        if armed.passages > 0 {
            armed.passages -= 1;
            return None;
        }
        Some(self.armed.remove(at))
    }
}
