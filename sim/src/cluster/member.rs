//! A member: the server library on a simulated node, with a disk that survives restarts.

use std::{
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use madsim::{runtime::Handle, task::NodeId, time::sleep};
use quorate_auth::audit::AuditLog;
use quorate_ids::Term;
use quorate_member::{Hooks, LISTEN_TIME, RunningMember, StartError, Tuning};
use quorate_node::Node;
use quorate_replication::raft::Traffic;
use quorate_runtime::Signal;

use super::{
    Flags, Lineage, Remedy, Start,
    audit_log::AuditFile,
    confirmations::MemberAudit,
    gauges::Gauges,
    holdings, logging,
    observer::ApplyObserver,
    options::{ip, tuning},
    scrapes,
    traffic::MemberTraffic,
};
use crate::{
    disk::SimDisk,
    history::{FIRST_LINEAGE, ProcessEvent, Told},
    plan::{Plan, Release},
    recorder::Recorder,
};

mod clocks;
mod generations;
mod setup;

use self::{clocks::Rates, setup::Setup};

/// How often to check whether a stopping process has ended.
const STOP_POLL: Duration = Duration::from_millis(1);

/// Simulations begin in 2022, but only a clock after 2026 yields a revision for a restored or forced cluster.
const TO_RAISING_YEARS_MS: i64 = 6 * 365 * 24 * 3_600_000;

/// A member with its node, disk and clock.
pub struct Member {
    number: u64,
    node: NodeId,
    life: Arc<Life>,
    clock: Mutex<Rates>,
    /// Number of active faults that pause it.
    pauses: Mutex<u64>,
}

/// Inputs of the member's consecutive processes, and the state that outlives each of them.
struct Life {
    number: u64,
    plan: Plan,
    setup: Mutex<Setup>,
    tuning: Tuning,
    disk: SimDisk,
    flips_hash: Arc<AtomicBool>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The running server.
    server: Option<Arc<Node>>,
    /// Requests a graceful shutdown of that server.
    stop: Signal,
    /// Whether the last process ended by a graceful shutdown.
    has_stopped: bool,
    /// The member ID, once the member has run.
    member_id: Option<u64>,
    /// Number of processes that have ended. Reports of earlier processes are ignored.
    starts: u64,
    /// Why the member halted by itself. It then stays down, unless a fault has allowed it to halt.
    halted: Option<String>,
    /// Whether it halted because it could not join its cluster.
    was_not_joined: bool,
    /// What its last start has told the operator to do, if that has failed.
    remedy: Option<Remedy>,
    /// Whether its machine is switched off until the operator starts it again.
    has_failed: bool,
    /// Whether it has lost a directory for good, and has replaced itself or is about to.
    has_lost_volume: bool,
    /// Whether it waits for [`Member::restart`].
    is_off: bool,
    /// Number of active faults that allow the member to halt.
    excuses: u64,
    /// Whether such a fault was active when the member halted.
    excused: bool,
    /// Number of acknowledged writes of the client that it has with `--generation`.
    writes: u64,
}

impl Member {
    /// The [reason](Self::halt_reason) after [`Self::end`].
    pub const ENDED: &str = "killed";

    /// Starts member `number` of the plan's cluster with an empty disk. One that is not a founder
    /// waits until it joins.
    pub(super) fn start(plan: &Plan, number: u64, lineage: &Arc<Lineage>) -> Self {
        let founders: Vec<u64> = (1..=plan.cluster.members).collect();
        let is_founder = founders.contains(&number);
        if is_founder {
            lineage.recorder.adopt(number);
        }
        let life = Arc::new(Life {
            number,
            setup: Mutex::new(Setup {
                lineage: lineage.clone(),
                flags: is_founder.then(|| Flags::new(Start::New(founders))),
                release: plan.cluster.release.unwrap_or(Release::NEWEST),
                generation: plan.has_generations().then(generations::first),
            }),
            plan: plan.clone(),
            tuning: tuning(plan, number),
            disk: SimDisk::new(plan.seed, number, plan.cluster.fsync_us)
                .with_size(plan.surroundings.disk_bytes),
            flips_hash: Arc::default(),
            state: Mutex::default(),
        });
        let born = life.clone();
        let node = Handle::current()
            .create_node()
            .name(format!("n{number}"))
            .ip(ip(number))
            .init(move || born.clone().run())
            .build();
        // The oracle for logs needs the records of a lineage, which these members do not make.
        if !plan.has_generations() {
            logging::name(node.id(), number);
        }
        let member = Self {
            number,
            node: node.id(),
            life,
            clock: Mutex::default(),
            pauses: Mutex::default(),
        };
        let ppm = plan.cluster.clock_ppm[number as usize - 1];
        member.set_clock_rate(ppm);
        if plan.has_procedures() || plan.needs_remedies() {
            member.jump_wall_clock(TO_RAISING_YEARS_MS);
        }
        member
    }

    /// The simulated node.
    pub fn node(&self) -> NodeId {
        self.node
    }

    /// The simulated disk.
    pub fn disk(&self) -> &SimDisk {
        &self.life.disk
    }

    /// The running server, if any.
    pub fn server(&self) -> Option<Arc<Node>> {
        self.life.state().server.clone()
    }

    /// The member ID, once the member has run.
    pub fn member_id(&self) -> Option<u64> {
        self.life.state().member_id
    }

    /// The term of which this member believes to be the leader.
    pub fn leading_term(&self) -> Option<u64> {
        // `Node::leader` is not used here: it reads the clock, and the caller's clock is not the member's.
        self.server()?
            .consensus()
            .status
            .leading_term()
            .map(Term::get)
    }

    /// Records [`Told::Progress`], if the member runs.
    pub fn tell_progress(&self) {
        if let Some(node) = self.server() {
            self.lineage()
                .recorder
                .told(self.number, holdings::progress(&node));
        }
    }

    /// Simulates a power failure: kills the process, and the disk keeps only synced data. Returns
    /// false if the member was already down.
    pub fn crash(&self) -> bool {
        let was_up = self.kill();
        if was_up {
            self.life.disk.crash();
        }
        was_up
    }

    /// Like [`Self::crash`], but the disk keeps unsynced data.
    pub fn kill(&self) -> bool {
        let mut state = self.life.state();
        if state.server.is_none() && !self.is_starting(&state) {
            return false;
        }
        state.server = None;
        state.starts += 1;
        state.is_off = true;
        drop(state);
        Handle::current().kill(self.node);
        true
    }

    /// Like [`Self::crash`], but only the operator starts the member again.
    pub fn fail(&self) {
        self.crash();
        let mut state = self.life.state();
        state.halted = Some("its machine has failed".to_owned());
        (state.has_failed, state.was_not_joined) = (true, false);
    }

    /// Empties the directory of a member that is down.
    pub fn lose_volume(&self) {
        self.life.disk.take_files();
        self.life.state().has_lost_volume = true;
    }

    /// Whether [`Self::fail`] was called since its last start.
    pub fn has_failed(&self) -> bool {
        self.life.state().has_failed
    }

    /// Restarts the member after a crash. A member that halted by itself stays down, and one that the
    /// operator has started meanwhile continues.
    pub fn restart(&self) {
        if !self.is_down() && std::mem::take(&mut self.life.state().is_off) {
            self.start_clock();
            Handle::current().restart(self.node);
        }
    }

    /// Requests a graceful shutdown and returns the number of the process, for [`Self::stopped`].
    /// Returns `None` if no server is running, or if it is already stopping.
    pub fn begin_stop(&self) -> Option<u64> {
        let state = self.life.state();
        let can_stop = state.server.is_some() && !state.stop.is_raised();
        state.stop.raise();
        can_stop.then_some(state.starts)
    }

    /// Waits until this process has ended. Returns whether it ended by a graceful shutdown.
    pub async fn stopped(&self, process: u64) -> bool {
        while self.life.state().starts == process {
            sleep(STOP_POLL).await;
        }
        let state = self.life.state();
        state.has_stopped && state.starts == process + 1
    }

    /// Begins a fault that allows the member to halt.
    pub fn excuse(&self) {
        self.life.state().excuses += 1;
    }

    /// Whether such a fault is active.
    pub fn may_halt(&self) -> bool {
        self.life.state().excuses > 0
    }

    /// Kills the process, if there is one. Unlike in [`Self::crash`], the disk keeps unsynced data.
    pub fn end(&self) {
        let mut state = self.life.state();
        if state.server.take().is_none() && !self.is_starting(&state) {
            return;
        }
        state.starts += 1;
        state.halted = Some(Self::ENDED.into());
        state.excused = true;
        drop(state);
        Handle::current().kill(self.node);
    }

    /// Ends a fault begun by [`Self::excuse`]. If the member halted during such a fault and no
    /// other one is active, it restarts, after a simulated power failure if `power` is set. Returns
    /// whether it restarts.
    pub fn pardon(&self, power: bool) -> bool {
        let mut state = self.life.state();
        state.excuses -= 1;
        if state.excuses > 0 || !std::mem::take(&mut state.excused) {
            return false;
        }
        state.halted = None;
        drop(state);
        if power {
            self.life.disk.crash();
        }
        self.start_clock();
        Handle::current().restart(self.node);
        true
    }

    /// Restarts a member that halted, while the only fault that allowed it to halt is still active.
    /// Returns whether it restarts.
    pub fn restart_halted(&self) -> bool {
        let mut state = self.life.state();
        if state.excuses > 1 || state.halted.take().is_none() {
            return false;
        }
        state.excused = false;
        drop(state);
        Handle::current().restart(self.node);
        true
    }

    /// What its last start has told the operator to do, if that has failed.
    pub fn remedy(&self) -> Option<Remedy> {
        self.life.state().remedy
    }

    /// Sets whether a bit of the running hash flips when the member next applies an entry.
    pub fn set_flips_hash(&self, flips: bool) {
        self.life.flips_hash.store(flips, Relaxed);
    }

    /// Pauses the member's node.
    pub fn pause(&self) {
        *self.pauses() += 1;
        Handle::current().pause(self.node);
    }

    /// Reverts one call of [`Self::pause`]. The node resumes when all calls are reverted.
    pub fn resume(&self) {
        let mut pauses = self.pauses();
        *pauses -= 1;
        if *pauses == 0 {
            Handle::current().resume(self.node);
        }
    }

    fn pauses(&self) -> std::sync::MutexGuard<'_, u64> {
        self.pauses.lock().expect("lock is not poisoned")
    }

    /// Whether the member has halted by itself.
    pub fn is_down(&self) -> bool {
        self.life.state().halted.is_some()
    }

    /// Why the member has halted by itself, if it has.
    pub fn halt_reason(&self) -> Option<String> {
        self.life.state().halted.clone()
    }

    fn is_starting(&self, state: &State) -> bool {
        state.halted.is_none() && !Handle::current().is_exit(self.node)
    }
}

impl Life {
    fn setup(&self) -> std::sync::MutexGuard<'_, Setup> {
        self.setup.lock().expect("lock is not poisoned")
    }

    fn state(&self) -> std::sync::MutexGuard<'_, State> {
        self.state.lock().expect("lock is not poisoned")
    }

    /// Runs one process until it stops or is killed.
    async fn run(self: Arc<Self>) {
        let Setup {
            lineage,
            flags,
            release,
            generation,
        } = self.setup().clone();
        let Some(flags) = flags else {
            return;
        };
        let config = flags.config(&self.plan, self.number, lineage.number());
        if let Some(wanted) = generation {
            return self.run_generation(config, wanted).await;
        }
        let recorder = &lineage.recorder;
        let start = self.state().starts;
        self.disk.power_on();
        recorder.starts(self.number);
        let gauges = Arc::new(Gauges::new(self.number, &self.plan, recorder));
        gauges.starts(release.0);
        if let Some(index) = self.disk.newest_checkpoint() {
            recorder.starts_from(self.number, index);
        }
        let disk = Arc::new(self.disk.clone());
        let hooks = self.hooks(start, &lineage, gauges.clone());
        let tuning = self.tuning_in(&lineage, release);
        let server = match quorate_member::start(&config, disk, tuning, hooks).await {
            Ok(server) => server,
            Err(error) => {
                self.state().was_not_joined = matches!(error, StartError::Join(_));
                self.state().remedy = Remedy::of(&error);
                return self.halt(start, &format!("failed to start: {error}"));
            }
        };
        if let Some(backup) = &config.backup {
            let cluster_id = server.node().cluster_id().get();
            lineage.backups.add_earlier_cluster(cluster_id).await;
            let location = lineage.backups.for_process(self.number, self.disk.clone());
            let scheduled = server.schedule_backups(backup, location, 1);
            scheduled.expect("simulated threads always start");
        }
        // A repair has fetched a newer one.
        if let Some(index) = self.disk.newest_checkpoint() {
            recorder.starts_from(self.number, index);
        }
        server.node().with_state(|state| gauges.loaded(state));
        self.serve(server, start, recorder).await;
    }

    fn tuning_in(&self, lineage: &Lineage, release: Release) -> Tuning {
        let oldest = self.plan.cluster.release;
        Tuning {
            // In a plan with releases, the members may not assume more than the previous one supports.
            versions: oldest.map_or(quorate_core::Version::BASE, |it| it.0)..=release.0,
            // No cluster precedes the first one, and short runs with a single member would be over before it serves.
            founder_listen_time: match lineage.number() {
                FIRST_LINEAGE => Duration::ZERO,
                _ => LISTEN_TIME,
            },
            ..self.tuning.clone()
        }
    }

    /// Watches the server of a process until it stops.
    async fn serve(&self, server: RunningMember, start: u64, recorder: &Recorder) {
        let node = server.node().clone();
        let stop = Signal::new();
        {
            let mut state = self.state();
            state.member_id = Some(node.member_id().get());
            state.server = Some(node.clone());
            state.stop = stop.clone();
            (state.has_stopped, state.remedy) = (false, None);
        }
        if self.plan.needs_remedies() {
            recorder.told(self.number, holdings::progress(&node));
        }
        let is_successor = self.state().has_lost_volume;
        let told = holdings::tell(
            self.number,
            start + 1,
            is_successor,
            node.clone(),
            recorder.clone(),
        );
        madsim::task::spawn(told);
        let scraping = scrapes::read(self.number, server.metrics(), recorder.clone());
        madsim::task::spawn(scraping);
        madsim::task::spawn(holdings::tell_terms(
            self.number,
            node.clone(),
            recorder.clone(),
        ));
        let reason = tokio::select! {
            biased;
            reason = server.removed() => Some(reason.to_string()),
            () = stop.raised() => None,
        };
        server.stop().await;
        if let Some(log) = &node.replica().audit_log {
            log.close().await;
            let (dropped, revisions) = (0, Vec::new());
            recorder.told(self.number, Told::Audits { dropped, revisions });
        }
        match reason {
            Some(reason) => self.halt(start, &reason),
            None => self.end_in_order(start),
        }
    }

    fn hooks(self: &Arc<Self>, start: u64, lineage: &Arc<Lineage>, gauges: Arc<Gauges>) -> Hooks {
        let observer = ApplyObserver {
            member: self.number,
            lineage: lineage.clone(),
            gauges,
            flips_hash: self.flips_hash.clone(),
        };
        let traffic = MemberTraffic {
            member: self.number,
            recorder: lineage.recorder.clone(),
        };
        // With several lineages, the messages show whether they keep apart.
        let is_traced = lineage.recorder.records_messages() || self.plan.has_procedures();
        let audit_log = self.plan.knobs.audit_queue_bytes.map(|bytes| {
            let file = AuditFile {
                member: self.number,
                recorder: lineage.recorder.clone(),
            };
            AuditLog::start(file, bytes as usize).expect("simulated threads always start")
        });
        let life = self.clone();
        Hooks {
            observer: Some(Arc::new(observer)),
            traffic: is_traced.then(|| Arc::new(traffic) as Arc<dyn Traffic>),
            audit: Some(Arc::new(MemberAudit::new(
                self.number,
                lineage.recorder.clone(),
            ))),
            audit_log,
            on_fatal: Arc::new(move |reason| life.halt(start, &reason)),
        }
    }

    /// Ends the process after a graceful shutdown. The disk keeps unsynced data.
    fn end_in_order(&self, start: u64) {
        let mut state = self.state();
        if state.starts != start {
            return;
        }
        state.server = None;
        state.starts += 1;
        (state.has_stopped, state.is_off) = (true, true);
        drop(state);
        Handle::current().kill(format!("n{}", self.number));
    }

    /// Ends the process after a fatal error. The member stays down, so that oracles notice its
    /// absence.
    fn halt(&self, start: u64, reason: &str) {
        let mut state = self.state();
        if state.halted.is_some() || state.starts != start {
            return;
        }
        let reason = reason.replace('\n', " ");
        state.halted = Some(reason.clone());
        state.excused = state.excuses > 0;
        state.server = None;
        state.starts += 1;
        drop(state);
        let recorder = self.setup().lineage.recorder.clone();
        recorder.process(self.number, ProcessEvent::Halts(reason));
        let handle = Handle::current();
        handle.kill(format!("n{}", self.number));
    }
}
