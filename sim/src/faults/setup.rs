//! What the kinds of faults share. Each takes the parts that it needs.

use std::{
    sync::{Arc, Mutex, atomic::AtomicU64},
    time::Duration,
};

use madsim::task::NodeId;
use quorate_core::Import;
use tokio::sync::RwLock;

use super::Links;
use crate::{
    cluster::Cluster,
    plan::Plan,
    programs::Hosts,
    recorder::Recorder,
    workload::{Clients, Users},
};

pub(super) struct Setup {
    pub(super) plan: Arc<Plan>,
    pub(super) cluster: Arc<Cluster>,
    pub(super) links: Links,
    pub(super) clients_node: NodeId,
    pub(super) clients: NewestClients,
    pub(super) hosts: Arc<Hosts>,
    /// For records that concern all lineages.
    pub(super) recorder: Recorder,
    pub(super) election: Duration,
    /// Time of the run until which requests that end a fault are repeated.
    pub(super) patience: Duration,
    /// Held while members change, and exclusively while one is replaced and during a procedure.
    pub(super) member_changes: Arc<RwLock<()>>,
    /// Number of members that have not repaired their logs yet.
    pub(super) damaged: Arc<AtomicU64>,
    /// The member IDs of NOSPACE alarms of the plan that could not be disarmed, for lack of a majority.
    pub(super) left_alarms: Arc<Mutex<Vec<u64>>>,
    /// What the operator restores if no data directory of the newest cluster can be read.
    pub(super) backup: Arc<Mutex<Option<Import>>>,
}

impl Setup {
    /// Starts the clients and the programs of the plan.
    pub(super) fn start(plan: &Plan, cluster: Arc<Cluster>, clients_node: NodeId) -> Self {
        let (schedule, recorder) = (&plan.schedule, cluster.lineage().recorder.clone());
        let clients = Clients::start(plan, Users::of(plan), &recorder);
        Self {
            plan: Arc::new(plan.clone()),
            cluster,
            links: Links::default(),
            clients_node,
            clients: NewestClients(Arc::new(clients.into())),
            hosts: Arc::new(Hosts::start(plan, &recorder)),
            recorder,
            election: Duration::from_millis(plan.cluster.election_ms),
            patience: Duration::from_millis(schedule.run_ms + schedule.quiet_ms),
            member_changes: Arc::default(),
            damaged: Arc::default(),
            left_alarms: Arc::default(),
            backup: Arc::default(),
        }
    }
}

/// The clients of the newest cluster. Clones share them.
#[derive(Clone)]
pub(super) struct NewestClients(Arc<Mutex<Arc<Clients>>>);

impl NewestClients {
    pub(super) fn get(&self) -> Arc<Clients> {
        self.0.lock().expect("lock is not poisoned").clone()
    }

    pub(super) fn replace(&self, clients: Arc<Clients>) {
        *self.0.lock().expect("lock is not poisoned") = clients;
    }
}
