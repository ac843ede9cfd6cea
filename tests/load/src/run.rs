//! Runs a load with threads of clients.

use std::{
    mem,
    sync::{Arc, Mutex, PoisonError},
    thread,
    time::{Duration, Instant},
};

use futures_util::future::{join_all, try_join_all};
use tokio::{
    runtime::{Builder, Runtime},
    time::{Interval, interval_at, timeout},
};

use crate::{
    Load, LoadError, Recorder, Timeline, Usage,
    channel::Channel,
    client::{Client, Shared},
    timeline::Phase,
};

/// How long to wait for pending responses after the end of the load.
const ANSWERS_LIMIT: Duration = Duration::from_secs(5);

/// Interval at which a thread checks whether the load has ended.
const TICK: Duration = Duration::from_millis(20);

/// Timers can be late by this much. Longer delays count as latency.
const TIMER_SLACK: Duration = Duration::from_millis(2);

/// The servers under test.
#[derive(Clone, Debug)]
pub struct Target {
    /// Host and port of each server. Connections are distributed over them.
    pub endpoints: Vec<String>,
    /// Process ids of the servers, to measure their resource usage. May be empty.
    pub pids: Vec<u32>,
}

/// Results of a load.
#[derive(Default)]
pub struct Outcome {
    /// Operations in the measured time, up to the first disturbance.
    pub quiet: Recorder,
    /// Operations while the server was disturbed.
    pub disturbed: Recorder,
    /// Resource usage in the measured time.
    pub usage: Usage,
}

impl Outcome {
    /// Returns operations per second, without those that were disturbed.
    pub fn operations_per_s(&self) -> f64 {
        self.quiet.operations() as f64 / self.usage.seconds
    }

    /// Returns CPU time of the servers per operation in microseconds.
    pub fn cpu_us_per_operation(&self) -> f64 {
        self.usage.server_cpu_s * 1e6 / self.quiet.operations().max(1) as f64
    }
}

/// Runs a load for its duration, or until its fixed amount of work is done.
///
/// # Errors
/// Fails if there is no connection or if a client cannot get its lease. Later errors are counted.
pub fn run(target: &Target, load: &Load) -> Result<Outcome, LoadError> {
    run_while(target, load, |_| {
        thread::sleep(Duration::from_secs_f64(load.seconds));
        Ok(())
    })
}

/// Runs a load for as long as `conduct` runs. `conduct` marks on the timeline when it disturbs the
/// server. It is not called for a load that ends by itself.
///
/// # Errors
/// Same as [`run`], and the errors of `conduct`.
pub fn run_while(
    target: &Target,
    load: &Load,
    conduct: impl FnOnce(&Timeline) -> Result<(), LoadError>,
) -> Result<Outcome, LoadError> {
    let shared = Arc::new(Shared::new(load.clone()));
    let timeline = Arc::new(Timeline::new());
    if load.ends_by_itself() {
        // The measured time starts before the clients, because everything they write counts.
        timeline.begin_to_measure();
    }
    let mut before = Usage::totals(&target.pids);
    let crews = (0..load.threads()).map(|thread| Crew::connect(target, &shared, thread));
    let crews = crews.collect::<Result<Vec<_>, _>>()?;
    let start = |crew: Crew| {
        let timeline = timeline.clone();
        thread::spawn(move || crew.work(&timeline))
    };
    let threads: Vec<_> = crews.into_iter().map(start).collect();
    let mut outcome = Outcome::default();
    let mut conducted = Ok(());
    if !load.ends_by_itself() {
        thread::sleep(Duration::from_secs_f64(load.warmup));
        before = Usage::totals(&target.pids);
        timeline.begin_to_measure();
        conducted = conduct(&timeline);
        timeline.finish();
        outcome.usage = Usage::totals(&target.pids).since(before);
    }
    let panicked = |_| LoadError("a client thread panicked".to_owned());
    for thread in threads {
        let [quiet, disturbed] = thread.join().map_err(panicked)?;
        outcome.quiet.merge(quiet);
        outcome.disturbed.merge(disturbed);
    }
    if load.ends_by_itself() {
        outcome.usage = Usage::totals(&target.pids).since(before);
    }
    conducted.map(|()| outcome)
}

/// Returns a single-threaded runtime.
pub(crate) fn runtime() -> Result<Runtime, LoadError> {
    let runtime = Builder::new_current_thread().enable_all().build();
    runtime.map_err(LoadError::system("start a runtime"))
}

/// The clients of one thread.
struct Crew {
    shared: Arc<Shared>,
    runtime: Runtime,
    clients: Vec<Client>,
}

/// Operations by [`Phase`].
type Recorders = [Recorder; 2];

impl Crew {
    fn connect(target: &Target, shared: &Arc<Shared>, thread: usize) -> Result<Self, LoadError> {
        let load = &shared.load;
        let token = load.token.as_deref().map(str::parse).transpose();
        let token = token.map_err(|_| LoadError("--token is not ASCII".to_owned()))?;
        let runtime = runtime()?;
        let clients = runtime.block_on(async {
            let mut channels = Vec::new();
            for number in (thread..load.connections()).step_by(load.threads()) {
                let endpoint = &target.endpoints[number % target.endpoints.len()];
                let mut channel = Channel::connect(endpoint).await?;
                channel.token = token.clone();
                channels.push(channel);
            }
            let ids = (thread..load.clients).step_by(load.threads());
            let clients = ids.zip(channels.iter().cycle());
            let clients =
                clients.map(|(id, channel)| Client::new(shared.clone(), channel, id as u64));
            try_join_all(clients).await
        })?;
        Ok(Self {
            shared: shared.clone(),
            runtime,
            clients,
        })
    }

    /// Runs all clients to their end. Responses that are still pending [`ANSWERS_LIMIT`] after the
    /// end of the load are dropped with the runtime.
    fn work(self, timeline: &Arc<Timeline>) -> Recorders {
        let recorders = Arc::new(Mutex::new(Recorders::default()));
        let load = &self.shared.load;
        self.runtime.block_on(async {
            let start = tokio::time::Instant::now();
            let total = load.clients as u32;
            let tasks = self.clients.into_iter().zip(0..).map(|(client, index)| {
                let interval = load.interval();
                let ticks = interval.map(|time| interval_at(start + time * index / total, time));
                tokio::spawn(ask(client, ticks, timeline.clone(), recorders.clone()))
            });
            let mut all = join_all(tasks);
            while timeout(TICK, &mut all).await.is_err() && !timeline.is_over_for(ANSWERS_LIMIT) {}
        });
        mem::take(&mut *recorders.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

async fn ask(
    mut client: Client,
    mut ticks: Option<Interval>,
    timeline: Arc<Timeline>,
    recorders: Arc<Mutex<Recorders>>,
) {
    loop {
        let due = next(ticks.as_mut()).await;
        if timeline.is_over() {
            return;
        }
        let answer = client.operation().await;
        let ended = Instant::now();
        let phase = timeline.phase(due, ended);
        if phase == Some(Phase::Disturbed) {
            timeline.count_disturbed_operation();
        }
        let mut recorders = recorders.lock().unwrap_or_else(PoisonError::into_inner);
        match (answer, phase.map(|phase| &mut recorders[phase as usize])) {
            (Ok(None), _) => return,
            (Ok(Some(items)), Some(recorder)) => recorder.succeeded(ended - due, items),
            (Err(error), Some(recorder)) => recorder.failed(error),
            (Ok(_), None) if timeline.phase(ended, ended) == Some(Phase::Quiet) => {
                recorders[Phase::Quiet as usize].begun_earlier += 1;
            }
            (_, None) => {}
        }
    }
}

/// Waits until the next operation is due. Returns the time from which its latency is measured.
async fn next(ticks: Option<&mut Interval>) -> Instant {
    let Some(ticks) = ticks else {
        return Instant::now();
    };
    let due = ticks.tick().await.into_std();
    let now = Instant::now();
    if now - due > TIMER_SLACK { due } else { now }
}
