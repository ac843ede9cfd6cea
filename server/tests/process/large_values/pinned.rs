//! Keeps files in the page cache. Some hosts evict idle pages within seconds.

#![expect(unsafe_code, reason = "only a mapping can lock the pages of a file")]

use std::{ffi::c_void, fs::File, path::Path, ptr};

use rustix::mm::{MapFlags, ProtFlags, mlock, mmap, munmap};

/// The pages of a file, which stay cached until this is dropped.
pub(super) struct Pinned {
    address: *mut c_void,
    length: usize,
}

impl Pinned {
    pub(super) fn new(path: &Path) -> Self {
        let file = File::open(path).expect("readable");
        let length = file.metadata().expect("a file").len() as usize;
        let (access, flags) = (ProtFlags::READ, MapFlags::SHARED);
        // SAFETY: The kernel chooses an unused address, and nothing reads from it.
        let mapped = unsafe { mmap(ptr::null_mut(), length, access, flags, file, 0) };
        let address = mapped.expect("the file is not empty");
        // SAFETY: This range has just been mapped.
        unsafe { mlock(address, length) }.expect("root may lock memory");
        Self { address, length }
    }
}

impl Drop for Pinned {
    fn drop(&mut self) {
        // SAFETY: `new` has mapped this range, and nothing refers to it.
        let _ = unsafe { munmap(self.address, self.length) };
    }
}
