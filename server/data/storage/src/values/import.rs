//! Copies the values of an imported state to files, without holding all of them in memory.

use std::{io, sync::atomic::Ordering::Relaxed};

use bytes::Bytes;
use quorate_core::{View, values::Reference};
use quorate_runtime::BoxFuture;

use super::Values;

type Read<'a> = &'a (dyn Fn(Reference) -> io::Result<Bytes> + Sync);

impl Values {
    /// Stores the values that `state` has up to `revision`. They are durable on return. `read` may block.
    ///
    /// From now on, each file is synced only at its end, which would delay the log of a running member.
    ///
    /// # Errors
    /// A value cannot be read, or a file cannot be written.
    pub fn import<'a>(
        &'a self,
        state: &View,
        revision: i64,
        read: Read<'a>,
    ) -> BoxFuture<'a, io::Result<()>> {
        let mut missing = self.claim(state);
        missing.retain(|it| it.id.main <= revision);
        self.0.is_paced.store(false, Relaxed);
        Box::pin(async move {
            let mut missing = missing.into_iter();
            self.read_for_file(&mut missing, read)?;
            while missing.len() > 0 {
                // The write begins first, and goes on in its thread while the reads block this one.
                let (written, next) = tokio::join!(biased; self.write_next(), async { self.read_for_file(&mut missing, read) });
                written?;
                next?;
            }
            Ok(self.write_up_to(revision).await?)
        })
    }

    /// Reads as many values as fill a file.
    fn read_for_file(
        &self,
        missing: &mut impl Iterator<Item = Reference>,
        read: Read<'_>,
    ) -> io::Result<()> {
        let mut bytes = 0;
        while bytes < self.0.options.file_bytes.max(1)
            && let Some(reference) = missing.next()
        {
            if !self.supply(reference, read(reference)?) {
                return Err(io::Error::other(
                    "a value has changed since it was first read",
                ));
            }
            bytes += super::file::space_bytes(reference);
        }
        Ok(())
    }
}
