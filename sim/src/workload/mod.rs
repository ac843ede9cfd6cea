//! The clients of a run. They use real gRPC over the simulated network, and share one node.

mod administration;
mod attempts;
mod bulk;
mod calls;
mod client;
mod contender;
mod flood;
mod greedy;
mod holder;
mod inheritance;
mod keys;
mod large;
mod monitor;
mod observer;
mod pace;
mod probe;
mod queueing;
mod session;
mod users;
mod watcher;

use std::sync::Arc;

use madsim::task::{JoinHandle, spawn};
use tokio::sync::Mutex;

pub use monitor::monitor;
pub use probe::probe;
pub use session::Session;
pub use users::Users;

use self::{
    client::KvClient, contender::Contender, greedy::Greedy, holder::Holder, large::LargeWriter,
    observer::Observer, watcher::Watcher,
};
use crate::{
    history::{FIRST_LINEAGE, What},
    plan::{Plan, Stream},
    recorder::Recorder,
};

/// How many of the clients that read and write leave the choice of the member, and retries, to the
/// client library.
const FAIL_OVER_PERCENT: u64 = 40;

/// Number of contenders for each observer of elections.
const CONTENDERS_PER_OBSERVER: u64 = 2;

/// Client numbers within a lineage that the run itself uses. Those of the plan's clients are smaller.
const FIRST_MONITOR: u64 = 800;
const OPERATOR: u64 = 900;
const FIRST_PROBE: u64 = 901;

/// Number of client numbers that are reserved for each lineage.
const CLIENTS_PER_LINEAGE: u64 = 1_000;

/// The clients of one lineage.
pub struct Clients {
    /// Their users.
    pub users: Users,
    /// The client of the operator, who is `root` if the plan has users.
    pub operator: Arc<Mutex<Session>>,
    /// The tasks of the clients that stop when the quiet phase begins. Watchers continue.
    working: Vec<JoinHandle<()>>,
}

impl Clients {
    /// Starts all clients of a plan for the lineage of `recorder`.
    pub fn start(plan: &Plan, users: Users, recorder: &Recorder) -> Arc<Self> {
        recorder.push(What::Pace(plan.pace()));
        let working = start(plan, &users, recorder);
        let number = client_number(OPERATOR, recorder);
        let operator = Session::new(plan, number, 1, users.root(), recorder.clone());
        Arc::new(Self {
            users,
            operator: Arc::new(Mutex::new(operator.without_backoff())),
            working,
        })
    }

    /// Whether all clients except watchers have stopped.
    pub fn have_stopped(&self) -> bool {
        self.working.iter().all(JoinHandle::is_finished)
    }
}

/// Makes the number of a client unique in the run.
fn client_number(number: u64, recorder: &Recorder) -> u64 {
    (recorder.lineage() - FIRST_LINEAGE) * CLIENTS_PER_LINEAGE + number
}

fn start(plan: &Plan, users: &Users, recorder: &Recorder) -> Vec<JoinHandle<()>> {
    let workload = &plan.workload;
    let mut numbers = client_number(1, recorder)..;
    let mut next = || numbers.next().expect("there are enough numbers");
    let mut working = Vec::new();
    for _ in 0..workload.clients {
        let (mut session, mut stream) = client(plan, next(), users, recorder);
        if stream.chance(FAIL_OVER_PERCENT) {
            session.fail_over();
        }
        working.push(spawn(
            KvClient::new(session, stream, workload, recorder.clone()).run(),
        ));
    }
    for _ in 0..workload.lease_holders {
        let (session, stream) = client(plan, next(), users, recorder);
        working.push(spawn(
            Holder::new(session, stream, workload, recorder.clone()).run(),
        ));
    }
    for _ in 0..workload.watchers {
        let (session, stream) = client(plan, next(), users, recorder);
        drop(spawn(
            Watcher::new(session, stream, workload, recorder.clone()).run(),
        ));
    }
    for _ in 0..workload.contenders {
        let (session, stream) = client(plan, next(), users, recorder);
        working.push(spawn(
            Contender::new(session, stream, workload, recorder.clone()).run(),
        ));
    }
    if let Some(large) = workload.large {
        let (session, stream) = client(plan, next(), users, recorder);
        let writer = LargeWriter::new(session.into_root(), stream, large, recorder.clone());
        working.push(spawn(writer.run()));
    }
    if let Some(lasting) = plan.lasting {
        for _ in 0..lasting.bulk.writers {
            let (session, _) = client(plan, next(), users, recorder);
            working.push(spawn(bulk::write(session, lasting.bulk)));
        }
    }
    if let Some(gap_ms) = workload.greedy_gap_ms {
        let (session, stream) = client(plan, next(), users, recorder);
        let greedy = Greedy::new(session.into_root(), stream, gap_ms, recorder.clone());
        working.push(spawn(greedy.run()));
    }
    for _ in 0..workload.contenders / CONTENDERS_PER_OBSERVER {
        let (session, stream) = client(plan, next(), users, recorder);
        let observer = Observer::new(session, stream, recorder.clone());
        working.push(spawn(observer.run()));
    }
    if let Some((gap_ms, window)) = plan.sharing.flood_gap_ms.zip(plan.sharing.window_writes) {
        let (session, stream) = client(plan, next(), users, recorder);
        working.push(spawn(flood::flood(
            session.into_root(),
            stream,
            gap_ms,
            window,
        )));
    }
    working
}

/// Creates a client with its own random stream. Its first member and its user are random.
fn client(plan: &Plan, number: u64, users: &Users, recorder: &Recorder) -> (Session, Stream) {
    let mut stream = Stream::new(plan.seed, &format!("client/c{number}"));
    let member = stream.between(1, plan.cluster.nodes());
    let login = users.choose(number);
    let session = Session::new(plan, number, member, login, recorder.clone());
    (session, stream)
}
