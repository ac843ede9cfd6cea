//! Runs scenarios over gRPC.

use std::{collections::BTreeMap, path::Path, time::Duration};

use quorate_core::watch;
use quorate_proto::{core_requests, core_responses::watch_response, etcdserverpb::WatchResponse};
use quorate_tests::scenario::{Answer, Executor, Failure, Request, Settings, WatchRequest};
use tokio::runtime::Runtime;
use tonic::Status;

use super::{
    call::{Reply, call},
    server::{Program, Server},
    stream::Stream,
};
use crate::harness::{Client, runtime};

/// A server with the tokens of its users and open watch streams.
pub(crate) struct Session {
    server: Server,
    is_etcd: bool,
    is_etcd_3_7: bool,
    tokens: BTreeMap<String, String>,
    streams: BTreeMap<String, Stream>,
    /// The highest revision in any response so far.
    revision: i64,
}

impl Session {
    /// Starts a server in an empty directory.
    pub(crate) async fn start(
        program: &Program,
        directory: &Path,
        settings: &Settings,
        flags: &[&str],
    ) -> Self {
        Self {
            server: Server::start(program, directory, settings, flags).await,
            is_etcd: matches!(program, Program::Etcd(_)),
            is_etcd_3_7: matches!(program, Program::Etcd(peers) if peers.is_3_7),
            tokens: BTreeMap::new(),
            streams: BTreeMap::new(),
            revision: 1,
        }
    }

    /// A client without a token.
    pub(crate) fn client(&self) -> &Client {
        self.server.client()
    }

    /// Sends a request with the token of `user`.
    pub(crate) async fn call(
        &mut self,
        user: Option<&str>,
        request: Request,
    ) -> Result<Reply, Status> {
        let token = user.and_then(|user| self.tokens.get(user));
        let client = self.server.client().with_token(token.map(String::as_str));
        let reply = call(&client, request.clone(), self.is_etcd).await?;
        self.revision = self.revision.max(reply.revision);
        if let (Request::Authenticate { name, .. }, Some(token)) = (request, &reply.token) {
            self.tokens.insert(name, token.clone());
        }
        Ok(reply)
    }

    /// Sends a request on a watch stream. Opens the stream with the token of `user` if necessary.
    pub(crate) fn watch(&mut self, user: Option<&str>, stream: &str, request: WatchRequest) {
        let token = user.and_then(|user| self.tokens.get(user));
        let client = self.server.client();
        let open = || Stream::open(client, token.map(String::as_str));
        let stream = self.streams.entry(stream.to_owned()).or_insert_with(open);
        match request {
            WatchRequest::Create(request) => stream.create(core_requests::create(request)),
            WatchRequest::Cancel(watch_id) => stream.cancel(watch_id),
            WatchRequest::Progress => stream.progress(),
        }
    }

    /// Returns the responses on a stream since the last call.
    pub(crate) async fn receive(&mut self, stream: &str) -> Result<Vec<WatchResponse>, Status> {
        match self.streams.get_mut(stream) {
            Some(stream) => stream.receive(self.revision).await,
            None => Ok(Vec::new()),
        }
    }
}

/// Runs a scenario on a new server.
pub(crate) struct GrpcExecutor {
    runtime: Runtime,
    session: Session,
}

impl GrpcExecutor {
    /// Starts the server in an empty directory.
    pub(crate) fn start(program: &Program, directory: &Path, settings: &Settings) -> Self {
        let runtime = runtime();
        let session = runtime.block_on(Session::start(program, directory, settings, &[]));
        Self { runtime, session }
    }
}

impl Executor for GrpcExecutor {
    fn call(&mut self, user: Option<&str>, request: Request) -> Result<Answer, Failure> {
        let reply = self.runtime.block_on(self.session.call(user, request));
        reply.map(|reply| reply.answer).map_err(|status| Failure {
            code: format!("{:?}", status.code()),
            text: status.message().to_owned(),
        })
    }

    fn watch(&mut self, user: Option<&str>, stream: &str, request: WatchRequest) {
        let _inside = self.runtime.enter();
        self.session.watch(user, stream, request);
    }

    fn receive(&mut self, stream: &str) -> Vec<watch::WatchResponse> {
        let received = self.runtime.block_on(self.session.receive(stream));
        let received = received.unwrap_or_else(|status| panic!("stream {stream}: {status}"));
        received.into_iter().map(watch_response).collect()
    }

    fn restart(&mut self) {
        self.session.tokens.clear();
        self.session.streams.clear();
        self.runtime.block_on(self.session.server.restart());
    }

    fn wait(&mut self, time: Duration) {
        self.runtime
            .block_on(async { tokio::time::sleep(time).await });
    }

    fn is_reference(&self) -> bool {
        self.session.is_etcd
    }

    fn is_etcd_3_7(&self) -> bool {
        self.session.is_etcd_3_7
    }
}
