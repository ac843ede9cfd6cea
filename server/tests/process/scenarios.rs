//! Runs every scenario of `tests/scenarios` over gRPC, on Quorate and on etcd.

use std::{
    cmp::Reverse,
    collections::BTreeMap,
    fs,
    io::{self, Write as _},
    path::{Path, PathBuf},
    sync::Mutex,
    thread,
};

use quorate_tests::scenario::{Recorded, corpus};

use crate::{
    grpc::{GrpcExecutor, Program},
    harness::in_directory,
};

/// Number of scenarios that run concurrently. Most of their time is the start and stop of servers.
const AT_ONCE: usize = 4;

#[test]
fn scenarios_have_the_same_answers_everywhere() {
    let mut corpus = corpus();
    // Scenarios that wait start first, so that they do not delay the end of the test.
    corpus.sort_by_key(|scenario| Reverse(scenario.waits()));
    let answers: usize = corpus.iter().map(Recorded::answers).sum();
    let mut summary = format!("scenarios: {} files, {answers} answers;", corpus.len());
    let mut all_differences = Vec::new();
    for program in Program::available() {
        in_directory(|directory| {
            let differences = differences(&corpus, &program, directory);
            let is_same = |scenario: &&Recorded| !differences.contains_key(&scenario.name());
            let same = corpus.iter().filter(is_same);
            let (files, same) = (same.clone().count(), same.map(Recorded::answers));
            let (name, same) = (program.name(), same.sum::<usize>());
            summary += &format!(" {name}: {same}/{answers} same in {files} files.");
            all_differences.extend(differences.into_values());
        });
    }
    // The test harness does not capture this, so it is also visible if the test passes.
    let _ = writeln!(io::stderr(), "{summary}");
    assert!(
        all_differences.is_empty(),
        "\n{}",
        all_differences.join("\n")
    );
}

/// Runs all scenarios, [`AT_ONCE`] at a time. Returns the differences, by the name of the scenario.
fn differences(
    corpus: &[Recorded],
    program: &Program,
    directory: &Path,
) -> BTreeMap<String, String> {
    let waiting = Mutex::new(corpus.iter());
    let next = || waiting.lock().expect("not poisoned").next();
    let found = Mutex::new(BTreeMap::new());
    thread::scope(|scope| {
        for _ in 0..AT_ONCE {
            scope.spawn(|| {
                while let Some(scenario) = next() {
                    if let Some(difference) = difference(scenario, program, directory) {
                        let mut found = found.lock().expect("not poisoned");
                        found.insert(scenario.name(), difference);
                    }
                }
            });
        }
    });
    found.into_inner().expect("not poisoned")
}

/// Runs one scenario. Quorate has one attempt, but etcd has two, because some of its answers depend on timing. For
/// example, it does not fragment the events that are ready before it has confirmed their watcher.
fn difference(scenario: &Recorded, program: &Program, directory: &Path) -> Option<String> {
    let attempt = |place: PathBuf| {
        let start = |settings: &_| GrpcExecutor::start(program, &place, settings);
        let difference = scenario.difference(program.name(), start);
        if difference.is_none() {
            // Even new servers have large files, and there are many of them.
            fs::remove_dir_all(&place).expect("remove the directory");
        }
        difference
    };
    let first = attempt(directory.join(scenario.name()))?;
    match program {
        Program::Quorate => Some(first),
        Program::Etcd(_) => attempt(directory.join(scenario.name() + "-again")),
    }
}
