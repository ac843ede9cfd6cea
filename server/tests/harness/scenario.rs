//! Runs a test with its own directory, a runtime and a time limit.

use std::{
    fmt::Write as _,
    fs,
    future::Future,
    io,
    path::{Path, PathBuf},
    process,
    sync::atomic::{AtomicU32, Ordering},
    thread,
    time::Duration,
};

use tokio::runtime::Runtime;

/// Ends a test that hangs. A busy machine can take twenty times as long as an idle one, and that must not fail a test.
const SCENARIO_LIMIT: Duration = Duration::from_secs(900);

/// Number of lines of each log that a failed test prints. The whole log stays in its directory.
const LOG_LINES_SHOWN: usize = 25;

/// Runs a test with its own directory. If the test succeeds, the directory is removed. Otherwise it
/// is kept, and its path and the last lines of the logs are printed.
pub(crate) fn run<F: Future<Output = ()>>(scenario: impl FnOnce(PathBuf) -> F) {
    let scratch = Scratch::new();
    let scenario = scenario(scratch.path.clone());
    runtime().block_on(async {
        if tokio::time::timeout(SCENARIO_LIMIT, scenario)
            .await
            .is_err()
        {
            panic!("the test did not finish within {SCENARIO_LIMIT:?}");
        }
    });
}

/// Builds a runtime on the current thread.
pub(crate) fn runtime() -> Runtime {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    runtime.enable_all().build().expect("build a runtime")
}

/// Like [`run`], without a runtime and a time limit.
pub(crate) fn in_directory(test: impl FnOnce(&Path)) {
    let scratch = Scratch::new();
    test(&scratch.path);
}

struct Scratch {
    path: PathBuf,
}

impl Scratch {
    fn new() -> Self {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        let number = NEXT.fetch_add(1, Ordering::Relaxed);
        let name = format!("process-{}-{number}", process::id());
        let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
        fs::create_dir_all(&path).expect("create a directory for the test");
        Self { path }
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        if thread::panicking() {
            let logs = ends_of_logs(&self.path).unwrap_or_else(|error| error.to_string());
            eprintln!("kept: {}\n{logs}", self.path.display());
        } else if let Err(error) = fs::remove_dir_all(&self.path) {
            eprintln!("cannot remove {}: {error}", self.path.display());
        }
    }
}

fn ends_of_logs(directory: &Path) -> io::Result<String> {
    let mut text = String::new();
    let mut paths = fs::read_dir(directory)?
        .map(|entry| entry.map(|entry| entry.path()))
        .collect::<io::Result<Vec<_>>>()?;
    paths.retain(|path| path.extension().is_some_and(|extension| extension == "log"));
    paths.sort();
    for path in paths {
        let log = String::from_utf8_lossy(&fs::read(&path)?).into_owned();
        let lines: Vec<_> = log.lines().collect();
        let shown = &lines[lines.len().saturating_sub(LOG_LINES_SHOWN)..];
        let _ = writeln!(text, "--- {}\n{}", path.display(), shown.join("\n"));
    }
    Ok(text)
}
