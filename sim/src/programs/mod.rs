//! Programs: async functions that use the cluster from nodes of their own, and suffer faults.
//!
//! Unlike those of the `workload`, their requests are not recorded. They check
//! their own invariants, or record what they see for an oracle.

mod channel;
#[cfg(madsim)]
mod consul;
#[cfg(madsim)]
mod discovery;
#[cfg(madsim)]
mod hosts;
mod node;
#[cfg(madsim)]
mod recipes;

use std::{
    pin::Pin,
    sync::{Arc, OnceLock},
};

pub use channel::Channel;
#[cfg(madsim)]
pub(crate) use hosts::{Host, Hosts};
pub use node::Node;

/// The result of a program.
pub type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

type Program = Arc<dyn Fn(Node) -> Pin<Box<dyn Future<Output = Result>>> + Send + Sync>;
type Invariant = Arc<dyn Fn() -> bool + Send + Sync>;

/// The code of the test that has started this process.
static OF_USER: OnceLock<Code> = OnceLock::new();

/// The code of a [`Suite`](crate::plan::Suite).
#[derive(Clone, Default)]
pub struct Code {
    nodes: Vec<(String, Program)>,
    /// The nodes whose programs must finish.
    finite: Vec<String>,
    invariants: Vec<(String, Invariant)>,
    final_checks: Vec<Program>,
}

impl Code {
    /// Fails the run if the program of this node does not finish.
    pub fn must_finish(&mut self, name: String) {
        self.finite.push(name);
    }

    /// Adds the program of a node.
    pub fn node(
        &mut self,
        name: impl Into<String>,
        program: impl AsyncFn(Node) -> Result + Send + Sync + 'static,
    ) {
        self.nodes.push((name.into(), boxed(program)));
    }

    /// Adds a condition that must always hold.
    pub fn invariant(
        &mut self,
        name: impl Into<String>,
        holds: impl Fn() -> bool + Send + Sync + 'static,
    ) {
        self.invariants.push((name.into(), Arc::new(holds)));
    }

    /// Adds a check for the end of the run.
    pub fn finally(&mut self, check: impl AsyncFn(Node) -> Result + Send + Sync + 'static) {
        self.final_checks.push(boxed(check));
    }

    /// Makes this the code of the suite `user`.
    pub(crate) fn install(self) {
        OF_USER.get_or_init(|| self);
    }

    #[cfg(madsim)]
    fn of(plan: &crate::plan::Plan) -> Self {
        use crate::plan::Suite;
        match plan.programs.as_ref().map(|it| it.suite) {
            None => Self::default(),
            Some(Suite::Discovery) => discovery::code(plan),
            Some(Suite::Recipes) => recipes::code(plan),
            Some(Suite::User) => OF_USER
                .get()
                .expect("this plan belongs to a test; run that with QUORATE_SIM_PLAN")
                .clone(),
        }
    }
}

fn boxed(program: impl AsyncFn(Node) -> Result + Send + Sync + 'static) -> Program {
    let program = Arc::new(program);
    Arc::new(move |node| {
        let program = program.clone();
        Box::pin(async move { program(node).await })
    })
}
