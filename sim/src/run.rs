//! Runs a plan and returns its history.

use std::any::Any;

use crate::{
    alerts::Scrape,
    history::{History, Stats},
    plan::Plan,
};

/// Result of a run.
#[derive(Clone, Debug)]
pub struct RunResult {
    /// What clients and members saw.
    pub history: History,
    /// Statistics of the history.
    pub stats: Stats,
    /// The requested metrics.
    pub scrapes: Vec<Scrape>,
}

/// Why a plan could not be run. Failures during a run are in its history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RunError {
    /// The program was built without the simulator.
    #[error("this build has no simulated cluster: start it with `cargo sim`")]
    NotSimulated,
}

/// What to record in addition to what the oracles need.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Recording {
    /// Raft messages between members.
    pub messages: bool,
    /// Simulated times at which the metrics of the members are read, in milliseconds.
    pub metrics_at_ms: Option<[u64; 2]>,
}

/// Runs `plan`. The same plan gives the same history in every process.
///
/// Call this at most once per process, on a thread that has not built a hash map before: otherwise
/// the run is not deterministic.
pub fn run(plan: &Plan) -> Result<RunResult, RunError> {
    run_recording(plan, Recording::default())
}

/// Returns the message of a panic.
pub fn message(panic: &(dyn Any + Send)) -> &str {
    panic
        .downcast_ref::<&str>()
        .copied()
        .or_else(|| panic.downcast_ref::<String>().map(String::as_str))
        .unwrap_or("without a message")
}

/// Like [`run`], but also records what `recording` asks for.
#[cfg(madsim)]
pub fn run_recording(plan: &Plan, recording: Recording) -> Result<RunResult, RunError> {
    let (history, scrapes) = simulated::run(plan, recording);
    Ok(RunResult {
        stats: Stats::of(&history),
        history,
        scrapes,
    })
}

/// Always fails: this build has no simulator. It can only judge traces.
#[cfg(not(madsim))]
pub fn run_recording(_plan: &Plan, _recording: Recording) -> Result<RunResult, RunError> {
    Err(RunError::NotSimulated)
}

/// Address of the node that runs all clients.
#[cfg(madsim)]
pub const CLIENTS_IP: std::net::Ipv4Addr = std::net::Ipv4Addr::new(10, 0, 1, 1);

#[cfg(madsim)]
mod simulated {
    use std::{
        panic::{AssertUnwindSafe, catch_unwind},
        sync::Arc,
        time::Duration,
    };

    use madsim::{
        Config,
        net::NetSim,
        runtime::{Handle, Runtime},
        task::{JoinHandle, NodeId, spawn},
        time::{TimeHandle, sleep},
    };

    use super::{CLIENTS_IP, Recording, message};
    use crate::{
        alerts::Scrape,
        cluster::{Cluster, limit_cpu, logging},
        faults::Injector,
        history::{History, What},
        plan::{Duty, Plan, Span, Target},
        recorder::Recorder,
        workload,
    };

    /// How often to check whether the run has settled.
    const SETTLED_POLL: Duration = Duration::from_millis(50);

    /// How long the members' queues may take to become empty at the end: [`PATIENCE_MS`] plus this
    /// many election timeouts. A member keeps a lost proposal for that long, and its clock may be
    /// slow.
    const PATIENCE_ELECTIONS: u64 = 4;
    const PATIENCE_MS: u64 = 8_000;

    /// Extra time, in milliseconds, for members to reach the same state in a run that did not
    /// settle.
    const LAST_LOOK_MS: u64 = 2_000;

    /// How much longer a run may wait for watch events with large values. Clients can open new watches for ever.
    const LARGE_EVENTS_MAX_MS: u64 = 600_000;

    pub(super) fn run(plan: &Plan, recording: Recording) -> (History, Vec<Scrape>) {
        quorate_runtime::clock::reset_clocks();
        let runtime = Runtime::with_seed_and_config(plan.seed, Config::default());
        let recorder = Recorder::new(recording);
        logging::start(&recorder);
        let course = carry_out(plan.clone(), recorder.clone());
        let course = catch_unwind(AssertUnwindSafe(|| runtime.block_on(course)));
        if let Err(panic) = course {
            recorder.panicked(message(&*panic));
            // Dropping the runtime could panic again.
            std::mem::forget(runtime);
        }
        let scrapes = recorder.take_scrapes();
        (recorder.finish(), scrapes)
    }

    async fn carry_out(plan: Plan, recorder: Recorder) {
        let link_us = plan.cluster.link_us;
        NetSim::current().update_config(|net| {
            let least = Duration::from_micros(link_us.min());
            net.send_latency =
                least..least.max(Duration::from_micros(link_us.max())) + Duration::from_nanos(1);
        });
        let around = plan.surroundings;
        quorate_net::set_send_buffers(around.send_buffer_bytes);
        quorate_runtime::task::set_time_per_key(Duration::from_millis(around.key_ms));
        let cluster = Arc::new(Cluster::start(&plan, &recorder));
        if around.throttled_ms > 0 {
            spawn(limit_cpu(cluster.clone(), around.throttled_ms));
        }
        let clients = Handle::current()
            .create_node()
            .name("clients")
            .ip(CLIENTS_IP.into())
            .build();
        let points = cluster.points().clone();
        let work = work(plan.clone(), cluster.clone(), clients.id());
        let work = clients.spawn(work);
        let core = work.await.expect("the clients' node is never killed");
        let last_ms = elapsed_ms() + PATIENCE_MS + PATIENCE_ELECTIONS * plan.cluster.election_ms;
        // The members may append an entry of their own meanwhile.
        let is_over = || cluster.is_idle(&core) && cluster.lineage().recorder.is_settled(&core);
        while !is_over() && elapsed_ms() < last_ms {
            sleep(SETTLED_POLL).await;
        }
        cluster.record_queue_lengths(&core, &cluster.lineage().recorder);
        points.record(&recorder);
    }

    /// Runs the clients and the faults, on the clients' node. Returns the members that must recover.
    async fn work(plan: Plan, cluster: Arc<Cluster>, node: NodeId) -> Vec<u64> {
        let injector = Injector::start(&plan, cluster.clone(), node);
        let mut monitors = Vec::new();
        if plan.is_always_monitored() {
            monitors = workload::monitor(&plan, &cluster, &injector.clients().users);
        }
        for expectation in &plan.schedule.expect {
            cluster
                .lineage()
                .recorder
                .push(What::Expects(expectation.clone()));
        }
        injector.run().await;
        if plan.has_generations() {
            injector.settle_generations().await;
            return Vec::new();
        }
        injector.finish_programs().await;
        if !plan.schedule.lost.is_empty() {
            await_bootstrap(&plan, &cluster).await;
        }
        injector.losses.give_up(&plan);
        let core = injector.settle_members(&plan).await;
        let (lineage, clients) = (cluster.lineage(), injector.clients());
        let (healed_ms, calm_ms) = (elapsed_ms() + 1, plan.schedule.calm_ms);
        let lost = injector.losses.lost_members(&plan);
        let (losses, operator) = (injector.losses.clone(), clients.operator.clone());
        let disarm = async move { losses.disarm_the_lost(&lost, &operator).await };
        let disarming = spawn(disarm);
        lineage.recorder.heal();
        if calm_ms > 0 {
            if monitors.is_empty() {
                monitors = workload::monitor(&plan, &cluster, &clients.users);
            }
            sleep(Duration::from_millis(calm_ms)).await;
        }
        settle(&plan, &cluster, &injector, &core, disarming).await;
        monitors.iter().for_each(JoinHandle::abort);
        if calm_ms > 0 {
            let others = (1..=cluster.len()).filter(|it| !core.contains(it));
            let healthy = Duty::Healthy.during(Span(healed_ms, elapsed_ms()));
            let healthy = healthy
                .within(plan.recovery_ms())
                .except(others.map(Target::Member));
            lineage.recorder.push(What::Expects(healthy));
        }
        // The members must notice that the monitors have gone.
        sleep(Duration::from_millis(plan.pace().start_ms)).await;
        lineage.backups.restore_everything().await;
        core
    }

    /// Stops the clients, and waits until the `core` has answered the probes and has nothing left to do.
    async fn settle(
        plan: &Plan,
        cluster: &Cluster,
        injector: &Injector,
        core: &[u64],
        disarming: JoinHandle<()>,
    ) {
        let (lineage, clients) = (cluster.lineage(), injector.clients());
        let recorder = &lineage.recorder;
        recorder.quiet(plan.schedule.quiet_ms, core);
        let quiet_ms = elapsed_ms();
        // Members that were removed must stop. Lost ones may go on.
        let has_settled = || {
            let removed_stopped = plan.cluster.spares == 0 || cluster.runs_only(core);
            removed_stopped
                && cluster.has_final_version()
                && cluster.has_preferred_leader(core)
                && !injector.roster.has_second_cluster()
                && recorder.is_settled(core)
        };
        let mut pending = vec![disarming];
        for &member in core {
            let (plan, users) = (plan.clone(), clients.users.clone());
            pending.push(spawn(workload::probe(
                member,
                plan,
                users,
                recorder.clone(),
            )));
        }
        let is_done = || clients.have_stopped() && pending.iter().all(JoinHandle::is_finished);
        let usual_ms = quiet_ms + longest_ms(plan);
        // With a small window, a client needs minutes for a few large values. The run lasts while they arrive.
        let is_large = plan.workload.large.is_some();
        let event_ms = plan.schedule.quiet_ms.max(plan.pace().event_ms);
        let after_event_ms = || {
            let next_ms = elapsed_ms() + event_ms * u64::from(is_large);
            next_ms.clamp(usual_ms, usual_ms + LARGE_EVENTS_MAX_MS)
        };
        let mut last_ms = after_event_ms();
        while !(is_done() && has_settled()) && elapsed_ms() < last_ms {
            let positions = recorder.watch_positions();
            sleep(SETTLED_POLL).await;
            if is_large && is_done() && recorder.watch_positions() != positions {
                last_ms = after_event_ms();
            }
        }
    }

    /// Waits for the first leader, up to the time limit for recovery. A bootstrap needs all initial members, so none is
    /// lost for good before it.
    async fn await_bootstrap(plan: &Plan, cluster: &Cluster) {
        let last_ms = elapsed_ms() + plan.schedule.quiet_ms;
        while !cluster.lineage().recorder.has_had_leader() && elapsed_ms() < last_ms {
            sleep(SETTLED_POLL).await;
        }
    }

    /// How long a run may continue after the clients have stopped: the time limit for recovery, then
    /// the longest lease by the slowest clock, and the time limit again for its expiry.
    fn longest_ms(plan: &Plan) -> u64 {
        let shortest_ttl_ms = plan.cluster.election_ms * 3;
        let ttl_ms = (plan.workload.lease_ttl_s.max() * 1000).max(shortest_ttl_ms) * 2;
        2 * plan.schedule.quiet_ms + ttl_ms + LAST_LOOK_MS
    }

    fn elapsed_ms() -> u64 {
        u64::try_from(TimeHandle::current().elapsed().as_millis()).unwrap_or(u64::MAX)
    }
}
