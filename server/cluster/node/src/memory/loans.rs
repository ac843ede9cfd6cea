//! Limits the large buffers that connections hold.
//!
//! hyper keeps up to two parts of a response until the client reads them, and the member cannot free those parts. A part
//! that contains a value of 1 MB occupies 1 MB. So the member *lends* only a limited number of bytes to hyper in large parts.
//!
//! Beyond that limit, the large part stays with its response, and hyper gets one small copy after the other. The large part
//! then counts against `--memory-limit`, and the member can discard the response if the client does not read.

use std::{
    iter,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};

use bytes::Bytes;

/// A part of up to this size is always handed over as it is. The usual steps of a response are no larger.
const SMALL_BYTES_MAX: usize = 128 << 10;

/// The size of a copy, which is that of a frame of HTTP/2.
const PIECE_BYTES: usize = 16 << 10;

#[derive(Debug)]
pub(super) struct Loans {
    limit_bytes: u64,
    lent_bytes: Arc<AtomicU64>,
}

struct Lent {
    part: Bytes,
    lent_bytes: Arc<AtomicU64>,
}

impl Drop for Lent {
    fn drop(&mut self) {
        self.lent_bytes.fetch_sub(self.part.len() as u64, Relaxed);
    }
}

impl AsRef<[u8]> for Lent {
    fn as_ref(&self) -> &[u8] {
        &self.part
    }
}

impl Loans {
    pub(super) fn new(limit_bytes: u64) -> Self {
        let lent_bytes = Arc::default();
        Self {
            limit_bytes,
            lent_bytes,
        }
    }

    pub(super) fn lent_bytes(&self) -> u64 {
        self.lent_bytes.load(Relaxed)
    }

    /// Returns the part itself, or copies of its pieces. Each copy is made when the caller asks for it.
    pub(super) fn hand_over(&self, part: Bytes) -> impl Iterator<Item = Bytes> + use<> {
        let add = |lent: u64| Some(lent + part.len() as u64).filter(|it| *it <= self.limit_bytes);
        let (whole, mut rest) = if part.len() <= SMALL_BYTES_MAX {
            (Some(part), Bytes::new())
        } else if self.lent_bytes.fetch_update(Relaxed, Relaxed, add).is_ok() {
            let lent_bytes = self.lent_bytes.clone();
            (
                Some(Bytes::from_owner(Lent { part, lent_bytes })),
                Bytes::new(),
            )
        } else {
            (None, part)
        };
        let copies = iter::from_fn(move || {
            let piece = rest.split_to(PIECE_BYTES.min(rest.len()));
            (!piece.is_empty()).then(|| Bytes::copy_from_slice(&piece))
        });
        whole.into_iter().chain(copies)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_part_is_copied_only_while_others_are_lent() {
        let loans = Loans::new(2 * SMALL_BYTES_MAX as u64);
        let part: Bytes = (0..=SMALL_BYTES_MAX).map(|it| (it % 251) as u8).collect();
        let hand_over = |part: &Bytes| loans.hand_over(part.clone()).collect::<Vec<_>>();
        let lent = hand_over(&part);
        assert_eq!((lent.len(), lent[0].as_ptr()), (1, part.as_ptr()));

        let copies = hand_over(&part);
        assert!(copies.len() == 9 && copies.concat() == part);
        assert!(copies.iter().all(Bytes::is_unique));
        assert_eq!(hand_over(&part.slice(..SMALL_BYTES_MAX)).len(), 1);
        drop(lent);
        assert_eq!(hand_over(&part).len(), 1);
    }
}
