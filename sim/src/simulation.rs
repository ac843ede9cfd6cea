//! The entry point for tests of other programs.

use std::{ops::RangeInclusive, time::Duration};

use crate::{
    Node, Result, cli,
    plan::{Fault, NodeFault, Scenario},
    programs::Code,
};

/// Runs programs against a real cluster, under faults that follow from a seed.
/// `docs/develop/simulate-your-program.md` has the set-up and a longer example.
///
/// ```
/// use std::time::Duration;
///
/// use quorate_sim::{Fault, NodeFault, Simulation, Target};
///
/// let simulation = Simulation::new()
///     .seeds(1..=2)
///     .fault(Duration::from_secs(3), Fault::Crash { target: Target::Leader, down_ms: 2_000 })
///     .node_fault(Duration::from_secs(4), "writer", NodeFault::Pause, Duration::from_secs(5))
///     .node("writer", async |node| {
///         let client = node.client();
///         loop {
///             let revision = client.put("key", node.name()).await?;
///             node.note(format!("has written revision {revision}"));
///             if node.is_ending() {
///                 return Ok(());
///             }
///             node.sleep(Duration::from_millis(node.random(100..=500))).await;
///         }
///     })
///     .finally(async |node| {
///         assert!(node.client().get("key").await?.is_some());
///         Ok(())
///     });
/// # #[cfg(madsim)]
/// simulation.run();
/// ```
#[must_use = "nothing happens until `run` is called"]
pub struct Simulation {
    scenario: Scenario,
    seeds: RangeInclusive<u64>,
    code: Code,
}

impl Default for Simulation {
    fn default() -> Self {
        Self::new()
    }
}

impl Simulation {
    /// Three members with etcd's default timeouts, 20 simulated seconds of random faults, and the seeds 1
    /// to 50.
    pub fn new() -> Self {
        let scenario = Scenario {
            members: 3,
            run_ms: 20_000,
            has_random_faults: true,
            faults: Vec::new(),
            nodes: Vec::new(),
        };
        Self {
            scenario,
            seeds: 1..=50,
            code: Code::default(),
        }
    }

    /// Sets the number of members, from 1 to 7.
    pub fn members(mut self, members: u8) -> Self {
        self.scenario.members = members.into();
        self
    }

    /// Sets the simulated time in which there are faults. It is extended to the end of the scripted ones.
    /// Longer runs have longer faults; choose at least four times your longest lease.
    pub fn duration(mut self, time: Duration) -> Self {
        self.scenario.run_ms = milliseconds(time);
        self
    }

    /// Sets the seeds, each of which is one run. The variable `QUORATE_SIM_SEEDS` overrides them.
    pub fn seeds(mut self, seeds: RangeInclusive<u64>) -> Self {
        self.seeds = seeds;
        self
    }

    /// Leaves only the scripted faults. Seeds still change latencies and the order of tasks.
    pub fn without_random_faults(mut self) -> Self {
        self.scenario.has_random_faults = false;
        self
    }

    /// Adds a fault of the cluster at this time of each run.
    pub fn fault(mut self, at: Duration, fault: Fault) -> Self {
        self.scenario.faults.push(fault.at(milliseconds(at)));
        self
    }

    /// Adds a fault of a node at this time of each run.
    pub fn node_fault(
        self,
        at: Duration,
        node: impl Into<String>,
        fault: NodeFault,
        lasting: Duration,
    ) -> Self {
        self.fault(
            at,
            Fault::Node {
                node: node.into(),
                fault,
                for_ms: milliseconds(lasting),
            },
        )
    }

    /// Adds a machine that runs a program. The program starts again after a crash, and after it has returned
    /// an error. What it has captured survives that, like a disk. A panic fails the run, and so does an error
    /// more than 20 seconds after the last fault, or a program that does not finish.
    pub fn node(
        mut self,
        name: impl Into<String>,
        program: impl AsyncFn(Node) -> Result + Send + Sync + 'static,
    ) -> Self {
        let name = name.into();
        self.code.must_finish(name.clone());
        self.daemon(name, program)
    }

    /// Like [`Self::node`], for a program that may run forever. Check its progress in [`Self::finally`].
    pub fn daemon(
        mut self,
        name: impl Into<String>,
        program: impl AsyncFn(Node) -> Result + Send + Sync + 'static,
    ) -> Self {
        let name = name.into();
        self.scenario.nodes.push(name.clone());
        self.code.node(name, program);
        self
    }

    /// Adds a condition on state that the programs share. It is checked every simulated millisecond.
    pub fn invariant(
        mut self,
        name: impl Into<String>,
        holds: impl Fn() -> bool + Send + Sync + 'static,
    ) -> Self {
        self.code.invariant(name, holds);
        self
    }

    /// Adds a check that runs after the last fault, when the programs have finished and daemons have had
    /// 25 seconds to recover. An error or a panic fails the run.
    pub fn finally(mut self, check: impl AsyncFn(Node) -> Result + Send + Sync + 'static) -> Self {
        self.code.finally(check);
        self
    }

    /// Runs the saved plans of this test, and then all seeds.
    ///
    /// Each run is a new process, which executes the test up to this call. So a test can have only one
    /// simulation, and code after it sees nothing of what the programs did.
    ///
    /// # Panics
    /// A run has failed, or is not deterministic; the message has its report and the command that replays
    /// it. Also if the settings are invalid, or the test was built without `--cfg madsim`.
    #[track_caller]
    pub fn run(self) {
        if let Err(failure) = cli::simulate(&self.scenario, self.seeds, self.code) {
            panic!("{failure}");
        }
    }
}

fn milliseconds(time: Duration) -> u64 {
    time.as_millis().try_into().unwrap_or(u64::MAX)
}
