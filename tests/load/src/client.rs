//! A client and its operations for each workload.

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering::Relaxed},
};

use bytes::Bytes;
use quorate_proto::etcdserverpb::{
    Compare, PutRequest, RangeRequest, RequestOp, TxnRequest,
    compare::{CompareResult, CompareTarget, TargetUnion},
    kv_client::KvClient,
    lease_client::LeaseClient,
    request_op::Request,
    response_op::Response,
};
use tonic::Status;

use crate::{
    Load, LoadError, Workload, call,
    channel::Channel,
    data::{self, Numbers},
    keep_alive::{GRANT, KeepAlive},
};

/// Number of keys per client in the compare-and-swap workload.
const OWN_KEYS: u64 = 16;

/// One of this many operations of the mixed workload is a put.
const MIXED_PUT_ONE_IN: u64 = 10;

const OVERWRITTEN: &str = "another client has written this client's key";

/// State that all clients of a load share.
pub(crate) struct Shared {
    pub(crate) load: Load,
    value: Bytes,
    /// Number of the next key in ascending order.
    next: AtomicU64,
    /// Number of operations that were begun. Counted only if the load limits it.
    begun: AtomicU64,
}

impl Shared {
    pub(crate) fn new(load: Load) -> Self {
        Self {
            value: data::value(load.value_bytes.max(load.value_bytes_max.unwrap_or(0))),
            next: AtomicU64::new(0),
            begun: AtomicU64::new(0),
            load,
        }
    }

    /// Counts an operation. Returns `false` if the load has had all of its operations.
    fn begin(&self) -> bool {
        let limit = self.load.operations;
        limit.is_none_or(|limit| self.begun.fetch_add(1, Relaxed) < limit)
    }

    fn key(&self, number: u64) -> Bytes {
        data::key(number, self.load.key_bytes)
    }

    fn put(&self, number: u64) -> PutRequest {
        let value = match self.value.len() - self.load.value_bytes {
            0 => self.value.clone(),
            spread => {
                let less = Numbers::of_client(0, number).below(spread as u64 + 1);
                self.value.slice(less as usize..)
            }
        };
        PutRequest {
            key: self.key(number),
            value: match self.load.stamped {
                true => data::stamped(&value, data::uptime()),
                false => value,
            },
            ..Default::default()
        }
    }

    /// Returns a transaction that puts a key if it has this revision, and reads it otherwise.
    fn put_if_unchanged(&self, number: u64, revision: i64) -> TxnRequest {
        let key = self.key(number);
        let compare = Compare {
            result: CompareResult::Equal.into(),
            target: CompareTarget::Mod.into(),
            key: key.clone(),
            target_union: Some(TargetUnion::ModRevision(revision)),
            ..Default::default()
        };
        TxnRequest {
            compare: vec![compare],
            success: vec![operation(Request::RequestPut(self.put(number)))],
            failure: vec![operation(Request::RequestRange(data::get(key)))],
        }
    }
}

pub(crate) struct Client {
    shared: Arc<Shared>,
    id: u64,
    numbers: Numbers,
    channel: Channel,
    kv: KvClient<Channel>,
    lease: LeaseClient<Channel>,
    keep_alive: Option<KeepAlive>,
    /// Last seen revisions of the client's own keys; 0 for a key that does not exist.
    own_revisions: [i64; OWN_KEYS as usize],
}

impl Client {
    pub(crate) async fn new(
        shared: Arc<Shared>,
        channel: &Channel,
        id: u64,
    ) -> Result<Self, LoadError> {
        let mut lease = LeaseClient::new(channel.clone());
        let mut keep_alive = None;
        if shared.load.workload == Workload::LeaseKeepalive {
            let opened = KeepAlive::open(&mut lease).await;
            keep_alive = Some(opened.map_err(LoadError::call("keep a lease alive"))?);
        }
        Ok(Self {
            numbers: Numbers::of_client(shared.load.seed, id),
            shared,
            id,
            channel: channel.clone(),
            kv: KvClient::new(channel.clone()),
            lease,
            keep_alive,
            own_revisions: [0; OWN_KEYS as usize],
        })
    }

    /// Runs one operation. Returns the number of keys it read or wrote, or `None` if the load is
    /// complete.
    pub(crate) async fn operation(&mut self) -> Result<Option<u64>, Status> {
        if !self.shared.begin() {
            return Ok(None);
        }
        match self.shared.load.workload {
            Workload::Load => return self.load().await,
            Workload::Put => self.put_random().await?,
            Workload::PutSeq => self.put(self.shared.next.fetch_add(1, Relaxed)).await?,
            Workload::RangeSer => self.read(true).await?,
            Workload::Mixed if self.numbers.below(MIXED_PUT_ONE_IN) == 0 => {
                self.put_random().await?;
            }
            Workload::Range | Workload::Mixed => self.read(false).await?,
            Workload::Cas => {
                let slot = self.numbers.below(OWN_KEYS);
                self.compare_and_swap(slot).await?;
            }
            Workload::Update => self.update().await?,
            Workload::LeaseGrant => self.lease.lease_grant(GRANT).await.map(drop)?,
            Workload::Connect => {
                let connected = Channel::connect(&self.channel.endpoint).await;
                let channel = connected.map_err(|error| Status::unavailable(error.to_string()))?;
                let range = RangeRequest {
                    serializable: true,
                    ..data::get(self.shared.key(0))
                };
                KvClient::new(channel).range(range).await?;
            }
            Workload::Login => call::log_in(&self.channel).await?,
            Workload::LeaseKeepalive => match &mut self.keep_alive {
                Some(keep_alive) => keep_alive.renew().await?,
                None => return Ok(None),
            },
        }
        Ok(Some(1))
    }

    async fn put_random(&mut self) -> Result<(), Status> {
        let number = self.numbers.below(self.shared.load.keys);
        self.put(number).await
    }

    async fn put(&mut self, number: u64) -> Result<(), Status> {
        self.kv.put(self.shared.put(number)).await.map(drop)
    }

    async fn read(&mut self, serializable: bool) -> Result<(), Status> {
        let number = self.numbers.below(self.shared.load.keys);
        let range = RangeRequest {
            serializable,
            ..data::get(self.shared.key(number))
        };
        match self.kv.range(range).await?.into_inner().kvs.len() {
            0 => Err(Status::not_found(
                "the key does not exist: run the workload `load` first",
            )),
            _ => Ok(()),
        }
    }

    /// Writes the next keys in one transaction.
    async fn load(&mut self) -> Result<Option<u64>, Status> {
        let load = &self.shared.load;
        let batch = load.batch.max(1);
        let first = self.shared.next.fetch_add(batch, Relaxed);
        let end = (first + batch).min(load.keys);
        if first >= end {
            return Ok(None);
        }
        let put = |number| operation(Request::RequestPut(self.shared.put(number)));
        let txn = TxnRequest {
            success: (first..end).map(put).collect(),
            ..Default::default()
        };
        self.kv.txn(txn).await?;
        Ok(Some(end - first))
    }

    /// The read stands for the cache of Kubernetes' API server, so it needs no value.
    async fn update(&mut self) -> Result<(), Status> {
        let load = &self.shared.load;
        let clients = load.clients as u64;
        let number = self.numbers.below(load.keys / clients) * clients + self.id;
        let read = RangeRequest {
            keys_only: true,
            serializable: true,
            ..data::get(self.shared.key(number))
        };
        let found = self.kv.range(read).await?.into_inner().kvs;
        let revision = found.first().map_or(0, |kv| kv.mod_revision);
        let txn = self.shared.put_if_unchanged(number, revision);
        match self.kv.txn(txn).await?.into_inner().succeeded {
            true => Ok(()),
            false => Err(Status::aborted(OVERWRITTEN)),
        }
    }

    /// Puts one of the client's own keys if its revision is the last one seen. No other client
    /// writes the key, so the comparison can only fail for a key from an earlier run that the
    /// client has not read yet.
    async fn compare_and_swap(&mut self, slot: u64) -> Result<(), Status> {
        let number = self.id * OWN_KEYS + slot;
        let expected = self.own_revisions[slot as usize];
        let txn = self.shared.put_if_unchanged(number, expected);
        let answer = self.kv.txn(txn).await?.into_inner();
        let first = answer.responses.into_iter().next();
        self.own_revisions[slot as usize] = match first.and_then(|response| response.response) {
            Some(Response::ResponseRange(range)) if expected == 0 => {
                range.kvs.first().map_or(0, |kv| kv.mod_revision)
            }
            Some(Response::ResponseRange(_)) => {
                return Err(Status::aborted(OVERWRITTEN));
            }
            _ => answer.header.map_or(0, |header| header.revision),
        };
        Ok(())
    }
}

fn operation(request: Request) -> RequestOp {
    RequestOp {
        request: Some(request),
    }
}
