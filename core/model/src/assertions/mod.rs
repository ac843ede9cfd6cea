//! Comparisons of the system with the model: after each step, and of everything that can be read at
//! the end of a run.

pub(crate) mod state;
pub mod watch;

use bytes::Bytes;
use proptest_state_machine::{ReferenceStateMachine, StateMachineTest};
use quorate_core::{View, watch::WatchResponse};

use self::watch::Client;
use crate::{
    Model,
    system::System,
    transitions::{Reference, STREAMS, Transition, WatchStep},
};

/// Maximum number of kept views.
const KEPT_MAX: usize = 3;

/// Checks that a checkpoint is written exactly as it was read, because each state has a unique list of
/// records. Older formats are different: they are read, but not written.
pub fn check_checkpoint(written: &[u8], read: &[u8]) {
    /// A tag, eight bytes that are the same in all formats, and the version of the format.
    const HEADER_BYTES: usize = 10;
    if written.get(..HEADER_BYTES) == read.get(..HEADER_BYTES) {
        assert_eq!(written, read);
    }
}

/// A random run of the system and the model.
pub struct Run {
    system: System,
    /// The client of each watch stream.
    clients: Vec<Client>,
    /// Views that must not change, each with the state hash and the model when it was taken.
    kept: Vec<(View, u64, Model)>,
}

impl StateMachineTest for Run {
    type SystemUnderTest = Self;
    type Reference = Reference;

    fn init_test(reference: &Reference) -> Self {
        let client = || Client::new(reference.watch_limits);
        Self {
            system: System::new(reference),
            clients: (0..STREAMS).map(|_| client()).collect(),
            kept: Vec::new(),
        }
    }

    fn apply(mut run: Self, reference: &Reference, transition: Transition) -> Self {
        run.step(reference, transition);
        run
    }

    fn check_invariants(run: &Self, reference: &Reference) {
        for view in run.system.views() {
            state::check_heads(view, &reference.model);
            view.validate();
        }
        assert_eq!(run.system.hub.invariant_all(), Ok(()));
    }

    fn teardown(mut run: Self, reference: <Self::Reference as ReferenceStateMachine>::State) {
        run.finish(&reference.model);
    }
}

impl Run {
    fn step(&mut self, reference: &Reference, transition: Transition) {
        let model = &reference.model;
        match transition {
            Transition::Apply(_) => {
                let (entry, expected) = reference.last.as_ref().expect("an entry was applied");
                for applied in self.system.apply(entry) {
                    assert_eq!(applied, *expected, "{entry:#?}");
                }
            }
            Transition::Skip { .. } => {
                let (index, term) = (model.applied_index(), model.applied_term());
                self.system.skip(index, term);
            }
            Transition::Range(request) => {
                for view in self.system.views() {
                    assert_eq!(view.range(&request), model.range(&request));
                }
            }
            Transition::ReadTxn(request) => {
                for view in self.system.views() {
                    assert_eq!(view.read_txn(&request), model.read_txn(&request));
                }
            }
            Transition::History { from } => {
                for view in self.system.views() {
                    state::check_history(view, model, from);
                }
            }
            Transition::HashKv { revision } => {
                for view in self.system.views() {
                    assert_eq!(view.hash_kv(revision), model.hash_kv(revision));
                }
            }
            Transition::Authorize(who, question) => {
                for view in self.system.views() {
                    state::check_question(view, model, &who.author(model), &question);
                }
            }
            Transition::Sweep { keys_max } => {
                self.system.swept.compact_step(keys_max);
                self.system.swept.count_step(keys_max);
            }
            Transition::Restore => self.restore(),
            Transition::KeepView => self.keep_view(model),
            Transition::Watch(step) => self.watch(step, model),
        }
    }

    /// Checks that both replicas write the same checkpoint, regardless of physical compaction, and
    /// that it restores the same state.
    fn restore(&mut self) {
        let [swept, never_swept] = self.system.views();
        let checkpoint: Vec<Bytes> = never_swept.checkpoint().collect();
        assert!(swept.checkpoint().eq(checkpoint.iter().cloned()));
        let hash = swept.state_hash();
        assert_eq!(hash, never_swept.state_hash());
        self.system.restore().expect("a checkpoint can be read");
        let restored = &self.system.swept;
        assert!(restored.checkpoint().eq(checkpoint.iter().cloned()));
        assert_eq!(restored.state_hash(), hash);
    }

    fn keep_view(&mut self, model: &Model) {
        if self.kept.len() < KEPT_MAX {
            let view = self.system.swept.view();
            let hash = view.state_hash();
            self.kept.push((view, hash, model.clone()));
        }
    }

    fn watch(&mut self, step: WatchStep, model: &Model) {
        match step {
            WatchStep::Create(stream, request) => {
                self.clients[stream].ask(request.clone(), model);
                self.system.create(stream, request);
            }
            WatchStep::Cancel(stream, id) => {
                self.clients[stream].cancel(id, model);
                self.system.cancel(stream, id);
            }
            WatchStep::Poll(stream, times) => {
                let _ = (0..times).all(|_| self.poll(stream, model).is_some());
            }
            WatchStep::Progress(stream) => self.system.request_progress(stream),
            WatchStep::Tick(stream) => self.system.tick(stream),
        }
    }

    /// Returns `None` if there was nothing to do.
    fn poll(&mut self, stream: usize, model: &Model) -> Option<Option<WatchResponse>> {
        let polled = self.system.poll(stream)?;
        if let Some(response) = &polled {
            self.clients[stream].receive(response, model);
        }
        Some(polled)
    }

    /// Runs until there is nothing left to do, then compares everything.
    fn finish(&mut self, model: &Model) {
        for stream in 0..STREAMS {
            while self.poll(stream, model).is_some() {}
            self.clients[stream].finish(model);
            self.system.request_progress(stream);
            let response = self.poll(stream, model).flatten();
            assert_eq!(response.is_some(), self.clients[stream].has_progress(model));
        }
        state::check_all(&self.system.never_swept, model);
        while self.system.swept.compact_step(3) {}
        self.system.swept.validate();
        state::check_all(&self.system.swept, model);
        self.restore();
        self.system.swept.validate();
        state::check_all(&self.system.swept, model);
        for (view, hash, model) in &self.kept {
            assert_eq!(view.state_hash(), *hash, "a view never changes");
            state::check_all(view, model);
        }
    }
}
