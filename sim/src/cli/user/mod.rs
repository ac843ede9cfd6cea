//! Runs the [`Simulation`](crate::Simulation) of a user's test with the commands of `cargo sim`. In place of
//! that program, each child process is the test itself, which has the code of the nodes.

mod failure;
mod test;

use std::{
    cell::Cell,
    env, fs,
    ops::RangeInclusive,
    path::{Path, PathBuf},
    process,
    time::Instant,
};

pub(super) use self::test::Test;
use super::{
    Result, Settings, at_path,
    case::{Case, reports},
    children::Processes,
    determinism::difference,
    keep, seeds, write,
};
use crate::{
    plan::{Scenario, Suite},
    programs::Code,
};

/// Replaces the seeds of all tests, as in `7` or `1..1000`.
const SEEDS: &str = "QUORATE_SIM_SEEDS";

/// The only plan to run.
const PLAN: &str = "QUORATE_SIM_PLAN";

/// Number of plans that are written before they are run.
const BATCH: usize = 64;

const NOT_SIMULATED: &str = "\
this test needs a build with `--cfg madsim`. Add this to .cargo/config.toml, and run `cargo simulate` without \
RUSTFLAGS:

[alias]
simulate = \"test --profile simulate --target-dir target/sim --config build.rustflags=['--cfg','madsim']\"

[profile.simulate]
inherits = \"release\"
debug-assertions = true
overflow-checks = true
package.\"*\" = { debug-assertions = false, overflow-checks = false }

To leave the test out of other builds, mark it with #[cfg_attr(not(madsim), ignore)].";

const NOT_DETERMINISTIC: &str = "\
A program depends on something besides its seed: files, real sockets, threads, addresses of memory, the ID of the \
process, or a HashMap, a random number or a time from before `run`. Create such values inside of a node, and \
replace I/O by shared memory.";

thread_local! {
    static HAS_RUN: Cell<bool> = const { Cell::new(false) };
}

/// Returns an error that describes the first failed run. Does not return in a child process.
pub(crate) fn simulate(
    scenario: &Scenario,
    own_seeds: RangeInclusive<u64>,
    code: Code,
) -> Result<()> {
    if !cfg!(madsim) {
        return Err(NOT_SIMULATED.into());
    }
    if HAS_RUN.replace(true) {
        return Err("a test can run only one simulation; move this one to another test".into());
    }
    if let Some(arguments) = Test::arguments_from_parent()? {
        code.install();
        process::exit(super::execute(arguments).into());
    }
    let runs = Runs::new(Test::current()?);
    if let Some(path) = env::var_os(PLAN) {
        return runs.check_saved(Path::new(&path));
    }
    if let Ok(text) = env::var(SEEDS) {
        return runs.check_seeds(
            scenario,
            seeds(&text).map_err(|error| format!("{SEEDS}: {error}"))?,
        );
    }
    let saved = runs.test.saved_plans();
    if fs::read_dir(&saved).is_ok_and(|mut entries| entries.next().is_some()) {
        keep::plans(&saved)?
            .iter()
            .try_for_each(|path| runs.check_saved(path))?;
    }
    runs.check_seeds(scenario, own_seeds)
}

/// The runs of one test.
struct Runs {
    test: Test,
    /// Its directory has only temporary files.
    settings: Settings,
}

impl Runs {
    fn new(test: Test) -> Self {
        let settings = Settings {
            out: test.output().join(format!("runs-{}", process::id())),
            processes: Processes::of_test(test.clone()),
        };
        Self { test, settings }
    }

    fn check_saved(&self, plan: &Path) -> Result<()> {
        let case = Case::of_file(plan, None);
        if case
            .plan()?
            .programs
            .is_none_or(|it| it.suite != Suite::User)
        {
            return Err(format!("{} would not run the programs of this test; it needs suite = \"user\" in [programs]", plan.display()).into());
        }
        let report = case.in_child(&self.settings)?;
        if !report.is_ok() {
            return Err(self.describe_saved(plan, &report)?.into());
        }
        println!("{} has passed", plan.display());
        Ok(())
    }

    fn check_seeds(&self, scenario: &Scenario, seeds: RangeInclusive<u64>) -> Result<()> {
        if seeds.is_empty() {
            return Err(format!("there are no seeds in {seeds:?}").into());
        }
        let save = |seed: u64| -> Result<PathBuf> {
            let path = self.settings.out.join(format!("plans/seed-{seed}.toml"));
            let plan = scenario
                .plan(seed)
                .map_err(|error| format!("the simulation is invalid: {error}"))?;
            write(&path, plan).map(|()| path)
        };
        let (began, mut left) = (Instant::now(), seeds.clone());
        while !left.is_empty() {
            let batch: Vec<u64> = left.by_ref().take(BATCH).collect();
            let cases = batch
                .iter()
                .map(|seed| Ok(Case::of_file(save(*seed)?, None)));
            let cases = cases.collect::<Result<Vec<_>>>()?;
            let failed = reports(&cases, &self.settings)?
                .zip(batch)
                .find(|(it, _)| !it.as_ref().is_ok_and(|it| it.is_ok()));
            if let Some((report, seed)) = failed {
                return Err(self.describe_seed(seed, &save(seed)?, &report?)?.into());
            }
        }
        self.check_determinism(&save(*seeds.start())?)?;
        println!(
            "seeds {seeds:?} have passed in {:.1} s",
            began.elapsed().as_secs_f64()
        );
        Ok(())
    }

    /// Runs a plan twice.
    fn check_determinism(&self, plan: &Path) -> Result<()> {
        match difference(&self.trace(plan)?, &self.trace(plan)?) {
            None => Ok(()),
            Some(at) => Err(format!("the simulation is not deterministic: two runs of one seed differ {at}\n{NOT_DETERMINISTIC}").into()),
        }
    }

    /// Runs a plan, and returns its trace whatever the verdict.
    fn trace(&self, plan: &Path) -> Result<String> {
        let path = self.settings.out.join("whole.trace");
        write(&path, "")?;
        let mut arguments = Case::of_file(plan, None).child_arguments(&self.settings.out);
        arguments.extend(["--trace".into(), path.display().to_string()]);
        self.settings
            .processes
            .start(&env::current_exe()?, vec![arguments])
            .try_for_each(|it| it.map(drop))?;
        fs::read_to_string(&path).map_err(at_path(&path))
    }
}

impl Drop for Runs {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.settings.out);
    }
}
