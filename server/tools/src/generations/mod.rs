//! Carries out the steps of [`quorate_founding::generation`], before a member opens its data directory.

mod sources;
mod volume;

use std::{sync::Arc, time::Duration};

use quorate_config::{Config, GenerationConfig, GenerationSource};
use quorate_founding::generation::{self, Notice, Reply, Role, Step, Waiting};
use quorate_member::{Notices, StartError, Starting};
use quorate_runtime::{BoxFuture, clock, task};

pub use self::volume::superseded;
use self::{sources::Restore, volume::Volume};
use crate::Result;

/// Pause between two rounds of questions: before the start, and after it.
const ASK_INTERVAL: Duration = Duration::from_millis(200);
const WATCH_INTERVAL: Duration = Duration::from_secs(1);

/// Pause after a step has failed. Each attempt may read a whole backup.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);

/// Returns the configuration with the data directory and the location for backups of its generation.
pub fn with_own_paths(given: &Config) -> Config {
    let mut config = given.clone();
    if let Some(number) = given.generation.as_ref().map(|it| it.generation.number) {
        config.data_dir = Volume::of(given).directory(number);
        if let Some(backup) = &mut config.backup {
            backup.location = quorate_stores::of_generation(&backup.location, number);
        }
    }
    config
}

/// Waits until the member may start in the `wanted` generation. Calls `on_fatal` if it must stop later.
///
/// # Errors
/// `--initial-cluster` is invalid, or the volume cannot be read.
pub fn enter<'a>(
    given: &'a Config,
    wanted: &'a GenerationConfig,
    starting: &'a mut Starting<'_>,
    on_fatal: fn(String),
) -> BoxFuture<'a, Result<(), StartError>> {
    Box::pin(async move {
        let (listed, volume) = (given.initial.cluster()?, Volume::of(given));
        let own = volume
            .notice(&wanted.generation)
            .await
            .map_err(|it| StartError::Generation(it.to_string()))?;
        let names = listed.members.iter().map(|it| &it.name);
        let restorer = match &wanted.source {
            Some(GenerationSource::Survivor { name, .. }) => name,
            _ => names.min().unwrap_or(&given.name),
        };
        let mut member = Member {
            notices: starting.exchange_notices(&listed, own.clone()),
            restore: Arc::new(Restore {
                config: given.clone(),
                wanted: wanted.clone(),
                stored: own.stored.number,
            }),
            restorer: restorer.clone(),
            volume,
            own,
            replies: Vec::new(),
            has_restored: false,
            preview: None,
        };
        member.wait().await;
        task::spawn(async move { on_fatal(member.watch().await) });
        Ok(())
    })
}

struct Member {
    notices: Notices,
    volume: Volume,
    restore: Arc<Restore>,
    /// The name of the member that restores the source.
    restorer: String,
    own: Notice,
    /// Those of the last round.
    replies: Vec<Reply>,
    has_restored: bool,
    /// What the source contained when this member read it.
    preview: Option<String>,
}

impl Member {
    async fn wait(&mut self) {
        self.notices
            .explain("asking the other members for their generation");
        loop {
            match self.advance().await {
                Ok(true) => break,
                Ok(false) => {}
                Err(error) => self.pause(&error.to_string(), RETRY_INTERVAL).await,
            }
        }
        self.notices.explain("starting");
    }

    /// Carries out one step. Returns whether the member may start.
    async fn advance(&mut self) -> Result<bool> {
        let number = self.own.wanted.number;
        match self.next_step().await {
            Step::Start => return Ok(true),
            Step::Found => return self.restore.check_is_new().await.map(|()| true),
            Step::Record(begun) => {
                self.volume.record(&begun)?;
                self.own.begun = begun;
            }
            Step::Restore => {
                self.notices.explain("restoring");
                let content = on_other_thread(self.restore.clone().write()).await?;
                tracing::info!("generation {number} is restored from {content}");
                self.has_restored = true;
            }
            Step::Publish => {
                self.volume.publish(number)?;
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

    /// While the earlier generation still serves, tries the source, so that the operator stops it only for a good one.
    async fn explain(&mut self, waiting: &Waiting) -> Result<String> {
        let (Waiting::OtherFlags(_) | Waiting::Busy(_), Some(source)) =
            (waiting, &self.restore.wanted.source)
        else {
            return Ok(waiting.to_string());
        };
        if let GenerationSource::Survivor { name, .. } = source
            && *name != self.restore.config.name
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
            self.preview = Some(on_other_thread(self.restore.clone().preview()).await?);
        }
        Ok(self.preview.as_ref().map_or(waiting.to_string(), |it| {
            format!("the source is {it}; {waiting}")
        }))
    }

    async fn pause(&self, reason: &str, time: Duration) {
        if self.notices.explain(reason) {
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
        let role = match self.restore.wanted.source {
            _ if self.restorer != self.restore.config.name => Role::Joins(&self.restorer),
            _ if self.has_restored => Role::HasRestored,
            Some(GenerationSource::Survivor { of: None, .. }) => Role::Survives,
            _ => Role::Restores,
        };
        generation::step(&self.own, role, &self.replies)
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
                    let _ = self.volume.record(&begun);
                    if begun.number > number {
                        return Waiting::Superseded(begun).to_string();
                    }
                    self.own.begun = begun;
                }
                Step::Wait(replaced @ Waiting::Replaced(_)) => return replaced.to_string(),
                Step::Restore => {
                    return "the other members have lost their data; start this one again"
                        .to_owned();
                }
                Step::Start | Step::Found | Step::Publish | Step::Wait(_) => {}
            }
        }
    }
}

/// Reading and writing data blocks a thread, and this one answers the other members.
async fn on_other_thread(
    work: impl Future<Output = Result<String>> + Send + 'static,
) -> Result<String> {
    let ended = task::spawn_thread("restore", || work)?.join().await;
    ended.ok_or("the restore has panicked")?
}
