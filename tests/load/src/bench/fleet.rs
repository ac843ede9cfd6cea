//! Measures the moments in which thousands of official Go clients act at once. Each client has its own connections, a
//! watcher and a session (`tests/etcd/go-load/fleet.go`).

use std::{
    io::{self, BufRead as _, BufReader, PipeReader, PipeWriter, Write as _},
    process::Command,
    thread,
    time::{Duration, Instant},
};

use quorate_launch::{Process, Signal};

use super::{
    cluster::Cluster,
    failover::leader,
    process::launch,
    results::{CPU_TOTAL, DURATION, LOST_EVENTS, LOST_SESSIONS, RESIDENT, Section},
    suite::Cell,
    trial::{Trial, load_keys, megabytes},
};
use crate::{LoadError, Usage, background::raise_file_limit, call::Call, usage};

const MEMBERS: usize = 3;

/// The default number of clients.
const CLIENTS: usize = 10_000;

/// Each client has a connection to each member, and a process may open only so many files.
const CLIENTS_PER_PROCESS: usize = 2_500;

/// The time between the start of a member and the stop of the next one, in which the clients connect again.
const RESTART_PAUSE: Duration = Duration::from_secs(10);

/// Returns a cell for each of these numbers of clients, or one for the default.
pub(super) fn cells(clients: &[usize]) -> Vec<Cell> {
    let cell = |&clients: &usize| Cell {
        title: format!("{clients} Go clients"),
        measure: Box::new(move |trial| measure(trial, clients)),
        shape: None,
    };
    match clients {
        [] => vec![cell(&CLIENTS)],
        some => some.iter().map(cell).collect(),
    }
}

fn measure(trial: &mut Trial<'_>, clients: usize) -> Result<(), LoadError> {
    raise_file_limit()?;
    let mut cluster = trial.start(MEMBERS)?;
    let mut fleet = Fleet::start(trial, &cluster, clients)?;
    let keys = trial.options.keys;
    let mut moment = |name: &str, cluster: &mut Cluster, act: Act| {
        let (began, cpu_before) = (Instant::now(), cpu_s(cluster));
        act(cluster)?;
        let [lost_events, lost_sessions] = fleet.losses()?;
        let sample = [
            (CPU_TOTAL, cpu_s(cluster) - cpu_before),
            (DURATION, began.elapsed().as_secs_f64()),
            (RESIDENT, megabytes(cluster.resident_bytes())),
            (LOST_EVENTS, lost_events),
            (LOST_SESSIONS, lost_sessions),
        ];
        trial.add(Section::Crowd, &format!("{}, {name}", trial.title), &sample);
        Ok::<_, LoadError>(())
    };
    // These writes make the history long. Nine in ten watchers get no event afterwards, so after a restart they resume from a
    // revision before all of these writes.
    load_keys(&cluster.target(), keys)?;
    moment("a rolling restart", &mut cluster, |cluster| {
        (0..MEMBERS).try_for_each(|member| restart(cluster, member, Signal::TERM))
    })?;
    moment("a killed leader", &mut cluster, |cluster| {
        restart(cluster, leader(cluster)?.0, Signal::KILL)
    })?;
    moment("a compaction", &mut cluster, |cluster| {
        Call::Compact.ask(&cluster.endpoint())
    })
}

type Act = fn(&mut Cluster) -> Result<(), LoadError>;

fn restart(cluster: &mut Cluster, member: usize, signal: Signal) -> Result<(), LoadError> {
    cluster.signal(member, signal)?;
    cluster.wait_for_end(member)?;
    cluster.launch(&[])?;
    thread::sleep(RESTART_PAUSE);
    Ok(())
}

/// The CPU time of the members, including that of their earlier processes.
fn cpu_s(cluster: &Cluster) -> f64 {
    Usage::totals(&cluster.target().pids).server_cpu_s + usage::ended_children_cpu_s()
}

/// The processes of the clients.
struct Fleet(Vec<Part>);

struct Part {
    _process: Process,
    input: PipeWriter,
    output: BufReader<PipeReader>,
}

impl Fleet {
    /// Returns when all clients have their sessions and their watchers.
    fn start(trial: &Trial<'_>, cluster: &Cluster, clients: usize) -> Result<Self, LoadError> {
        let program = trial.options.go_load.as_ref();
        let program =
            program.ok_or_else(|| LoadError("give --go-load, or use ci/bench".to_owned()))?;
        let pipe = || io::pipe().map_err(LoadError::system("create a pipe"));
        let mut parts = Vec::new();
        for first in (0..clients).step_by(CLIENTS_PER_PROCESS) {
            let ((reader, input), (output, writer)) = (pipe()?, pipe()?);
            let count = CLIENTS_PER_PROCESS.min(clients - first);
            let process = launch(
                Command::new(program)
                    .args(["-work=fleet", &format!("-clients={count}")])
                    .args(cluster.target().endpoints)
                    .stdin(reader)
                    .stdout(writer),
            )?;
            parts.push(Part {
                _process: process,
                input,
                output: BufReader::new(output),
            });
        }
        parts.iter_mut().try_for_each(|it| it.read().map(drop))?;
        Ok(Self(parts))
    }

    /// Lets each client change its key. Returns how many clients have lost an event, and how many their session.
    fn losses(&mut self) -> Result<[f64; 2], LoadError> {
        for part in &mut self.0 {
            writeln!(part.input).map_err(LoadError::system("write to go-load"))?;
        }
        self.0.iter_mut().try_fold([0.0; 2], |sums, part| {
            let numbers: Vec<f64> = (part.read()?.split_whitespace())
                .flat_map(str::parse)
                .collect();
            match numbers[..] {
                [events, sessions] => Ok([sums[0] + events, sums[1] + sessions]),
                _ => Err(failure()),
            }
        })
    }
}

impl Part {
    fn read(&mut self) -> Result<String, LoadError> {
        let line = (&mut self.output).lines().next();
        line.and_then(Result::ok).ok_or_else(failure)
    }
}

fn failure() -> LoadError {
    LoadError("go-load has failed; its error is in the progress".to_owned())
}
