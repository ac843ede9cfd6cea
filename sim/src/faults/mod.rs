//! Injects the faults of a plan at their times, and ends them again.

mod connections;
mod damage;
mod directories;
mod disks;
mod leaders;
mod lifecycle;
mod links;
mod losses;
mod members;
mod membership;
mod network;
mod nodes;
mod operations;
mod points;
mod repairs;
mod upgrades;
mod values;
mod volumes;

use std::{
    sync::{Arc, atomic::AtomicU64},
    time::Duration,
};

use madsim::{
    task::NodeId,
    time::{TimeHandle, sleep},
};
use quorate_core::Import;
use tokio::sync::{Mutex, RwLock};

pub use links::Links;

use disks::Operation;

use crate::{
    cluster::Cluster,
    disk::BadReads,
    history::Incident,
    plan::{Fault, Plan, Target},
    programs::Hosts,
    recorder::Recorder,
    workload::{Clients, Session, Users},
};

/// Syncs of this duration count as a fault even if they are the usual ones, in microseconds.
const SLOW_FSYNC_US: u64 = 100_000;

/// Injects faults into a cluster. Clones share the same state.
#[derive(Clone)]
pub struct Injector {
    plan: Arc<Plan>,
    cluster: Arc<Cluster>,
    links: Links,
    clients_node: NodeId,
    /// The clients of the newest cluster.
    clients: Arc<std::sync::Mutex<Arc<Clients>>>,
    hosts: Arc<Hosts>,
    /// For records that concern all lineages.
    recorder: Recorder,
    election: Duration,
    /// Time of the run until which requests that end a fault are repeated.
    patience: Duration,
    /// Held while members change, and exclusively while one is replaced and during a procedure.
    member_changes: Arc<RwLock<()>>,
    /// Number of members that have not repaired their logs yet.
    damaged: Arc<AtomicU64>,
    /// What the operator restores if no data directory of the newest cluster can be read.
    backup: Arc<std::sync::Mutex<Option<Import>>>,
}

impl Injector {
    /// Starts the clients of the plan, and creates an injector for its cluster. Must be called on
    /// `clients_node`.
    pub fn start(plan: &Plan, cluster: Arc<Cluster>, clients_node: NodeId) -> Self {
        let (schedule, recorder) = (&plan.schedule, cluster.lineage().recorder.clone());
        let clients = Clients::start(plan, Users::of(plan), &recorder);
        Self {
            plan: Arc::new(plan.clone()),
            cluster,
            links: Links::default(),
            clients_node,
            clients: Arc::new(clients.into()),
            hosts: Arc::new(Hosts::start(plan, &recorder)),
            recorder,
            election: Duration::from_millis(plan.cluster.election_ms),
            patience: Duration::from_millis(schedule.run_ms + schedule.quiet_ms),
            member_changes: Arc::default(),
            damaged: Arc::default(),
            backup: Arc::default(),
        }
    }

    /// The clients of the newest cluster.
    pub fn clients(&self) -> Arc<Clients> {
        self.clients.lock().expect("lock is not poisoned").clone()
    }

    /// Lets the programs recover, checks them, and ends them.
    pub async fn finish_programs(&self) {
        self.hosts.finish().await;
    }

    fn replace_clients(&self, clients: Arc<Clients>) {
        *self.clients.lock().expect("lock is not poisoned") = clients;
    }

    /// Runs the whole schedule. Returns when all faults are over and the time of the schedule has
    /// passed.
    pub async fn run(&self) {
        let (plan, mut faults) = (&self.plan, Vec::new());
        if plan.cluster.release.is_some() {
            madsim::task::spawn(self.clone().upgrade_refused_members());
        }
        if plan.needs_remedies() {
            madsim::task::spawn(self.clone().supervise_all());
        }
        if plan.cluster.fsync_us.max() >= SLOW_FSYNC_US {
            self.recorder.fault(Incident::AllSyncsSlow);
        }
        for (number, timed) in (1..).zip(&plan.schedule.faults) {
            sleep_until_ms(timed.at_ms).await;
            let (injector, fault) = (self.clone(), timed.fault.clone());
            let operator = self.clients().operator.clone();
            faults.push(madsim::task::spawn(async move {
                injector.inject(number, fault, &operator).await;
            }));
        }
        sleep_until_ms(plan.schedule.run_ms).await;
        for fault in faults {
            let _ = fault.await;
        }
    }

    async fn inject(&self, number: u64, fault: Fault, operator: &Arc<Mutex<Session>>) {
        use Operation::{Sync, Write};
        let time = Duration::from_millis(fault.lasts_ms());
        let ms = Duration::from_millis;
        match fault {
            Fault::Crash { target, .. } => self.crash(&[self.resolve(target)], time).await,
            Fault::CrashAt(crash) => self.crash_at(number, &crash).await,
            Fault::Restart { target, .. } => self.restart(target, time).await,
            Fault::PowerFailure { .. } => self.power_failure(time).await,
            Fault::Pause { target, .. } => self.pause(target, time).await,
            Fault::Suspend { target, .. } => self.suspend(target, time).await,

            Fault::ClockRate { target, ppm } => self.change_clock_rate(target, ppm),
            Fault::ClockJump { target, wall_ms } => self.jump_wall_clock(target, wall_ms),
            Fault::ClockSkip { target, by_ms } => self.skip_clock(target, by_ms),

            Fault::SlowFsync {
                target, fsync_us, ..
            } => self.slow_fsync(number, target, fsync_us, time).await,
            Fault::FailFsync { target, power, .. } => self.fail(target, Sync, power, time).await,
            Fault::FailWrite { target, power, .. } => self.fail(target, Write, power, time).await,
            Fault::StallFsync { target, .. } => self.stall_fsync(target, time).await,
            Fault::FullDisk {
                target,
                room_bytes,
                copies,
                ..
            } => self.fill_disk(target, room_bytes, copies, time).await,
            Fault::BitRot { target, .. } => self.rot(target, time).await,
            Fault::OldCopy {
                target,
                age_ms,
                down_ms,
                for_ms,
            } => self.restore_copy(target, age_ms, down_ms, for_ms).await,
            Fault::WipeDisk {
                target,
                down_ms,
                for_ms,
            } => self.wipe(target, ms(down_ms), ms(for_ms)).await,
            Fault::Damage {
                target,
                part,
                how,
                power,
                ..
            } => self.damage(target, (part, how), power, time).await,
            Fault::SetBack {
                target,
                age_ms,
                down_ms,
            } => self.set_back(target, ms(age_ms), ms(down_ms)).await,

            other => self.inject_further(number, other, time, operator).await,
        }
    }

    /// Injects faults of leaders, logs, value files and nodes, and carries out the actions of the operator.
    async fn inject_further(
        &self,
        number: u64,
        fault: Fault,
        time: Duration,
        operator: &Arc<Mutex<Session>>,
    ) {
        match fault {
            Fault::Kill {
                target, checked, ..
            } => self.kill(target, time, checked).await,
            Fault::ForgeReset { target, .. } => self.forge_reset(target, time).await,
            Fault::SlowLeader {
                fsync_us, checked, ..
            } => self.slow_leader(number, fsync_us, time, checked).await,
            Fault::SlowDisks { fsync_us, .. } => self.slow_disks(number, fsync_us, time).await,
            Fault::DamageLog { target, .. } => self.damage_log(target, time).await,
            Fault::Install {
                target,
                release,
                kills,
                ..
            } => self.install(target, release, kills, time).await,

            Fault::BadReads {
                target,
                delay_ms,
                failures_percent,
                ..
            } => {
                let reads = BadReads {
                    delay_ms,
                    failures_percent,
                };
                self.impair_reads(number, target, reads, time).await;
            }
            Fault::RotValues {
                target, percent, ..
            } => self.rot_values(target, percent, time).await,
            Fault::LoseValueFile { target, .. } => self.lose_value_file(target, time).await,
            Fault::HarmValueFiles { target, how, .. } => self.harm_files(target, how, time).await,

            Fault::LoseVolume { target, .. } => self.lose_volume(target, time).await,
            Fault::HideVolumes { spared, .. } => self.hide_volumes(spared, time).await,
            Fault::FlipHash { target } => self.flip_hash(target),
            Fault::Node { node, fault, .. } => self.disturb_node(&node, fault, time).await,

            Fault::Defragment { target } => self.defragment(target),
            Fault::ChangeRoles { target } => self.change_roles(number, target, operator).await,
            Fault::ChangeAuth { target, step } => self.change_auth(target, &step, operator).await,
            Fault::Alarm { target, alarm, .. } => self.alarm(target, alarm, time, operator).await,
            Fault::TransferLeader { to } => self.transfer_leader(to).await,
            Fault::SetQuota { prefix, bytes } => self.set_quota(prefix, bytes, operator).await,
            Fault::Compact { keep } => self.compact(keep, operator).await,
            Fault::Restore { back } => self.cluster.lineage().backups.restore(back).await,
            Fault::Operate { step } => self.operate(step).await,
            Fault::ChangeMember { target, change } => self.change_member(target, change).await,
            Fault::ReplaceMember { target, by } => self.replace_member(target, by).await,
            other => self.inject_into_network(number, other, time).await,
        }
    }

    async fn inject_into_network(&self, number: u64, fault: Fault, time: Duration) {
        match fault {
            Fault::Isolate {
                target,
                clients,
                until_behind,
                ..
            } => self.isolate(target, clients, until_behind, time).await,
            Fault::Split { group, .. } => self.split(&group, time).await,
            Fault::Ring { order, .. } => self.ring(&order, time).await,
            Fault::OneWay { from, to, .. } => self.one_way(from, to, time).await,
            Fault::Hold { from, to, .. } => self.hold(from, to, time).await,
            Fault::Delay {
                from, to, delay_ms, ..
            } => self.delay(number, (from, to), delay_ms, time).await,
            Fault::SlowLink {
                target, delay_ms, ..
            } => self.slow_link(number, target, delay_ms, time).await,
            Fault::Cut { target, clients } => self.cut(target, clients),
            Fault::HoldConnection {
                caller,
                callee,
                side,
                ..
            } => {
                self.hold_connection(self.ends(caller, callee, side), time)
                    .await
            }
            Fault::EndConnection {
                caller,
                callee,
                side,
                ..
            } => {
                self.end_connection(self.ends(caller, callee, side), time)
                    .await
            }
            Fault::RefusePeers { target, .. } => self.refuse_peers(target, time).await,
            Fault::Misdirect { target, to, .. } => self.misdirect(target, to, time).await,
            other => unreachable!("no code injects {}", other.kind()),
        }
    }

    fn resolve(&self, target: Target) -> u64 {
        target.resolve(self.cluster.len(), self.cluster.leader())
    }
}

/// Sleeps until the given time of the run.
pub async fn sleep_until_ms(at_ms: u64) {
    let left = Duration::from_millis(at_ms).saturating_sub(TimeHandle::current().elapsed());
    if !left.is_zero() {
        sleep(left).await;
    }
}
