//! Planted bugs that the tests and the simulation must find. They show that passing tests mean
//! something.
//!
//! `tests/mutations.txt` lists them. `cargo mutations [NAME…]` applies all of them to a copy of the
//! tree, builds it once, and checks that each bug is found; an environment variable selects the
//! active one. `cargo mutations sim …` runs the simulator with these bugs, and `cargo mutations
//! --tests` leaves the simulation out.

mod list;
mod tree;

use std::{
    env, fs, io,
    os::unix::process::CommandExt as _,
    path::{Path, PathBuf},
    process::{Command, ExitCode, Output},
};

use list::{Bug, Mutations};

/// Path of the list, relative to the root of the tree.
const LIST: &str = "tests/mutations.txt";

/// Environment variable with the name of the active bug.
const ACTIVE: &str = "QUORATE_BUG";

/// Environment variable for the build: names of the bugs that the simulation must find.
const SIMULATED: &str = "QUORATE_BUGS";

/// Test suites that must find bugs, the fastest first: name, and arguments of `cargo test`.
/// With `-p`, dependencies have other features and are compiled again, so it is for small crates.
const SUITES: &[(&str, &str)] = &[
    ("scenarios", "--workspace --test suite scenarios::"),
    (
        "authorization",
        "--workspace --lib permissions_match_the_table",
    ),
    ("memory", "--workspace --lib memory::"),
    ("leadership", "--workspace --lib leadership::"),
    ("founding", "-p quorate-founding --lib --tests"),
    ("unit tests", "-p quorate-core --lib --tests"),
    ("snapshot files", "--workspace --lib bolt::"),
    ("layout", "--workspace --lib layout::"),
    ("checkpoints", "--workspace --lib checkpoint::"),
    ("value files", "--workspace --lib values::"),
    (
        "log",
        "--workspace --lib -- log::tests::gaps log::tests::reads ballast::",
    ),
    ("turns", "--workspace --lib turns::tests"),
    ("conflicts", "--workspace --lib a_conflict_keeps_its_hint"),
    ("ports", "--workspace --lib a_port_that_stops"),
    ("frozen members", "--workspace --test process frozen::"),
    (
        "revocations",
        "--workspace --test process revocations::a_watcher_gets",
    ),
    (
        "late members",
        "--workspace --test process -- has_started_alone before_its_first_start still_sends_its_snapshot refused_member_does_not",
    ),
    (
        "forced starts",
        "--workspace --test process -- no_member_is_forced_while is_not_forced_while takeover::forcing",
    ),
    ("model", "-p quorate-model"),
    ("damage", "--workspace --test process damage::"),
    ("syncs", "--workspace --test process syncs::"),
    (
        "rollback",
        "--workspace --test process -- takes_no_checkpoint no_snapshot_replaces",
    ),
];

/// Who has to find the bugs.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Finders {
    All,
    Tests,
}

fn main() -> ExitCode {
    let root = root();
    let arguments: Vec<String> = env::args().skip(1).collect();
    let result = match &arguments[..] {
        [command, arguments @ ..] if command == "sim" => simulate(&root, arguments).map(|()| true),
        [flag] if flag == "--tests" => check(&root, &[], Finders::Tests),
        names => check(&root, names, Finders::All),
    };
    match result {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => {
            eprintln!("at least one bug was not found");
            ExitCode::FAILURE
        }
        Err(error) => {
            eprintln!("error: {error}");
            ExitCode::FAILURE
        }
    }
}

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

/// A copy of the tree with all planted bugs.
struct Mutated {
    root: PathBuf,
    copy: PathBuf,
    bugs: Vec<Bug>,
}

impl Mutated {
    fn new(root: &Path) -> io::Result<Self> {
        let root = root.canonicalize()?;
        let mutations = read_list(&root)?;
        let copy = root.join("target/mutations/tree");
        tree::write(&root, &copy, &mutations)?;
        let bugs = mutations.bugs;
        Ok(Self { root, copy, bugs })
    }

    /// Runs cargo in the copy, without an active bug.
    fn cargo(&self) -> Command {
        let mut command = Command::new(env!("CARGO"));
        command.current_dir(&self.copy).env_remove(ACTIVE);
        // Lints do not apply to planted bugs.
        command.env_remove("RUSTC_WORKSPACE_WRAPPER");
        // Some build scripts run again, and everything after them, if these variables change. The
        // cargo that has started this program has set them.
        for (name, _) in env::vars_os() {
            let is_of_package =
                |name: &str| name.starts_with("CARGO_PKG") || name.starts_with("CARGO_MANIFEST");
            if name.to_str().is_some_and(is_of_package) {
                command.env_remove(name);
            }
        }
        command
    }

    /// Builds the simulator, with the target directory of `cargo sim`, and returns its path.
    fn simulator(&self) -> io::Result<PathBuf> {
        let target = self.root.join("target/sim");
        let bugs = self.bugs.iter().filter_map(|bug| {
            let focus = bug.by_simulation.as_ref()?;
            Some(format!("{}:{focus}", bug.name))
        });
        let mut build = self.cargo();
        build
            .args(["build", "--quiet", "--profile", "sim", "-p", "quorate-sim"])
            .args(["--config", "build.rustflags=['--cfg','madsim']"])
            .arg("--target-dir")
            .arg(&target)
            .env(SIMULATED, bugs.collect::<Vec<_>>().join(" "));
        if !build.status()?.success() {
            return Err(io::Error::other("the tree with the bugs does not compile"));
        }
        // `cargo sim` puts its own program in the same place.
        let program = self.root.join("target/mutations/quorate-sim");
        let _ = fs::remove_file(&program);
        fs::copy(target.join("sim/quorate-sim"), &program)?;
        Ok(program)
    }

    /// Runs a test suite with `bug` active.
    fn test(&self, suite: &str, bug: Option<&str>) -> io::Result<Output> {
        let mut test = self.cargo();
        test.args(["test", "--quiet", "--target-dir", "../build"])
            .args(suite.split(' '))
            .envs(bug.map(|bug| (ACTIVE, bug)));
        test.output()
    }

    /// Returns the name of the first test suite that finds a bug.
    fn found_by(&self, bug: &Bug) -> io::Result<Option<&'static str>> {
        for (name, suite) in SUITES {
            if !self.test(suite, Some(&bug.name))?.status.success() {
                return Ok(Some(name));
            }
        }
        Ok(None)
    }
}

fn read_list(root: &Path) -> io::Result<Mutations> {
    let list = fs::read_to_string(root.join(LIST))?;
    list::parse(&list).map_err(|error| io::Error::other(format!("{LIST}: {error}")))
}

/// Builds the simulator with all bugs, and replaces this process by it.
///
/// # Errors
/// A bug no longer matches the source, or the build fails.
fn simulate(root: &Path, arguments: &[String]) -> io::Result<()> {
    let mut simulator = Command::new(Mutated::new(root)?.simulator()?);
    Err(simulator.args(arguments).exec())
}

/// Checks that every bug, or each of `names`, is found by the tests and by the simulation, as the
/// list demands. Prints a table, and returns whether all were found.
///
/// # Errors
/// A bug no longer matches the source, the build fails, or a test suite is empty or fails without a bug.
fn check(root: &Path, names: &[String], finders: Finders) -> io::Result<bool> {
    let mutated = Mutated::new(root)?;
    let known = |name: &&String| mutated.bugs.iter().any(|bug| bug.name == **name);
    if let Some(unknown) = names.iter().find(|name| !known(name)) {
        return Err(io::Error::other(format!("{unknown}: not in {LIST}")));
    }
    let chosen = |bug: &&Bug| names.is_empty() || names.contains(&bug.name);
    let (mut simulated, mut tested) = (Vec::new(), Vec::new());
    for bug in mutated.bugs.iter().filter(chosen) {
        simulated.extend(bug.by_simulation.as_ref().map(|_| &bug.name));
        tested.extend(bug.by_tests.then_some(bug));
    }
    let mut all = true;
    if finders == Finders::All && !simulated.is_empty() {
        let mut simulator = Command::new(mutated.simulator()?);
        let found = simulator.arg("mutants").args(simulated).status()?;
        all &= found.success();
    }
    if tested.is_empty() {
        return Ok(all);
    }
    for (name, suite) in SUITES {
        let run = mutated.test(suite, None)?;
        if !run.status.success() {
            let printed = [run.stdout, run.stderr].concat();
            let printed = String::from_utf8_lossy(&printed);
            let error = format!("{name}: fails without a bug\n{printed}");
            return Err(io::Error::other(error));
        }
        let printed = String::from_utf8_lossy(&run.stdout);
        let mut results = printed.lines().filter(|it| it.starts_with("test result:"));
        if results.all(|it| it.contains(" 0 passed")) {
            let error = format!("{name}: `{suite}` selects no test; correct the list SUITES");
            return Err(io::Error::other(error));
        }
    }
    println!("\n| bug | found by | description |\n|---|---|---|");
    for bug in tested {
        let found_by = mutated.found_by(bug)?;
        all &= found_by.is_some();
        let found_by = found_by.unwrap_or("NOT FOUND");
        println!("| {} | {found_by} | {} |", bug.name, bug.description);
    }
    Ok(all)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_bug_matches_the_source() {
        let root = root();
        let mutations = read_list(&root).unwrap();
        assert!(mutations.bugs.len() >= 100);
        let copy = env::temp_dir().join(format!("quorate-mutations-{}", std::process::id()));
        let written = tree::write(&root, &copy, &mutations);
        let _ = fs::remove_dir_all(&copy);
        written.unwrap();
    }
}
