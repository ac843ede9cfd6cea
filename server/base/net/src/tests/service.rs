//! A service for tests that counts its running handlers.

use std::{
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use futures_util::{Stream, StreamExt as _, stream};
use quorate_proto::{
    etcdserverpb::{
        kv_server::{Kv, KvServer},
        lease_server::{Lease, LeaseServer},
        watch_server::{Watch, WatchServer},
        *,
    },
    mvccpb::KeyValue,
};
use quorate_runtime::clock;
use tonic::{Request, Response, Status, Streaming};

use crate::{GrpcServices, Services};

/// Counters that tests can read.
#[derive(Clone, Default)]
pub(super) struct Probe(Arc<Counters>);

#[derive(Default)]
struct Counters {
    live: AtomicUsize,
    produced: AtomicUsize,
}

impl Probe {
    /// Number of running handlers and open streams.
    pub(super) fn live(&self) -> usize {
        self.0.live.load(Ordering::SeqCst)
    }

    /// Number of messages produced by streams, and of slow calls that have begun.
    pub(super) fn produced(&self) -> usize {
        self.0.produced.load(Ordering::SeqCst)
    }

    fn enter(&self) -> Alive {
        self.0.live.fetch_add(1, Ordering::SeqCst);
        Alive(self.clone())
    }
}

struct Alive(Probe);

impl Drop for Alive {
    fn drop(&mut self) {
        self.0.0.live.fetch_sub(1, Ordering::SeqCst);
    }
}

/// The gRPC services and a plain HTTP page.
pub(super) fn services(probe: &Probe) -> Services {
    let service = TestService(probe.clone());
    let pages = axum::Router::new().route("/health", axum::routing::get(|| async { "fine" }));
    let grpc = GrpcServices::default()
        .with(KvServer::new(service.clone()))
        .with(WatchServer::new(service.clone()))
        .with(LeaseServer::new(service));
    Services::new(Arc::new(grpc), pages)
}

#[derive(Clone)]
struct TestService(Probe);

type ResponseStream<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

/// The value of every key.
pub(super) const ANSWER: &[u8] = b"answer";

/// The number of messages for [`Kv::range_stream`] that no test reads to the end.
pub(super) const ENDLESS: i64 = 1_000_000;

#[tonic::async_trait]
impl Kv for TestService {
    /// Answers with [`ANSWER`]: at once, after a delay, or never, depending on the key.
    async fn range(
        &self,
        request: Request<RangeRequest>,
    ) -> Result<Response<RangeResponse>, Status> {
        let _alive = self.0.enter();
        let key = request.into_inner().key;
        match key.as_ref() {
            b"" => return Err(Status::invalid_argument("etcdserver: key is not provided")),
            b"slow" => {
                self.0.0.produced.fetch_add(1, Ordering::SeqCst);
                clock::sleep(Duration::from_millis(300)).await;
            }
            b"never" => std::future::pending().await,
            _ => {}
        }
        let value = Bytes::from_static(ANSWER);
        let kv = KeyValue {
            key,
            value,
            ..Default::default()
        };
        Ok(Response::new(RangeResponse {
            kvs: vec![kv],
            count: 1,
            ..Default::default()
        }))
    }

    type RangeStreamStream = ResponseStream<RangeStreamResponse>;

    /// Sends `limit` messages of 10,000 bytes.
    async fn range_stream(
        &self,
        request: Request<RangeRequest>,
    ) -> Result<Response<Self::RangeStreamStream>, Status> {
        let (alive, limit) = (self.0.enter(), request.into_inner().limit);
        let messages = stream::iter(0..limit).map(move |number| {
            alive.0.0.produced.fetch_add(1, Ordering::SeqCst);
            let kv = KeyValue {
                value: vec![7; 10_000].into(),
                ..Default::default()
            };
            let range = RangeResponse {
                kvs: vec![kv],
                count: number,
                ..Default::default()
            };
            Ok(RangeStreamResponse {
                range_response: Some(range),
            })
        });
        Ok(Response::new(messages.boxed()))
    }

    /// Answers with the value's length as the revision.
    async fn put(&self, request: Request<PutRequest>) -> Result<Response<PutResponse>, Status> {
        let revision = request.into_inner().value.len() as i64;
        let header = Some(ResponseHeader {
            revision,
            ..Default::default()
        });
        Ok(Response::new(PutResponse {
            header,
            prev_kv: None,
        }))
    }

    async fn delete_range(
        &self,
        _: Request<DeleteRangeRequest>,
    ) -> Result<Response<DeleteRangeResponse>, Status> {
        Err(Status::unimplemented(""))
    }

    async fn txn(&self, _: Request<TxnRequest>) -> Result<Response<TxnResponse>, Status> {
        Err(Status::unimplemented(""))
    }

    async fn compact(
        &self,
        _: Request<CompactionRequest>,
    ) -> Result<Response<CompactionResponse>, Status> {
        Err(Status::unimplemented(""))
    }
}

#[tonic::async_trait]
impl Watch for TestService {
    type WatchStream = ResponseStream<WatchResponse>;

    /// Answers each request with its number. After half-close, sends -1 and -2 and keeps the stream
    /// open.
    async fn watch(
        &self,
        request: Request<Streaming<WatchRequest>>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        let alive = self.0.enter();
        let answers = request.into_inner().enumerate().map(|(number, request)| {
            request.map(|_| WatchResponse {
                watch_id: number as i64,
                ..Default::default()
            })
        });
        let after = stream::iter([-1, -2])
            .map(|watch_id| {
                Ok(WatchResponse {
                    watch_id,
                    ..Default::default()
                })
            })
            .chain(stream::pending());
        let watched = answers.chain(after).map(move |response| {
            let _ = &alive;
            response
        });
        Ok(Response::new(watched.boxed()))
    }
}

#[tonic::async_trait]
impl Lease for TestService {
    type LeaseKeepAliveStream = ResponseStream<LeaseKeepAliveResponse>;

    /// Returns the ids of the requests and ends with the request stream.
    async fn lease_keep_alive(
        &self,
        request: Request<Streaming<LeaseKeepAliveRequest>>,
    ) -> Result<Response<Self::LeaseKeepAliveStream>, Status> {
        let answers = request.into_inner().map(|request| {
            request.map(|LeaseKeepAliveRequest { id }| LeaseKeepAliveResponse {
                id,
                ..Default::default()
            })
        });
        Ok(Response::new(answers.boxed()))
    }

    async fn lease_grant(
        &self,
        _: Request<LeaseGrantRequest>,
    ) -> Result<Response<LeaseGrantResponse>, Status> {
        Err(Status::unimplemented(""))
    }

    async fn lease_revoke(
        &self,
        _: Request<LeaseRevokeRequest>,
    ) -> Result<Response<LeaseRevokeResponse>, Status> {
        Err(Status::unimplemented(""))
    }

    async fn lease_time_to_live(
        &self,
        _: Request<LeaseTimeToLiveRequest>,
    ) -> Result<Response<LeaseTimeToLiveResponse>, Status> {
        Err(Status::unimplemented(""))
    }

    async fn lease_leases(
        &self,
        _: Request<LeaseLeasesRequest>,
    ) -> Result<Response<LeaseLeasesResponse>, Status> {
        Err(Status::unimplemented(""))
    }
}
