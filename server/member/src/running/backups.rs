//! Writes backups regularly while this member leads, and checks that it sees those of the others
//! (docs/recover/backup.md).

use std::{
    error::Error,
    io,
    panic::AssertUnwindSafe,
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};

use futures_util::{FutureExt as _, future::join};
use quorate_admission::Admission;
use quorate_backup::{
    Backup, BackupError, Catalog, Doubt, Forced, Generations, Leadership, Location, Store, Writer,
};
use quorate_config::BackupConfig;
use quorate_founding::{InitialData, OriginState};
use quorate_node::Node;
use quorate_runtime::{Signal, clock, task};

use super::RunningMember;

/// A member asks the others for their last full backup after each interval, but at least this often. So it usually knows of
/// a series before the leader that has written it is lost.
const SHARING_CHECK_INTERVAL_MAX: Duration = Duration::from_secs(10);

/// The series of a former leader is expected in the store for this long, and for one interval. Later, an operator may have
/// removed it.
const EXPECTED_FOR: Duration = Duration::from_secs(3600);

struct Schedule {
    node: Arc<Node>,
    admission: Arc<Admission>,
    /// Raised when the member serves its clients.
    serves: Signal,
    config: BackupConfig,
    location: Arc<dyn Location>,
    generation: u32,
    /// That of this generation.
    store: Arc<dyn Store>,
}

impl RunningMember {
    /// Starts to write the backups of this `generation`, on a thread with low priority.
    ///
    /// # Errors
    /// Its store cannot be opened, or the thread cannot be started.
    pub fn schedule_backups(
        &self,
        config: &BackupConfig,
        location: Arc<dyn Location>,
        generation: u32,
    ) -> io::Result<()> {
        let interval_ms = u64::try_from(config.interval.as_millis()).unwrap_or(u64::MAX);
        let metrics = &self.node.metrics().backups;
        metrics.interval_ms.store(interval_ms, Relaxed);
        let schedule = Schedule {
            node: self.node.clone(),
            admission: self.admission.clone(),
            serves: self.clients.phases.ready.clone(),
            config: config.clone(),
            store: location.store(generation)?,
            location,
            generation,
        };
        let run = move || async move {
            task::lower_priority();
            join(schedule.keep_writing(), schedule.keep_checking()).await;
        };
        task::spawn_thread("backup", run).map(drop)
    }
}

impl Schedule {
    async fn keep_writing(&self) {
        let (node, metrics) = (&self.node, &self.node.metrics().backups);
        // Until then, the revision may still be raised, and the one from before a forced start may not be stored.
        self.serves.raised().await;
        let forced = self.forced().await;
        while !node.is_stopping() {
            clock::sleep(node.election_timeout()).await;
            let Some(leads) = self.leadership(forced) else {
                continue;
            };
            let writer = Writer::new(self.store.clone(), self.config.policy, leads);
            let mut writer = writer.with_values(node.read_value());
            while self.leadership(forced) == Some(leads) && !node.is_stopping() {
                let next = clock::now() + self.config.interval;
                // A fault in the library of a store would end one leader after the other.
                let ended = AssertUnwindSafe(self.back_up(&mut writer, leads.term)).catch_unwind();
                if let Err(error) = ended
                    .await
                    .unwrap_or_else(|_| Err("it has panicked".into()))
                {
                    metrics.failures.increment();
                    tracing::error!(
                        code = "backup-failed",
                        %error,
                        location = self.config.location,
                        "backup failed"
                    );
                }
                clock::sleep_until(next).await;
            }
            metrics.findings().ambiguity = None;
        }
    }

    fn leading_term(&self) -> Option<u64> {
        Some(self.node.consensus().status.leading_term()?.get())
    }

    fn leadership(&self, forced: Option<Forced>) -> Option<Leadership> {
        Some(Leadership {
            term: self.leading_term()?,
            cluster_id: self.node.cluster_id().get(),
            origin: match self.node.peers().origin_state() {
                OriginState::Known(origin) => Some(origin.nonce),
                OriginState::Undecided(_) | OriginState::Missing => None,
            },
            forced,
        })
    }

    async fn forced(&self) -> Option<Forced> {
        let InitialData::Forced(from) = self.node.peers().origin_state().data()? else {
            return None;
        };
        let revision = self.admission.forced_revision().await;
        Some(Forced { from, revision })
    }

    async fn back_up(&self, writer: &mut Writer, term: u64) -> Result<(), Box<dyn Error>> {
        let (node, metrics) = (&self.node, &self.node.metrics().backups);
        let mut catalog = Catalog::read(&*self.store).await?;
        if let Err(error) = node.read_barrier().await {
            return if node.is_stopping() {
                Ok(())
            } else {
                Err(error.into())
            };
        }
        let (view, now) = (node.view().await, clock::wall());
        // A leader that was replaced would take the backups of its successor for those of a copy.
        if self.leading_term() != Some(term) {
            tracing::info!("backup skipped, because another member leads now");
            return Ok(());
        }
        let written = writer.back_up(&mut catalog, view, now).await?;
        metrics.succeeded_at_s.store(now.as_secs(), Relaxed);
        if let Some(backup) = written {
            self.follow_up(writer, &backup, now).await;
        }
        match self.outlived(writer, &mut catalog).await {
            Ok(outlived) => {
                let doubt = outlived.or_else(|| quorate_backup::doubt(&catalog));
                self.report(doubt, &mut metrics.findings().ambiguity);
            }
            // The backup is complete, and the next round tries again.
            Err(error) => tracing::debug!(%error, "cannot check for backups of later generations"),
        }
        Ok(())
    }

    async fn follow_up(&self, writer: &Writer, backup: &Backup, now: Duration) {
        let metrics = &self.node.metrics().backups;
        let (file, revision, bytes) = (backup.name(), backup.revision, backup.bytes);
        if !backup.is_full() {
            return tracing::debug!(
                file,
                revision,
                bytes,
                "incremental backup written and verified"
            );
        }
        tracing::info!(file, revision, bytes, "full backup written and verified");
        metrics.findings().last_full = file;
        if let Err(error) = writer.prune(now).await {
            metrics.failures.increment();
            tracing::warn!(code = "backups-not-removed", %error, "cannot remove old backups");
        }
    }

    /// A later generation begins only after this one has stopped. So if there is one, it belongs to another cluster.
    async fn outlived(
        &self,
        writer: &Writer,
        catalog: &mut Catalog,
    ) -> Result<Option<Doubt>, BackupError> {
        let earlier = self.generation;
        let all = Generations::read(&*self.location, earlier.saturating_add(1)).await?;
        for later in all.folders() {
            writer.note_outlived(catalog, later).await?;
        }
        let later = all.folders().last().map(|it| it.generation);
        Ok(later.map(|later| Doubt::Outlived { earlier, later }))
    }

    /// Checks that the store has the newest series that another member has written.
    async fn keep_checking(&self) {
        let (node, mut seen, mut marked) = (&self.node, None, None);
        let pause = self.config.interval.min(SHARING_CHECK_INTERVAL_MAX);
        let age_max = EXPECTED_FOR.saturating_add(self.config.interval);
        while !node.is_stopping() {
            clock::sleep(pause.max(node.election_timeout())).await;
            let others = node.backups_of_others().await;
            let newest = others
                .iter()
                .filter(|it| it.age_s.is_some_and(|age_s| age_s <= age_max.as_secs()))
                .filter_map(|it| Backup::parse(&it.last_full, 0))
                .max_by_key(|it| it.series.term);
            let doubt = match newest.filter(|_| newest != seen) {
                None => None,
                Some(full) => {
                    let checked = quorate_backup::check_is_shared(&*self.store, &full);
                    // The leader reports a store that fails.
                    let Ok(Ok(doubt)) = AssertUnwindSafe(checked).catch_unwind().await else {
                        continue;
                    };
                    seen = newest.filter(|_| doubt.is_none());
                    doubt
                }
            };
            self.report(doubt, &mut node.metrics().backups.findings().unshared);
            let is_shared = doubt.map(|_| false).or(seen.map(|_| true));
            node.metrics().backups.findings().is_shared = is_shared;
            let opinions = others.iter().map(|it| it.is_shared).chain([is_shared]);
            if let Some(is_shared) = opinions.flatten().min() {
                self.note_sharing(is_shared, &mut marked).await;
            }
        }
    }

    /// If this member leads, notes in its store whether the members share it. `marked` is the full backup whose series has
    /// the note that they do not. After a failure, the next check tries again.
    async fn note_sharing(&self, is_shared: bool, marked: &mut Option<Backup>) {
        let own = Backup::parse(&self.node.metrics().backups.findings().last_full, 0);
        let Some(full) = own.filter(|it| Some(it.series.term) == self.leading_term()) else {
            return;
        };
        let wanted = (!is_shared).then_some(full);
        if wanted != *marked {
            let noted = quorate_backup::note_sharing(&*self.store, &full, is_shared);
            if let Ok(Ok(())) = AssertUnwindSafe(noted).catch_unwind().await {
                *marked = wanted;
            }
        }
    }

    /// Logs a doubt, unless it is `known` already.
    fn report(&self, doubt: Option<Doubt>, known: &mut Option<String>) {
        let text = doubt.map(|it| format!("{it}; {}", it.remedy()));
        let origin = match self.node.peers().origin_state() {
            OriginState::Known(origin) => format!("{:016x}", origin.nonce),
            OriginState::Undecided(_) | OriginState::Missing => "unknown".to_owned(),
        };
        if let Some(text) = text.as_ref().filter(|_| text != *known) {
            let location = &self.config.location;
            tracing::warn!(
                code = "backups-in-doubt",
                location,
                own_origin = origin,
                "the backups are in doubt: {text}"
            );
        }
        *known = text;
    }
}
