//! A cluster in its surroundings.

use std::{
    process::{Command, Stdio},
    thread,
    time::Duration,
};

use quorate_launch::{Process, Signal};

use super::{
    limits::{CpuLimit, SmallDisk},
    network::{Link, Network},
    rows::{Row, Step, Who},
};
use crate::{
    LoadError,
    bench::{
        cluster::{Cluster, Program},
        delay::{Delay, strace_flags},
        failover::leader,
        process::launch,
        trial::{Trial, load_keys},
    },
    call::Call,
};

/// Longer than any row.
const HANG: Duration = Duration::from_secs(600);

/// The fields are dropped in this order: a traced process cannot end, and a limit or a disk cannot go while it is in use.
pub(super) struct Scene {
    tracers: Vec<Process>,
    cluster: Cluster,
    cpu_limits: Vec<CpuLimit>,
    disks: Vec<SmallDisk>,
    network: Network,
    members: usize,
    first_leader: usize,
    keys: u64,
}

impl Scene {
    pub(super) fn start(trial: &Trial<'_>, row: &Row) -> Result<Self, LoadError> {
        let network = Network::new(row.members)?;
        let mut disks = Vec::new();
        for number in 1..=row.members {
            let place = trial.directory.join(format!("m{number}"));
            disks.extend(
                row.disk_mb
                    .map(|it| SmallDisk::mount(place, it))
                    .transpose()?,
            );
        }
        let program = Program {
            hosts: network.hosts(),
            delay: row.sync_ms.map(|ms| Delay::Sync(Duration::from_millis(ms))),
            ..trial.program.clone()
        };
        let cluster = Cluster::start(&program, trial.directory.clone(), row.members)?;
        Ok(Self {
            tracers: Vec::new(),
            first_leader: leader(&cluster)?.0,
            cluster,
            cpu_limits: Vec::new(),
            disks,
            network,
            members: row.members,
            keys: trial.options.keys,
        })
    }

    /// The client URLs of the members, separated into those of `who` and the others.
    pub(super) fn urls(&self, who: Option<Who>) -> (Vec<String>, Vec<String>) {
        let chosen = who.map_or_else(Vec::new, |who| self.members(who));
        let endpoints = self.cluster.target().endpoints;
        let url = |member: usize| format!("http://{}", endpoints[member]);
        let others = (0..self.members).filter(|it| !chosen.contains(it));
        (
            chosen.iter().copied().map(url).collect(),
            others.map(url).collect(),
        )
    }

    fn members(&self, who: Who) -> Vec<usize> {
        match who {
            Who::All => (0..self.members).collect(),
            _ => vec![self.member(who)],
        }
    }

    fn member(&self, who: Who) -> usize {
        let after_leader = match who {
            Who::Leader | Who::All => 0,
            Who::Follower => 1,
            Who::OtherFollower => 2,
        };
        (self.first_leader + after_leader) % self.members
    }

    fn change_links(&self, one: Who, other: Who, change: impl Fn(&mut Link)) {
        for one in self.members(one) {
            for other in self.members(other) {
                self.network.change(one, other, &change);
            }
        }
    }

    fn delay_syncs(&mut self, who: Who, delay: Duration) -> Result<(), LoadError> {
        for member in self.members(who) {
            let pid = self.cluster.target().pids[member];
            let mut strace = Command::new("strace");
            strace
                .args(strace_flags(delay))
                .arg(format!("--attach={pid}"));
            self.tracers.push(launch(strace.stderr(Stdio::null()))?);
        }
        Ok(())
    }

    pub(super) fn take(&mut self, step: Step) -> Result<(), LoadError> {
        let delay = |round_trip_ms| {
            move |it: &mut Link| it.delay = Duration::from_millis(round_trip_ms) / 2
        };
        match step {
            Step::Distant(who, ms) => self.change_links(who, Who::All, delay(ms)),
            Step::ClientsAway(ms) => {
                (0..self.members).for_each(|it| self.network.change(self.members, it, delay(ms)));
            }
            Step::Narrow(who, megabits) => {
                self.change_links(who, Who::All, |it| {
                    it.bits_per_s = Some(megabits * 1_000_000)
                });
            }
            Step::Cut(who) => self.change_links(who, Who::All, |it| it.loses_all = true),
            Step::CutBetween(one, other) => self.change_links(one, other, |it| it.loses_all = true),
            Step::Mend(who) => self.change_links(who, Who::All, |it| it.loses_all = false),
            Step::NoNewConnections => {
                self.change_links(Who::All, Who::All, |it| it.loses_new_connections = true);
            }
            Step::CpuLimit(millicores) => {
                for pid in self.cluster.target().pids {
                    self.cpu_limits.push(CpuLimit::apply(pid, millicores)?);
                }
            }
            Step::FillDisk(who) => self.disks[self.member(who)].fill()?,
            Step::HangSyncs(who) => self.delay_syncs(who, HANG)?,
            Step::SlowSyncs(who, ms) => self.delay_syncs(who, Duration::from_millis(ms))?,
            Step::Kill(who) => self.cluster.signal(self.member(who), Signal::KILL)?,
            Step::Freeze(who) => self.cluster.signal(self.member(who), Signal::STOP)?,
            Step::Restart(who) => {
                self.cluster.signal(self.member(who), Signal::TERM)?;
                self.cluster.wait_for_end(self.member(who))?;
                self.cluster.launch(&[])?;
            }
            Step::LoadKeys => drop(load_keys(&self.cluster.target(), self.keys)?),
            // The request may time out, and is applied nevertheless.
            Step::DeleteKeys => drop(Call::Delete.ask(&self.cluster.endpoint())),
            Step::Wait(seconds) => thread::sleep(Duration::from_secs(seconds)),
        }
        Ok(())
    }
}
