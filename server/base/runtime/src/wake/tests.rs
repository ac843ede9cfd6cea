//! Tests with real threads, and with threads that `shuttle` interleaves.

use std::{num::NonZeroUsize, time::Duration};

use futures_util::{StreamExt as _, future::Either, stream::FuturesUnordered};
use shuttle::{
    future::block_on,
    sync::{Mutex, MutexGuard},
    thread, thread_local,
};
use tokio::sync::{mpsc, oneshot};

use crate::{clock, task};

#[path = "boxes.rs"]
#[expect(
    clippy::duplicate_mod,
    reason = "this copy has the locks and thread-local variables of shuttle"
)]
mod scheduled;

const LIMIT: Duration = Duration::from_secs(60);

/// Runs a future as a task of a new worker.
fn on_worker<T: Send + 'static>(
    future: impl Future<Output = T> + Send + 'static,
) -> impl Future<Output = T> {
    let workers = task::Workers::start(NonZeroUsize::MIN).unwrap();
    let (done, output) = oneshot::channel();
    workers.spawn_on_next(async { drop(done.send(task::spawn(future).await.unwrap())) });
    async move {
        let _running = workers;
        clock::timeout(LIMIT, output).await.unwrap().unwrap()
    }
}

#[tokio::test]
async fn a_connection_gets_the_responses_of_a_batch_together() {
    let (propose, proposed) = oneshot::channel::<Vec<oneshot::Sender<()>>>();
    let connection = on_worker(async {
        let (respond, mut responses) = mpsc::unbounded_channel();
        let requests = (0..20).map(|_| {
            let ((complete, completed), respond) = (oneshot::channel(), respond.clone());
            task::spawn(async move { respond.send(completed.await) });
            complete
        });
        let requests = requests.collect();
        // Runs after all requests have begun to wait.
        task::spawn(async { propose.send(requests) });
        responses.recv_many(&mut Vec::new(), 100).await
    });
    let requests = proposed.await.unwrap();
    on_worker(async { drop(requests) }).await;
    assert_eq!(connection.await, 20);
}

#[tokio::test]
async fn threads_that_wake_each_other_lose_no_wake_up() {
    let exchange = |to: mpsc::Sender<u32>, mut from: mpsc::Receiver<u32>| async move {
        for number in 0..5000 {
            to.send(number).await.unwrap();
            assert_eq!(from.recv().await, Some(number));
        }
    };
    let (left, right) = (mpsc::channel(1), mpsc::channel(1));
    let one = on_worker(exchange(left.0, right.1));
    let other = on_worker(exchange(right.0, left.1));
    tokio::join!(one, other);
}

/// A wake-up that is lost leaves all threads waiting, which `shuttle` reports as a deadlock.
#[test]
fn no_interleaving_loses_a_wake_up() {
    const THREADS: usize = 3;
    let scheduler = shuttle::scheduler::RandomScheduler::new_from_seed(1, 3_000);
    shuttle::Runner::new(scheduler, shuttle::Config::new()).run(|| {
        let (mut senders, receivers): (Vec<_>, Vec<_>) =
            (0..THREADS).map(|_| mpsc::unbounded_channel()).unzip();
        senders.rotate_left(1);
        let threads = senders.into_iter().zip(receivers).map(|(to, mut from)| {
            thread::spawn(move || {
                // Each message makes the next thread send another one. Some threads end with a wake-up in their outbox.
                let task = scheduled::Batched::new(async {
                    for round in 0..3 {
                        to.send(round).unwrap();
                        assert_eq!(from.recv().await, Some(round));
                    }
                });
                block_on(run_beside(task));
            })
        });
        for thread in threads.collect::<Vec<_>>() {
            thread.join().unwrap();
        }
    });
}

/// Runs a task beside the boxes of its thread. As in tokio, each of the two is polled only after its own waker was called.
async fn run_beside(task: impl Future<Output = ()>) {
    let mut tasks = FuturesUnordered::new();
    tasks.push(Either::Left(scheduled::run()));
    tasks.push(Either::Right(task));
    tasks.next().await;
}
