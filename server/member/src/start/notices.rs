//! Exchanges the notices of [`quorate_founding::generation`] between the members.

use std::{
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use futures_util::future::join_all;
use quorate_config::{GenerationConfig, InitialCluster};
use quorate_founding::{
    OriginState,
    auto_join::Listed,
    generation::{Generation, LogEnd, Notice, OldLog, Reply, Stored},
    takeover::Mark,
};
use quorate_ids::ClusterId;
use quorate_proto::peer::{
    self, NoticeRequest, NoticeResponse,
    generations_server::{Generations, GenerationsServer},
};
use quorate_replication::peers::{Dialer, Outgoing, PeerClient};
use quorate_runtime::clock;
use tonic::{Code, Request, Response, Status};

use super::auto_join::to_listed;
use crate::http::Activity;

/// Time limit for the notice of a peer, including the connection. A silent peer delays each start by this much.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

/// Stands for a member without `--generation`. Whether it has data is left to `--auto-join`.
const WITHOUT_FLAG: Notice = Notice {
    wanted: Generation::FIRST,
    begun: Generation::FIRST,
    stored: Stored {
        number: 1,
        cluster_id: None,
        began_alone: false,
    },
    old_log: OldLog::NotReported,
};

/// The notice of this member. Clones share it.
#[derive(Clone, Default)]
pub(super) struct OwnNotice(Arc<Mutex<Option<NoticeResponse>>>);

impl OwnNotice {
    pub(super) fn service(&self) -> GenerationsServer<Self> {
        GenerationsServer::new(self.clone())
    }

    fn lock(&self) -> MutexGuard<'_, Option<NoticeResponse>> {
        self.0.lock().expect("no holder of this lock panics")
    }
}

#[tonic::async_trait]
impl Generations for OwnNotice {
    async fn notice(&self, _: Request<NoticeRequest>) -> Result<Response<NoticeResponse>, Status> {
        let own = self.lock().clone().map(Response::new);
        own.ok_or_else(|| Status::unimplemented("this member runs without --generation"))
    }
}

/// Publishes the notice of this member, and fetches those of the others in `--initial-cluster`.
pub(super) struct Notices {
    own: OwnNotice,
    own_urls: Vec<String>,
    /// Says on `/readyz` why this member has not started.
    pub(super) activity: Arc<Activity>,
    dialer: Dialer,
    /// After a failure there is no client, because only new connections follow DNS.
    others: Vec<(Listed, Option<PeerClient>)>,
}

impl Notices {
    pub(super) fn new(listed: &InitialCluster, own: OwnNotice, outgoing: Outgoing) -> Self {
        let others = listed.members.iter().filter(|it| it.id != listed.member_id);
        let mut others: Vec<_> = others.map(|it| (to_listed(it), None)).collect();
        others.sort_by(|one, other| one.0.name.cmp(&other.0.name));
        Self {
            own,
            own_urls: to_listed(listed.own()).peer_urls,
            activity: Arc::default(),
            dialer: Dialer::of_applicant(None, OriginState::Missing, outgoing),
            others,
        }
    }

    /// Replaces the notice of this member.
    pub(super) fn publish(&self, notice: Notice) {
        let to_wire = |Generation { number, source }| Some(peer::Generation { number, source });
        *self.own.lock() = Some(NoticeResponse {
            peer_urls: self.own_urls.clone(),
            wanted: to_wire(notice.wanted),
            begun: to_wire(notice.begun),
            stored: notice.stored.number,
            cluster_id: ClusterId::or_zero(notice.stored.cluster_id),
            began_alone: notice.stored.began_alone,
            old_log: log_to_wire(notice.old_log),
        });
    }

    /// Asks all others. The replies always have the same order.
    pub(super) async fn fetch(&mut self) -> Vec<Reply> {
        let others = self.others.iter_mut();
        join_all(others.map(|(peer, kept)| ask(&self.dialer, peer, kept))).await
    }
}

async fn ask(dialer: &Dialer, peer: &Listed, kept: &mut Option<PeerClient>) -> Reply {
    let client = kept
        .take()
        .unwrap_or_else(|| dialer.dial(&peer.name, &peer.peer_urls));
    let mut rpc = client.generations_rpc();
    let notice = match clock::timeout(ANSWER_TIMEOUT, rpc.notice(NoticeRequest {})).await {
        Ok(Ok(answer)) if answer.get_ref().peer_urls == peer.peer_urls => {
            *kept = Some(client);
            from_wire(answer.into_inner()).ok_or("its notice is malformed".to_owned())
        }
        Ok(Ok(_)) => Err("another member answers at its address".to_owned()),
        Ok(Err(status)) if status.code() == Code::Unimplemented => Ok(WITHOUT_FLAG),
        Ok(Err(status)) => Err(status.message().to_owned()),
        Err(clock::Elapsed) => {
            // The dial may still wait for a slow name server. The next round then uses its connection.
            *kept = Some(client).filter(|it| !it.is_up());
            Err("no answer in time".to_owned())
        }
    };
    (peer.name.clone(), notice)
}

fn from_wire(wire: NoticeResponse) -> Option<Notice> {
    // Only a valid value may be recorded.
    let generation = |peer::Generation { number, source }| {
        let parsed: GenerationConfig = format!("{number} {source}").parse().ok()?;
        Some(parsed.generation)
    };
    Some(Notice {
        wanted: generation(wire.wanted?)?,
        begun: generation(wire.begun?)?,
        stored: Stored {
            number: wire.stored,
            cluster_id: ClusterId::unless_zero(wire.cluster_id),
            began_alone: wire.began_alone,
        },
        old_log: wire
            .old_log
            .map_or(Some(OldLog::NotReported), log_from_wire)?,
    })
}

fn log_to_wire(log: OldLog) -> Option<peer::OldLog> {
    let read = peer::OldLog {
        is_read: true,
        ..peer::OldLog::default()
    };
    Some(match log {
        OldLog::NotReported => return None,
        OldLog::Unread => peer::OldLog::default(),
        OldLog::Missing => read,
        OldLog::Read(generation, Err(error)) => peer::OldLog {
            generation,
            error,
            ..read
        },
        OldLog::Read(generation, Ok(end)) => peer::OldLog {
            generation,
            origin: end.origin.to_string(),
            term: end.last.term,
            index: end.last.index,
            revision: end.last.revision,
            is_unreliable: end.is_unreliable,
            ..read
        },
    })
}

fn log_from_wire(wire: peer::OldLog) -> Option<OldLog> {
    Some(match wire.generation {
        _ if !wire.is_read => OldLog::Unread,
        0 => OldLog::Missing,
        number if !wire.error.is_empty() => OldLog::Read(number, Err(wire.error)),
        number => {
            let end = LogEnd {
                origin: wire.origin.parse().ok()?,
                last: Mark {
                    term: wire.term,
                    index: wire.index,
                    revision: wire.revision,
                },
                is_unreliable: wire.is_unreliable,
            };
            OldLog::Read(number, Ok(end))
        }
    })
}
