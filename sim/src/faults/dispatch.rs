//! Passes each fault to the part that injects it.

use std::{sync::Arc, time::Duration};

use tokio::sync::Mutex;

use super::{Injector, disks::Operation};
use crate::{disk::BadReads as Reads, plan::Fault, workload::Session};

impl Injector {
    /// Returns when the fault, or the action of the operator, is over.
    #[rustfmt::skip]
    pub(super) async fn inject(&self, number: u64, fault: Fault, operator: &Arc<Mutex<Session>>) {
        let (ms, time) = (Duration::from_millis, Duration::from_millis(fault.lasts_ms()));
        let Self { cluster, connections, damages, directories, disks, leaders, network, operations, processes, .. } = self;
        let active = fault.disturbs().then(|| self.overlaps.begin());
        // An old release stays installed after its fault, and can keep a member from starting.
        let alone = &|| self.plan.cluster.release.is_none() && active.as_ref().is_some_and(super::Active::is_alone);
        match fault {
            // Processes and clocks
            Fault::Crash { target, .. } => processes.crash(&[cluster.resolve(target)], time).await,
            Fault::CrashAt(crash) => self.crash_points.crash_at(number, &crash).await,
            Fault::Kill { target, checked, .. } => leaders.kill(target, time, &|| checked && alone()).await,
            Fault::Restart { target, .. } => processes.restart(target, time).await,
            Fault::PowerFailure { .. } => processes.power_failure(time).await,
            Fault::Pause { target, .. } => processes.pause(target, time).await,
            Fault::Suspend { target, .. } => processes.suspend(target, time).await,
            Fault::Install { target, release, kills, .. } => self.upgrades.install(target, release, kills, time).await,
            Fault::SetGeneration { target, number, survivor, .. } => self.generations.set(target, number, survivor, time).await,
            Fault::ClockRate { target, ppm } => processes.change_clock_rate(target, ppm),
            Fault::ClockJump { target, wall_ms } => processes.jump_wall_clock(target, wall_ms),
            Fault::ClockSkip { target, by_ms } => processes.skip_clock(target, by_ms),
            Fault::FlipHash { target } => damages.flip_hash(target),
            Fault::Node { node, fault, .. } => self.nodes.disturb_node(&node, fault, time).await,
            // The network
            Fault::Isolate { target, clients, until_behind, .. } => network.isolate(target, clients, until_behind, time).await,
            Fault::Split { group, .. } => network.split(&group, time).await,
            Fault::Ring { order, .. } => network.ring(&order, time).await,
            Fault::OneWay { from, to, .. } => network.one_way(from, to, time).await,
            Fault::Hold { from, to, .. } => network.hold(from, to, time).await,
            Fault::Delay { from, to, delay_ms, .. } => network.delay(number, (from, to), delay_ms, time).await,
            Fault::SlowLink { target, delay_ms, .. } => network.slow_link(number, target, delay_ms, time).await,
            Fault::Throttle { target, kbit_per_s, .. } => network.throttle(number, target, kbit_per_s, time).await,
            Fault::Cut { target, clients } => network.cut(target, clients),
            Fault::ForgeReset { target, .. } => leaders.forge_reset(target, time).await,
            Fault::HoldConnection { caller, callee, side, .. } => {
                connections.hold_connection(connections.ends(caller, callee, side), time).await;
            }
            Fault::EndConnection { caller, callee, side, .. } => {
                connections.end_connection(connections.ends(caller, callee, side), time).await;
            }
            Fault::NoNewConnections { .. } => connections.fail_new_ones(time).await,
            Fault::RefusePeers { target, .. } => connections.refuse_peers(target, time).await,
            Fault::Misdirect { target, to, .. } => connections.misdirect(target, to, time).await,
            // Disks
            Fault::SlowFsync { target, fsync_us, .. } => disks.slow_fsync(number, target, fsync_us, time).await,
            Fault::SlowLeader { fsync_us, checked, .. } => leaders.slow_leader(number, fsync_us, time, &|| checked && alone()).await,
            Fault::SlowDisks { fsync_us, .. } => leaders.slow_disks(number, fsync_us, time).await,
            Fault::FailFsync { target, power, .. } => disks.fail(target, Operation::Sync, power, time).await,
            Fault::FailWrite { target, power, .. } => disks.fail(target, Operation::Write, power, time).await,
            Fault::StallFsync { target, .. } => disks.stall_fsync(target, time).await,
            Fault::StallFiles { target, files, .. } => disks.stall_files(target, files, time).await,
            Fault::FullDisk { target, room_bytes, copies, .. } => disks.fill_disk(target, room_bytes, copies, time).await,
            Fault::LyingDisks { for_ms, down_ms } => damages.lie_about_syncs(ms(for_ms), ms(down_ms)).await,
            // Files
            Fault::BitRot { target, .. } => disks.rot(target, time, alone).await,
            Fault::DamageLog { target, .. } => self.repairs.damage_log(target, time, alone).await,
            Fault::Damage { target, part, how, power, .. } => damages.damage(target, (part, how), power, time).await,
            Fault::SetBack { target, age_ms, down_ms } => damages.set_back(target, ms(age_ms), ms(down_ms)).await,
            Fault::OldCopy { target, age_ms, down_ms, for_ms } => {
                directories.restore_copy(target, [age_ms, down_ms, for_ms].map(ms), alone).await;
            }
            Fault::WipeDisk { target, down_ms, for_ms } => directories.wipe(target, ms(down_ms), ms(for_ms), alone).await,
            Fault::LoseVolume { target, .. } => self.volumes.lose_volume(target, time).await,
            Fault::HideVolumes { spared, .. } => self.volumes.hide_volumes(spared, time).await,
            Fault::RunCopies { .. } => cluster.run_copies(number, time).await,
            Fault::RotValues { target, percent, .. } => self.value_files.rot_values(target, percent, time).await,
            Fault::LoseValueFile { target, .. } => self.value_files.lose_value_file(target, time).await,
            Fault::HarmValueFiles { target, how, .. } => self.value_files.harm_files(target, how, time).await,
            Fault::BadReads { target, delay_ms, failures_percent, .. } => {
                self.value_files.impair_reads(number, target, Reads { delay_ms, failures_percent }, time).await;
            }
            // Requests of the operator
            Fault::TransferLeader { to } => operations.transfer_leader(to).await,
            Fault::Defragment { target } => operations.defragment(target),
            Fault::Compact { keep } => operations.compact(keep, operator).await,
            Fault::SetQuota { prefix, bytes } => operations.set_quota(prefix, bytes, operator).await,
            Fault::Alarm { target, alarm, .. } => operations.alarm(target, alarm, time, operator).await,
            Fault::ChangeRoles { target } => operations.change_roles(number, target, operator).await,
            Fault::ChangeAuth { target, step } => operations.change_auth(target, &step, operator).await,
            Fault::ChangeMember { target, change } => self.membership.change_member(target, change).await,
            Fault::ReplaceMember { target, by } => self.membership.replace_member(target, by).await,
            Fault::Operate { step } => self.procedures.operate(step).await,
            Fault::Restore { back } => cluster.lineage().backups.restore(back).await,
            Fault::MisleadBackups { mistake } => cluster.lineage().backups.make(mistake).await,
            Fault::ForeignBackups { series } => cluster.lineage().backups.add_foreign(series).await,
        }
    }
}
