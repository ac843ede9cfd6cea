//! Finds the headers in a sequence of messages that arrives in arbitrary pieces.

/// Position in a sequence of messages, each of which has a header of `HEAD` bytes. It is small,
/// because each call has two, which are moved several times.
#[derive(Debug)]
pub(super) struct Framing<const HEAD: usize> {
    /// An incomplete header.
    head: [u8; HEAD],
    head_bytes: u8,
    payload_left: u32,
}

impl<const HEAD: usize> Default for Framing<HEAD> {
    fn default() -> Self {
        Self {
            head: [0; HEAD],
            head_bytes: 0,
            payload_left: 0,
        }
    }
}

impl<const HEAD: usize> Framing<HEAD> {
    /// Advances by `bytes`. Calls `payload_bytes` with each header that is completed by them, which
    /// returns the length of the payload after it.
    pub(super) fn advance(
        &mut self,
        mut bytes: &[u8],
        mut payload_bytes: impl FnMut([u8; HEAD]) -> u32,
    ) {
        loop {
            let skipped = bytes.len().min(self.payload_left as usize);
            self.payload_left -= skipped as u32;
            bytes = &bytes[skipped..];
            if bytes.is_empty() {
                return;
            }
            let begun = usize::from(self.head_bytes);
            let taken = (HEAD - begun).min(bytes.len());
            let (more, rest) = bytes.split_at(taken);
            self.head[begun..][..taken].copy_from_slice(more);
            self.head_bytes += taken as u8;
            bytes = rest;
            if begun + taken < HEAD {
                return;
            }
            self.head_bytes = 0;
            self.payload_left = payload_bytes(self.head);
        }
    }

    /// Number of bytes until the end of the current header or payload; 0 between two messages.
    pub(super) fn bytes_left(&self) -> usize {
        match self.head_bytes {
            0 => self.payload_left as usize,
            begun => HEAD - usize::from(begun),
        }
    }
}
