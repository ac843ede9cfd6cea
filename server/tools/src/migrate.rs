//! `quorate migrate`: copies a running etcd to a new data directory.
//!
//! It copies a snapshot, and follows the keys with a watch until it has caught up. Then the alarm CORRUPT
//! stops all changes of keys and leases. Leases and compactions have no events, and are read now. If the
//! copy still differs, for example because a user was added, it is replaced by another snapshot.

use std::{fs, time::Duration};

use quorate_client::WatchError;
use quorate_config::Config;
use quorate_member::RestoredMember;
use quorate_offline::import::Imported;
use quorate_proto::etcdserverpb::{AuthStatusRequest, HashKvRequest, alarm_request::AlarmAction};
use quorate_runtime::{clock, disk::RealDisk, task};

use super::{
    Result,
    advice::{Advice, word},
    cli::MigrateCommand,
    data_dir, new_member,
    progress::Progress,
    say, snapshot_file,
    source::{Follower, Source},
};
use crate::StopSignals;

/// The copy has caught up when it reaches the revision of etcd within this time.
const LAG_MAX: Duration = Duration::from_millis(200);

/// How often the copy tries that. If it stays behind, writes are stopped for longer.
const ROUNDS_MAX: usize = 10;

/// Maximum number of snapshots while clients write. Another one is needed if a compaction overtakes the
/// watch.
const COPIES_MAX: usize = 3;

const ALARM_RAISED: &str = "etcd has the alarm CORRUPT; if an earlier migration has raised it and its \
                            copy was never used, run `etcdctl alarm disarm`";

struct Migration {
    command: MigrateCommand,
    config: Config,
    source: Source,
}

pub(crate) async fn run(command: MigrateCommand) -> Result {
    let config = data_dir::configuration(&command.member)?;
    let advice = Advice::of_migration(&command);
    let source = Source::connect(&command).await?;
    if source.alarm(AlarmAction::Get).await? {
        return Err(advice.complete(ALARM_RAISED).into());
    }
    let migration = Migration {
        command,
        config,
        source,
    };
    let follower = migration.copy().await?;
    if migration.command.dry_run {
        migration.verify(follower.into_copy()).await?;
        say("the hashes are equal; nothing was changed");
        return Ok(());
    }
    // Fails before writes are stopped if the directory cannot be used.
    drop(RealDisk::open(&migration.config.data_dir)?);
    let mut signals = StopSignals::new()?;
    let switched = tokio::select! {
        biased;
        switched = migration.switch(follower) => switched,
        signal = signals.next() => Err(format!("stopped by {signal}").into()),
    };
    let Err(error) = switched else {
        return Ok(());
    };
    let state = match migration.source.alarm(AlarmAction::Deactivate).await {
        Ok(_) => "etcd accepts writes again".to_owned(),
        Err(other) => format!("cannot allow writes again ({other}); run `etcdctl alarm disarm`"),
    };
    Err(advice.complete(format!("{error}; {state}")).into())
}

impl Migration {
    /// Returns a copy that is almost up to date.
    async fn copy(&self) -> Result<Follower> {
        for _ in 0..COPIES_MAX {
            let begun = clock::now();
            let copy = self.source.copy(&self.command.snapshot).await?;
            say(format!(
                "copied revision {} in {:.1?}",
                copy.data.revision,
                begun.elapsed()
            ));
            match self.catch_up(copy).await {
                Err(error) if matches!(error.downcast_ref(), Some(WatchError::Compacted(_))) => {
                    say("later revisions were compacted; copying again");
                }
                ended => {
                    return ended.inspect(|it| {
                        say(format!("followed up to revision {}", it.data.revision))
                    });
                }
            }
        }
        Err("etcd is compacted faster than it can be copied; compact it less often".into())
    }

    async fn catch_up(&self, copy: Imported) -> Result<Follower> {
        let mut follower = self.source.follow(copy).await?;
        let mut progress = Progress::new("following");
        for _ in 0..ROUNDS_MAX {
            let begun = clock::now();
            follower
                .reach(self.source.revision().await?, &mut progress)
                .await?;
            if begun.elapsed() <= LAG_MAX {
                break;
            }
        }
        Ok(follower)
    }

    /// Stops writes, completes the copy, and stores it.
    async fn switch(&self, follower: Follower) -> Result {
        let auth = self
            .source
            .call(AuthStatusRequest {})
            .await
            .unwrap_or_default();
        let stopped = clock::now();
        self.source.alarm(AlarmAction::Activate).await?;
        say("stopped all writes to etcd");
        let member = match self.complete(follower).await {
            Ok(member) => member,
            Err(error) => {
                say(format!("{error}; copying again"));
                self.verify(self.source.copy(&self.command.snapshot).await?)
                    .await?
            }
        };
        let (path, state) = (self.command.snapshot.clone(), member.state().clone());
        let (revision, has_others) = (state.revision(), state.members().len() > 1);
        if !self.source.alarm(AlarmAction::Get).await? || self.source.revision().await? != revision
        {
            return Err("the alarm was cleared during the migration".into());
        }
        // During the alarm, etcd 3.5 lets anybody change users and roles.
        if auth.enabled && state.auth_revision() != auth.auth_revision {
            return Err("users or roles were changed during the switch; check them".into());
        }
        if has_others {
            let values = member.values().clone();
            task::run_blocking(move || snapshot_file::write(&path, &state, values)).await?;
        }
        let created = data_dir::create(&self.config.data_dir, &member).await;
        if created.is_err() && has_others {
            // It is outdated as soon as etcd accepts writes again.
            let _ = fs::remove_file(&self.command.snapshot);
        }
        created?;
        say(format!(
            "stored revision {revision} in {}, {:.1?} after the last write; the hashes are equal",
            self.config.data_dir.display(),
            stopped.elapsed()
        ));
        self.say_next_steps(has_others);
        // The process ends now. Freeing each key would only delay that.
        std::mem::forget(member);
        Ok(())
    }

    /// Adds the last changes to the copy, after writes were stopped.
    async fn complete(&self, mut follower: Follower) -> Result<RestoredMember> {
        // etcd 3.4 does not have this call.
        let auth = self.source.call(AuthStatusRequest {}).await?;
        let copied = &follower.data.auth;
        if (auth.enabled, auth.auth_revision.max(1)) != (copied.is_enabled, copied.revision.max(1))
        {
            return Err("users or roles have changed".into());
        }
        let revision = self.source.revision().await?;
        follower
            .reach(revision, &mut Progress::new("following"))
            .await?;
        follower.data.leases = self.source.leases().await?;
        self.verify(follower.into_copy()).await
    }

    /// Builds the state while etcd computes the hash of its keys, and compares them.
    async fn verify(&self, mut copy: Imported) -> Result<RestoredMember> {
        // For either number, etcd may return a hash that a compaction has stored (docs/etcd/snapshot.md §4).
        for revision in [0, copy.data.revision] {
            let expected = self.source.call(HashKvRequest { revision });
            let (expected, mut built) = tokio::try_join!(expected, self.build(copy.clone()))?;
            let data = &mut copy.data;
            if (data.compact_revision + 1..=data.revision).contains(&expected.compact_revision) {
                data.compact_revision = expected.compact_revision;
                built = self.build(copy.clone()).await?;
            }
            let (member, hash) = built;
            if hash == expected.hash {
                return Ok(member);
            }
        }
        Err("the keys in the copy differ from the original".into())
    }

    /// Returns the member and the hash of its keys.
    async fn build(&self, copy: Imported) -> Result<(RestoredMember, u32)> {
        let config = self.config.clone();
        let build = move || {
            let member = RestoredMember::new(&config, copy)?;
            let hash = member.state().hash_kv(0)?.hash;
            Ok((member, hash))
        };
        task::run_blocking(build).await
    }

    fn say_next_steps(&self, has_others: bool) {
        say("\nStop etcd now: during the alarm, etcd 3.5 lets anybody change its users and roles.");
        new_member::say_start(&self.command.member, &self.config);
        if has_others {
            say(format!(
                "Create the other members with their own flags: quorate restore {} --bump-revision 0 …",
                word(self.command.snapshot.display())
            ));
        }
        let disarm = Advice::of_migration(&self.command).command("etcdctl alarm disarm");
        say(format!(
            "\nThe way back, until Quorate has accepted a write:\n  {disarm}"
        ));
        say("Later:\n  ETCDCTL_ENDPOINTS=URL_OF_QUORATE etcdctl snapshot save back.db");
        let flags = self.config.initial.to_flags();
        say(format!(
            "  etcdutl snapshot restore back.db --data-dir back.etcd {flags}"
        ));
    }
}
