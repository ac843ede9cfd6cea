//! Reads values. Each one that comes from a file is verified, and a damaged one is never returned.
//!
//! The page cache of the operating system is the only cache. What it has is read on the caller's thread.

use std::{io, time::Duration};

use bytes::Bytes;
use quorate_core::{
    kv::KeyValue,
    values::{Load, NotLoaded, Pairs, Reference},
};
use quorate_probe::probe;
use quorate_runtime::{clock, task};

use super::{Unreadable, Values, catalog::Location, file::ValueFile};

/// How much is read from the page cache on a thread that serves others, too.
const PROMPT_BYTES_MAX: usize = 256 << 10;

/// How long a read waits for the repair of a value, and how often it checks.
const REPAIR_PATIENCE: Duration = Duration::from_secs(2);
const REPAIR_POLL: Duration = Duration::from_millis(10);

impl Values {
    /// Returns a [`Load`] that never blocks, and reads only a limited amount in total.
    pub fn prompt(&self) -> impl FnMut(Reference) -> Result<Bytes, NotLoaded> {
        let mut budget = PROMPT_BYTES_MAX;
        move |reference| {
            let left = budget.checked_sub(reference.value_bytes());
            budget = left.ok_or(NotLoaded(reference))?;
            match self.locate(reference)? {
                Location::Memory(value) => Ok(value),
                Location::File(file, offset) => {
                    let mut value = vec![0; reference.value_bytes()];
                    let is_read = read_cached(&file, reference, offset, &mut value);
                    is_read.then(|| value.into()).ok_or(NotLoaded(reference))
                }
            }
        }
    }

    /// Reads a value. Blocks the thread.
    ///
    /// # Errors
    /// The value is damaged or missing.
    pub fn read_blocking(&self, reference: Reference) -> Result<Bytes, NotLoaded> {
        match self.locate(reference)? {
            Location::Memory(value) => Ok(value),
            Location::File(file, offset) => self.checked(
                &file,
                reference,
                offset,
                file.read_blocking(reference, offset),
            ),
        }
    }

    /// Returns [`Self::read_blocking`] as a function that owns what it needs.
    pub fn reader(&self) -> impl Fn(Reference) -> io::Result<Bytes> + use<> {
        let values = self.clone();
        move |reference| {
            let read = values.read_blocking(reference);
            read.map_err(|_| io::Error::other(values.unreadable(reference)))
        }
    }

    /// Runs a long computation that needs values on another thread. If one is damaged, waits for its
    /// repair, and begins again.
    ///
    /// # Errors
    /// A value was not repaired in time.
    pub async fn compute<T, F>(&self, mut work: F) -> Result<T, Unreadable>
    where
        T: Send + 'static,
        F: FnMut(Load<'_>) -> Result<T, NotLoaded> + Send + 'static,
    {
        let mut deadline = None;
        loop {
            let values = self.clone();
            let attempt = move || (work(&mut |it| values.read_blocking(it)), work);
            let result;
            (result, work) = task::run_blocking(attempt).await;
            match result {
                Err(NotLoaded(reference)) => {
                    self.want([reference]);
                    self.repaired(reference, &mut deadline).await?;
                }
                Ok(done) => return Ok(done),
            }
        }
    }

    /// Reads values on another thread. Waits for the repair of damaged ones.
    ///
    /// # Errors
    /// A value was not repaired in time.
    pub async fn read(&self, references: &[Reference]) -> Result<Vec<Bytes>, Unreadable> {
        let (mut found, mut deadline) = (Vec::with_capacity(references.len()), None);
        while found.len() < references.len() {
            let rest = self
                .read_available(references[found.len()..].to_vec())
                .await;
            found.extend(rest.into_iter().map_while(Result::ok));
            if let Some(&damaged) = references.get(found.len()) {
                self.want(references[found.len()..].iter().copied());
                self.repaired(damaged, &mut deadline).await?;
            }
        }
        Ok(found)
    }

    /// Reads values on another thread, and waits for no repair.
    pub async fn read_available(
        &self,
        references: Vec<Reference>,
    ) -> Vec<Result<Bytes, NotLoaded>> {
        let values = self.clone();
        task::run_reading(async move {
            let mut found = Vec::with_capacity(references.len());
            for reference in references {
                found.push(match values.locate(reference) {
                    Ok(Location::Memory(value)) => Ok(value),
                    Ok(Location::File(file, offset)) => {
                        values.read_in(&file, reference, offset).await
                    }
                    Err(missing) => Err(missing),
                });
            }
            found
        })
        .await
    }

    /// Reads a damaged value again, and repairs it if that succeeds: an error may have been temporary.
    pub async fn retry(&self, reference: Reference) -> bool {
        let Some(Location::File(file, offset)) = self.catalog().locate(reference) else {
            return false;
        };
        let read = task::run_reading(async move { file.read(reference, offset).await });
        read.await.is_ok_and(|value| self.supply(reference, value))
    }

    /// Replaces the references in a result by their values. Must be called only once for it.
    ///
    /// # Errors
    /// A value was not repaired in time.
    pub async fn load(&self, pairs: &mut (impl Pairs + Send)) -> Result<(), Unreadable> {
        let mut slow: Vec<(&mut KeyValue, Reference)> = Vec::new();
        let mut prompt = self.prompt();
        pairs.for_each_pair(&mut |kv| match kv.reference().map(&mut prompt) {
            None => {}
            Some(Ok(value)) => kv.value = value,
            Some(Err(NotLoaded(reference))) => slow.push((kv, reference)),
        });
        if !slow.is_empty() {
            let references: Vec<Reference> = slow.iter().map(|(_, it)| *it).collect();
            let values = Box::pin(self.read_used(&references)).await?;
            for ((kv, _), value) in slow.into_iter().zip(values) {
                kv.value = value;
            }
        }
        Ok(())
    }

    /// Reads values into a buffer. `gaps` has their offsets there.
    ///
    /// # Errors
    /// A value was not repaired in time.
    pub async fn fill(
        &self,
        buffer: &mut [u8],
        gaps: &[(usize, Reference)],
    ) -> Result<(), Unreadable> {
        let (mut offsets, mut slow) = (Vec::new(), Vec::new());
        for &(start, reference) in gaps {
            let gap = &mut buffer[start..start + reference.value_bytes()];
            match self.locate(reference) {
                Ok(Location::Memory(value)) => gap.copy_from_slice(&value),
                Ok(Location::File(file, offset))
                    if gap.len() <= PROMPT_BYTES_MAX
                        && read_cached(&file, reference, offset, gap) => {}
                _ => {
                    offsets.push(start);
                    slow.push(reference);
                }
            }
        }
        for (start, value) in offsets.into_iter().zip(self.read_used(&slow).await?) {
            buffer[start..start + value.len()].copy_from_slice(&value);
        }
        Ok(())
    }

    /// Like [`Self::read`], for a caller that has the versions of the values.
    async fn read_used(&self, references: &[Reference]) -> Result<Vec<Bytes>, Unreadable> {
        debug_assert!(
            references.iter().all(|it| self.knows(*it)),
            "no value is freed while its version is used"
        );
        self.read(references).await
    }

    /// Waits until a value is not known to be damaged. The first call sets the deadline.
    async fn repaired(
        &self,
        reference: Reference,
        deadline: &mut Option<clock::Instant>,
    ) -> Result<(), Unreadable> {
        let deadline = *deadline.get_or_insert_with(|| clock::now() + REPAIR_PATIENCE);
        while clock::now() < deadline {
            clock::sleep(REPAIR_POLL).await;
            if self.locate(reference).is_ok() {
                return Ok(());
            }
        }
        Err(self.unreadable(reference))
    }

    /// Waits until none of these values is known to be damaged.
    ///
    /// # Errors
    /// A value was not repaired in time.
    pub async fn await_repairs(&self, references: &[Reference]) -> Result<(), Unreadable> {
        let mut deadline = None;
        self.want(references.iter().copied());
        for &reference in references.iter().filter(|it| self.is_damaged(**it)) {
            self.repaired(reference, &mut deadline).await?;
        }
        Ok(())
    }

    /// Whether a value is here, or will be after a repair.
    pub fn knows(&self, reference: Reference) -> bool {
        let catalog = self.catalog();
        catalog.is_damaged(reference) || catalog.locate(reference).is_some()
    }

    fn locate(&self, reference: Reference) -> Result<Location, NotLoaded> {
        let catalog = self.catalog();
        let found = catalog
            .locate(reference)
            .filter(|_| !catalog.is_damaged(reference));
        found.ok_or(NotLoaded(reference))
    }

    /// Reads a value on this thread.
    pub(super) async fn read_in(
        &self,
        file: &ValueFile,
        reference: Reference,
        offset: u64,
    ) -> Result<Bytes, NotLoaded> {
        self.checked(file, reference, offset, file.read(reference, offset).await)
    }

    /// Asks for a repair if a read has failed.
    pub(super) fn checked(
        &self,
        file: &ValueFile,
        reference: Reference,
        offset: u64,
        read: io::Result<Bytes>,
    ) -> Result<Bytes, NotLoaded> {
        read.map_err(|error| {
            probe!(ValueDamaged);
            self.0.metrics.failed_reads.increment();
            file.note_damage(offset, &error);
            self.change().note_damage(reference, file.number);
            self.0.damage.announce();
            NotLoaded(reference)
        })
    }
}

/// If this fails, a read that may block finds out why.
fn read_cached(file: &ValueFile, reference: Reference, offset: u64, buffer: &mut [u8]) -> bool {
    file.file.read_cached(offset, buffer) && reference.matches(buffer)
}
