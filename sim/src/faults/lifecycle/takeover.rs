//! A cluster of etcd with the present data is switched to Quorate, while its other members go on.

use std::{sync::Arc, time::Duration};

use madsim::time::{TimeHandle, sleep};
use quorate_core::{
    Import, View,
    members::{Member, MemberChange, Role},
};
use quorate_runtime::disk::Disk as _;
use quorate_snapshot::WalOwner;
use quorate_storage::EtcdFiles;

use super::{
    beginnings::{Beginnings, FOUNDING_INDEX},
    etcd::{BASE, Etcd},
    machines::Machines,
};
use crate::{
    cluster::{
        Cluster, Flags, Lineage, Start, member_ip, member_number, peer_url, with_all_values,
    },
    faults::{Setup, connections::Connections},
    history::{Incident, Procedure},
    plan::{EtcdChange, Plan, Stream, Takeover, Target},
    recorder::Recorder,
};

/// Duration of a round of etcd.
const ROUND: Duration = Duration::from_millis(20);

/// The operator switches the remaining members if there is no cluster this long after the last switch.
const PATIENCE: Duration = Duration::from_secs(6);

/// Time limit for the takeover after the end of all faults.
const LIMIT: Duration = Duration::from_secs(30);

const DATABASE: &str = "member/snap/db";
const LOG: &str = "member/wal/0000000000000000-0000000000000000.wal";

/// A takeover in progress.
struct Run<'a> {
    takeovers: &'a Takeovers,
    etcd: Etcd,
    lineage: Arc<Lineage>,
    flags: Flags,
    /// The IDs on each machine, beginning with `n1`.
    owners: Vec<WalOwner>,
    /// The revision of the previous lineage that etcd began with.
    promised: i64,
    has_begun: bool,
    /// A machine that nobody can call until this time.
    unreachable: Option<(u64, Duration)>,
}

#[derive(Clone)]
pub(super) struct Takeovers {
    plan: Arc<Plan>,
    cluster: Arc<Cluster>,
    recorder: Recorder,
    patience: Duration,
    connections: Connections,
    beginnings: Beginnings,
    machines: Machines,
}

impl Takeovers {
    pub(super) fn new(setup: &Setup) -> Self {
        Self {
            plan: setup.plan.clone(),
            cluster: setup.cluster.clone(),
            recorder: setup.recorder.clone(),
            patience: setup.patience,
            connections: Connections::new(setup),
            beginnings: Beginnings::new(setup),
            machines: Machines::new(setup),
        }
    }

    pub(super) async fn take_over_etcd(&self, takeover: &Takeover) {
        let Some(data) = self.beginnings.snapshot() else {
            return;
        };
        for (number, _) in self.cluster.members() {
            self.machines.empty_directory(number);
        }
        let mut run = Run::new(self, takeover, data);
        if let Some(unreachable) = takeover.unreachable {
            let (member, time) = (
                unreachable.member,
                Duration::from_millis(unreachable.for_ms),
            );
            run.unreachable = Some((member, TimeHandle::current().elapsed() + time));
            let connections = self.connections.clone();
            madsim::task::spawn(async move {
                connections.refuse_peers(Target::Member(member), time).await
            });
        }
        for switch in &takeover.switches {
            run.pass(Duration::from_millis(switch.after_ms)).await;
            run.switch(switch.member).await;
            if let Some(back_ms) = switch.back_ms {
                run.pass(Duration::from_millis(back_ms)).await;
                run.go_back(switch.member).await;
            }
        }
        let switched_at = TimeHandle::current().elapsed();
        while !run.has_begun || run.unreachable.is_some() {
            run.pass(ROUND).await;
            let now = TimeHandle::current().elapsed();
            assert!(
                now < self.patience.max(switched_at) + LIMIT,
                "the takeover does not end"
            );
            if now > switched_at + PATIENCE {
                for number in 1..=takeover.machines() {
                    run.switch(number).await;
                }
            }
        }
        // The members that still run etcd must not acknowledge anything.
        run.pass(10 * ROUND).await;
    }
}

fn peer_urls(takeover: &Takeover, number: u64) -> Vec<String> {
    let dead = takeover
        .has_dead_urls
        .then(|| format!("http://{}:1", member_ip(number)));
    dead.into_iter().chain([peer_url(number)]).collect()
}

impl<'a> Run<'a> {
    fn new(takeovers: &'a Takeovers, takeover: &Takeover, data: Import) -> Self {
        let lineage = Lineage::new(
            &takeovers.plan,
            takeovers.beginnings.new_recorder(),
            FOUNDING_INDEX,
        );
        let flags = Flags::new(Start::New((1..=takeover.voters).collect()));
        let config = flags.config(&takeovers.plan, 1, lineage.number());
        let founded = config.initial.cluster().expect("the flags are valid");
        let id = |number: u64| {
            let mut founders = founded.members.iter();
            founders
                .find(|it| it.name == format!("n{number}"))
                .map_or(number, |it| it.id.get())
        };
        let owner = |number| WalOwner {
            member_id: id(number),
            cluster_id: founded.cluster_id.get(),
        };
        let owners: Vec<WalOwner> = (1..=takeover.machines()).map(owner).collect();
        let member = |number| Member {
            id: id(number),
            role: if number <= takeover.voters {
                Role::Voter
            } else {
                Role::Learner
            },
            peer_urls: peer_urls(takeover, number),
            name: format!("n{number}"),
            client_urls: Vec::new(),
            instance: 0,
        };
        let listed = takeover.voters + u64::from(takeover.has_learner);
        let promised = data.revision;
        let base = data.finish((1..=listed).map(member).collect());
        let mut base = base.expect("the data of a cluster is valid");
        base.skip(BASE.index, BASE.term);
        let stream = Stream::new(takeovers.plan.seed, &format!("etcd/{}", lineage.number()));
        let mut etcd = Etcd::new(base, owners.iter().map(|it| it.member_id), stream);
        for change in &takeover.changes {
            etcd.want(match change {
                EtcdChange::Add => MemberChange::Add {
                    id: id(listed + 1),
                    peer_urls: peer_urls(takeover, listed + 1),
                    is_learner: false,
                },
                EtcdChange::Promote => MemberChange::Promote { id: id(listed) },
                EtcdChange::Remove => MemberChange::Remove { id: id(1) },
            });
        }
        Self {
            takeovers,
            etcd,
            lineage,
            flags,
            owners,
            promised,
            has_begun: false,
            unreachable: None,
        }
    }

    /// Lets etcd run for this time, and begins the lineage as soon as a member has a state.
    async fn pass(&mut self, time: Duration) {
        for _ in 0..time.as_millis().div_ceil(ROUND.as_millis()) {
            for (revision, term) in self.etcd.round() {
                let lineage = self.lineage.number();
                let acknowledged = Incident::EtcdAcknowledges {
                    lineage,
                    revision,
                    term,
                };
                self.takeovers.recorder.fault(acknowledged);
            }
            sleep(ROUND).await;
            self.check_unreachable();
            let mut servers = self
                .takeovers
                .cluster
                .members()
                .filter_map(|(_, it)| it.server());
            let found = servers.find(|it| !it.members().is_empty());
            if let Some(server) = found.filter(|_| !self.has_begun)
                && let Some(view) = server.replica().try_view()
            {
                self.begin(&with_all_values(&view, server.values()));
            }
        }
    }

    /// Checks that a member which nobody can call leaves its directory to etcd.
    fn check_unreachable(&mut self) {
        self.unreachable
            .take_if(|(_, until)| TimeHandle::current().elapsed() >= *until);
        if let Some((number, _)) = self.unreachable {
            let is_fenced = self
                .takeovers
                .cluster
                .member(number)
                .disk()
                .has_file(EtcdFiles::Pending.snap());
            assert!(
                !is_fenced,
                "n{number} has shut etcd out, although nobody can call it"
            );
        }
    }

    fn begin(&mut self, found: &View) {
        let members: Vec<Member> = found.members().iter().cloned().collect();
        let numbers = |role: Role| {
            let with_role = members.iter().filter(|it| it.role == role);
            with_role
                .filter_map(|it| member_number(&it.peer_urls))
                .collect()
        };
        let (voters, learners) = (numbers(Role::Voter), numbers(Role::Learner));
        // Without the first entries of the log.
        let state = Import::of(found).finish(members).expect("a state is valid");
        let (takeovers, recorder) = (self.takeovers, &self.lineage.recorder);
        let parent = takeovers.cluster.lineage().number();
        self.lineage
            .begins(Procedure::TakenOver, parent, self.promised, &state);
        recorder.members_changed(FOUNDING_INDEX, voters, learners);
        takeovers.beginnings.take_over(&self.lineage, &state);
        self.has_begun = true;
    }

    /// Stops etcd on a machine, if it runs, and starts Quorate.
    async fn switch(&mut self, number: u64) {
        let owner = self.owners[number as usize - 1];
        if !self.etcd.is_running(owner.member_id) {
            return;
        }
        self.etcd.set_running(owner.member_id, false);
        let member = self.takeovers.cluster.member(number);
        let (disk, (database, log)) = (member.disk(), self.etcd.files(owner));
        disk.take_files();
        disk.power_on();
        for (path, content) in [(DATABASE, database), (LOG, log)] {
            let write = async {
                for (end, _) in path.match_indices('/') {
                    disk.create_dir(&path[..end]).await?;
                }
                disk.open(path, true)
                    .await?
                    .write_at(0, content.into(), true)
                    .await?;
                for (end, _) in path.match_indices('/') {
                    disk.sync_in(&path[..end]).await?;
                }
                disk.sync_dir().await
            };
            write
                .await
                .expect("no fault of these plans makes a write fail");
        }
        member.move_to(self.lineage.clone());
        self.takeovers
            .recorder
            .note(format!("n{number} is switched from etcd"));
        self.takeovers
            .machines
            .start_machine(number, self.flags.clone());
    }

    /// Cuts the power of a machine, and starts etcd. If that refuses the directory, starts Quorate again.
    async fn go_back(&mut self, number: u64) {
        let member = self.takeovers.cluster.member(number);
        if member.is_down() {
            return;
        }
        self.takeovers.machines.cut_power(number);
        member.disk().power_on();
        let has = async |path| member.disk().open(path, false).await.is_ok();
        if has(DATABASE).await && !has("proxy").await {
            self.takeovers
                .recorder
                .note(format!("n{number} goes back to etcd"));
            self.etcd
                .set_running(self.owners[number as usize - 1].member_id, true);
        } else {
            self.takeovers
                .machines
                .start_machine(number, self.flags.clone());
        }
    }
}
