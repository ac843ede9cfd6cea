//! Runs many child processes in parallel.

use std::{
    io::{self, Read},
    path::Path,
    process::{Child, Command, ExitStatus, Stdio},
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
        mpsc::{Receiver, sync_channel},
    },
    thread::{self, JoinHandle},
    time::{Duration, Instant},
    vec,
};

use clap::Args;

use super::{commit, user::Test};

/// How often to check whether a process has ended.
const POLL: Duration = Duration::from_millis(10);

/// Time limit for a run of a test, in seconds.
const TEST_GIVE_UP_S: u64 = 120;

/// How to run the processes.
#[derive(Args, Clone)]
pub(super) struct Processes {
    /// Maximum number of runs at once. Default: the number of cores.
    #[arg(long)]
    jobs: Option<usize>,
    /// Stop a run after this many seconds of real time. Use a low value to shrink a plan that hangs.
    /// `run --seed` and `run --plan` have no limit.
    #[arg(long, value_name = "SECONDS", default_value_t = 600)]
    pub(super) give_up_s: u64,
    /// Set if the program is a test, which gets its arguments in another way.
    #[arg(skip)]
    test: Option<Test>,
}

/// A process that has ended.
#[derive(Debug)]
pub(super) struct Finished {
    /// `None` if the process was killed because it took too long.
    pub(super) status: Option<ExitStatus>,
    pub(super) stdout: String,
    pub(super) stderr: String,
}

impl Finished {
    /// Returns the exit code, or `None` if the process was killed.
    pub(super) fn code(&self) -> Option<i32> {
        self.status.and_then(|status| status.code())
    }
}

/// The results of child processes, in the order in which these were given. Processes whose results
/// are not needed any more are killed when this is dropped.
pub(super) struct Children {
    results: vec::IntoIter<Receiver<io::Result<Finished>>>,
    enough: Arc<AtomicBool>,
    threads: Vec<JoinHandle<()>>,
}

impl Processes {
    pub(super) fn of_test(test: Test) -> Self {
        Self {
            jobs: None,
            give_up_s: TEST_GIVE_UP_S,
            test: Some(test),
        }
    }

    pub(super) fn jobs(&self) -> usize {
        let cores = || thread::available_parallelism().map_or(1, usize::from);
        self.jobs.unwrap_or_else(cores).max(1)
    }

    /// Starts the program once for each element of `runs`, with these arguments.
    pub(super) fn start(&self, program: &Path, runs: Vec<Vec<String>>) -> Children {
        let jobs = 0..self.jobs().min(runs.len());
        let (senders, results): (Vec<_>, Vec<_>) = runs.iter().map(|_| sync_channel(1)).unzip();
        let queue = Arc::new(Mutex::new(runs.into_iter().zip(senders)));
        let enough = Arc::new(AtomicBool::new(false));
        let threads = jobs.map(|_| {
            let (queue, enough, program) = (queue.clone(), enough.clone(), program.to_owned());
            let give_up = Duration::from_secs(self.give_up_s);
            let test = self.test.clone();
            thread::spawn(move || {
                let next = || queue.lock().ok()?.next();
                while !enough.load(Ordering::Relaxed)
                    && let Some((arguments, result)) = next()
                {
                    let mut command = Command::new(&program);
                    command.env(commit::VARIABLE, commit::current());
                    match &test {
                        None => _ = command.args(arguments),
                        Some(test) => test.pass(arguments, &mut command),
                    }
                    let finished = finish(&mut command, give_up, &enough);
                    // The receiver may have gone.
                    let _ = result.send(finished);
                }
            })
        });
        Children {
            threads: threads.collect(),
            results: results.into_iter(),
            enough,
        }
    }
}

impl Iterator for Children {
    type Item = io::Result<Finished>;

    fn next(&mut self) -> Option<Self::Item> {
        let result = self.results.next()?.recv();
        Some(result.expect("there is a result for each process"))
    }
}

impl Drop for Children {
    fn drop(&mut self) {
        self.enough.store(true, Ordering::Relaxed);
        for thread in self.threads.drain(..) {
            let _ = thread.join();
        }
    }
}

/// Runs a process. Kills it if it takes too long, or if no more results are needed.
fn finish(command: &mut Command, give_up: Duration, enough: &AtomicBool) -> io::Result<Finished> {
    let command = command.stdin(Stdio::null());
    let mut child = command
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()?;
    let stdout = read_all(child.stdout.take());
    let stderr = read_all(child.stderr.take());
    let status = wait(&mut child, give_up, enough)?;
    let text = |reader: JoinHandle<String>| reader.join().expect("reading does not panic");
    Ok(Finished {
        status,
        stdout: text(stdout),
        stderr: text(stderr),
    })
}

fn wait(
    child: &mut Child,
    give_up: Duration,
    enough: &AtomicBool,
) -> io::Result<Option<ExitStatus>> {
    let begin = Instant::now();
    loop {
        if let Some(status) = child.try_wait()? {
            return Ok(Some(status));
        }
        if begin.elapsed() > give_up || enough.load(Ordering::Relaxed) {
            child.kill()?;
            child.wait()?;
            return Ok(None);
        }
        thread::sleep(POLL);
    }
}

/// Reads a pipe on another thread.
fn read_all(pipe: Option<impl Read + Send + 'static>) -> JoinHandle<String> {
    thread::spawn(move || {
        let mut bytes = Vec::new();
        // Output that was read before an error is still useful.
        let _ = pipe.map(|mut pipe| pipe.read_to_end(&mut bytes));
        String::from_utf8_lossy(&bytes).into_owned()
    })
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::{Children, Finished, Processes};

    fn start(jobs: usize, give_up_s: u64, scripts: &[&str]) -> Children {
        let processes = Processes {
            jobs: Some(jobs),
            give_up_s,
            test: None,
        };
        let runs = scripts
            .iter()
            .map(|script| vec!["-c".into(), (*script).into()]);
        processes.start(Path::new("/bin/sh"), runs.collect())
    }

    #[test]
    fn results_are_in_order() {
        let long = "head -c 1000000 /dev/zero | tr '\\0' x";
        let scripts = [
            "sleep 0.2; echo a",
            "echo b; echo why >&2; exit 1",
            "kill -9 $$",
            long,
        ];
        let runs: Vec<Finished> = start(3, 60, &scripts).map(Result::unwrap).collect();
        assert_eq!((runs[0].stdout.as_str(), runs[0].code()), ("a\n", Some(0)));
        assert_eq!((runs[1].stdout.as_str(), runs[1].code()), ("b\n", Some(1)));
        assert_eq!(runs[1].stderr, "why\n");
        assert_eq!(runs[2].code(), None);
        // More than a pipe holds.
        assert_eq!(runs[3].stdout.len(), 1_000_000);
    }

    #[test]
    fn kills_a_process_that_hangs() {
        // Long enough to print something first.
        let run = start(1, 2, &["echo a; exec sleep 60"])
            .next()
            .unwrap()
            .unwrap();
        assert_eq!((run.status, run.stdout.as_str()), (None, "a\n"));
    }

    #[test]
    fn does_not_wait_for_results_that_are_not_needed() {
        let mut runs = start(2, 60, &["echo a", "exec sleep 60", "exec sleep 60"]);
        assert_eq!(runs.next().unwrap().unwrap().stdout, "a\n");
        let begin = std::time::Instant::now();
        drop(runs);
        assert!(begin.elapsed().as_secs() < 30);
    }
}
