//! Helpers for tests of storage and of modules that use it.

use std::{future::Future, sync::Arc};

use quorate_ids::{ClusterId, DirectoryId, MemberId};
use quorate_runtime::disk::memory::MemoryDisk;
use rand_chacha::{
    ChaCha8Rng,
    rand_core::{Rng, SeedableRng},
};

use super::{Directory, LogOptions, Owner, Storage, StorageError, ValueOptions};

/// A simulated disk whose random decisions are derived from a seed.
pub(crate) fn disk(seed: u64) -> MemoryDisk {
    let mut stream = ChaCha8Rng::seed_from_u64(seed);
    MemoryDisk::new(move |below| stream.next_u64() % below)
}

/// Runs a test and all of its tasks on this thread, which makes the test deterministic. The test
/// itself is polled after every poll of a task.
pub(crate) fn run<T>(test: impl Future<Output = T>) -> T {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    runtime
        .event_interval(1)
        .enable_time()
        .build()
        .expect("the runtime starts")
        .block_on(test)
}

/// Opens the storage of a member on this disk, as at a first start or a restart.
pub(crate) async fn open(disk: &MemoryDisk) -> Storage {
    let owner = Owner {
        member_id: MemberId(1),
        cluster_id: ClusterId(2),
        name: "infra1".to_owned(),
    };
    let directory = Directory::claim(Arc::new(disk.clone()), &owner, DirectoryId(7)).await;
    let mut directory = directory.expect("the directory can be claimed");
    let on_fatal = Arc::new(|error: &StorageError| panic!("{error}"));
    let opened = directory.open(LogOptions::new(5), ValueOptions::default(), on_fatal);
    opened.await.expect("storage opens")
}
