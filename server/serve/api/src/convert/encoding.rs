//! Encodes responses with many or large key-value pairs in steps. The result is the same as that of
//! `prost`, which would need the whole response in memory.

use std::{collections::VecDeque, mem};

use bytes::Bytes;
use prost::{
    Message,
    encoding::{WireType, encode_key, encode_varint},
};
use quorate_core::{
    kv::KeyValue,
    response::{DeleteRangeResponse, OpResponse, PutResponse},
    selection::{AppliedTxn, DeferredRange, Selection},
    values::Reference,
    watch::{PackedEvents, WatchResponse},
};
use quorate_proto::{
    etcdserverpb::{self as pb, ResponseHeader},
    pair,
};

use self::{
    events::Events,
    step::{Buffer, EventFields, Item, Size, Step},
};
use super::to_wire;

mod events;
mod step;

/// Approximate maximum size of a step. A client that does not read keeps one in memory.
pub(in super::super) const STEP_BYTES: usize = 64 << 10;

/// Larger values are not copied, but shared with the state.
const COPIED_BYTES_MAX: usize = 16 << 10;

/// Memory for a selected key. Its data is shared with the state.
const SELECTED_BYTES: usize = size_of::<usize>();

/// Numbers of the fields in `rpc.proto`.
mod field {
    pub(super) const RANGE_KVS: u32 = 2;
    pub(super) const WATCH_EVENTS: u32 = 11;
    pub(super) const PUT_PREV_KV: u32 = 2;
    pub(super) const DELETE_PREV_KVS: u32 = 3;
    pub(super) const TXN_RESPONSES: u32 = 3;
    pub(super) const OP_RANGE: u32 = 1;
    pub(super) const OP_PUT: u32 = 2;
    pub(super) const OP_DELETE_RANGE: u32 = 3;
    pub(super) const OP_TXN: u32 = 4;
}

/// The rest of an encoded message. Parts of it are encoded when they are needed.
pub(in super::super) struct Encoding {
    parts: VecDeque<Part>,
    size: Size,
    /// The parts that have ended in the last step. They keep its stored values from being freed.
    ended: Vec<Part>,
}

enum Part {
    Encoded(Vec<u8>),
    Shared(Bytes),
    Pairs(Pairs),
    /// With the position of the first event that is not encoded yet.
    Events(Events, usize),
    /// Read again when it is needed, because a transaction can have many ranges.
    Deferred {
        range: DeferredRange,
        keys: usize,
    },
}

/// Key-value pairs as a repeated field.
struct Pairs {
    field: u32,
    source: Source,
    /// Position of the first pair that is not encoded yet.
    next: usize,
}

enum Source {
    Selected(Selection),
    Owned(Vec<KeyValue>),
}

/// The end of a pair whose value is shared.
struct SharedEnd {
    value: Bytes,
    after: Vec<u8>,
}

impl Encoding {
    pub(in super::super) fn range(selection: Selection, header: ResponseHeader) -> Self {
        let (more, count) = (selection.more, selection.count);
        let pairs = Pairs::new(field::RANGE_KVS, Source::Selected(selection));
        Self::whole_range(Self::pairs(pairs), more, count, header)
    }

    fn deferred_range(range: DeferredRange) -> Self {
        let selection = range.select();
        let header = to_wire::only(selection.revision);
        let (more, count, keys) = (selection.more, selection.count, selection.len());
        let pairs = Pairs::new(field::RANGE_KVS, Source::Selected(selection));
        let pairs = Self::of(pairs.size(), Part::Deferred { range, keys });
        Self::whole_range(pairs, more, count, header)
    }

    fn whole_range(pairs: Self, more: bool, count: i64, header: ResponseHeader) -> Self {
        let before = pb::RangeResponse {
            header: Some(header),
            ..Default::default()
        };
        let after = pb::RangeResponse {
            more,
            count,
            ..Default::default()
        };
        Self::whole(&before).then(pairs).then(Self::whole(&after))
    }

    pub(in super::super) fn put(put: PutResponse, header: ResponseHeader) -> Self {
        let before = pb::PutResponse {
            header: Some(header),
            prev_kv: None,
        };
        let previous = Source::Owned(put.prev_kv.into_iter().collect());
        Self::whole(&before).then(Self::pairs(Pairs::new(field::PUT_PREV_KV, previous)))
    }

    pub(in super::super) fn delete_range(
        deleted: DeleteRangeResponse,
        header: ResponseHeader,
    ) -> Self {
        let before = pb::DeleteRangeResponse {
            header: Some(header),
            deleted: deleted.deleted,
            prev_kvs: Vec::new(),
        };
        let pairs = Pairs::new(field::DELETE_PREV_KVS, Source::Owned(deleted.prev_kvs));
        Self::whole(&before).then(Self::pairs(pairs))
    }

    /// Reads large ranges twice: here, to determine the size of the message, and when they are sent.
    pub(in super::super) fn txn(done: AppliedTxn, header: ResponseHeader) -> Self {
        let before = pb::TxnResponse {
            header: Some(header),
            succeeded: done.succeeded,
            responses: Vec::new(),
        };
        let responses = done.responses.into_iter().map(Self::op);
        responses.fold(Self::whole(&before), |all, response| {
            all.then(response.into_field(field::TXN_RESPONSES))
        })
    }

    pub(in super::super) fn watch(
        mut response: WatchResponse,
        packed: PackedEvents,
        header: ResponseHeader,
    ) -> Self {
        let events = Events::new(mem::take(&mut response.events), packed);
        let response = to_wire::watch_response(response, header);
        let sizes = events
            .iter()
            .map(|it| EventFields::from(&*it).size(field::WATCH_EVENTS));
        let size = sizes.fold(Size::default(), Size::and);
        Self::whole(&response).then(Self::of(size, Part::Events(events, 0)))
    }

    fn op(response: OpResponse<DeferredRange>) -> Self {
        match response {
            OpResponse::Range(range) => {
                let range = match range.done() {
                    Ok(read) => {
                        let pairs = Pairs::new(field::RANGE_KVS, Source::Owned(read.kvs));
                        let header = to_wire::only(read.revision);
                        Self::whole_range(Self::pairs(pairs), read.more, read.count, header)
                    }
                    Err(deferred) => Self::deferred_range(deferred),
                };
                range.into_field(field::OP_RANGE)
            }
            OpResponse::Put(put) => {
                let header = to_wire::only(put.revision);
                Self::put(put, header).into_field(field::OP_PUT)
            }
            OpResponse::DeleteRange(deleted) => {
                let header = to_wire::only(deleted.revision);
                Self::delete_range(deleted, header).into_field(field::OP_DELETE_RANGE)
            }
            OpResponse::Txn(nested) => {
                Self::txn(nested, ResponseHeader::default()).into_field(field::OP_TXN)
            }
        }
    }

    fn of(size: Size, part: Part) -> Self {
        Self {
            parts: [part].into(),
            size,
            ended: Vec::new(),
        }
    }

    fn whole(message: &impl Message) -> Self {
        let encoded = message.encode_to_vec();
        Self::of(Size::of(encoded.len()), Part::Encoded(encoded))
    }

    fn pairs(pairs: Pairs) -> Self {
        Self::of(pairs.size(), Part::Pairs(pairs))
    }

    fn then(mut self, mut other: Self) -> Self {
        self.size = self.size.and(other.size);
        self.parts.append(&mut other.parts);
        self
    }

    /// Makes this the content of a field in another message.
    fn into_field(mut self, field: u32) -> Self {
        let mut prefix = Vec::new();
        encode_key(field, WireType::LengthDelimited, &mut prefix);
        encode_varint(self.size.bytes, &mut prefix);
        self.size.bytes += prefix.len() as u64;
        self.parts.push_front(Part::Encoded(prefix));
        self
    }

    /// Size of the rest of the message.
    pub(in super::super) fn bytes(&self) -> u64 {
        self.size.bytes
    }

    /// Whether encoding it touches no more keys than this.
    pub(in super::super) fn has_keys_at_most(&self, limit: usize) -> bool {
        let keys = self.parts.iter().map(|part| match part {
            Part::Pairs(pairs) => Some(pairs.items().take(limit + 1).count()),
            Part::Events(events, _) => Some(events.len()),
            Part::Encoded(_) | Part::Shared(_) => Some(0),
            Part::Deferred { .. } => None,
        });
        keys.sum::<Option<usize>>().is_some_and(|it| it <= limit)
    }

    /// Whether the message contains stored values.
    pub(in super::super) fn has_references(&self) -> bool {
        self.size.stored_max > 0
    }

    /// Size of the largest stored value in the message.
    pub(in super::super) fn stored_bytes_max(&self) -> usize {
        self.size.stored_max
    }

    /// Returns the references to the stored values in the message. Takes long if there are many keys.
    pub(in super::super) fn references(&self) -> Vec<Reference> {
        let mut all = Vec::new();
        for part in &self.parts {
            match part {
                Part::Pairs(pairs) => all.extend(pairs.items().filter_map(|it| it.stored)),
                Part::Deferred { range, .. } => {
                    let selection = range.select();
                    all.extend((0..selection.len()).filter_map(|at| selection.reference(at)));
                }
                Part::Events(events, _) => {
                    all.extend((events.iter()).flat_map(|it| EventFields::from(&*it).references()));
                }
                Part::Encoded(_) | Part::Shared(_) => {}
            }
        }
        all
    }

    /// Estimated memory while the message is sent, apart from data that is shared with the state.
    pub(in super::super) fn memory_bytes(&self) -> u64 {
        let held = self.parts.iter().map(|part| match part {
            Part::Pairs(pairs) => pairs.memory_bytes(),
            Part::Encoded(encoded) => encoded.len(),
            Part::Events(events, _) => events.memory_bytes(),
            Part::Deferred { range, keys } if range.is_sorted() => keys * SELECTED_BYTES,
            Part::Shared(_) | Part::Deferred { .. } => 0,
        });
        let read = self.parts.iter().map(|part| match part {
            Part::Deferred { keys, .. } => keys * SELECTED_BYTES,
            _ => 0,
        });
        (STEP_BYTES + self.size.stored_max + held.sum::<usize>() + read.max().unwrap_or(0)) as u64
    }
}

/// The steps of the message.
impl Iterator for Encoding {
    type Item = Step;

    fn next(&mut self) -> Option<Step> {
        self.ended.clear();
        // The last pair of a step usually goes beyond its size.
        let most = STEP_BYTES + self.size.stored_max.min(STEP_BYTES);
        let expected = usize::try_from(self.size.bytes).map_or(most, |left| left.min(most));
        let mut step = Buffer {
            bytes: Vec::with_capacity(expected),
            gaps: Vec::new(),
        };
        while step.bytes.len() < STEP_BYTES {
            match self.parts.pop_front() {
                None => break,
                Some(Part::Shared(value)) if step.bytes.is_empty() => {
                    self.size.bytes -= value.len() as u64;
                    return Some(Step::Shared(value));
                }
                Some(shared @ Part::Shared(_)) => {
                    self.parts.push_front(shared);
                    break;
                }
                Some(Part::Encoded(encoded)) => step.bytes.extend_from_slice(&encoded),
                Some(Part::Deferred { range, .. }) => {
                    let pairs = Pairs::new(field::RANGE_KVS, Source::Selected(range.select()));
                    self.parts.push_front(Part::Pairs(pairs));
                }
                Some(Part::Events(events, next)) => match events.get(next) {
                    Some(event) => {
                        EventFields::from(&*event).encode(field::WATCH_EVENTS, &mut step);
                        self.parts.push_front(Part::Events(events, next + 1));
                    }
                    None => self.ended.push(Part::Events(events, next)),
                },
                Some(Part::Pairs(mut pairs)) => {
                    let end = pairs.encode(&mut step);
                    match pairs.get(pairs.next) {
                        Some(_) => self.parts.push_front(Part::Pairs(pairs)),
                        None => self.ended.push(Part::Pairs(pairs)),
                    }
                    if let Some(SharedEnd { value, after }) = end {
                        self.parts.push_front(Part::Encoded(after));
                        self.parts.push_front(Part::Shared(value));
                    }
                }
            }
        }
        self.size.bytes -= step.bytes.len() as u64;
        (!step.bytes.is_empty()).then_some(Step::Encoded(step))
    }
}

impl Pairs {
    fn new(field: u32, source: Source) -> Self {
        let next = 0;
        Self {
            field,
            source,
            next,
        }
    }

    fn get(&self, position: usize) -> Option<Item<'_>> {
        match &self.source {
            Source::Selected(selection) => Some(Item {
                pair: selection.get(position)?,
                stored: selection.reference(position),
            }),
            Source::Owned(kvs) => kvs.get(position).map(Item::from),
        }
    }

    fn shared_value(&self, position: usize) -> Bytes {
        let value = match &self.source {
            Source::Selected(selection) => selection.shared_value(position),
            Source::Owned(kvs) => kvs.get(position).map(|kv| kv.value.clone()),
        };
        value.unwrap_or_default()
    }

    fn memory_bytes(&self) -> usize {
        match &self.source {
            Source::Selected(selection) => selection.len() * SELECTED_BYTES,
            Source::Owned(kvs) => kvs.len() * size_of::<KeyValue>(),
        }
    }

    fn items(&self) -> impl Iterator<Item = Item<'_>> {
        (0..).map_while(|position| self.get(position))
    }

    fn size(&self) -> Size {
        self.items()
            .map(|item| item.size(self.field))
            .fold(Size::default(), Size::and)
    }

    /// Appends pairs until the step is complete or the next value is large.
    fn encode(&mut self, step: &mut Buffer) -> Option<SharedEnd> {
        while step.bytes.len() < STEP_BYTES {
            let position = self.next;
            let item = self.get(position)?;
            if item.pair.value.len() > COPIED_BYTES_MAX {
                item.encode_before_value(self.field, &mut step.bytes);
                let mut after = Vec::new();
                pair::encode_after_value(&item.pair, &mut after);
                self.next += 1;
                let value = self.shared_value(position);
                return Some(SharedEnd { value, after });
            }
            item.encode(self.field, step);
            self.next += 1;
        }
        None
    }
}

#[cfg(test)]
mod tests;
