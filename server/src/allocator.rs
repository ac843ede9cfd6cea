//! The memory allocator.
//!
//! Most blocks are allocated by one thread and freed by another: a request's by the one that
//! applies it, an answer's by the one that sends it. The system's allocator locks for that, and
//! puts off the freed small blocks of a compaction until it has to deal with a million at once.

#![expect(unsafe_code, reason = "an allocator cannot be safe")]

use std::{
    alloc::{GlobalAlloc, Layout},
    time::Duration,
};

use libmimalloc_sys::{mi_collect, mi_malloc, mi_realloc, mi_zalloc};
use mimalloc::MiMalloc;
use quorate_runtime::{clock, task};

#[global_allocator]
static ALLOCATOR: Allocator = Allocator;

/// Alignment of all blocks that are not smaller than this.
const NATURAL_ALIGNMENT: usize = 16;

/// Less than the second after which mimalloc purges free memory on whichever thread calls it next.
const PURGE_INTERVAL: Duration = Duration::from_millis(800);

/// mimalloc. Its Rust interface always requests an alignment, for which most blocks need a slow
/// search and a larger block. This is omitted where the alignment is natural, which saves
/// 2 % of the instructions of a read.
struct Allocator;

/// Returns memory to the system that this thread no longer uses. mimalloc does this by itself only while
/// the thread allocates much, so it would keep the memory of a burst.
pub(crate) fn release_unused() {
    // SAFETY: there are no preconditions.
    unsafe { mi_collect(false) }
}

/// Returns free memory to the system regularly. After a compaction, this may take long, so
/// it needs a thread that serves no requests.
pub(crate) async fn purge() {
    task::lower_priority();
    loop {
        clock::sleep(PURGE_INTERVAL).await;
        // SAFETY: there are no preconditions.
        unsafe { mi_collect(true) }
    }
}

/// Whether every block of this size has this alignment. Blocks are as large as requested, rounded up
/// to 8 bytes.
fn is_natural(size: usize, alignment: usize) -> bool {
    alignment <= size_of::<usize>() || (alignment <= NATURAL_ALIGNMENT && size >= NATURAL_ALIGNMENT)
}

// SAFETY: all functions return blocks of mimalloc with at least the requested size and alignment,
// and `mi_free`, which `MiMalloc::dealloc` calls, accepts all of them.
unsafe impl GlobalAlloc for Allocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        match is_natural(layout.size(), layout.align()) {
            // SAFETY: there are no preconditions.
            true => unsafe { mi_malloc(layout.size()).cast() },
            // SAFETY: the caller guarantees that the layout is valid.
            false => unsafe { MiMalloc.alloc(layout) },
        }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        match is_natural(layout.size(), layout.align()) {
            // SAFETY: there are no preconditions.
            true => unsafe { mi_zalloc(layout.size()).cast() },
            // SAFETY: the caller guarantees that the layout is valid.
            false => unsafe { MiMalloc.alloc_zeroed(layout) },
        }
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        // SAFETY: the caller guarantees that the block is from this allocator.
        unsafe { MiMalloc.dealloc(block, layout) }
    }

    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        match is_natural(size, layout.align()) {
            // SAFETY: the caller guarantees that the block is from this allocator.
            true => unsafe { mi_realloc(block.cast(), size).cast() },
            // SAFETY: likewise, and the layout is valid.
            false => unsafe { MiMalloc.realloc(block, layout, size) },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blocks_have_the_requested_alignment() {
        for alignment in [1, 2, 4, 8, 16, 32, 128] {
            for size in (1..300).chain([1000, 1100, 5000, 100_000]) {
                let layout = Layout::from_size_align(size, alignment).expect("a valid layout");
                // Several blocks, since the first one of a page is always aligned.
                // SAFETY: the layout is not empty, and each block is freed once with its layout.
                let blocks = [(); 3].map(|()| unsafe { Allocator.alloc(layout) });
                for block in blocks {
                    assert!(block.addr().is_multiple_of(alignment), "{layout:?}");
                    // SAFETY: as above.
                    let grown = unsafe { Allocator.realloc(block, layout, 2 * size) };
                    assert!(grown.addr().is_multiple_of(alignment), "{layout:?}");
                    let layout = Layout::from_size_align(2 * size, alignment);
                    // SAFETY: as above.
                    unsafe { Allocator.dealloc(grown, layout.expect("a valid layout")) }
                }
            }
        }
    }
}
