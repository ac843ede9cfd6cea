//! Puts large values back in the place of their references, so that oracles see what clients do.

use std::{
    collections::BTreeMap,
    sync::{Mutex, MutexGuard},
};

use bytes::Bytes;
use quorate_core::{
    Applied, Response, StateMachine, Valid, View,
    kv::{KeyRange, KeyValue},
    request::RangeRequest,
    selection::DeferredRange,
    values::{NewValues, Pairs as _, Reference},
};
use quorate_node::Node;
use quorate_storage::Values;

use crate::plan::Plan;

/// The space that a value needs in a file in addition to its bytes, and that of a file's header
/// (`server/data/storage/FORMAT.md`).
const ENTRY_BYTES: u64 = 32;
const HEADER_BYTES: u64 = 16;

/// Space for the few short values that are not those of the workload, in bytes.
const OTHER_VALUES_BYTES: u64 = 2 << 10;

/// The revision, length and checksum of a value.
type Fingerprint = (i64, usize, u32);

fn fingerprint(reference: Reference) -> Fingerprint {
    (
        reference.id.main,
        reference.value_bytes(),
        reference.checksum,
    )
}

/// The values that the members of a lineage have stored. They are not read from files, which may be
/// damaged.
#[derive(Default)]
pub(super) struct KnownValues(Mutex<BTreeMap<Fingerprint, Bytes>>);

impl KnownValues {
    pub(super) fn add(&self, values: &NewValues) {
        let mut known = self.lock();
        for (version, value) in values {
            known
                .entry(fingerprint(version.reference()))
                .or_insert_with(|| value.clone());
        }
    }

    /// Adds the values with which the lineage begins.
    pub(super) fn import(&self, kvs: &[KeyValue]) {
        for KeyValue {
            mod_revision,
            value,
            ..
        } in kvs
        {
            let fingerprint = (*mod_revision, value.len(), crc32c::crc32c(value));
            self.lock().insert(fingerprint, value.clone());
        }
    }

    /// Adds the values of a lineage whose log is continued. A member that joins later may replay their entries, and
    /// they must not change from zeros to their bytes then.
    pub(super) fn inherit(&self, parent: &Self) {
        let inherited = parent.lock().clone();
        self.lock().extend(inherited);
    }

    /// Returns the effects of an entry with their values. The result shares no stored version with the
    /// state, because it would keep the member from freeing that value.
    pub(super) fn resolve(&self, applied: &Applied) -> Applied {
        let load = &mut |kv: &mut KeyValue| self.load(kv);
        let (mut result, mut events) = (applied.result.clone(), applied.events.to_vec());
        events.for_each_pair(load);
        match &mut result {
            Ok(Response::Put(put)) => put.for_each_pair(load),
            Ok(Response::DeleteRange(deleted)) => deleted.for_each_pair(load),
            Ok(Response::Txn(done)) => {
                done.sort_with(&mut |it| Ok(self.get(it)))
                    .expect("all values are there");
                let mut read = done.clone().map_ranges(&mut DeferredRange::read);
                read.for_each_pair(load);
                *done = read.map_ranges(&mut DeferredRange::from);
            }
            _ => {}
        }
        Applied {
            result,
            events: events.into(),
            ..applied.clone()
        }
    }

    /// Returns the present keys of a state with their values.
    pub(super) fn keys(&self, state: &View) -> Vec<KeyValue> {
        let all = RangeRequest::new(KeyRange::From("\0".into()));
        let all = Valid::<RangeRequest>::check(all).expect("a valid range");
        let mut kvs = state.range(&all).expect("the newest revision").kvs;
        kvs.iter_mut().for_each(|kv| self.load(kv));
        kvs
    }

    fn load(&self, kv: &mut KeyValue) {
        if let Some(reference) = kv.reference() {
            (kv.key, kv.value) = (Bytes::copy_from_slice(&kv.key), self.get(reference));
        }
    }

    /// Values that were overwritten before the lineage began are zeros, on all members.
    fn get(&self, reference: Reference) -> Bytes {
        let known = self.lock().get(&fingerprint(reference)).cloned();
        known.unwrap_or_else(|| vec![0; reference.value_bytes()].into())
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<Fingerprint, Bytes>> {
        self.0.lock().expect("lock is not poisoned")
    }
}

/// Returns a state with all values in memory. Its files must be intact.
pub fn with_all_values(view: &View, values: &Values) -> StateMachine {
    let mut checkpoint = view.checkpoint();
    let next = || {
        checkpoint
            .next_with(&mut |it| values.read_blocking(it))
            .expect("the files are intact")
    };
    StateMachine::from_checkpoint(std::iter::from_fn(next)).expect("a checkpoint is valid")
}

/// Returns by how many bytes the value files of a member exceed their bound (`docs/operate/sizing.md`).
pub(super) fn wasted_bytes(node: &Node, plan: &Plan) -> u64 {
    // The values of an interrupted transfer are kept for a while.
    if node.consensus().checkpoints.is_sending() {
        return 0;
    }
    let (knobs, workload, usage) = (&plan.knobs, &plan.workload, node.values().usage());
    let (needed, index) = node.with_state(|it| (it.stored_value_bytes(), it.memory_bytes()));
    let not_swept = knobs.value_file_bytes / 16 + knobs.watch_recent_bytes;
    let kept = needed + not_swept + (2 * index).max(knobs.value_file_bytes);
    let shortest = match workload.contenders {
        0 => workload.value_bytes.min().max(knobs.value_threshold + 1),
        _ => knobs.value_threshold + 1,
    };
    let used = kept + kept / shortest * ENTRY_BYTES + OTHER_VALUES_BYTES;
    usage
        .file_bytes
        .saturating_sub(2 * used + usage.files as u64 * HEADER_BYTES)
}
