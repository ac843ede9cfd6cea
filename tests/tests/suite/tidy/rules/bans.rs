//! Names that must not occur in parts of the product. They keep the core pure, openraft in one
//! module, and the server deterministic in the simulator.

use super::{Report, Tree};

/// Names, each with the reason or with what to use instead.
type Bans = &'static [(&'static str, &'static str)];

/// The core does no I/O, spawns nothing, reads no clock, uses no random numbers and iterates over
/// no unordered map, so that every member computes the same state.
const IMPURE: Bans = &[
    ("Instant", "use the time of the log entry"),
    ("SystemTime", "use the time of the log entry"),
    ("HashMap", "its order varies; use BTreeMap or imbl::OrdMap"),
    ("HashSet", "its order varies; use BTreeSet or imbl::OrdSet"),
    ("std::fs", "the core does no I/O"),
    ("std::net", "the core does no I/O"),
    ("std::io", "the core does no I/O"),
    ("std::env", "the core does no I/O"),
    ("std::process", "the core does no I/O"),
    ("std::thread", "the core spawns no threads"),
    ("async", "the core is synchronous"),
    ("tokio", "the core is synchronous"),
    ("rand", "the core uses no random numbers"),
    ("getrandom", "the core uses no random numbers"),
    ("tonic", "only the server uses wire types"),
    ("prost", "only the server uses wire types"),
    ("println!", "the core does no I/O"),
    ("print!", "the core does no I/O"),
    ("eprintln!", "the core does no I/O"),
    ("eprint!", "the core does no I/O"),
];

/// The dependencies that the core may have.
const CORE_DEPENDENCIES: &[&str] = &["bytes", "crc32c", "imbl", "thiserror", "triomphe"];

const OPENRAFT: Bans = &[
    (
        "openraft",
        "use it in server/cluster/replication/src/raft/ only",
    ),
    (
        "openraft_macros",
        "use it in server/cluster/replication/src/raft/ only",
    ),
    (
        "openraft_rt",
        "use it in server/cluster/replication/src/raft/ only",
    ),
    (
        "openraft_rt_tokio",
        "use it in server/cluster/replication/src/raft/ only",
    ),
];

const MADSIM: Bans = &[("madsim", "only the seams may differ in the simulator")];

/// The seams: modules that the simulator replaces (clock, tasks, network, disk), and the simulator
/// itself.
const SEAMS: &[&str] = &[
    "server/base/runtime/src/",
    "server/cluster/auth/src/provider.rs",
    "server/base/crypto/src/",
    "server/base/net/src/",
    "server/cluster/replication/src/raft/runtime.rs",
    "server/base/tls/src/provider.rs",
    "sim/",
];

/// Modules that are not compiled for the simulator: those of the program `quorate`, and the cluster with
/// real threads.
const PROGRAM: &[&str] = &[
    "server/src/main.rs",
    "server/src/dev.rs",
    "server/src/local/",
    "server/src/log_outputs",
    "server/data/stores/",
    "server/tools/",
];

/// Not deterministic even in the simulator, so banned everywhere in simulated code.
const NEVER: Bans = &[
    ("sync::watch", "its wake order varies; use raft's watch"),
    ("tokio::fs", "it uses threads; use disk::Disk"),
];

/// Bypasses the seams.
const OUTSIDE_THE_SEAMS: Bans = &[
    ("spawn_blocking", "not simulated; use task or disk"),
    ("thread::spawn", "not simulated; use task::spawn_thread"),
    ("thread::Builder", "not simulated; use task::spawn_thread"),
    ("thread::sleep", "it blocks the simulator; use clock::sleep"),
    ("tokio::spawn", "use task::spawn"),
    ("tokio::time", "use clock"),
    ("tokio::net", "use quorate_net"),
    ("std::fs", "use disk::Disk"),
];

const NOW: Bans = &[
    ("Instant::now", "use clock::now"),
    ("SystemTime::now", "use clock::wall_ms"),
];

pub(super) fn impure_core(tree: &Tree, report: Report<'_>) {
    banned(tree, report, IMPURE, |path| path.starts_with("core/src/"));
}

pub(super) fn core_dependencies(tree: &Tree, report: Report<'_>) {
    let manifest = "core/Cargo.toml";
    let mut section = "";
    for (number, line) in (1..).zip(tree.text(manifest).lines()) {
        let name = line.split(['.', '=', ' ']).next().unwrap_or_default();
        if line.starts_with('[') {
            section = line;
        } else if section == "[dependencies]"
            && !["", "#"].contains(&name)
            && !CORE_DEPENDENCIES.contains(&name)
        {
            let message = format!("{name}: the core may depend only on {CORE_DEPENDENCIES:?}");
            report(manifest, number, message);
        }
    }
}

pub(super) fn openraft(tree: &Tree, report: Report<'_>) {
    let is_outside = |path: &str| !path.starts_with("server/cluster/replication/src/raft/");
    banned(tree, report, OPENRAFT, is_outside);
}

pub(super) fn madsim(tree: &Tree, report: Report<'_>) {
    banned(tree, report, MADSIM, |path| !is_seam(path));
}

pub(super) fn nondeterminism(tree: &Tree, report: Report<'_>) {
    let is_server = |path: &str| {
        let is_source = path.starts_with("server/") && path.contains("/src/");
        let is_program = PROGRAM.iter().any(|module| path.starts_with(module));
        is_source && !path.starts_with("server/base/tls/") && !is_program
    };
    let is_simulated = |path: &str| is_server(path) || path.starts_with("sim/src/");
    let is_clock = |path: &str| path.starts_with("server/base/runtime/src/clock");
    banned(tree, report, NEVER, is_simulated);
    banned(tree, report, OUTSIDE_THE_SEAMS, |path| {
        is_server(path) && !is_seam(path)
    });
    banned(tree, report, NOW, |path| is_server(path) && !is_clock(path));
}

/// An unbiased `select!` polls its branches in random order.
pub(super) fn unbiased_select(tree: &Tree, report: Report<'_>) {
    for (path, source) in &tree.sources {
        for pair in source.names.windows(2) {
            if pair[0].has("select!") && pair[1].text != "biased" {
                let message = "select!: start it with `biased;`";
                report(path, pair[0].line, message.to_owned());
            }
        }
    }
}

fn is_seam(path: &str) -> bool {
    SEAMS.iter().any(|seam| path.starts_with(seam))
        && !path.starts_with("server/base/runtime/src/metrics/")
}

/// Reports the banned names in the files for which `applies` returns true.
fn banned(tree: &Tree, report: Report<'_>, bans: Bans, applies: impl Fn(&str) -> bool) {
    for (path, source) in tree.sources.iter().filter(|(path, _)| applies(path)) {
        for name in &source.names {
            for (ban, instead) in bans.iter().filter(|(ban, _)| name.has(ban)) {
                report(path, name.line, format!("{ban}: {instead}"));
            }
        }
    }
}
