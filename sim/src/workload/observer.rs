//! A client that observes elections. When a stream ends, it continues at another member.

use std::time::Duration;

use madsim::time::sleep;
use quorate_client::Observe;
use quorate_proto::{
    core_responses::key_value,
    v3electionpb::{LeaderRequest, LeaderResponse},
};
use quorate_runtime::clock;
use tonic::{Status, Streaming};

use super::{Session, contender::election};
use crate::{
    history::{Observation, What},
    plan::{Span, Stream},
    recorder::Recorder,
};

/// Pause between two streams, in milliseconds.
const AGAIN_MS: Span = Span(10, 200);

/// How long an observer waits for a response before it closes the stream, in milliseconds.
const PATIENCE_MS: Span = Span(1_000, 6_000);

pub(super) struct Observer {
    session: Session,
    stream: Stream,
    recorder: Recorder,
}

impl Observer {
    pub(super) fn new(session: Session, stream: Stream, recorder: Recorder) -> Self {
        Self {
            session,
            stream,
            recorder,
        }
    }

    /// Runs until the quiet phase begins.
    pub(super) async fn run(mut self) {
        while !self.recorder.is_quiet() {
            self.session.log_in_if_due().await;
            let name = election(&mut self.stream);
            let member = self.session.member();
            self.note(Observation::Begins {
                member,
                name: name.clone(),
            });
            let request = LeaderRequest { name: name.clone() };
            let why = match self.observe(request).await {
                Ok(()) => {
                    self.session.hear_nothing();
                    "the member ended the stream".to_owned()
                }
                Err(status) => {
                    self.session.hear_refusal(status.message());
                    status.message().replace('\n', " ")
                }
            };
            self.note(Observation::Stops { why });
            self.session.go_on();
            sleep(Duration::from_millis(self.stream.within(AGAIN_MS))).await;
            self.session.rest().await;
        }
    }

    fn note(&self, seen: Observation) {
        let client = self.session.client();
        self.recorder.push(What::Observes { client, seen });
    }

    /// Opens a stream, and records its responses until it ends.
    async fn observe(&mut self, request: LeaderRequest) -> Result<(), Status> {
        let mut responses = self.open_stream(request).await?;
        while let Some(response) = self.next(&mut responses).await? {
            let (header, leader) = response
                .header
                .zip(response.kv)
                .expect("the response is complete");
            self.note(Observation::Hears {
                revision: header.revision,
                kv: key_value(leader),
            });
        }
        Ok(())
    }

    async fn open_stream(
        &mut self,
        request: LeaderRequest,
    ) -> Result<Streaming<LeaderResponse>, Status> {
        let patience = self.patience();
        let library = self.session.library();
        let opened = clock::timeout(patience, library.call(Observe(request))).await;
        opened.map_err(|_| closed())?
    }

    async fn next(
        &mut self,
        responses: &mut Streaming<LeaderResponse>,
    ) -> Result<Option<LeaderResponse>, Status> {
        let patience = self.patience();
        let next = clock::timeout(patience, responses.message()).await;
        next.map_err(|_| closed())?
    }

    fn patience(&mut self) -> Duration {
        Duration::from_millis(self.stream.within(PATIENCE_MS))
    }
}

fn closed() -> Status {
    Status::cancelled("the observer closed the stream")
}
