//! The sequence of auth states in the log, with bounds for the times at which they were visible.

use std::collections::BTreeMap;

use quorate_core::auth::AuthRequest;

use super::{super::Finding, rights::Rights};
use crate::history::{History, Operation, Request, What, without_password};

/// All auth states in log order. A *stage* is an index into this list.
pub(super) struct Timeline {
    stages: Vec<Stage>,
    /// The highest acknowledged stage over time: time and stage, both increasing.
    known: Vec<(u64, usize)>,
}

/// One auth state.
pub(super) struct Stage {
    pub(super) rights: Rights,
    /// Log index of the change that created the state; 0 for the initial state.
    pub(super) index: u64,
    change: Option<AuthRequest>,
    /// Time at which the first member applied it, nanoseconds.
    since_ns: u64,
    /// Record of the change.
    pub(super) record: Option<usize>,
}

impl Stage {
    /// Whether the change that created this state has deleted `user`.
    pub(super) fn deletes(&self, user: &str) -> bool {
        matches!(&self.change, Some(AuthRequest::UserDelete { name }) if name == user)
    }
}

impl Timeline {
    pub(super) fn of(history: &History, operations: &[Operation<'_>]) -> Result<Self, Finding> {
        let mut changes: BTreeMap<u64, (usize, u64, &AuthRequest)> = BTreeMap::new();
        for (record, entry) in history.records().iter().enumerate() {
            let What::AuthChanged { index, change } = &entry.what else {
                continue;
            };
            let first = changes
                .entry(*index)
                .or_insert((record, entry.at_ns, change));
            if first.2 != change {
                let text = format!("members saw different changes at log index {index}");
                return Finding::err(text, [first.0, record]);
            }
        }
        let mut rights = Rights::default();
        for entry in history.records() {
            if let What::Inherits(change) = &entry.what {
                rights.apply(change);
            }
        }
        let mut stages = vec![Stage {
            rights: rights.clone(),
            index: 0,
            change: None,
            since_ns: 0,
            record: None,
        }];
        for (index, (record, since_ns, change)) in changes {
            rights.apply(change);
            stages.push(Stage {
                rights: rights.clone(),
                index,
                change: Some(change.clone()),
                since_ns,
                record: Some(record),
            });
        }
        let mut timeline = Self {
            stages,
            known: Vec::new(),
        };
        timeline.known = timeline.acknowledged(operations)?;
        Ok(timeline)
    }

    /// Finds the stage that each acknowledged change created: the first one that matches.
    fn acknowledged(&self, operations: &[Operation<'_>]) -> Result<Vec<(u64, usize)>, Finding> {
        let mut known = Vec::new();
        for operation in operations {
            let (Request::Auth(change), Some((return_ns, _))) =
                (operation.request, operation.acknowledged())
            else {
                continue;
            };
            let change = without_password(change);
            let made = self.stages.iter().position(|stage| {
                stage.change.as_ref() == Some(&change)
                    && (operation.invoke_ns..=return_ns).contains(&stage.since_ns)
            });
            let Some(stage) = made else {
                let text = format!(
                    "op{} was acknowledged, but no member has applied it",
                    operation.id
                );
                return Finding::err(text, operation.records());
            };
            known.push((return_ns, stage));
        }
        known.sort_unstable();
        let mut newest = 0;
        for (_, stage) in &mut known {
            newest = newest.max(*stage);
            *stage = newest;
        }
        Ok(known)
    }

    pub(super) fn get(&self, stage: usize) -> &Stage {
        &self.stages[stage]
    }

    /// The later stages, with their numbers.
    pub(super) fn after(&self, stage: usize) -> impl Iterator<Item = (usize, &Stage)> {
        self.stages.iter().enumerate().skip(stage + 1)
    }

    /// The log index at which the next stage begins.
    pub(super) fn next_index(&self, stage: usize) -> u64 {
        self.stages
            .get(stage + 1)
            .map_or(u64::MAX, |next| next.index)
    }

    /// The latest stage acknowledged before `at_ns`.
    pub(super) fn floor(&self, at_ns: u64) -> usize {
        let before = self.known.partition_point(|known| known.0 < at_ns);
        before.checked_sub(1).map_or(0, |at| self.known[at].1)
    }

    /// The latest stage that any member had at `at_ns`.
    pub(super) fn newest(&self, at_ns: u64) -> usize {
        self.stages.partition_point(|stage| stage.since_ns <= at_ns) - 1
    }

    /// The stage in which the entry at this log index was applied.
    pub(super) fn at_index(&self, index: u64) -> usize {
        self.stages
            .partition_point(|stage| stage.index < index)
            .max(1)
            - 1
    }

    /// The log index of the change that invalidates a simple token of `user`, issued at `index`.
    pub(super) fn token_end(&self, user: &str, index: u64) -> u64 {
        let ends = |stage: &&Stage| match &stage.change {
            Some(AuthRequest::Disable) => true,
            Some(
                AuthRequest::UserDelete { name } | AuthRequest::UserChangePassword { name, .. },
            ) => name == user,
            _ => false,
        };
        let later = self.stages.iter().filter(|stage| stage.index > index);
        later
            .filter(ends)
            .map(|stage| stage.index)
            .next()
            .unwrap_or(u64::MAX)
    }
}
