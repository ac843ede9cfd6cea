//! Watches a server during an attack: its threads, its open files, and its answers to liveness probes.

use std::{
    io::{Read as _, Write as _},
    net::{SocketAddr, TcpStream},
    sync::atomic::{AtomicBool, Ordering::Relaxed},
    thread,
    time::{Duration, Instant},
};

use crate::usage;

const SAMPLE_INTERVAL: Duration = Duration::from_millis(50);

/// The default timeout of the kubelet's probes, and the pause between two.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
const PROBE_PAUSE: Duration = Duration::from_millis(250);

/// An attack may add this many threads and open files, apart from its connections: a few for each worker,
/// whose number is limited, and a pool for reads of files.
const FURTHER_PER_WORKER: usize = 4;
const WORKERS_MAX: usize = 16;
const FURTHER_MAX: usize = 24;

/// What was seen during an attack.
pub(super) struct Gauges {
    before: [usize; 2],
    /// The most threads, and the most open files.
    pub(super) peaks: [usize; 2],
    pub(super) failed_probes: usize,
}

impl Gauges {
    /// Runs `attack`, and watches the process meanwhile. Sends probes to `probed`, if that is given.
    pub(super) fn during<T>(
        pid: u32,
        probed: Option<SocketAddr>,
        attack: impl FnOnce() -> T,
    ) -> (T, Self) {
        let (before, has_ended) = (usage::threads_and_files(pid), AtomicBool::new(false));
        let rounds = |pause| {
            let has_ended = &has_ended;
            (0..)
                .inspect(move |_| thread::sleep(pause))
                .take_while(|_| !has_ended.load(Relaxed))
        };
        thread::scope(|scope| {
            let sampling = scope.spawn(|| {
                rounds(SAMPLE_INTERVAL).fold(before, |[threads, files], _: u64| {
                    let now = usage::threads_and_files(pid);
                    [threads.max(now[0]), files.max(now[1])]
                })
            });
            let probing = probed.map(|addr| {
                scope.spawn(move || rounds(PROBE_PAUSE).filter(|_| !is_alive(addr)).count())
            });
            let result = attack();
            has_ended.store(true, Relaxed);
            let gauges = Self {
                before,
                peaks: sampling.join().expect("no panic"),
                failed_probes: probing.map_or(0, |it| it.join().expect("no panic")),
            };
            (result, gauges)
        })
    }

    /// Divides the peak of threads and the peak of open files by their bounds, and returns the larger result. `files` is the
    /// number of further open files that the attack justifies, for its connections and for value files.
    pub(super) fn share_of_bounds(&self, files: usize) -> f64 {
        let cores = thread::available_parallelism().map_or(1, usize::from);
        let further = FURTHER_MAX + FURTHER_PER_WORKER * cores.min(WORKERS_MAX);
        let threads = self.peaks[0] as f64 / (self.before[0] + further) as f64;
        threads.max(self.peaks[1] as f64 / (self.before[1] + further + files) as f64)
    }
}

fn is_alive(addr: SocketAddr) -> bool {
    let (began, mut status) = (Instant::now(), [0; 12]);
    let answered = TcpStream::connect_timeout(&addr, PROBE_TIMEOUT).and_then(|mut stream| {
        stream.set_read_timeout(Some(PROBE_TIMEOUT))?;
        stream.write_all(b"GET /livez HTTP/1.1\r\nHost: server\r\nConnection: close\r\n\r\n")?;
        stream.read_exact(&mut status)
    });
    answered.is_ok() && status.ends_with(b" 200") && began.elapsed() <= PROBE_TIMEOUT
}
