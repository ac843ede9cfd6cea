//! Every oracle must run and must be able to fail: it is in the table of `oracles/mod.rs`, it has
//! recorded histories that it must reject, and a test checks that it rejects them.

use super::{Report, Tree};

const ORACLES: &str = "sim/src/oracles/";
const TABLE: &str = "sim/src/oracles/mod.rs";
const SELF_TEST: &str = "sim/src/oracles/tests/mod.rs";

pub(super) fn untested(tree: &Tree, report: Report<'_>) {
    let mut tests = tree.text(SELF_TEST).lines();
    let has_rejecting_test = tests.any(|line| line.contains("fn ") && line.contains("reject"));
    for (path, name) in oracles(tree) {
        let check = format!("{name}::check");
        let table = tree.sources.get(TABLE);
        if !table.is_some_and(|table| table.names.iter().any(|name| name.has(&check))) {
            report(path, 0, format!("{check} is not in {TABLE}: add it"));
        }
        let broken = format!("sim/histories/{name}/broken-");
        if !tree.has_start(&broken) {
            let message =
                format!("there is no {broken}…: add a history that the oracle must reject");
            report(path, 0, message);
        }
        if !has_rejecting_test {
            let message = format!("{SELF_TEST} has no test named `…reject…`: add one");
            report(path, 0, message);
        }
    }
}

/// Returns path and name of each oracle. An oracle is a module next to the table that has a
/// function `check`.
fn oracles(tree: &Tree) -> impl Iterator<Item = (&str, &str)> {
    tree.sources.iter().filter_map(|(path, source)| {
        let inner = path.strip_prefix(ORACLES)?.strip_suffix(".rs")?;
        let name = inner.strip_suffix("/mod").unwrap_or(inner);
        let mut functions = source.functions.iter();
        let is_oracle = !name.contains('/') && functions.any(|function| function.name == "check");
        (is_oracle && path != TABLE).then_some((path.as_str(), name))
    })
}
