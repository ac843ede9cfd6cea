//! Runtimes and threads. In production, a few current-thread runtimes serve connections, and
//! blocking work has separate threads. In the simulator, everything is a task of a single
//! deterministic scheduler.

use std::{fmt, future::Future, io, num::NonZeroUsize, pin::Pin};

pub use tokio::task::JoinHandle;

pub use crate::{garbage::drop_in_background, vital::on_panic};
use crate::{
    turns::{self, Turn},
    vital::Vital,
};

#[cfg(not(madsim))]
use real as source;
#[cfg(madsim)]
use simulated as source;

/// Creates the runtime for the main thread.
///
/// # Errors
/// The operating system cannot provide the required resources.
#[cfg(not(madsim))]
pub fn main_thread() -> io::Result<tokio::runtime::Runtime> {
    source::main_thread()
}

/// Spawns a task on the current runtime. Dropping the handle detaches the task. A panic is reported
/// to the handler of [`on_panic`].
pub fn spawn<F>(future: F) -> JoinHandle<F::Output>
where
    F: Future + Send + 'static,
    F::Output: Send + 'static,
{
    // Boxed, so that the executor is compiled once for each type of output, and not for each future.
    let future: Pin<Box<dyn Future<Output = F::Output> + Send>> = Box::pin(future);
    spawn_for_request(Vital::new(future))
}

/// Like [`spawn`], for a task whose panic ends only one request or connection.
pub fn spawn_for_request<F>(future: F) -> JoinHandle<F::Output>
where
    F: Future + Send + 'static,
    F::Output: Send + 'static,
{
    #[cfg(not(madsim))]
    let future = crate::wake::Batched::new(future);
    tokio::spawn(future)
}

/// Runs a future on a new thread called `name`, with its own current-thread runtime. The future may
/// block. (In the simulator, it is a task and must not block.)
///
/// # Errors
/// The thread or its runtime cannot be created.
pub fn spawn_thread<F, T>(
    name: &str,
    make_future: impl FnOnce() -> F + Send + 'static,
) -> io::Result<ThreadHandle<T>>
where
    F: Future<Output = T> + Send + 'static,
    T: Send + 'static,
{
    source::spawn_thread(name, || Vital::new(make_future()))
}

/// Runs long computations on another thread, so that other tasks of the caller's runtime are not
/// delayed. (In the simulator, they run in place, followed by a random delay.) If the caller is
/// dropped, work that has not begun is cancelled.
pub async fn run_blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    run_in_turn(turns::turn().await, work).await
}

/// Same as [`run_blocking`], for a caller that already has the turn of its connection.
pub async fn run_in_turn<T: Send + 'static>(
    turn: Turn,
    work: impl FnOnce() -> T + Send + 'static,
) -> T {
    let work = move || {
        // The turn lasts as long as the work, even if the caller is dropped.
        let _turn = turn;
        work()
    };
    source::run_blocking(work).await
}

/// Tells the simulator that the computation of [`run_blocking`] has changed this many keys, which takes simulated time.
/// Does nothing in other builds.
pub fn note_work(keys: usize) {
    source::note_work(keys);
}

/// Sets how long each key of [`note_work`] takes in this simulation.
#[cfg(madsim)]
pub fn set_time_per_key(time: std::time::Duration) {
    source::TIME_PER_KEY.set(time);
}

/// Runs reads of files, which block the thread that polls them, on a pool of threads that do nothing
/// else. (In the simulator, they run in place.)
pub async fn run_reading<T: Send + 'static>(reads: impl Future<Output = T> + Send + 'static) -> T {
    source::run_reading(reads).await
}

/// Lowers the priority of the current thread permanently. For threads with work that no request
/// waits for.
pub fn lower_priority() {
    source::lower_priority();
}

/// Handle of a thread started by [`spawn_thread`]. Dropping it detaches the thread.
pub struct ThreadHandle<T> {
    output: tokio::sync::oneshot::Receiver<T>,
}

impl<T> ThreadHandle<T> {
    /// Waits for the output of the future. Returns `None` if the future panicked.
    pub async fn join(self) -> Option<T> {
        self.output.await.ok()
    }
}

/// A pool of current-thread runtimes for connections. This needs less time per
/// request than a work-stealing runtime. Clones share the pool; the threads end when the last clone
/// is dropped.
#[derive(Clone)]
pub struct Workers(source::Workers);

impl fmt::Debug for Workers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Workers").finish_non_exhaustive()
    }
}

impl Workers {
    /// Starts a pool with `count` threads.
    ///
    /// # Errors
    /// A thread or its runtime cannot be created.
    pub fn start(count: NonZeroUsize) -> io::Result<Self> {
        source::Workers::start(count).map(Self)
    }

    /// Returns a pool that consists of the caller's runtime.
    pub fn current() -> Self {
        Self(source::Workers::current())
    }

    /// Runs `future` on the next thread, in round-robin order.
    pub fn spawn_on_next(&self, future: impl Future<Output = ()> + Send + 'static) {
        self.0.spawn_on_next(future);
    }

    /// Runs `future` on the next thread, and returns its output, or `None` if it has panicked. It is
    /// cancelled if the caller is dropped.
    pub async fn run_on_next<T: Send + 'static>(
        &self,
        future: impl Future<Output = T> + Send + 'static,
    ) -> Option<T> {
        let (mut done, output) = tokio::sync::oneshot::channel();
        self.spawn_on_next(async move {
            tokio::select! {
                biased;
                () = done.closed() => {}
                output = future => drop(done.send(output)),
            }
        });
        output.await.ok()
    }

    /// Runs a future on each thread.
    pub fn spawn_on_each<F: Future<Output = ()> + Send + 'static>(
        &self,
        make_future: impl Fn() -> F,
    ) {
        self.0.spawn_on_each(|| Vital::new(make_future()));
    }
}

#[cfg(not(madsim))]
mod real {
    //! Implementation with threads and tokio.

    use std::{
        any::Any,
        future::Future,
        io,
        num::NonZeroUsize,
        panic,
        sync::{
            Arc, LazyLock,
            atomic::{AtomicUsize, Ordering},
        },
    };

    use tokio::{
        runtime::{Builder, Handle, Runtime},
        sync::oneshot,
        task,
    };

    use super::ThreadHandle;
    use crate::{BoxFuture, group::start_thread, vital::Vital, wake};

    /// Number of threads per worker for [`super::run_blocking`]. Further work waits. There are more than a
    /// single connection can use.
    const APART_THREADS_MAX: usize = 3;

    /// Number of threads for [`super::run_reading`]. Devices are faster with several reads at a time.
    const READING_THREADS_MAX: usize = 16;

    /// Niceness of background threads, added to that of the process. If all cores are busy, they get about a
    /// tenth of the CPU time of normal threads.
    const BACKGROUND_NICE: i32 = 10;

    /// The same for threads for long computations that a request waits for: about a third of the CPU
    /// time.
    const APART_NICE: i32 = 5;

    fn current_thread_runtime() -> io::Result<Runtime> {
        Builder::new_current_thread().enable_all().build()
    }

    pub(super) fn main_thread() -> io::Result<Runtime> {
        let runtime = Builder::new_current_thread()
            .enable_all()
            .thread_name("run_blocking")
            .on_thread_start(|| add_niceness(APART_NICE))
            .build()?;
        runtime.spawn(Vital::new(wake::run()));
        Ok(runtime)
    }

    pub(super) async fn run_blocking<T: Send + 'static>(
        work: impl FnOnce() -> T + Send + 'static,
    ) -> T {
        start_blocking(Box::new(|| Box::new(work()))).output().await
    }

    pub(super) fn note_work(_keys: usize) {}

    fn start_blocking(work: Box<dyn FnOnce() -> AnyOutput + Send>) -> Running {
        Running(task::spawn_blocking(work))
    }

    pub(super) async fn run_reading<T: Send + 'static>(
        reads: impl Future<Output = T> + Send + 'static,
    ) -> T {
        start_reading(Box::pin(async { Box::new(reads.await) as AnyOutput }))
            .output()
            .await
    }

    fn start_reading(reads: BoxFuture<'static, AnyOutput>) -> Running {
        static POOL: LazyLock<Runtime> = LazyLock::new(|| {
            let mut builder = Builder::new_current_thread();
            builder.max_blocking_threads(READING_THREADS_MAX);
            let pool = builder.thread_name("read").build();
            pool.expect("a runtime without drivers needs no resources")
        });
        Running(POOL.spawn_blocking(|| POOL.handle().block_on(reads)))
    }

    /// Work and its output are boxed, so that tokio's code for a task is compiled only once.
    type AnyOutput = Box<dyn Any + Send>;

    /// Work that is cancelled if it has not begun when this is dropped.
    struct Running(task::JoinHandle<AnyOutput>);

    impl Running {
        async fn output<T: 'static>(mut self) -> T {
            match (&mut self.0).await {
                Ok(done) => *done.downcast().expect("the work has returned this type"),
                Err(failed) => panic::resume_unwind(failed.into_panic()),
            }
        }
    }

    impl Drop for Running {
        fn drop(&mut self) {
            self.0.abort();
        }
    }

    pub(super) fn lower_priority() {
        add_niceness(BACKGROUND_NICE);
    }

    /// Makes this thread nicer than the main thread. OpenShift starts etcd with `nice -n -19`, and an absolute
    /// value would leave this thread behind all other processes.
    fn add_niceness(added: i32) {
        // On other systems, the niceness applies to the whole process.
        #[cfg(target_os = "linux")]
        {
            use rustix::process::{getpid, getpriority_process, setpriority_process};
            // The ID of the process names its main thread. The kernel limits the sum.
            let main = getpriority_process(Some(getpid()));
            if let Err(error) = main.and_then(|nice| setpriority_process(None, nice + added)) {
                tracing::debug!(%error, "cannot change the priority of a thread");
            }
        }
        #[cfg(not(target_os = "linux"))]
        let _ = added;
    }

    pub(super) fn spawn_thread<F, T>(
        name: &str,
        make_future: impl FnOnce() -> F + Send + 'static,
    ) -> io::Result<ThreadHandle<T>>
    where
        F: Future<Output = T> + 'static,
        T: Send + 'static,
    {
        let runtime = current_thread_runtime()?;
        let (done, output) = oneshot::channel();
        start_thread(name.to_owned(), runtime, || async move {
            // The caller may have dropped the handle.
            let _ = done.send(make_future().await);
        })?;
        Ok(ThreadHandle { output })
    }

    #[derive(Clone)]
    pub(super) struct Workers(Arc<Pool>);

    struct Pool {
        workers: Vec<Worker>,
        next: AtomicUsize,
    }

    struct Worker {
        handle: Handle,
        /// A thread that the pool has started ends when this is dropped.
        _running: Option<oneshot::Sender<()>>,
    }

    impl Workers {
        pub(super) fn start(count: NonZeroUsize) -> io::Result<Self> {
            let workers = (0..count.get())
                .map(start_worker)
                .collect::<io::Result<_>>()?;
            Ok(Self::of(workers))
        }

        pub(super) fn current() -> Self {
            Self::of(vec![Worker {
                handle: Handle::current(),
                _running: None,
            }])
        }

        fn of(workers: Vec<Worker>) -> Self {
            let next = AtomicUsize::new(0);
            Self(Arc::new(Pool { workers, next }))
        }

        pub(super) fn spawn_on_next(&self, future: impl Future<Output = ()> + Send + 'static) {
            let Pool { workers, next } = &*self.0;
            let worker = &workers[next.fetch_add(1, Ordering::Relaxed) % workers.len()];
            worker.handle.spawn(future);
        }

        pub(super) fn spawn_on_each<F: Future<Output = ()> + Send + 'static>(
            &self,
            make_future: impl Fn() -> F,
        ) {
            for worker in &self.0.workers {
                worker.handle.spawn(make_future());
            }
        }
    }

    fn start_worker(index: usize) -> io::Result<Worker> {
        let runtime = Builder::new_current_thread()
            .enable_all()
            .max_blocking_threads(APART_THREADS_MAX)
            .thread_name(format!("run_blocking-{index}"))
            .on_thread_start(|| add_niceness(APART_NICE))
            .build()?;
        runtime.spawn(Vital::new(wake::run()));
        let handle = runtime.handle().clone();
        let (running, stopped) = oneshot::channel::<()>();
        start_thread(format!("worker-{index}"), runtime, || async {
            let _ = stopped.await;
        })?;
        Ok(Worker {
            handle,
            _running: Some(running),
        })
    }
}

#[cfg(madsim)]
mod simulated {
    //! Implementation with tasks of the simulated node.

    use std::{future::Future, io, num::NonZeroUsize, time::Duration};

    use tokio::sync::oneshot;

    use super::ThreadHandle;

    /// Upper limit of the delay after a computation, in microseconds. A power of 2.
    const APART_US: u32 = 1 << 12;

    thread_local! {
        // A simulation runs on one thread.
        pub(super) static TIME_PER_KEY: std::cell::Cell<Duration> = const { std::cell::Cell::new(Duration::ZERO) };
        /// The time that the running computation has noted.
        static WORK_TIME: std::cell::Cell<Duration> = const { std::cell::Cell::new(Duration::ZERO) };
    }

    pub(super) fn note_work(keys: usize) {
        let keys = u32::try_from(keys).unwrap_or(u32::MAX);
        WORK_TIME.set(WORK_TIME.get() + TIME_PER_KEY.get() * keys);
    }

    pub(super) async fn run_blocking<T>(work: impl FnOnce() -> T) -> T {
        let done = work();
        // Other tasks run during this delay.
        let random = getrandom::u32().unwrap_or(0);
        let time = Duration::from_micros(u64::from(random % APART_US)) + WORK_TIME.take();
        tokio::time::sleep(time).await;
        done
    }

    pub(super) async fn run_reading<T>(reads: impl Future<Output = T>) -> T {
        reads.await
    }

    pub(super) fn lower_priority() {}

    pub(super) fn spawn_thread<F, T>(
        _name: &str,
        make_future: impl FnOnce() -> F + Send + 'static,
    ) -> io::Result<ThreadHandle<T>>
    where
        F: Future<Output = T> + Send + 'static,
        T: Send + 'static,
    {
        let (done, output) = oneshot::channel();
        tokio::spawn(async move {
            // The caller may have dropped the handle.
            let _ = done.send(make_future().await);
        });
        Ok(ThreadHandle { output })
    }

    #[derive(Clone)]
    pub(super) struct Workers;

    impl Workers {
        pub(super) fn start(_count: NonZeroUsize) -> io::Result<Self> {
            Ok(Self)
        }

        pub(super) fn current() -> Self {
            Self
        }

        pub(super) fn spawn_on_next(&self, future: impl Future<Output = ()> + Send + 'static) {
            tokio::spawn(future);
        }

        pub(super) fn spawn_on_each<F: Future<Output = ()> + Send + 'static>(
            &self,
            make_future: impl Fn() -> F,
        ) {
            tokio::spawn(make_future());
        }
    }
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use tokio::sync::mpsc;

    use super::*;

    #[tokio::test]
    async fn dedicated_thread_has_a_name_and_returns_a_value() {
        let thread = spawn_thread("flusher", || async {
            std::thread::current().name().map(str::to_owned)
        });
        let name = thread
            .expect("the thread starts")
            .join()
            .await
            .expect("no panic");
        assert_eq!(name.as_deref(), Some("flusher"));
    }

    #[tokio::test]
    async fn join_returns_none_after_a_panic() {
        let thread = spawn_thread("doomed", || async { panic!("on purpose") });
        let thread: ThreadHandle<()> = thread.expect("the thread starts");
        assert_eq!(thread.join().await, None);
    }

    #[tokio::test]
    async fn workers_are_used_in_turn() {
        let workers =
            Workers::start(NonZeroUsize::new(2).expect("not zero")).expect("the threads start");
        let (names, mut seen) = mpsc::unbounded_channel();
        for _ in 0..4 {
            let names = names.clone();
            workers.spawn_on_next(async move {
                let name = std::thread::current().name().map(str::to_owned);
                names
                    .send(name.expect("workers have names"))
                    .expect("the receiver exists");
            });
        }
        drop(names);
        let mut all = Vec::new();
        while let Some(name) = seen.recv().await {
            all.push(name);
        }
        all.sort();
        assert_eq!(all, ["worker-0", "worker-0", "worker-1", "worker-1"]);
    }
}
