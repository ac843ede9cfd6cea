//! `v3electionpb.Election`.

use std::time::Duration;

use quorate_client::Observe;
use quorate_proto::v3electionpb::{
    CampaignRequest, CampaignResponse, LeaderKey, LeaderRequest, LeaderResponse, ProclaimRequest,
    ResignRequest,
};
use quorate_runtime::task;
use tokio::sync::mpsc;
use tonic::Status;

use super::{Transcript, at, compare, text};
use crate::harness::{Client, Observed as _, Seen, eventually};

const LIMIT: Duration = Duration::from_secs(20);

fn campaign(lease: i64, value: &'static str) -> CampaignRequest {
    CampaignRequest {
        name: "e".into(),
        lease,
        value: value.into(),
    }
}

fn elected(answer: CampaignResponse) -> String {
    let leader = answer.leader.expect("a leader");
    let (name, key) = (text(&leader.name), text(&leader.key));
    let (rev, lease) = (leader.rev, leader.lease);
    format!("{} {name} {key} {rev} {lease}", at(answer.header))
}

fn leading(answer: LeaderResponse) -> String {
    let kv = answer.kv.expect("a key");
    let (key, value) = (text(&kv.key), text(&kv.value));
    let revisions = (kv.create_revision, kv.mod_revision, kv.version, kv.lease);
    format!("{} {key}={value} {revisions:?}", at(answer.header))
}

fn leader_key(key: &'static str, rev: i64, lease: i64) -> Option<LeaderKey> {
    Some(LeaderKey {
        name: "e".into(),
        key: key.into(),
        rev,
        lease,
    })
}

async fn grant_leases(client: &Client) {
    for id in [31, 32] {
        client.grant(id, 600).await.expect("a lease");
    }
}

/// Starts a campaign while there is a leader, and waits until the candidate has a key.
async fn second_candidate(client: &Client) -> task::JoinHandle<Result<CampaignResponse, Status>> {
    let candidate = client.with_timeout(LIMIT);
    let waiting = task::spawn(async move { candidate.call(campaign(32, "c")).await });
    eventually("the second candidate has a key", LIMIT, async || {
        client.get("e/20").await?.ok_or(Seen::from("no such key"))
    })
    .await;
    waiting
}

async fn ask_leader(client: &Client, transcript: &mut Transcript) {
    let name = LeaderRequest { name: "e".into() };
    let leader = client.call(name).await;
    transcript.answer("leader", leader, leading);
}

async fn proclaim(
    client: &Client,
    transcript: &mut Transcript,
    leader: Option<LeaderKey>,
    value: &'static str,
) {
    let value = value.into();
    let request = ProclaimRequest { leader, value };
    let proclaimed = client.call(request).await;
    transcript.answer("proclaim", proclaimed, |it| at(it.header));
}

async fn resign(client: &Client, transcript: &mut Transcript, leader: Option<LeaderKey>) {
    let resigned = client.call(ResignRequest { leader }).await;
    transcript.answer("resign", resigned, |it| at(it.header));
}

#[test]
fn candidates_lead_one_after_the_other() {
    let expected = r#"
leader: Unknown: election: no leader
campaign 31 a: @2 e e/1f 2 31
campaign 31 a again: @2 e e/1f 2 31
campaign 31 b: @2 e e/1f 2 31
campaign 404 x: Unknown: etcdserver: requested lease not found
leader: @3 e/1f=b (2, 3, 2, 31)
proclaim: @5
proclaim: Unknown: election: not leader
proclaim: Unknown: etcdserver: requested lease not found
proclaim: Unknown: etcdserver: key is not provided
proclaim: Unknown: "leader" field must be provided
leader: @5 e/1f=d (2, 5, 3, 31)
resign: @5
resign: @6
campaign 32: @4 e e/20 4 32
resign: @6
resign: Unknown: etcdserver: key is not provided
resign: Unknown: "leader" field must be provided
leader: @6 e/20=c (4, 4, 1, 32)
"#;
    compare(expected, async |client, transcript| {
        grant_leases(client).await;
        ask_leader(client, transcript).await;
        for (asked, request) in [
            ("campaign 31 a", campaign(31, "a")),
            ("campaign 31 a again", campaign(31, "a")),
            ("campaign 31 b", campaign(31, "b")),
            ("campaign 404 x", campaign(404, "x")),
        ] {
            let answer = client.call(request).await;
            transcript.answer(asked, answer, elected);
        }
        ask_leader(client, transcript).await;

        let second = second_candidate(client).await;
        proclaim(client, transcript, leader_key("e/1f", 2, 31), "d").await;
        proclaim(client, transcript, leader_key("e/1f", 3, 31), "never").await;
        proclaim(client, transcript, leader_key("e/1f", 2, 404), "never").await;
        proclaim(client, transcript, leader_key("", 2, 31), "never").await;
        proclaim(client, transcript, None, "never").await;
        ask_leader(client, transcript).await;
        resign(client, transcript, leader_key("e/1f", 3, 31)).await;
        resign(client, transcript, leader_key("e/1f", 2, 31)).await;
        transcript.answer(
            "campaign 32",
            second.await.expect("the task did not panic"),
            elected,
        );
        resign(client, transcript, leader_key("e/1f", 2, 31)).await;
        resign(client, transcript, leader_key("", 2, 31)).await;
        resign(client, transcript, None).await;
        ask_leader(client, transcript).await;
    });
}

#[test]
fn canceled_campaign_removes_the_candidate() {
    let expected = "
campaign 31: @2 e e/1f 2 31
resign: @5
leader: Unknown: election: no leader
";
    compare(expected, async |client, transcript| {
        grant_leases(client).await;
        let first = client.call(campaign(31, "a")).await;
        transcript.answer("campaign 31", first, elected);
        let second = second_candidate(client).await;
        // The server deletes the key only if the campaign is already waiting. This write gives it time.
        client.grant(33, 600).await.expect("a later write");
        second.abort();
        eventually(
            "the key of the canceled call is deleted",
            LIMIT,
            async || client.get("e/20").await?.equal_to(None),
        )
        .await;
        resign(client, transcript, leader_key("e/1f", 2, 31)).await;
        ask_leader(client, transcript).await;
    });
}

#[test]
fn observe_returns_each_leader_and_proclamation() {
    let expected = "
campaign 31: @3 e e/1f 3 31
observed: @3 e/1f=a (3, 3, 1, 31)
proclaim: @4
observed: @4 e/1f=b (3, 4, 2, 31)
resign: @6
campaign 32: @7 e e/20 7 32
observed: @7 e/20=c (7, 7, 1, 32)
new observer: @8 e/20=c (7, 7, 1, 32)
";
    compare(expected, async |client, transcript| {
        grant_leases(client).await;
        client.put("other", "x").await.expect("put");
        let mut stream = observe(client);
        let mut seen = async |transcript: &mut Transcript| {
            let next = stream.recv().await.expect("the stream is open");
            transcript.answer("observed", next, leading);
        };
        let run = async |transcript: &mut Transcript, lease, value| {
            let answer = client.call(campaign(lease, value)).await;
            transcript.answer(&format!("campaign {lease}"), answer, elected);
        };
        run(transcript, 31, "a").await;
        seen(transcript).await;
        proclaim(client, transcript, leader_key("e/1f", 3, 31), "b").await;
        seen(transcript).await;
        client.put("other", "y").await.expect("put");
        resign(client, transcript, leader_key("e/1f", 3, 31)).await;
        run(transcript, 32, "c").await;
        seen(transcript).await;

        // A new stream starts with the current leader.
        client.put("other", "z").await.expect("put");
        let first = observe(client).recv().await.expect("the stream is open");
        transcript.answer("new observer", first, leading);
    });
}

/// Observes the election in a task, because etcd sends no response headers before the first leader.
fn observe(client: &Client) -> mpsc::Receiver<Result<LeaderResponse, Status>> {
    let (sender, receiver) = mpsc::channel(1);
    let client = client.with_timeout(LIMIT);
    task::spawn(async move {
        let name = LeaderRequest { name: "e".into() };
        let mut stream = client.call(Observe(name)).await.expect("a stream");
        while let Some(next) = stream.message().await.transpose() {
            if sender.send(next).await.is_err() {
                return;
            }
        }
    });
    receiver
}
