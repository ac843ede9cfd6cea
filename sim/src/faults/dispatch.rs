//! Passes each fault to the part that injects it.

use std::{sync::Arc, time::Duration};

use tokio::sync::Mutex;

use super::{Injector, disks::Operation};
use crate::{disk::BadReads, plan::Fault, workload::Session};

impl Injector {
    /// Returns when the fault, or the action of the operator, is over.
    pub(super) async fn inject(&self, number: u64, fault: Fault, operator: &Arc<Mutex<Session>>) {
        let time = Duration::from_millis(fault.lasts_ms());
        match fault {
            Fault::Install {
                target,
                release,
                kills,
                ..
            } => self.upgrades.install(target, release, kills, time).await,
            Fault::SetGeneration {
                target,
                number,
                survivor,
                ..
            } => self.generations.set(target, number, survivor, time).await,
            Fault::Defragment { target } => self.operations.defragment(target),
            Fault::ChangeRoles { target } => {
                self.operations.change_roles(number, target, operator).await
            }
            Fault::ChangeAuth { target, step } => {
                self.operations.change_auth(target, &step, operator).await
            }
            Fault::Alarm { target, alarm, .. } => {
                self.operations.alarm(target, alarm, time, operator).await
            }
            Fault::TransferLeader { to } => self.operations.transfer_leader(to).await,
            Fault::SetQuota { prefix, bytes } => {
                self.operations.set_quota(prefix, bytes, operator).await
            }
            Fault::Compact { keep } => self.operations.compact(keep, operator).await,
            Fault::Restore { back } => self.cluster.lineage().backups.restore(back).await,
            Fault::MisleadBackups { mistake } => self.cluster.lineage().backups.make(mistake).await,
            Fault::ForeignBackups { series } => {
                self.cluster.lineage().backups.add_foreign(series).await
            }
            Fault::Operate { step } => self.procedures.operate(step).await,
            Fault::ChangeMember { target, change } => {
                self.membership.change_member(target, change).await
            }
            Fault::ReplaceMember { target, by } => self.membership.replace_member(target, by).await,
            other => self.inject_into_processes(number, other, time).await,
        }
    }

    async fn inject_into_processes(&self, number: u64, fault: Fault, time: Duration) {
        match fault {
            Fault::Crash { target, .. } => {
                self.processes
                    .crash(&[self.cluster.resolve(target)], time)
                    .await
            }
            Fault::CrashAt(crash) => self.crash_points.crash_at(number, &crash).await,
            Fault::Restart { target, .. } => self.processes.restart(target, time).await,
            Fault::PowerFailure { .. } => self.processes.power_failure(time).await,
            Fault::Pause { target, .. } => self.processes.pause(target, time).await,
            Fault::Suspend { target, .. } => self.processes.suspend(target, time).await,
            Fault::ClockRate { target, ppm } => self.processes.change_clock_rate(target, ppm),
            Fault::ClockJump { target, wall_ms } => self.processes.jump_wall_clock(target, wall_ms),
            Fault::ClockSkip { target, by_ms } => self.processes.skip_clock(target, by_ms),
            Fault::Kill {
                target, checked, ..
            } => self.leaders.kill(target, time, checked).await,
            Fault::ForgeReset { target, .. } => self.leaders.forge_reset(target, time).await,
            Fault::SlowLeader {
                fsync_us, checked, ..
            } => {
                self.leaders
                    .slow_leader(number, fsync_us, time, checked)
                    .await
            }
            Fault::SlowDisks { fsync_us, .. } => {
                self.leaders.slow_disks(number, fsync_us, time).await
            }
            Fault::FlipHash { target } => self.damages.flip_hash(target),
            Fault::Node { node, fault, .. } => self.nodes.disturb_node(&node, fault, time).await,
            other => self.inject_into_disks(number, other, time).await,
        }
    }

    async fn inject_into_disks(&self, number: u64, fault: Fault, time: Duration) {
        use Operation::{Sync, Write};
        match fault {
            Fault::SlowFsync {
                target, fsync_us, ..
            } => self.disks.slow_fsync(number, target, fsync_us, time).await,
            Fault::FailFsync { target, power, .. } => {
                self.disks.fail(target, Sync, power, time).await
            }
            Fault::FailWrite { target, power, .. } => {
                self.disks.fail(target, Write, power, time).await
            }
            Fault::StallFsync { target, .. } => self.disks.stall_fsync(target, time).await,
            Fault::FullDisk {
                target,
                room_bytes,
                copies,
                ..
            } => self.disks.fill_disk(target, room_bytes, copies, time).await,
            Fault::StallFiles { target, files, .. } => {
                self.disks.stall_files(target, files, time).await
            }
            Fault::BitRot { target, .. } => self.disks.rot(target, time).await,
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
                self.value_files
                    .impair_reads(number, target, reads, time)
                    .await;
            }
            other => self.inject_into_files(number, other, time).await,
        }
    }

    async fn inject_into_files(&self, number: u64, fault: Fault, time: Duration) {
        let ms = Duration::from_millis;
        match fault {
            Fault::OldCopy {
                target,
                age_ms,
                down_ms,
                for_ms,
            } => {
                self.directories
                    .restore_copy(target, age_ms, down_ms, for_ms)
                    .await
            }
            Fault::WipeDisk {
                target,
                down_ms,
                for_ms,
            } => self.directories.wipe(target, ms(down_ms), ms(for_ms)).await,
            Fault::Damage {
                target,
                part,
                how,
                power,
                ..
            } => self.damages.damage(target, (part, how), power, time).await,
            Fault::SetBack {
                target,
                age_ms,
                down_ms,
            } => self.damages.set_back(target, ms(age_ms), ms(down_ms)).await,
            Fault::DamageLog { target, .. } => self.repairs.damage_log(target, time).await,
            Fault::RotValues {
                target, percent, ..
            } => self.value_files.rot_values(target, percent, time).await,
            Fault::LoseValueFile { target, .. } => {
                self.value_files.lose_value_file(target, time).await
            }
            Fault::HarmValueFiles { target, how, .. } => {
                self.value_files.harm_files(target, how, time).await
            }
            Fault::LoseVolume { target, .. } => self.volumes.lose_volume(target, time).await,
            Fault::RunCopies { .. } => self.cluster.run_copies(number, time).await,
            Fault::HideVolumes { spared, .. } => self.volumes.hide_volumes(spared, time).await,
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
            } => {
                self.network
                    .isolate(target, clients, until_behind, time)
                    .await
            }
            Fault::Split { group, .. } => self.network.split(&group, time).await,
            Fault::Ring { order, .. } => self.network.ring(&order, time).await,
            Fault::OneWay { from, to, .. } => self.network.one_way(from, to, time).await,
            Fault::Hold { from, to, .. } => self.network.hold(from, to, time).await,
            Fault::Delay {
                from, to, delay_ms, ..
            } => self.network.delay(number, (from, to), delay_ms, time).await,
            Fault::SlowLink {
                target, delay_ms, ..
            } => self.network.slow_link(number, target, delay_ms, time).await,
            Fault::Throttle {
                target, kbit_per_s, ..
            } => {
                self.network
                    .throttle(number, target, kbit_per_s, time)
                    .await
            }
            Fault::Cut { target, clients } => self.network.cut(target, clients),
            Fault::HoldConnection {
                caller,
                callee,
                side,
                ..
            } => {
                self.connections
                    .hold_connection(self.connections.ends(caller, callee, side), time)
                    .await
            }
            Fault::EndConnection {
                caller,
                callee,
                side,
                ..
            } => {
                self.connections
                    .end_connection(self.connections.ends(caller, callee, side), time)
                    .await
            }
            Fault::NoNewConnections { .. } => self.connections.fail_new_ones(time).await,
            Fault::RefusePeers { target, .. } => self.connections.refuse_peers(target, time).await,
            Fault::Misdirect { target, to, .. } => {
                self.connections.misdirect(target, to, time).await
            }
            other => unreachable!("no code injects {}", other.kind()),
        }
    }
}
