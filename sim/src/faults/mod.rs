//! Injects the faults of a plan at their times, and ends them again.

mod connections;
mod damage;
mod directories;
mod disks;
mod dispatch;
mod generations;
mod leaders;
mod lifecycle;
mod links;
mod losses;
mod membership;
mod network;
mod nodes;
mod operations;
mod overlaps;
mod points;
mod processes;
mod repairs;
mod roster;
mod setup;
mod upgrades;
mod values;
mod volumes;

use std::{sync::Arc, time::Duration};

use madsim::{
    task::NodeId,
    time::{TimeHandle, sleep},
};

use self::{
    connections::Connections,
    damage::Damages,
    directories::Directories,
    disks::Disks,
    generations::Generations,
    leaders::Leaders,
    lifecycle::{Procedures, remedies::Remedies},
    membership::Membership,
    network::Network,
    nodes::Nodes,
    operations::Operations,
    overlaps::{Active, Overlaps},
    points::CrashPoints,
    processes::Processes,
    repairs::Repairs,
    setup::{NewestClients, Setup},
    upgrades::Upgrades,
    values::ValueFiles,
    volumes::Volumes,
};
use crate::{
    cluster::Cluster, history::Incident, plan::Plan, programs::Hosts, recorder::Recorder,
    workload::Clients,
};

pub use self::{links::Links, losses::Losses, roster::Roster};

/// Syncs of this duration count as a fault even if they are the usual ones, in microseconds.
const SLOW_FSYNC_US: u64 = 100_000;

/// Tells whether an assertion about a fault applies, because no other fault has met it so far. Assertions of safety always apply.
type Applies<'a> = &'a (dyn Fn() -> bool + Sync);

/// Injects faults into a cluster. Clones share the same state.
#[derive(Clone)]
pub struct Injector {
    plan: Arc<Plan>,
    cluster: Arc<Cluster>,
    clients: NewestClients,
    hosts: Arc<Hosts>,
    recorder: Recorder,
    /// What is known about the members.
    pub roster: Roster,
    /// The faults that never end.
    pub losses: Losses,
    overlaps: Overlaps,
    upgrades: Upgrades,
    remedies: Remedies,
    processes: Processes,
    crash_points: CrashPoints,
    disks: Disks,
    directories: Directories,
    damages: Damages,
    leaders: Leaders,
    repairs: Repairs,
    value_files: ValueFiles,
    volumes: Volumes,
    generations: Generations,
    nodes: Nodes,
    operations: Operations,
    procedures: Procedures,
    membership: Membership,
    network: Network,
    connections: Connections,
}

impl Injector {
    /// Starts the clients of the plan, and creates an injector for its cluster. Must be called on
    /// `clients_node`.
    pub fn start(plan: &Plan, cluster: Arc<Cluster>, clients_node: NodeId) -> Self {
        let setup = &Setup::start(plan, cluster, clients_node);
        Self {
            plan: setup.plan.clone(),
            cluster: setup.cluster.clone(),
            clients: setup.clients.clone(),
            hosts: setup.hosts.clone(),
            recorder: setup.recorder.clone(),
            roster: Roster::new(setup),
            losses: Losses::new(setup),
            overlaps: Overlaps::default(),
            upgrades: Upgrades::new(setup),
            remedies: Remedies::new(setup),
            processes: Processes::new(setup),
            crash_points: CrashPoints::new(setup),
            disks: Disks::new(setup),
            directories: Directories::new(setup),
            damages: Damages::new(setup),
            leaders: Leaders::new(setup),
            repairs: Repairs::new(setup),
            value_files: ValueFiles::new(setup),
            volumes: Volumes::new(setup),
            generations: Generations::new(setup),
            nodes: Nodes::new(setup),
            operations: Operations::new(setup),
            procedures: Procedures::new(setup),
            membership: Membership::new(setup),
            network: Network::new(setup),
            connections: Connections::new(setup),
        }
    }

    /// The clients of the newest cluster.
    pub fn clients(&self) -> Arc<Clients> {
        self.clients.get()
    }

    /// Lets the programs recover, checks them, and ends them.
    pub async fn finish_programs(&self) {
        self.hosts.finish().await;
    }

    /// Runs the whole schedule. Returns when all faults are over and the time of the schedule has
    /// passed.
    pub async fn run(&self) {
        let (plan, mut faults) = (&self.plan, Vec::new());
        if plan.cluster.release.is_some() {
            madsim::task::spawn(self.upgrades.clone().upgrade_refused_members());
        }
        if plan.needs_remedies() {
            madsim::task::spawn(self.remedies.clone().supervise_all());
        }
        if plan.has_generations() {
            madsim::task::spawn(self.generations.clone().supervise());
        }
        if plan.cluster.fsync_us.max() >= SLOW_FSYNC_US {
            self.recorder.fault(Incident::AllSyncsSlow);
        }
        for (number, timed) in (1..).zip(&plan.schedule.faults) {
            sleep_until_ms(timed.at_ms).await;
            let (injector, fault) = (self.clone(), timed.fault.clone());
            let operator = self.clients.get().operator.clone();
            faults.push(madsim::task::spawn(async move {
                injector.inject(number, fault, &operator).await;
            }));
        }
        sleep_until_ms(plan.schedule.run_ms).await;
        for fault in faults {
            let _ = fault.await;
        }
    }

    /// Lets the operator of a plan with generations finish, and waits until the members serve.
    pub async fn settle_generations(&self) {
        self.generations.settle(self.plan.schedule.quiet_ms).await;
    }

    /// Lets the operator finish, and returns the members that must recover. All faults must be over.
    pub async fn settle_members(&self, plan: &Plan) -> Vec<u64> {
        let time = Duration::from_millis(plan.schedule.quiet_ms);
        if plan.needs_remedies() {
            self.remedies.apply_remedies().await;
        }
        if plan.has_procedures() || plan.needs_remedies() {
            return self.procedures.settle_lineage(time).await;
        }
        self.membership.settle_changes(plan, time).await
    }
}

/// Sleeps until the given time of the run.
pub async fn sleep_until_ms(at_ms: u64) {
    let left = Duration::from_millis(at_ms).saturating_sub(TimeHandle::current().elapsed());
    if !left.is_zero() {
        sleep(left).await;
    }
}
