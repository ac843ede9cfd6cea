//! Converts a large response to JSON while it is received, so that it is never in memory as a whole.
//!
//! The elements of a repeated field must follow each other, as in all messages that this server
//! encodes.

use bytes::{Buf as _, BytesMut};
use prost::encoding::{WireType, decode_key, decode_varint};
use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};

use super::message::{self, ConvertError, Form, LARGE_BYTES};

/// A message whose first fields are converted.
pub(crate) struct LargeMessage {
    /// The message and the large messages in it that have begun, outermost first.
    open: Vec<Object>,
    form: Form,
    /// JSON that was not returned yet.
    json: Vec<u8>,
}

/// A JSON object that is not closed yet.
struct Object {
    kind: MessageDescriptor,
    /// Encoded size of the fields that have not begun, bytes.
    left: usize,
    last: Option<FieldDescriptor>,
}

/// The beginning of an encoded field.
struct FieldHead {
    number: u32,
    bytes: usize,
    /// Size of the string or message that follows.
    content_bytes: usize,
}

impl LargeMessage {
    /// Begins a message with this encoded size.
    pub(crate) fn new(kind: MessageDescriptor, bytes: usize, form: Form) -> Self {
        let mut message = Self {
            open: Vec::new(),
            form,
            json: form.prefix().into(),
        };
        message.open_object(kind, bytes);
        message
    }

    /// Encoded size of what is not converted yet.
    pub(crate) fn bytes_left(&self) -> usize {
        self.open.iter().map(|object| object.left).sum()
    }

    pub(crate) fn is_complete(&self) -> bool {
        self.open.is_empty()
    }

    /// Removes all complete fields of the message from `received`, and returns their JSON.
    ///
    /// # Errors
    /// The message does not match its description.
    pub(crate) fn convert(&mut self, received: &mut BytesMut) -> Result<Vec<u8>, ConvertError> {
        while self.step(received)? {}
        if self.is_complete() {
            self.json.extend_from_slice(self.form.suffix().as_bytes());
        }
        Ok(std::mem::take(&mut self.json))
    }

    /// Converts a field, or opens or closes an object. Returns `false` if more input is needed, or if the
    /// message is complete.
    fn step(&mut self, received: &mut BytesMut) -> Result<bool, ConvertError> {
        let Some(object) = self.open.last_mut() else {
            return Ok(false);
        };
        if object.left == 0 {
            object.end_field(&mut self.json);
            self.json.push(b'}');
            self.open.pop();
            return Ok(true);
        }
        let Some(head) = FieldHead::parse(received) else {
            return Ok(false);
        };
        let field = object.kind.get_field(head.number).ok_or("unknown field")?;
        let bytes = head.bytes + head.content_bytes;
        let left = object
            .left
            .checked_sub(bytes)
            .ok_or("a field is too long")?;
        match field.kind() {
            Kind::Message(kind) if head.content_bytes > LARGE_BYTES => {
                object.left = left;
                object.begin_value(field, &mut self.json);
                received.advance(head.bytes);
                self.open_object(kind, head.content_bytes);
            }
            _ if received.len() < bytes => return Ok(false),
            _ => {
                object.left = left;
                let mut alone = Vec::with_capacity(2 * bytes);
                let encoded = received.split_to(bytes).freeze();
                message::write_json(encoded, object.kind.clone(), &mut alone)?;
                if let Some(value) = only_value(&alone, &field) {
                    object.begin_value(field, &mut self.json);
                    self.json.extend_from_slice(value);
                }
            }
        }
        Ok(true)
    }

    fn open_object(&mut self, kind: MessageDescriptor, bytes: usize) {
        self.json.push(b'{');
        self.open.push(Object {
            kind,
            left: bytes,
            last: None,
        });
    }
}

impl Object {
    /// Writes everything between the previous value and the next one.
    fn begin_value(&mut self, field: FieldDescriptor, json: &mut Vec<u8>) {
        if self.last.as_ref() == Some(&field) {
            return json.push(b',');
        }
        self.end_field(json);
        let separator = if self.last.is_some() { "," } else { "" };
        let list = if field.is_list() { "[" } else { "" };
        json.extend(format!("{separator}\"{}\":{list}", field.name()).bytes());
        self.last = Some(field);
    }

    fn end_field(&self, json: &mut Vec<u8>) {
        if self.last.as_ref().is_some_and(FieldDescriptor::is_list) {
            json.push(b']');
        }
    }
}

impl FieldHead {
    /// Returns `None` if the head is incomplete.
    fn parse(encoded: &[u8]) -> Option<Self> {
        let mut rest = encoded;
        let (number, wire_type) = decode_key(&mut rest).ok()?;
        // etcd's messages have no numbers of a fixed size.
        let value = decode_varint(&mut rest).ok()?;
        Some(Self {
            number,
            bytes: encoded.len() - rest.len(),
            content_bytes: match wire_type {
                WireType::LengthDelimited => value as usize,
                _ => 0,
            },
        })
    }
}

/// Returns `VALUE` of `{"name":VALUE}` or `{"name":[VALUE]}`, and `None` for `{}`.
fn only_value<'a>(object: &'a [u8], field: &FieldDescriptor) -> Option<&'a [u8]> {
    let bracket = usize::from(field.is_list());
    let start = r#"{"":"#.len() + field.name().len() + bracket;
    object.get(start..object.len() - "}".len() - bracket)
}

#[cfg(test)]
mod tests {
    use prost::Message as _;
    use quorate_proto::{
        etcdserverpb::{
            RangeResponse, ResponseHeader, ResponseOp, TxnResponse, response_op::Response,
        },
        mvccpb::KeyValue,
    };

    use super::*;

    fn range(keys: i64, value_bytes: usize) -> Response {
        let kv = |number: i64| KeyValue {
            key: number.to_string().into(),
            value: vec![b'v'; value_bytes].into(),
            lease: -number,
            ..KeyValue::default()
        };
        Response::ResponseRange(RangeResponse {
            header: Some(ResponseHeader::default()),
            kvs: (0..keys).map(kv).collect(),
            more: true,
            count: keys,
        })
    }

    fn txn(responses: Vec<Response>) -> TxnResponse {
        let responses = responses.into_iter().map(Some);
        TxnResponse {
            header: None,
            succeeded: true,
            responses: responses.map(|response| ResponseOp { response }).collect(),
        }
    }

    #[test]
    fn parts_add_up_to_the_json_of_the_whole_message() {
        let nested = Response::ResponseTxn(txn(vec![range(0, 0), range(2, LARGE_BYTES)]));
        let encoded = txn(vec![range(500, 500), nested, range(1, 1)]).encode_to_vec();
        let kind = crate::routes::METHODS["kv/txn"].output();
        let mut expected = Vec::new();
        message::write_json(encoded.clone().into(), kind.clone(), &mut expected).unwrap();
        for part_bytes in [1, 1_000] {
            let mut message = LargeMessage::new(kind.clone(), encoded.len(), Form::Unary);
            let (mut received, mut json) = (BytesMut::new(), Vec::new());
            for part in encoded.chunks(part_bytes) {
                assert!(!message.is_complete());
                received.extend_from_slice(part);
                json.extend(message.convert(&mut received).unwrap());
                assert!(received.len() < 2 * LARGE_BYTES);
            }
            assert!(message.is_complete());
            assert!(json == expected, "parts of {part_bytes} bytes");
        }
    }
}
