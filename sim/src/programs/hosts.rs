//! Runs programs on simulated nodes, starts them again like a service manager, and checks them.

use std::{
    cell::RefCell,
    net::{IpAddr, Ipv4Addr},
    panic::{self, AssertUnwindSafe},
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use futures_util::FutureExt as _;
use madsim::{
    runtime::Handle,
    task::{NodeId, spawn, spawn_local},
    time::{sleep, timeout},
};
use quorate_proto::etcdserverpb::LeaseLeasesRequest;
use quorate_runtime::{Changes, Signal};

use super::{Code, Node, Program, node::one_line};
use crate::{
    cluster::client_addr,
    history::{FIRST_LINEAGE, NodeEvent, What},
    plan::{Plan, Stream},
    recorder::Recorder,
    run::message,
};

/// The node to which invariants and final checks belong. No program can have this name.
const CHECKS: &str = "(checks)";

/// How often invariants are checked.
const INVARIANT_INTERVAL: Duration = Duration::from_millis(1);

/// Pause before a program that has returned an error is started again.
const RESTART_DELAY: Duration = Duration::from_millis(500);

/// After the last fault, programs may return errors for this time.
const RECOVERY: Duration = Duration::from_secs(20);

/// After that, all programs except daemons must finish within this time plus the duration of the faults.
const FINISHING: Duration = Duration::from_secs(60);

/// After that, daemons run for this time before the final checks.
const STEADY: Duration = Duration::from_secs(5);

/// Time limit of a final check.
const CHECK_TIMEOUT: Duration = Duration::from_secs(60);

/// Time in which the requests of killed programs take effect.
const AFTERMATH: Duration = Duration::from_millis(500);

thread_local! {
    /// File and line of the last panic.
    static PANICKED_AT: RefCell<String> = RefCell::default();
}

/// All nodes with programs.
pub(crate) struct Hosts {
    hosts: Vec<Arc<Host>>,
    finite: Vec<String>,
    final_checks: Vec<Program>,
    run: Arc<Run>,
}

/// What the nodes share.
struct Run {
    plan: Plan,
    recorder: Recorder,
    faults_over: Signal,
    recovered: Signal,
    failed: Signal,
    ended: Signal,
    /// Announces that a program has finished, or that a fault of a node is over.
    changes: Changes,
}

/// A node with a program.
pub(crate) struct Host {
    pub(crate) id: NodeId,
    pub(crate) ip: IpAddr,
    node: Node,
    program: Program,
    run: Arc<Run>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// Raised when the current process ends. `None` while there is none.
    process: Option<Signal>,
    is_finished: bool,
    /// Number of active faults that keep the node down, and that pause it.
    crashes: u64,
    pauses: u64,
}

impl Hosts {
    /// Starts the programs of a plan. Must be called on a node that is never killed.
    pub(crate) fn start(plan: &Plan, recorder: &Recorder) -> Self {
        let code = Code::of(plan);
        let run = Arc::new(Run {
            plan: plan.clone(),
            recorder: recorder.clone(),
            faults_over: Signal::new(),
            recovered: Signal::new(),
            failed: Signal::new(),
            ended: Signal::new(),
            changes: Changes::default(),
        });
        note_places_of_panics();
        let hosts = (1..).zip(code.nodes).map(|(number, (name, program))| {
            let ip = Ipv4Addr::new(10, 0, 2, number).into();
            let id = Handle::current()
                .create_node()
                .name(format!("node {name}"))
                .ip(ip)
                .build()
                .id();
            let host = Arc::new(Host {
                id,
                ip,
                node: run.node(&name),
                program,
                run: run.clone(),
                state: Mutex::default(),
            });
            spawn(host.clone().supervise());
            host
        });
        let hosts = hosts.collect();
        for (name, holds) in code.invariants {
            let run = run.clone();
            spawn(async move {
                while !run.ended.is_raised() && !run.failed.is_raised() {
                    if !holds() {
                        run.fail(CHECKS, format!("{name}: this invariant does not hold"));
                    }
                    sleep(INVARIANT_INTERVAL).await;
                }
            });
        }
        Self {
            hosts,
            finite: code.finite,
            final_checks: code.final_checks,
            run,
        }
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &Host> {
        self.hosts.iter().map(|host| &**host)
    }

    pub(crate) fn named(&self, name: &str) -> &Host {
        let host = self.all().find(|host| host.node.name == name);
        host.unwrap_or_else(|| {
            panic!(
                "the plan has the node {name}, but no program has this name; rename it in the plan"
            )
        })
    }

    /// Lets the programs recover after the last fault, runs the final checks, and removes what is left.
    pub(crate) async fn finish(&self) {
        let run = &self.run;
        if self.hosts.is_empty() {
            return;
        }
        run.faults_over.raise();
        run.failed.unless_raised(self.check_at_the_end()).await;
        run.ended.raise();
        self.all().for_each(Host::kill);
        sleep(AFTERMATH).await;
        let client = run.node(CHECKS).client();
        let revoke_all = async || {
            for lease in client.call(LeaseLeasesRequest {}).await?.leases {
                client.revoke(lease.id).await?;
            }
            Ok::<_, tonic::Status>(())
        };
        let _ = timeout(RECOVERY, async {
            while !run.serves().await || revoke_all().await.is_err() {
                sleep(RESTART_DELAY).await;
            }
        })
        .await;
    }

    async fn check_at_the_end(&self) {
        let run = &self.run;
        let finished = || {
            run.changes
                .until(|| self.all().all(|it| it.state().is_finished).then_some(()))
        };
        let _ = timeout(RECOVERY, async {
            finished().await;
            while !run.serves().await {
                sleep(RESTART_DELAY).await;
            }
        })
        .await;
        run.recovered.raise();
        let limit = FINISHING + Duration::from_millis(run.plan.schedule.run_ms);
        let unfinished = || {
            self.finite
                .iter()
                .find(|name| !self.named(name).state().is_finished)
        };
        let _ = timeout(
            limit,
            run.changes.until(|| unfinished().is_none().then_some(())),
        )
        .await;
        if let Some(name) = unfinished() {
            let text = format!(
                "a program hangs: {name} has not finished {:?} after the last fault. If it should run forever, add it with `daemon`",
                RECOVERY + limit
            );
            return run.fail(name, text);
        }
        let _ = timeout(STEADY, finished()).await;
        for (number, check) in (1..).zip(&self.final_checks) {
            let checking = spawn_local(run.clone().execute(check.clone(), run.node(CHECKS)));
            match timeout(CHECK_TIMEOUT, checking).await {
                Ok(Ok(Err(error))) => run.fail(CHECKS, format!("final check {number}: {error}")),
                Ok(_) => {}
                Err(_) => run.fail(
                    CHECKS,
                    format!("final check {number} hangs: no result within {CHECK_TIMEOUT:?}"),
                ),
            }
        }
    }
}

impl Run {
    fn node(&self, name: &str) -> Node {
        let members = 1..=self.plan.cluster.members;
        let (recorder, node) = (self.recorder.clone(), name.to_owned());
        Node {
            name: name.to_owned(),
            members: members.map(|it| client_addr(it, FIRST_LINEAGE)).collect(),
            random: Arc::new(Stream::new(self.plan.seed, &format!("node/{name}")).into()),
            faults_over: self.faults_over.clone(),
            record: Arc::new(move |event| {
                recorder.push(What::Node {
                    node: node.clone(),
                    event,
                })
            }),
        }
    }

    /// Whether every member answers a linearizable read.
    async fn serves(&self) -> bool {
        let node = self.node(CHECKS);
        let client = node.client();
        for member in 0..node.members.len() {
            if client
                .with(|it| it.endpoint = Some(member))
                .get("any")
                .await
                .is_err()
            {
                return false;
            }
        }
        true
    }

    /// Records the first failure. Later ones may be its consequences.
    fn fail(&self, node: &str, text: String) {
        if !self.failed.is_raised() {
            self.failed.raise();
            (self.node(node).record)(NodeEvent::Fails(one_line(text)));
        }
    }

    /// Runs a program. Returns its error; a panic fails the run.
    async fn execute(self: Arc<Self>, program: Program, node: Node) -> Result<(), String> {
        let name = node.name.clone();
        match AssertUnwindSafe(program(node)).catch_unwind().await {
            Ok(result) => result.map_err(one_line),
            Err(panic) => {
                self.fail(
                    &name,
                    format!("{}: {}", PANICKED_AT.take(), message(&*panic)),
                );
                Ok(())
            }
        }
    }
}

fn note_places_of_panics() {
    let usual = panic::take_hook();
    panic::set_hook(Box::new(move |panic| {
        if let Some(at) = panic.location() {
            PANICKED_AT.set(format!("{}:{}", at.file(), at.line()));
        }
        usual(panic);
    }));
}

impl Host {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("lock is not poisoned")
    }

    pub(crate) fn record(&self, event: NodeEvent) {
        (self.node.record)(event);
    }

    async fn supervise(self: Arc<Self>) {
        loop {
            self.run
                .changes
                .until(|| self.state().may_start().then_some(()))
                .await;
            if self.run.ended.is_raised() || self.run.failed.is_raised() {
                return;
            }
            match self.run_process().await {
                None => {}
                Some(Ok(())) => break,
                Some(Err(error)) if self.run.recovered.is_raised() => {
                    let text = format!(
                        "no recovery: {RECOVERY:?} after the last fault, the program returns: {error}"
                    );
                    self.run.fail(&self.node.name, text);
                }
                Some(Err(error)) => {
                    self.record(NodeEvent::Exits(error));
                    sleep(RESTART_DELAY).await;
                }
            }
        }
        if !self.run.failed.is_raised() {
            self.record(NodeEvent::Finishes);
        }
        self.state().is_finished = true;
        self.run.changes.announce();
    }

    /// Runs the program once, and then kills its other tasks. Returns `None` if it has crashed.
    async fn run_process(&self) -> Option<Result<(), String>> {
        let (handle, killed) = (Handle::current(), Signal::new());
        self.state().process = Some(killed.clone());
        self.record(NodeEvent::Starts);
        handle.restart(self.id);
        let (run, program, node) = (self.run.clone(), self.program.clone(), self.node.clone());
        let machine = handle.get_node(self.id).expect("nodes are never removed");
        let running = machine.spawn(async move { spawn_local(run.execute(program, node)).await });
        let result = killed.unless_raised(running).await?.ok()?.ok()?;
        self.kill();
        Some(result)
    }

    fn kill(&self) {
        if let Some(killed) = self.state().process.take() {
            killed.raise();
            // madsim would drop the tasks of a paused node while it holds a lock that they need.
            Handle::current().resume(self.id);
            Handle::current().kill(self.id);
        }
    }

    /// Kills the program, and keeps it from starting for this time.
    pub(crate) async fn crash(&self, time: Duration) {
        if self.state().process.is_some() {
            self.record(NodeEvent::Crashes);
        }
        self.state().crashes += 1;
        self.kill();
        sleep(time).await;
        self.state().crashes -= 1;
        self.run.changes.announce();
    }

    pub(crate) async fn pause(&self, time: Duration) {
        self.record(NodeEvent::IsPaused);
        self.state().pauses += 1;
        Handle::current().pause(self.id);
        sleep(time).await;
        self.record(NodeEvent::Resumes);
        self.state().pauses -= 1;
        if self.state().pauses == 0 {
            Handle::current().resume(self.id);
        }
        self.run.changes.announce();
    }
}

impl State {
    fn may_start(&self) -> bool {
        self.crashes + self.pauses == 0
    }
}
