//! Takes over a data directory of etcd. [`quorate_founding::takeover`] has the procedure, makes its decisions,
//! and says why it is safe.

use std::sync::Arc;

use quorate_admission::{Admission, AdmissionError};
use quorate_config::Config;
use quorate_core::{StateMachine, members::Members};
use quorate_founding::{
    start::{self, Beginning, Source},
    takeover::EtcdLog,
};
use quorate_ids::{DirectoryId, MemberId, Term};
use quorate_offline::import::{EtcdPaths, ImportedValues};
use quorate_replication::{
    peers::{Outgoing, Peers},
    raft::{self, FOUNDING_TERM},
};
use quorate_runtime::disk::{Disk, DiskFile};
use quorate_storage::{Directory, EtcdFiles, Identity, Layout, Owner, ValueOptions};

use super::{StartError, Tuning, files, members::KnownCluster, random_id, serving::Gates};
use crate::http::Activity;

mod choice;
mod diagnosis;
mod error;
mod leftover;
mod preview;
mod source;
mod status;
mod survey;

pub(super) use choice::FirstElection;
pub use diagnosis::LISTENER_TIMEOUT;
pub use error::TakeoverError;
pub use preview::{Preview, preview};
pub(super) use status::TakeoverStatus;

use choice::{Choice, Chosen};
use status::Callers;
use survey::Survey;

/// A directory that etcd refuses, and whose member has no state yet.
pub(super) struct Takeover {
    owner: Owner,
    /// The state after etcd's log.
    state: StateMachine,
    values: ImportedValues,
    /// The term before that of the first leader.
    term: Term,
    way: Way,
    /// Whether this start has found space for the values. One that resumes a takeover does not check that.
    has_space: bool,
    activity: Arc<Activity>,
    /// They stay locked until the takeover is over.
    _files: Vec<Arc<dyn DiskFile>>,
}

/// How the cluster gets its first state.
enum Way {
    /// The members choose the log of one of them.
    Choice(Box<Choice>),
    /// All founders have the state with this hash.
    Restore(u64),
}

/// Carries out the first three steps, if the directory has data of etcd that is still needed.
pub(super) async fn prepare(
    config: &Config,
    tuning: &Tuning,
    layout: &Arc<Layout>,
    gates: &mut Gates,
    outgoing: &Outgoing,
) -> Result<Option<Takeover>, StartError> {
    let Some(found) = layout.etcd_files().await? else {
        return Ok(None);
    };
    let paths = EtcdPaths::new(found, config.wal_dir.as_deref());
    if layout.is_beside_etcd() {
        leftover::check(config, tuning.values, layout, paths).await?;
        files::give_up_etcd_files(layout, config.wal_dir.as_deref()).await?;
        return Ok(None);
    }
    if files::retire_etcd_files(layout, config.wal_dir.as_deref()).await? {
        return Ok(None);
    }
    if found == EtcdFiles::InPlace {
        TakeoverError::check(config)?;
    }
    let (activity, callers) = (Arc::new(Activity::of_takeover()), Callers::default());
    gates.serve_starting(TakeoverStatus::Reading(callers.clone()), &activity);
    announce(&activity, "reading the data of etcd");
    let Some(source) = source::read(config, tuning, layout.root().clone(), found, paths).await?
    else {
        files::give_up_etcd_files(layout, config.wal_dir.as_deref()).await?;
        return Ok(None);
    };
    let owner = source.owner_named(&config.name);
    let (log, mut term) = (source.log.clone(), source.term.next());
    let survey = Survey::new(owner.clone(), outgoing.clone());
    let is_fenced = found != EtcdFiles::InPlace;
    let way = match Beginning::of(config.force_new_cluster, source.is_restored, is_fenced) {
        Beginning::Forced => {
            let forcing = TakeoverStatus::Forcing(callers.clone(), owner.member_id);
            gates.serve_status(forcing, &activity);
            survey.check_force(&log, &callers).await?;
            Way::Restore(source.hash().await?)
        }
        Beginning::Restored => {
            term = FOUNDING_TERM;
            Way::Restore(source.hash().await?)
        }
        beginning @ (Beginning::Takeover | Beginning::Resumed) => {
            let status = TakeoverStatus::Read(callers.clone(), owner.clone(), log.clone());
            gates.serve_status(status, &activity);
            let mut choice = Choice::new(config, owner.clone(), log, survey, activity.clone());
            if beginning == Beginning::Takeover {
                choice.wait_for_others(&callers).await?;
            }
            Way::Choice(Box::new(choice))
        }
    };
    source::fence(layout, &source.files).await?;
    Ok(Some(Takeover {
        owner,
        state: source.state,
        values: source.values,
        term,
        way,
        has_space: !is_fenced,
        activity,
        _files: source.files,
    }))
}

/// Shows a step in the log and on `/readyz`.
fn announce(activity: &Activity, step: &str) {
    if activity.set(step) {
        tracing::info!("takeover: {step}");
    }
}

/// Returns the members of the cluster that continues this log.
fn founders(config: &Config, id: MemberId, members: &Members) -> Result<Members, AdmissionError> {
    match config.force_new_cluster {
        true => start::alone(members, Source::Stored, id),
        false => Ok(members.clone()),
    }
    .map_err(|it| AdmissionError::of_start(it, &config.name))
}

impl Takeover {
    /// The log that this member reports to the others.
    pub(super) fn log(&self) -> Option<EtcdLog> {
        match &self.way {
            Way::Choice(choice) => Some(choice.log().clone()),
            Way::Restore(_) => None,
        }
    }

    /// Creates the identity, or opens that of an earlier start.
    pub(super) async fn claim(&self, disk: Arc<dyn Disk>) -> Result<Directory, StartError> {
        let directory_id = DirectoryId(random_id().map_err(StartError::System)?);
        let mut directory = Directory::claim(disk, &self.owner, directory_id).await?;
        let restored = match self.way {
            Way::Restore(hash) => Some(hash),
            Way::Choice(_) => None,
        };
        let stored = directory.identity().origin_state();
        let wanted = start::with_etcd_data(stored, restored);
        let wanted = wanted.map_err(|it| AdmissionError::of_start(it, &self.owner.name))?;
        // Storing it again would drop what the member has promised.
        if wanted != stored {
            directory.record_origin_state(wanted).await?;
        }
        Ok(directory)
    }

    /// Carries out the last two steps. Returns the cluster, and the state if this member begins with it.
    pub(super) async fn complete(
        self,
        identity: &Identity,
        peers: &Peers,
        admission: &Admission,
        options: ValueOptions,
    ) -> Result<(KnownCluster, Option<(StateMachine, FirstElection)>), StartError> {
        let mut cluster = KnownCluster::new(self.state.members().clone(), Source::TakenOver);
        let mut election = FirstElection::default();
        let read = self.values.into_source();
        if let Way::Choice(mut choice) = self.way {
            let chosen = choice
                .choose(identity.directory_id, peers, admission)
                .await?;
            if let Chosen::Another(members) = &chosen {
                cluster.members = members.clone();
            }
            announce(&self.activity, "joining the other members");
            if !identity.is_member {
                cluster.admit(peers, admission).await?;
            }
            if chosen != Chosen::Own && self.has_space {
                announce(&self.activity, "storing the data");
                // The chosen log has the same committed values, so the leader need not send them.
                let (files, committed) = (
                    admission.state_files(options).await?,
                    choice.log().committed.revision,
                );
                if let Err(error) = files.values.import(&self.state, committed, &*read).await {
                    tracing::info!(%error, "takeover: the leader will send the remaining values");
                }
            }
            if chosen != Chosen::Own {
                announce(&self.activity, "waiting for the state from the leader");
                return Ok((cluster, None));
            }
            election = choice.into_election();
        }
        announce(&self.activity, "storing the data");
        let files = admission.state_files(options).await?;
        let state = raft::found_with(&files, self.term, self.state, &*read).await;
        let state = state.map_err(TakeoverError::Write)?;
        let revision = state.revision();
        tracing::info!(revision, "the data of etcd was taken over");
        announce(&self.activity, "joining the other members");
        Ok((cluster, Some((state, election))))
    }
}
