//! Other clusters that write to the location of the members. They run the real writer with a made-up state, which has no
//! keys and a higher revision than the members ever reach.

use std::{
    collections::BTreeSet,
    future::ready,
    io,
    sync::Arc,
    time::{Duration, UNIX_EPOCH},
};

use quorate_backup::{
    BackupError, Catalog, Forced, Generations, Leadership, Location, MemoryStore, Policy,
    Selection, Store, Writer,
};
use quorate_core::{Import, StateMachine};
use quorate_runtime::{BoxFuture, clock};

use super::{BUMP_REVISION, BackupStore, FOREIGN_TERM, Failure, own};
use crate::{history::Incident, plan::BackupMistake};

/// The origin of the other clusters.
const OTHER_ORIGIN: u64 = 1;

/// The clock of a drill is ahead by this much, so that only a note of the members can reveal it.
const DRILL_AHEAD: Duration = Duration::from_secs(86_400);

/// Another cluster with the ID of the members.
struct Stranger {
    files: Arc<MemoryStore>,
    writer: Writer,
}

impl Stranger {
    fn new(
        files: &Arc<MemoryStore>,
        cluster_id: u64,
        origin: Option<u64>,
        forced: Option<Forced>,
    ) -> Self {
        let leadership = Leadership {
            cluster_id,
            origin,
            forced,
            term: FOREIGN_TERM,
        };
        let policy = Policy {
            full_interval: Duration::ZERO,
            retention: Some(Duration::ZERO),
        };
        Self {
            files: files.clone(),
            writer: Writer::new(files.clone(), policy, leadership),
        }
    }

    async fn write_series(&mut self, now: Duration) -> Result<(), Failure> {
        let mut data = Import::of(&StateMachine::new());
        data.bump_revision(BUMP_REVISION);
        let mut catalog = Catalog::read(&*self.files).await?;
        self.writer
            .back_up(&mut catalog, data.finish(Vec::new())?.view(), now)
            .await?;
        Ok(())
    }
}

impl BackupStore {
    /// Writes and prunes the backups of an empty cluster with the same ID, unless the store is empty.
    pub async fn add_foreign(&self, series: u8) {
        self.record(self.try_add_foreign(series).await);
    }

    /// Makes this mistake, unless the store is empty.
    pub async fn make(&self, mistake: BackupMistake) {
        self.record(self.try_to_make(mistake).await);
    }

    /// Writes the backups of an earlier cluster with this ID before the members write any, if the plan says so.
    pub async fn add_earlier_cluster(&self, cluster_id: u64) {
        let mistake = BackupMistake::EarlierCluster;
        if self.plan.has_backup_mistake(mistake) && self.made().insert(mistake) {
            self.mislead();
            let mut earlier = Stranger::new(&self.files, cluster_id, Some(OTHER_ORIGIN), None);
            self.record(earlier.write_series(clock::wall()).await);
        }
    }

    /// Notes that the members have a reason to doubt their backups.
    pub fn mislead(&self) {
        if self.plan.backups.is_some() {
            self.recorder.fault(Incident::BackupsMisled);
        }
    }

    async fn try_add_foreign(&self, series: u8) -> Result<(), Failure> {
        let before = Catalog::read(&*self.files).await?;
        let Some(real) = own(&before).next_back() else {
            return Ok(());
        };
        self.mislead();
        let mut stranger = Stranger::new(
            &self.files,
            real.series.cluster_id,
            Some(OTHER_ORIGIN),
            None,
        );
        let now = real.time.duration_since(UNIX_EPOCH)?;
        for _ in 0..series {
            stranger.write_series(now).await?;
        }
        stranger.writer.prune(2 * now).await?;
        match own(&Catalog::read(&*self.files).await?).eq(own(&before)) {
            true => Ok(()),
            false => Err("another cluster has removed backups".into()),
        }
    }

    async fn try_to_make(&self, mistake: BackupMistake) -> Result<(), Failure> {
        let catalog = Catalog::read(&*self.files).await?;
        let Some(real) = own(&catalog).max_by_key(|it| it.time) else {
            return Ok(());
        };
        let (Some(origin), now) = (
            catalog.origins(real.series).next(),
            real.time.duration_since(UNIX_EPOCH)?,
        ) else {
            return Ok(());
        };
        match mistake {
            BackupMistake::RunningCopy => {
                self.mislead();
                self.made().insert(mistake);
                Stranger::new(&self.files, real.series.cluster_id, Some(origin), None)
                    .write_series(now)
                    .await
            }
            BackupMistake::Drill => {
                self.mislead();
                self.made().insert(mistake);
                let mut drill = Stranger::new(
                    &self.of_drill,
                    real.series.cluster_id,
                    Some(OTHER_ORIGIN),
                    None,
                );
                drill.write_series(now + DRILL_AHEAD).await
            }
            // The members go on, so this happens to a copy of their files.
            BackupMistake::StaleForce => {
                let files = Arc::new(MemoryStore::clone(&self.files));
                let forced = Forced {
                    from: origin,
                    revision: Some(real.revision - 1),
                };
                Stranger::new(
                    &files,
                    real.series.cluster_id,
                    Some(OTHER_ORIGIN),
                    Some(forced),
                )
                .write_series(now)
                .await?;
                match Selection::default().choose(&Catalog::read(&*files).await?) {
                    Err(BackupError::Doubt(_)) => Ok(()),
                    _ => Err("a forced cluster hides newer backups".into()),
                }
            }
            BackupMistake::OwnDisks | BackupMistake::EarlierCluster => Ok(()),
        }
    }

    pub(super) fn has_copy(&self) -> bool {
        self.made().contains(&BackupMistake::RunningCopy)
    }

    /// Checks that a restore which names no backup would take nothing of a copy or a drill.
    pub(super) async fn check_strangers_are_noticed(&self) -> Result<(), Failure> {
        let (all, newest) = (Generations::read(self, 1).await?, Selection::default());
        let chosen = all
            .newest(&newest, None)
            .and_then(|it| newest.choose(&it.catalog));
        match chosen.is_ok_and(|it| it[0].series.term == FOREIGN_TERM) {
            true => Err("a restore takes the backup of another cluster without asking".into()),
            false => Ok(()),
        }
    }
}

/// The location as the operator sees it.
impl Location for BackupStore {
    fn later_generations(&self) -> BoxFuture<'_, io::Result<BTreeSet<u32>>> {
        Box::pin(ready(Ok(BTreeSet::from([2]))))
    }

    fn store(&self, generation: u32) -> io::Result<Arc<dyn Store>> {
        Ok(match generation {
            1 => self.files.clone(),
            _ => self.of_drill.clone(),
        })
    }
}
