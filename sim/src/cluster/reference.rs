//! Compares the entries that members apply with the reference model, and with each other.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard},
};

use quorate_core::{Applied, Entry};
use quorate_model::Model;

/// Maximum length of each value in a reported difference, characters.
const TOLD_MAX: usize = 400;

/// Applies each entry once, when the first member applies it.
pub(super) struct Reference(Mutex<State>);

enum State {
    /// The lineage begins with data, whose values are not known yet.
    Waiting,
    /// The model will copy the state after the next new entry.
    Ready,
    Judging(Box<Model>),
    /// After the first difference, the states of model and members diverge.
    Differed,
}

impl Reference {
    pub(super) fn new(begins_empty: bool) -> Self {
        Self(Mutex::new(match begins_empty {
            true => State::Judging(Box::default()),
            false => State::Waiting,
        }))
    }

    /// Call this when the values with which the lineage begins are known.
    pub(super) fn get_ready(&self) {
        let mut state = self.state();
        if let State::Waiting = *state {
            *state = State::Ready;
        }
    }

    /// Applies a new `entry` to the model. Returns a one-line description of the first difference from
    /// `applied`. `resume` returns a model with the state after the entry.
    pub(super) fn judge(
        &self,
        entry: &Entry,
        applied: &Applied,
        resume: impl FnOnce() -> Model,
    ) -> Option<String> {
        let mut state = self.state();
        let expected = match &mut *state {
            State::Judging(model) if entry.index > model.applied_index() => model.apply(entry),
            State::Ready => {
                *state = State::Judging(Box::new(resume()));
                return None;
            }
            _ => return None,
        };
        if expected == *applied {
            return None;
        }
        let difference = difference(&expected, applied)?;
        *state = State::Differed;
        Some(difference)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("the model does not panic")
    }
}

/// The effects of each entry on the first member that applied it. Clones share their state.
#[derive(Clone, Default)]
pub(super) struct Outcomes(Arc<Mutex<BTreeMap<u64, Applied>>>);

impl Outcomes {
    /// Returns a one-line description of the first difference between `applied` and what the first
    /// member that applied the entry at `index` got.
    pub(super) fn compare(&self, index: u64, applied: &Applied) -> Option<String> {
        let mut outcomes = self.0.lock().expect("comparing does not panic");
        match outcomes.get(&index) {
            None => {
                outcomes.insert(index, applied.clone());
                None
            }
            Some(first) if first == applied => None,
            Some(first) => difference(first, applied),
        }
    }
}

fn difference(expected: &Applied, applied: &Applied) -> Option<String> {
    let mut pairs = [
        ("result", told(&expected.result), told(&applied.result)),
        (
            "revision",
            told(&expected.revision),
            told(&applied.revision),
        ),
        ("time", told(&expected.time_ms), told(&applied.time_ms)),
        ("events", told(&expected.events), told(&applied.events)),
        (
            "lease changes",
            told(&expected.lease_changes),
            told(&applied.lease_changes),
        ),
    ]
    .into_iter();
    let (what, expected, applied) = pairs.find(|(_, expected, applied)| expected != applied)?;
    let short = |text: String| text.chars().take(TOLD_MAX).collect::<String>();
    Some(format!(
        "{what}: expected {}, got {}",
        short(expected),
        short(applied)
    ))
}

/// Values are compared by their debug output, on one line.
fn told(value: &impl std::fmt::Debug) -> String {
    format!("{value:?}")
}
