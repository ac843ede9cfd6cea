//! How much of its machine a member uses.

use std::{num::NonZeroUsize, thread};

use quorate_runtime::memory;

/// Maximum value of `--worker-threads`.
pub(crate) const WORKER_THREADS_MAX: i64 = 1024;

/// Maximum number of workers by default. A pod without a CPU limit sees all cores of its node, and each worker
/// has open files, helper threads, and a heap that keeps some megabytes after a large request.
const DEFAULT_WORKERS_MAX: usize = 16;

/// By default, a member has one worker for each this many bytes of `--memory-limit`.
const WORKER_MEMORY_BYTES: u64 = 64 << 20;

/// Returns the limit for this value of `--memory-limit`.
pub(crate) fn memory_limit_bytes(flag: u64) -> u64 {
    match flag {
        0 => memory::available_bytes().map_or(u64::MAX, |bytes| bytes / 4 * 3),
        bytes => bytes,
    }
}

/// Returns the number of workers for these values of `--worker-threads` and `--memory-limit`.
pub(crate) fn workers(flag: u16, memory_flag: u64) -> NonZeroUsize {
    NonZeroUsize::new(flag.into()).unwrap_or_else(|| {
        let cores = thread::available_parallelism().map_or(1, usize::from);
        default_workers(cores, memory_limit_bytes(memory_flag))
    })
}

fn default_workers(cores: usize, memory_bytes: u64) -> NonZeroUsize {
    let fitting = usize::try_from(memory_bytes / WORKER_MEMORY_BYTES).unwrap_or(usize::MAX);
    NonZeroUsize::new(cores.min(fitting).min(DEFAULT_WORKERS_MAX)).unwrap_or(NonZeroUsize::MIN)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn workers_are_limited_by_cores_and_memory_unless_the_flag_is_given() {
        for (cores, memory_mib, expected) in
            [(2, 8192, 2), (96, 8192, 16), (96, 192, 3), (96, 10, 1)]
        {
            let found = default_workers(cores, memory_mib << 20).get();
            assert_eq!(found, expected, "{cores} cores, {memory_mib} MiB");
        }
        assert_eq!(workers(40, 1).get(), 40);
    }
}
