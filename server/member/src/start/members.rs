//! The identity of this member and the members of its cluster at start-up. They come from the data
//! directory. If it is empty, they come from the flags, or from the cluster that the member joins.

use std::sync::Arc;

use quorate_admission::{Admission, AdmissionError, LastWarning};
use quorate_config::{Config, Discovery, InitialCluster, InitialMember, cli::ClusterState};
use quorate_core::{
    StateMachine,
    command::MemberAttributes,
    members::{Member, MemberChange, Members, Role},
};
use quorate_founding::{
    OriginState,
    start::{self, Source, Step},
};
use quorate_ids::DirectoryId;
use quorate_replication::{
    peers::{Outgoing, Peers},
    raft::stored,
};
use quorate_runtime::disk::Disk;
use quorate_storage::{Directory, Identity, Owner, Storage};

use super::{
    RootPassword, StartError,
    auto_join::{self, JOIN_INTERVAL},
    discovery,
    joining::{self, JoinError, Joined},
    random_id,
    serving::Gates,
};

/// The members of the cluster at start-up.
pub(super) struct KnownCluster {
    pub(super) members: Members,
    pub(super) source: Source,
    /// Whether this member was just forced, and its old cluster may have committed more than it has.
    pub(super) may_lack_writes: bool,
}

impl KnownCluster {
    pub(super) fn new(members: Members, source: Source) -> Self {
        Self {
            members,
            source,
            may_lack_writes: false,
        }
    }

    fn joined(members: Members, origin_state: OriginState) -> Self {
        Self::new(members, Source::Joined(origin_state))
    }

    /// Waits until a member without a lineage may take part in this cluster, and stores its origin.
    pub(super) async fn admit(
        &self,
        peers: &Peers,
        admission: &Admission,
    ) -> Result<(), StartError> {
        peers.follow(&self.members);
        if let Source::Joined(origin_state) = self.source {
            admission.record_origin_state(origin_state).await?;
        }
        let origin_state = admission.wait_for_admission(&self.members, self.source);
        Ok(admission.record_origin_state(origin_state.await?).await?)
    }

    /// Prepares the connections to the other members. With `--force-new-cluster`, they are removed
    /// instead. A restored member waits for its admission.
    pub(super) async fn connect(
        mut self,
        config: &Config,
        step: Step,
        peers: &Peers,
        admission: &Admission,
    ) -> Result<Self, StartError> {
        peers.follow(&self.members);
        let step = step.with_members_from(self.source);
        if step == Step::LeaveUnlessAnswered {
            admission.check_others_stopped().await?;
        }
        if step != Step::Stay {
            self.force(config, peers, admission).await?;
        }
        if !peers.origin_state().has_lineage() {
            self.admit(peers, admission).await?;
        }
        Ok(self)
    }

    /// Begins a new lineage in which this member is the only one.
    async fn force(
        &mut self,
        config: &Config,
        peers: &Peers,
        admission: &Admission,
    ) -> Result<(), StartError> {
        let alone = start::alone(&self.members, self.source, peers.member_id());
        let alone = alone.map_err(|it| AdmissionError::of_start(it, &config.name))?;
        let has_others = self.members.len() > 1;
        let has_other_voters = (self.members.voters()).any(|id| id != peers.member_id().get());
        self.may_lack_writes = has_other_voters || admission.has_lost_end().await;
        let left = admission.leave_lineage(has_others).await;
        left.map_err(StartError::System)?;
        if has_others {
            tracing::warn!(
                code = "force-removes-members",
                members = self.members.len(),
                "--force-new-cluster: removing all other members; their data directories must be \
                 moved away before they are added again"
            );
            (self.members, self.source) = (alone, Source::Forced);
            peers.follow(&self.members);
        }
        Ok(())
    }

    /// The members of the founding entry, if a member with this origin state and an empty log is to write
    /// it.
    pub(super) fn founders(&self, origin_state: OriginState) -> Vec<Member> {
        match self
            .source
            .writes_founding_entry(origin_state, self.members.len())
        {
            true => self.members.iter().cloned().collect(),
            false => Vec::new(),
        }
    }
}

/// Opens the data directory. If it is empty, it is initialized for the member that the flags
/// describe. Only then is its cluster returned.
pub(super) async fn claim(
    config: &Config,
    disk: Arc<dyn Disk>,
    gates: &mut Gates,
    outgoing: Outgoing,
    root_password: Option<&RootPassword>,
) -> Result<(Directory, Option<KnownCluster>), StartError> {
    if let Some(directory) = Directory::open_joined(disk.clone()).await? {
        let Owner {
            member_id, name, ..
        } = &directory.identity().owner;
        if *name != config.name {
            let member_id = format!("{member_id:x}");
            tracing::warn!(
                code = "name-differs",
                member_id,
                name,
                "--name differs from the name in the data directory; the member keeps its identity"
            );
        }
        return Ok((directory, None));
    }
    let directory_id = DirectoryId(random_id().map_err(StartError::System)?);
    // After an interrupted start, the cluster may know it already.
    let directory_id = Directory::directory_id(disk.clone())
        .await?
        .unwrap_or(directory_id);
    let (owner, initial) =
        first_start(config, directory_id, gates, outgoing, root_password).await?;
    let directory = Directory::claim(disk, &owner, directory_id).await?;
    Ok((directory, Some(initial)))
}

/// Returns the cluster of a member that has no data yet.
async fn first_start(
    config: &Config,
    directory_id: DirectoryId,
    gates: &mut Gates,
    outgoing: Outgoing,
    root_password: Option<&RootPassword>,
) -> Result<(Owner, KnownCluster), StartError> {
    if let Some(join) = &config.join {
        let joined = joining::join(
            join,
            config.initial.advertised(),
            directory_id,
            outgoing,
            root_password,
        )
        .await?;
        return Ok(known(config, joined));
    }
    let cluster = discovery::cluster(&config.initial).await?;
    if config.auto_joins {
        let found =
            auto_join::find_cluster(&cluster, directory_id, gates, &outgoing, root_password);
        if let Some(joined) = found.await {
            return Ok(known(config, joined));
        }
    } else if cluster.state == ClusterState::Existing {
        return Ok(known(config, joining::find(&cluster, outgoing).await?));
    }
    let owner = Owner {
        cluster_id: cluster.cluster_id,
        member_id: cluster.member_id,
        name: config.name.clone(),
    };
    Ok((owner, founded(config, &cluster)))
}

/// Returns the cluster of a member that was admitted, but has stopped before it had written or received
/// an entry.
async fn start_again(
    config: &Config,
    identity: &Identity,
    outgoing: Outgoing,
) -> Result<KnownCluster, StartError> {
    let (owner, origin_state) = (&identity.owner, identity.origin_state());
    let urls = match &config.join {
        Some(join) => join.urls.clone(),
        None => {
            let cluster = discovery::cluster(&config.initial).await?;
            // The flags describe the cluster only if it was formed with them.
            if (cluster.cluster_id, cluster.member_id) == (owner.cluster_id, owner.member_id) {
                return Ok(founded(config, &cluster));
            }
            let others = cluster.members.into_iter();
            let others = others.filter(|member| member.id != cluster.member_id);
            others.flat_map(|member| member.peer_urls).collect()
        }
    };
    let ask = || joining::members(&urls, owner.cluster_id, origin_state, outgoing.clone());
    let mut said = LastWarning::default();
    let members = loop {
        match ask().await {
            Err(error @ JoinError::NoAnswer { .. }) if config.auto_joins => {
                auto_join::wait(&mut said, &error.to_string(), Vec::new(), JOIN_INTERVAL).await;
            }
            members => break members?,
        }
    };
    Ok(KnownCluster::joined(members, origin_state))
}

/// Returns the members of the cluster according to the data directory, or to the first start.
pub(super) async fn recover(
    config: &Config,
    identity: &Identity,
    storage: &Storage,
    state: &StateMachine,
    initial: Option<KnownCluster>,
    outgoing: Outgoing,
) -> Result<KnownCluster, StartError> {
    let members = stored::members(storage, state).await;
    let members = members.map_err(StartError::Restore)?;
    if !members.is_empty() {
        return Ok(KnownCluster::new(members, Source::Stored));
    }
    match initial {
        Some(initial) => Ok(initial),
        None => start_again(config, identity, outgoing).await,
    }
}

fn known(config: &Config, joined: Joined) -> (Owner, KnownCluster) {
    let owner = Owner {
        cluster_id: joined.cluster_id,
        member_id: joined.member_id,
        name: config.name.clone(),
    };
    (
        owner,
        KnownCluster::joined(joined.members, joined.origin_state),
    )
}

pub(super) fn founded(config: &Config, cluster: &InitialCluster) -> KnownCluster {
    // All founders must write the same entry, but each one gives the others in SRV records different
    // names.
    let has_names = !matches!(config.initial.discovery(), Some(Discovery::Srv(_)));
    let founder = |member: &InitialMember| Member {
        id: member.id.get(),
        role: Role::Voter,
        peer_urls: member.peer_urls.iter().map(ToString::to_string).collect(),
        name: match has_names {
            true => member.name.clone(),
            false => String::new(),
        },
        client_urls: Vec::new(),
        instance: 0,
    };
    let members = cluster.members.iter().map(founder).collect();
    let formed = Members::default().with(&MemberChange::Found { members });
    let members = formed.expect("there were no members before");
    KnownCluster::new(members, Source::Founded)
}

pub(super) fn attributes(config: &Config, identity: &Identity) -> MemberAttributes {
    MemberAttributes {
        member_id: identity.owner.member_id.get(),
        name: config.name.clone(),
        client_urls: config
            .advertise_client_urls
            .iter()
            .map(ToString::to_string)
            .collect(),
        instance: identity.directory_id.get(),
    }
}
