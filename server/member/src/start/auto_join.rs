//! Carries out the steps of [`quorate_founding::auto_join`].

use std::{sync::Arc, time::Duration};

use futures_util::future::join_all;
use quorate_admission::{LastWarning, runs_etcd_with_data, status_from_wire, with_errors};
use quorate_config::{InitialCluster, InitialMember, cli::ClusterState};
use quorate_founding::{
    OriginState,
    auto_join::{Listed, Newcomer, Reply, Step, Waiting},
    takeover::Status,
};
use quorate_ids::DirectoryId;
use quorate_probe::probe;
use quorate_proto::peer::StandingRequest;
use quorate_replication::peers::{Dialer, Outgoing, PeerClient};
use quorate_runtime::{backoff::with_jitter, clock};

use super::{
    RootPassword,
    joining::{self, Joined},
    serving::Gates,
    takeover::TakeoverStatus,
};
use crate::http::Activity;

/// Time limit for the status of a peer, including the connection.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);

/// Pause between two rounds, and the longer one after the cluster has not added this member.
const ASK_INTERVAL: Duration = Duration::from_millis(200);
pub(super) const JOIN_INTERVAL: Duration = Duration::from_secs(1);

/// Waits until this member has joined a running cluster, or may found the `listed` one. In that case it
/// returns `None`. Meanwhile, the member tells its peers that it is empty, and `/readyz` says why it waits.
pub(super) async fn find_cluster(
    listed: &InitialCluster,
    directory_id: DirectoryId,
    gates: &mut Gates,
    outgoing: &Outgoing,
    root_password: Option<&RootPassword>,
) -> Option<Joined> {
    let activity = Arc::new(Activity::default());
    activity.set("asking the other members whether they have data");
    let status = TakeoverStatus::Empty(listed.cluster_id, listed.member_id);
    gates.serve_starting(status, &activity);
    let newcomer = Newcomer {
        own: to_listed(listed.own()),
        cluster_id: listed.cluster_id,
        directory_id,
        may_found: listed.state == ClusterState::New,
    };
    let others = listed.members.iter().filter(|it| it.id != listed.member_id);
    let others: Vec<Listed> = others.map(to_listed).collect();
    let dialer = Dialer::of_applicant(None, OriginState::Missing, outgoing.clone());
    let dial = |peer: &Listed| dialer.dial(&peer.name, &peer.peer_urls);
    let mut clients: Vec<PeerClient> = others.iter().map(dial).collect();
    let mut said = LastWarning::default();
    let joined = loop {
        let answers = join_all(clients.iter().map(ask)).await;
        let replies = answers.iter().map(|it| it.as_ref().map_err(String::as_str));
        let replies: Vec<Reply<'_>> = others.iter().zip(replies).collect();
        let (reason, pause) = match newcomer.step(&replies) {
            Step::Found => break None,
            Step::Join(cluster_id, urls) => {
                let own_urls = &listed.own().peer_urls;
                let joined = joining::join_as(
                    &urls,
                    cluster_id,
                    own_urls,
                    outgoing,
                    root_password,
                    |members| newcomer.place(members, &replies),
                );
                match joined.await {
                    Ok(joined) => break Some(joined),
                    Err(error) => (error.to_string(), JOIN_INTERVAL),
                }
            }
            // New connections follow DNS.
            Step::Wait(other @ Waiting::Other(_)) => {
                clients = others.iter().map(dial).collect();
                (other.to_string(), JOIN_INTERVAL)
            }
            Step::Wait(waiting) => (waiting.to_string(), ASK_INTERVAL),
        };
        let failed = clients.iter().zip(&answers);
        let errors: Vec<String> = failed
            .filter_map(|(peer, it)| Some(peer.describe(it.as_ref().err()?)))
            .collect();
        activity.set(&with_errors(&reason, &errors));
        wait(&mut said, &reason, errors, pause).await;
    };
    probe!(AutoJoined if joined.is_some());
    activity.set("joining the other members");
    joined
}

/// Logs why the member waits, if that is news, and pauses.
pub(super) async fn wait(
    said: &mut LastWarning,
    reason: &str,
    errors: Vec<String>,
    pause: Duration,
) {
    if let Some(reason) = said.next(reason, errors) {
        tracing::warn!(
            code = "auto-join-waits",
            "this member has no data, and waits: {reason}"
        );
    }
    clock::sleep(with_jitter(pause)).await;
}

/// Returns the status of a peer, or why there is none.
async fn ask(peer: &PeerClient) -> Result<Status, String> {
    let mut rpc = peer.takeover_rpc();
    match clock::timeout(ANSWER_TIMEOUT, rpc.standing(StandingRequest {})).await {
        Ok(Ok(answer)) => status_from_wire(answer.into_inner())
            .ok_or_else(|| "its status is malformed".to_owned()),
        Ok(Err(_)) if !peer.is_down() && runs_etcd_with_data(peer).await => {
            Err("it runs etcd; check --data-dir".to_owned())
        }
        Ok(Err(status)) => Err(status.message().to_owned()),
        Err(clock::Elapsed) => Err("no answer in time".to_owned()),
    }
}

pub(super) fn to_listed(member: &InitialMember) -> Listed {
    Listed {
        name: member.name.clone(),
        id: member.id,
        peer_urls: joining::sorted_texts(&member.peer_urls),
    }
}
