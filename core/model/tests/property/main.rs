//! Property tests of the state machine with random runs, requests and bytes.
//!
//! Failing cases are saved in the top-level `proptest-regressions/`, and later runs try them first.

mod bytes;
mod fuzz;
mod runs;
mod validation;

use proptest::{prelude::ProptestConfig, test_runner::FileFailurePersistence};

/// The environment variable `PROPTEST_CASES` overrides the number of cases.
fn config(cases: u32) -> ProptestConfig {
    let default = ProptestConfig::default();
    let cases = if std::env::var_os("PROPTEST_CASES").is_some() {
        default.cases
    } else {
        cases
    };
    let file = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../../proptest-regressions/core.txt"
    );
    ProptestConfig {
        cases,
        // Many random transactions are rejected because they write a key twice.
        max_local_rejects: cases.saturating_mul(10_000),
        failure_persistence: Some(Box::new(FileFailurePersistence::Direct(file))),
        ..default
    }
}
