//! Streams the leader of an election and the values that it proclaims.

use futures_util::stream;
use quorate_core::{
    Error,
    auth::AuthError,
    kv::{Event, KeyRange, KeyValue},
    request::RangeRequest,
};
use quorate_node::NodeError;
use quorate_proto::v3electionpb::{LeaderRequest, LeaderResponse};
use quorate_replication::replica::Reader;
use quorate_runtime::stages;
use tonic::{Request, Status};

use super::leader_response;
use crate::{
    ResponseStream,
    caller::Caller,
    context::Context,
    errors::ApiError,
    metadata::{self, StreamEnd},
    queue::{self, Events},
};

/// Opens a stream. It starts with the current leader, if there is one.
pub(super) fn open(
    context: &Context,
    caller: Caller,
    request: Request<LeaderRequest>,
) -> ResponseStream<LeaderResponse> {
    let observation = Observation {
        over: metadata::stream_end(context, request.metadata()),
        view: View {
            context: context.clone(),
            caller,
            range: queue::below(&request.get_ref().name),
            reader: None,
            leader: None,
        },
    };
    Box::pin(stream::unfold(Some(observation), Observation::respond))
}

struct Observation {
    view: View,
    over: StreamEnd,
}

impl Observation {
    /// Returns the next response, or the end of the stream. Used with [`stream::unfold`].
    async fn respond(
        observation: Option<Self>,
    ) -> Option<(Result<LeaderResponse, Status>, Option<Self>)> {
        let mut observation = observation?;
        let next = tokio::select! {
            biased;
            error = &mut observation.over => Err(error.into()),
            next = observation.view.next() => next,
        };
        match next {
            Ok(response) => Some((Ok(response), Some(observation))),
            Err(
                error @ ApiError::Node(
                    NodeError::Stopped | NodeError::NoLeader | NodeError::DamagedValue(_),
                ),
            ) => Some((Err(error.into()), None)),
            Err(
                error
                @ ApiError::Node(NodeError::Refused(Error::Auth(AuthError::PermissionDenied))),
            ) if observation.view.reader.is_some() => Some((Err(error.into()), None)),
            // As in etcd, the stream ends without an error in all other cases, for example if the caller has never had
            // the permission.
            Err(_) => None,
        }
    }
}

/// The state of an observer.
struct View {
    context: Context,
    caller: Caller,
    /// The range of the candidates' keys.
    range: KeyRange,
    /// Whose permissions the stream depends on; `None` until the first read has succeeded.
    reader: Option<Reader>,
    /// Events of the leader's key; `None` while no leader is known.
    leader: Option<Events>,
}

impl View {
    async fn next(&mut self) -> Result<LeaderResponse, ApiError> {
        loop {
            let Some(leader) = &mut self.leader else {
                let (kv, revision) = self.next_leader().await?;
                let range = KeyRange::Key(kv.key.clone());
                self.leader = Some(self.events(range, revision + 1));
                return Ok(leader_response(&self.context, kv, revision));
            };
            match leader.next().await? {
                Event::Put { kv, .. } => {
                    let revision = kv.mod_revision;
                    return Ok(leader_response(&self.context, kv, revision));
                }
                Event::Delete { .. } => self.leader = None,
            }
        }
    }

    fn events(&self, range: KeyRange, start_revision: i64) -> Events {
        Events::of(&self.context, self.reader.clone(), range, start_revision)
    }

    /// Returns the leader and its revision: the owner of the first key, or else the first client to
    /// put one.
    async fn next_leader(&mut self) -> Result<(KeyValue, i64), ApiError> {
        let first: RangeRequest = queue::first_of(self.range.clone());
        let read = queue::read(&self.context, &self.caller, first);
        let describe = || stages::set_key(self.range.start());
        let read = self
            .context
            .in_stream("Election/Observe", &self.caller, describe, read)
            .await?;
        let reader = self.context.permit_reader(&self.caller, |_, _| Ok(()));
        self.reader = Some(reader.await?);
        if let Some(kv) = read.kvs.into_iter().next() {
            return Ok((kv, read.revision));
        }
        let mut events = self.events(self.range.clone(), read.revision + 1);
        loop {
            if let Event::Put { kv, .. } = events.next().await? {
                let revision = kv.mod_revision;
                return Ok((kv, revision));
            }
        }
    }
}
