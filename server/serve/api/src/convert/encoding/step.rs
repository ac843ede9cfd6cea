//! One step of a message. Stored values are read directly into it, after the rest is encoded.

use bytes::Bytes;
use prost::encoding::{WireType, encode_key, encode_varint, encoded_len_varint, key_len};
use quorate_core::{
    kv::{Event, KeyValue},
    selection::Pair,
    values::Reference,
};
use quorate_proto::{mvccpb::event::EventType, pair};
use quorate_storage::{Unreadable, Values};

/// Numbers of the fields of an event in `kv.proto`.
mod field {
    pub(super) const TYPE: u32 = 1;
    pub(super) const KV: u32 = 2;
    pub(super) const PREV_KV: u32 = 3;
}

/// A part of a message; never empty.
pub(crate) enum Step {
    /// A large value that the state has.
    Shared(Bytes),
    Encoded(Buffer),
}

/// Encoded bytes, with gaps for stored values.
pub(crate) struct Buffer {
    pub(super) bytes: Vec<u8>,
    pub(super) gaps: Vec<(usize, Reference)>,
}

impl Step {
    /// Fills the gaps. The [`Encoding`](super::Encoding) keeps their values until its next step.
    pub(crate) async fn complete(self, values: &Values) -> Result<Bytes, Unreadable> {
        match self {
            Self::Shared(value) => Ok(value),
            Self::Encoded(Buffer { mut bytes, gaps }) => {
                values.fill(&mut bytes, &gaps).await?;
                Ok(bytes.into())
            }
        }
    }
}

/// A key-value pair whose value may be stored in a file.
#[derive(Clone, Copy)]
pub(super) struct Item<'a> {
    pub(super) pair: Pair<'a>,
    pub(super) stored: Option<Reference>,
}

impl<'a> From<&'a KeyValue> for Item<'a> {
    fn from(kv: &'a KeyValue) -> Self {
        Self {
            pair: kv.into(),
            stored: kv.reference(),
        }
    }
}

/// The size of some fields, and that of their largest stored value.
#[derive(Clone, Copy, Default)]
pub(super) struct Size {
    pub(super) bytes: u64,
    pub(super) stored_max: usize,
}

impl Size {
    pub(super) fn of(bytes: usize) -> Self {
        Self {
            bytes: bytes as u64,
            stored_max: 0,
        }
    }

    pub(super) fn and(self, other: Self) -> Self {
        Self {
            bytes: self.bytes + other.bytes,
            stored_max: self.stored_max.max(other.stored_max),
        }
    }

    /// Adds what makes these fields the content of another one.
    fn in_field(self, field: u32) -> Self {
        self.and(Self::of(key_len(field) + encoded_len_varint(self.bytes)))
    }
}

impl Item<'_> {
    fn value_bytes(&self) -> usize {
        self.stored
            .map_or(self.pair.value.len(), Reference::value_bytes)
    }

    pub(super) fn size(&self, field: u32) -> Size {
        let content = Size {
            bytes: pair::encoded_len(&self.pair, self.value_bytes()) as u64,
            stored_max: self.stored.map_or(0, Reference::value_bytes),
        };
        content.in_field(field)
    }

    /// Encodes the pair as a field, up to the length of its value.
    pub(super) fn encode_before_value(&self, field: u32, out: &mut Vec<u8>) {
        encode_key(field, WireType::LengthDelimited, out);
        encode_varint(
            pair::encoded_len(&self.pair, self.value_bytes()) as u64,
            out,
        );
        pair::encode_before_value(&self.pair, self.value_bytes(), out);
    }

    pub(super) fn encode(&self, field: u32, out: &mut Buffer) {
        self.encode_before_value(field, &mut out.bytes);
        let start = out.bytes.len();
        match self.stored {
            None => out.bytes.extend_from_slice(self.pair.value),
            Some(reference) => {
                out.gaps.push((start, reference));
                out.bytes.resize(start + reference.value_bytes(), 0);
            }
        }
        pair::encode_after_value(&self.pair, &mut out.bytes);
    }
}

/// The fields of an event.
pub(super) struct EventFields<'a> {
    kind: EventType,
    kv: Item<'a>,
    prev: Option<Item<'a>>,
}

impl<'a> From<&'a Event> for EventFields<'a> {
    fn from(event: &'a Event) -> Self {
        let (kind, kv, prev) = match event {
            Event::Put { kv, prev } => (EventType::Put, kv.into(), prev),
            Event::Delete {
                key,
                mod_revision,
                prev,
            } => {
                let pair = Pair {
                    key,
                    create_revision: 0,
                    mod_revision: *mod_revision,
                    version: 0,
                    value: &[],
                    lease: None,
                };
                (EventType::Delete, Item { pair, stored: None }, prev)
            }
        };
        let prev = prev.as_ref().map(Item::from);
        Self { kind, kv, prev }
    }
}

impl EventFields<'_> {
    pub(super) fn references(&self) -> impl Iterator<Item = Reference> + use<> {
        (self.kv.stored.into_iter()).chain(self.prev.and_then(|it| it.stored))
    }

    pub(super) fn size(&self, field: u32) -> Size {
        self.content().in_field(field)
    }

    fn content(&self) -> Size {
        // The default value is not encoded.
        let kind = match self.kind {
            EventType::Put => 0,
            EventType::Delete => key_len(field::TYPE) + 1,
        };
        let prev = self.prev.map(|it| it.size(field::PREV_KV));
        Size::of(kind)
            .and(self.kv.size(field::KV))
            .and(prev.unwrap_or_default())
    }

    pub(super) fn encode(&self, field: u32, out: &mut Buffer) {
        encode_key(field, WireType::LengthDelimited, &mut out.bytes);
        encode_varint(self.content().bytes, &mut out.bytes);
        if self.kind == EventType::Delete {
            encode_key(field::TYPE, WireType::Varint, &mut out.bytes);
            encode_varint(EventType::Delete as u64, &mut out.bytes);
        }
        self.kv.encode(field::KV, out);
        if let Some(prev) = self.prev {
            prev.encode(field::PREV_KV, out);
        }
    }
}
