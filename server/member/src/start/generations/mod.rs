//! Carries out the steps of [`quorate_founding::generation`], before a member opens its data directory.

mod volume;

use std::{error::Error, future, sync::Arc, time::Duration};

use quorate_config::{GenerationConfig, GenerationSource};
use quorate_founding::generation::{self, LogEnd, Notice, OldLog, Reply, Role, Step, Waiting};
use quorate_probe::probe;
use quorate_runtime::{BoxFuture, clock, task};

pub use self::volume::Volume;
use super::{StartError, Starting, notices::Notices, takeover::TakeoverStatus};
use crate::http::Activity;

type Result<T = (), E = Box<dyn Error + Send + Sync>> = std::result::Result<T, E>;

/// Pause between two rounds of questions: before the start, and after it.
const ASK_INTERVAL: Duration = Duration::from_millis(200);
const WATCH_INTERVAL: Duration = Duration::from_secs(1);

/// Pause after a step has failed. Each attempt may read a whole backup.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);

/// A restore keeps a copy of the source, the restored directory, and its first checkpoint at the same time.
pub const RESTORE_SPACE_FACTOR: u64 = 3;

const MB: u64 = 1_000_000;

/// The first data of the generation in the flags. Its errors are shown to the operator.
pub trait Source: Send + Sync {
    /// Checks that neither this generation nor a later one has served before, as far as backups show it.
    fn check_is_new(&self) -> BoxFuture<'_, Result>;

    /// Reads the end of this member's log of a generation whose data it has. May block.
    fn log_end(&self, generation: u32) -> BoxFuture<'_, Result<LogEnd>>;

    /// The size of the source, in bytes. This member's data stands in for that of a survivor. May block.
    fn size(&self) -> BoxFuture<'_, Result<u64>>;

    /// Describes the source, if it can be restored. May block.
    fn preview(&self) -> BoxFuture<'_, Result<String>>;

    /// Replaces [`Volume::restoring`] by the data of a cluster of one member, and describes the source. May block.
    fn write(&self) -> BoxFuture<'_, Result<String>>;
}

impl Starting<'_> {
    /// Waits until the member may [finish](Self::finish) its start in the `wanted` generation. `source` gets the
    /// newest generation whose data is on the volume, or 0.
    ///
    /// # Errors
    /// `--initial-cluster` is invalid, or the volume cannot be read.
    pub fn enter<'a>(
        &'a mut self,
        wanted: &'a GenerationConfig,
        volume: Volume,
        source: &'a (dyn Fn(u32) -> Arc<dyn Source> + Sync),
    ) -> BoxFuture<'a, Result<(), StartError>> {
        Box::pin(async move {
            if let Some(namespace) = self.config.initial.foreign_namespace() {
                self.wait_as_copy(&namespace).await;
            }
            let listed = super::lookups::initial_cluster(&self.config.initial).await?;
            let name = &self.config.name;
            let own = volume.notice(&wanted.generation).await;
            let mut own = own.map_err(StartError::Generation)?;
            let names = listed.members.iter().map(|it| &it.name);
            let restorer = match &wanted.source {
                Some(GenerationSource::Survivor { name, .. }) => {
                    own.old_log = OldLog::Unread;
                    name
                }
                _ => names.min().unwrap_or(name),
            };
            let outgoing = self.certificates.outgoing(self.config);
            let notices = Notices::new(&listed, self.gates.notices.clone(), outgoing);
            notices.publish(own.clone());
            let status = TakeoverStatus::Undecided(listed.member_id);
            self.gates.serve_starting(status, &notices.activity);
            let mut member = Member {
                notices,
                volume,
                source: source(own.stored.number),
                given: wanted.source.clone(),
                accepts_loss: wanted.accepts_loss,
                other_restorer: (restorer != name).then(|| restorer.clone()),
                own,
                replies: Vec::new(),
                has_restored: false,
                preview: None,
                size: None,
            };
            member.wait().await;
            let on_fatal = self.hooks.on_fatal.clone();
            task::spawn(async move { on_fatal(member.watch().await) });
            Ok(())
        })
    }

    /// The listed members are those of the original, and may trust the certificate of this one. So it never calls them.
    async fn wait_as_copy(&mut self, namespace: &str) {
        let reason = format!(
            "this pod is a copy of one in the namespace {namespace}, so it neither serves nor calls the members there; to \
             use the copy, follow docs/start/helm.md#use-a-copy-of-the-namespace"
        );
        tracing::warn!(code = "possible-copy", "{reason}");
        let activity = Arc::new(Activity::default());
        activity.set(&reason);
        self.gates.serve_pages(&activity);
        future::pending().await
    }
}

struct Member {
    notices: Notices,
    volume: Volume,
    source: Arc<dyn Source>,
    /// The source as the flag names it.
    given: Option<GenerationSource>,
    accepts_loss: bool,
    /// The name of the member that restores the source, unless this one does.
    other_restorer: Option<String>,
    own: Notice,
    /// Those of the last round.
    replies: Vec<Reply>,
    has_restored: bool,
    /// What the source contained when this member read it.
    preview: Option<String>,
    /// Its size at that time, in bytes.
    size: Option<u64>,
}

impl Member {
    async fn wait(&mut self) {
        self.notices
            .activity
            .set("asking the other members for their generation");
        loop {
            match self.advance().await {
                Ok(true) => break,
                Ok(false) => {}
                Err(error) => self.pause(&error.to_string(), RETRY_INTERVAL).await,
            }
        }
        self.notices.activity.set("starting");
    }

    /// Carries out one step. Returns whether the member may start.
    async fn advance(&mut self) -> Result<bool> {
        let number = self.own.wanted.number;
        match self.next_step().await {
            Step::Start => return Ok(true),
            Step::Found => return self.source.check_is_new().await.map(|()| true),
            Step::Record(begun) => {
                self.volume.record(&begun).await?;
                self.own.begun = begun;
            }
            Step::ReadLog => self.own.old_log = self.read_old_log().await,
            Step::Restore => {
                self.notices.activity.set("restoring");
                let content = self.on_other_thread(|it| it.write()).await?;
                tracing::info!("generation {number} is restored from {content}");
                probe!(GenerationRestored);
                self.has_restored = true;
            }
            Step::Publish => {
                self.volume.publish(number).await?;
                self.own.stored = self.volume.stored(number).await;
            }
            Step::Wait(waiting) => {
                // The earlier generation may serve again, so that the restored data is no longer the newest.
                self.has_restored &= self.own.begun == self.own.wanted;
                let reason = self.explain(&waiting).await?;
                self.pause(&reason, ASK_INTERVAL).await;
            }
        }
        Ok(false)
    }

    async fn read_old_log(&self) -> OldLog {
        let number = match self.given {
            Some(GenerationSource::Survivor { of: Some(of), .. }) => of,
            _ => self.own.stored.number,
        };
        if number == 0 || self.volume.stored(number).await.number != number {
            return OldLog::Missing;
        }
        self.notices.activity.set("reading its log");
        let end = self.on_other_thread(move |it| it.log_end(number)).await;
        OldLog::Read(
            number,
            end.map_err(|it| format!("its log cannot be read: {it}")),
        )
    }

    /// Says so if the volume may be too small for the restore. The volumes of the other members are usually like it.
    async fn lack_of_space(&mut self) -> Option<String> {
        if self.size.is_none() {
            // The preview reports a source that cannot be read.
            self.size = self.on_other_thread(|it| it.size()).await.ok();
        }
        let size = self.size?;
        let (needed, free) = (
            size.saturating_mul(RESTORE_SPACE_FACTOR),
            self.volume.free_bytes().await,
        );
        (free < needed).then(|| {
            format!(
                "the restore can need {} MB on each volume, but only {} MB are free here; keep the other members running, \
                 and enlarge the volumes, or go back to the previous generation",
                needed.div_ceil(MB),
                free / MB
            )
        })
    }

    /// While the earlier generation still serves, tries the source, so that the operator stops it only for a good one.
    async fn explain(&mut self, waiting: &Waiting) -> Result<String> {
        if matches!(waiting, Waiting::OtherFlags(_))
            && self.given.is_some()
            && let Some(reason) = self.lack_of_space().await
        {
            return Ok(reason);
        }
        let (Waiting::OtherFlags(_) | Waiting::Busy(_), Some(source)) = (waiting, &self.given)
        else {
            return Ok(waiting.to_string());
        };
        if let GenerationSource::Survivor { name, .. } = source
            && self.other_restorer.is_some()
        {
            let has_data =
                |it: &Reply| it.0 == *name && it.1.as_ref().map_or(true, |it| it.stored.number > 0);
            return match self.replies.iter().any(has_data) {
                true => Ok(waiting.to_string()),
                false => {
                    Err(format!("{name} is no member with data; name another survivor").into())
                }
            };
        }
        if self.preview.is_none() && matches!(waiting, Waiting::OtherFlags(_)) {
            self.preview = Some(self.on_other_thread(|it| it.preview()).await?);
        }
        Ok(self.preview.as_ref().map_or(waiting.to_string(), |it| {
            format!("the source is {it}; {waiting}")
        }))
    }

    async fn pause(&self, reason: &str, time: Duration) {
        if self.notices.activity.set(reason) {
            let number = self.own.wanted.number;
            tracing::warn!(
                code = "generation-waits",
                "this member waits before it serves generation {number}: {reason}"
            );
        }
        clock::sleep(time).await;
    }

    async fn next_step(&mut self) -> Step {
        self.notices.publish(self.own.clone());
        let mut replies = self.notices.fetch().await;
        // A member that restarts must not make room for the cluster that it replaces.
        for (reply, last) in replies.iter_mut().zip(self.replies.drain(..)) {
            if reply.1.is_err()
                && last
                    .1
                    .as_ref()
                    .is_ok_and(|it| it.stored.replaces(self.own.stored))
            {
                *reply = last;
            }
        }
        self.replies = replies;
        let role = match (&self.other_restorer, &self.given) {
            (Some(name), _) => Role::Joins(name),
            _ if self.has_restored => Role::HasRestored,
            (_, Some(GenerationSource::Survivor { of: None, .. })) => Role::Survives,
            _ => Role::Restores,
        };
        generation::step(&self.own, role, self.accepts_loss, &self.replies)
    }

    /// Keeps the notice of a started member up to date. Returns when the member must stop, with the reason.
    async fn watch(mut self) -> String {
        let number = self.own.wanted.number;
        loop {
            clock::sleep(WATCH_INTERVAL).await;
            if self.own.stored.number != number || self.own.stored.cluster_id.is_none() {
                self.own.stored = self.volume.stored(number).await;
            }
            match self.next_step().await {
                Step::Record(begun) => {
                    // If this fails, the next start tries again, and reports the error.
                    let _ = self.volume.record(&begun).await;
                    if begun.number > number {
                        return Waiting::Superseded(begun).to_string();
                    }
                    self.own.begun = begun;
                }
                Step::Wait(replaced @ Waiting::Replaced(_)) => return replaced.to_string(),
                Step::ReadLog | Step::Restore => {
                    return "the other members have lost their data; start this one again"
                        .to_owned();
                }
                Step::Start | Step::Found | Step::Publish | Step::Wait(_) => {}
            }
        }
    }

    /// Reading and writing data blocks a thread, and this one answers the other members.
    async fn on_other_thread<T: Send + 'static>(
        &self,
        work: impl FnOnce(&dyn Source) -> BoxFuture<'_, Result<T>> + Send + 'static,
    ) -> Result<T> {
        let source = self.source.clone();
        let thread = task::spawn_thread("restore", move || async move { work(&*source).await })?;
        thread.join().await.ok_or("the restore has panicked")?
    }
}
