//! The data of the page, as rows of numbers. Records are given by their position in the history.

use serde::Serialize;

use super::{
    About,
    bands::{Band, bands},
    keys::KeyIndex,
    nodes::{self, Lane},
    rows::{KINDS, Rows},
};
use crate::{
    history::{History, Operation, Outcome, Request, Stats},
    oracles::{self, ORACLES},
};

/// All data of a page.
#[derive(Serialize)]
pub struct Data {
    title: String,
    seed: Option<u64>,
    command: String,
    versions: [(&'static str, String); 3],
    figures: String,
    /// Number of oracles that have judged the history.
    judges: usize,
    violations: Vec<Violation>,
    kinds: [&'static str; KINDS.len()],
    #[serde(flatten)]
    rows: Rows,
    /// Request, answer or -1, client, member, sort (see [`sort`]), outcome (0 successful, 1
    /// refused, 2 unknown).
    operations: Vec<[i64; 6]>,
    bands: Vec<Band>,
    nodes: Vec<Lane>,
    keys: KeyIndex,
}

#[derive(Serialize)]
struct Violation {
    oracle: &'static str,
    promise: &'static str,
    explanation: String,
    records: Vec<usize>,
}

impl Data {
    /// Collects the data of `history`, and runs the oracles.
    pub fn of(about: &About, history: &History) -> Self {
        let mut rows = Rows::default();
        history.records().iter().for_each(|record| rows.add(record));
        let hash = format!("{:016x}", history.trace_hash());
        Self {
            title: about.title.clone(),
            seed: about.seed,
            command: about.command.clone(),
            versions: [
                ("Quorate", env!("CARGO_PKG_VERSION").into()),
                (
                    "commit",
                    about.commit.as_deref().unwrap_or("unknown").into(),
                ),
                ("trace", hash),
            ],
            figures: Stats::of(history).to_string(),
            judges: ORACLES.len(),
            violations: violations(about, history),
            kinds: KINDS,
            rows,
            operations: history.operations().iter().map(operation).collect(),
            bands: bands(history),
            nodes: nodes::lanes(history),
            keys: KeyIndex::of(history),
        }
    }
}

fn violations(about: &About, history: &History) -> Vec<Violation> {
    if let Some(panic) = &about.panic {
        return vec![Violation {
            oracle: "panic",
            promise: "No member or simulator code panics.",
            explanation: panic.clone(),
            records: history.records().len().checked_sub(1).into_iter().collect(),
        }];
    }
    if let Err(malformed) = history.validate() {
        return vec![Violation {
            oracle: "malformed",
            promise: "The history of a run is consistent.",
            explanation: malformed.reason,
            records: vec![malformed.record],
        }];
    }
    let violations = oracles::judge(history).into_iter().map(|mut found| {
        found.records.sort_unstable();
        found.records.dedup();
        Violation {
            oracle: found.oracle,
            promise: found.promise,
            explanation: found.explanation,
            records: found.records,
        }
    });
    violations.collect()
}

fn operation(operation: &Operation<'_>) -> [i64; 6] {
    let (answer, outcome) = match operation.end {
        Some((_, record, Outcome::Ok(_))) => (record as i64, 0),
        Some((_, record, Outcome::Failed(_))) => (record as i64, 1),
        Some((_, record, Outcome::Unknown(_))) => (record as i64, 2),
        None => (-1, 2),
    };
    [
        operation.invoke_record as i64,
        answer,
        operation.client as i64,
        operation.member as i64,
        sort(operation.request),
        outcome,
    ]
}

/// Returns 0 for reads, 1 for writes, 2 for requests about leases.
fn sort(request: &Request) -> i64 {
    match request {
        Request::Range(_) | Request::HashKv(_) | Request::Login { .. } => 0,
        Request::Txn(txn) => i64::from(!txn.is_read_only()),
        Request::Queue(queueing) => i64::from(queueing.call().key().is_some()),
        Request::Put(_) | Request::Delete(_) | Request::Compact(_) | Request::Auth(_) => 1,
        Request::LeaseGrant { .. }
        | Request::LeaseRevoke(_)
        | Request::LeaseKeepAlive(_)
        | Request::LeaseTimeToLive(_) => 2,
    }
}
