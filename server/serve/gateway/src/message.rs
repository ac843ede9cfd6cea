//! Converts messages between JSON and gRPC's frames: a flag, the length, and the message.

use std::error::Error;

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use prost::Message as _;
use prost_reflect::{DeserializeOptions, DynamicMessage, MessageDescriptor, SerializeOptions};
use serde_json::{Deserializer, Serializer};
use tonic::Status;

use crate::spellings;

/// Size of a frame's flag and length.
const FRAME_HEAD_BYTES: usize = 5;

/// Responses of more bytes are converted in parts, on another thread than the one that serves the
/// connection.
pub(crate) const LARGE_BYTES: usize = 64 << 10;

/// Field names as in the `.proto` files, 64-bit integers as strings, and no default values.
const RESPONSE: SerializeOptions = SerializeOptions::new().use_proto_field_name(true);

/// Ignores unknown fields and unknown names of enum values.
const REQUEST: DeserializeOptions = DeserializeOptions::new().deny_unknown_fields(false);

/// Converts the next JSON value of a request, and ignores what follows it.
///
/// # Errors
/// `INVALID_ARGUMENT` with the position of the error.
pub(crate) fn to_frame(json: &[u8], kind: MessageDescriptor) -> Result<Bytes, Status> {
    let read = DynamicMessage::deserialize_with_options(
        kind.clone(),
        &mut Deserializer::from_slice(json),
        &REQUEST,
    );
    // Simplifying takes a copy of the request, and loses the positions for errors.
    let read_simplified = || {
        let mut value = Deserializer::from_slice(json).into_iter().next()?.ok()?;
        spellings::simplify(&mut value, &kind);
        DynamicMessage::deserialize_with_options(kind.clone(), value, &REQUEST).ok()
    };
    let message = read.or_else(|error| read_simplified().ok_or_else(|| invalid_json(&error)))?;
    Ok(frame(&message))
}

/// Returns the frame of an empty message.
pub(crate) fn empty_frame() -> Bytes {
    Bytes::from_static(&[0; FRAME_HEAD_BYTES])
}

fn frame(message: &DynamicMessage) -> Bytes {
    let length = message.encoded_len();
    let mut frame = BytesMut::with_capacity(FRAME_HEAD_BYTES + length);
    frame.put_u8(0);
    frame.put_u32(length as u32);
    message
        .encode(&mut frame)
        .expect("the buffer is large enough");
    frame.freeze()
}

pub(crate) fn invalid_json(error: &serde_json::Error) -> Status {
    let (line, column) = (error.line(), error.column());
    let text = error.to_string();
    let position = format!(" at line {line} column {column}");
    let reason = text.strip_suffix(&position).unwrap_or(&text);
    Status::invalid_argument(format!("proto: (line {line}:{column}): {reason}"))
}

/// Removes the head of the first frame, and returns the size of its message. Returns `None` if the
/// message is incomplete, unless it is large.
pub(crate) fn split_head(received: &mut BytesMut) -> Option<usize> {
    let length = received.get(1..FRAME_HEAD_BYTES)?;
    let length = u32::from_be_bytes(length.try_into().expect("four bytes")) as usize;
    if length <= LARGE_BYTES && received.len() < FRAME_HEAD_BYTES + length {
        return None;
    }
    received.advance(FRAME_HEAD_BYTES);
    Some(length)
}

/// Form of a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Form {
    /// The message alone.
    Unary,
    /// A line of a stream: `{"result":…}`.
    Line,
}

impl Form {
    pub(crate) fn prefix(self) -> &'static str {
        match self {
            Self::Unary => "",
            Self::Line => r#"{"result":"#,
        }
    }

    pub(crate) fn suffix(self) -> &'static str {
        match self {
            Self::Unary => "",
            Self::Line => "}\n",
        }
    }
}

/// A response does not match its description.
pub(crate) type ConvertError = Box<dyn Error + Send + Sync>;

/// Converts a response to JSON.
pub(crate) fn to_json(
    message: Bytes,
    kind: MessageDescriptor,
    form: Form,
) -> Result<Vec<u8>, ConvertError> {
    let (prefix, suffix) = (form.prefix(), form.suffix());
    // Base64 takes a third more.
    let mut json = Vec::with_capacity(prefix.len() + message.len() * 3 / 2 + suffix.len());
    json.extend_from_slice(prefix.as_bytes());
    write_json(message, kind, &mut json)?;
    json.extend_from_slice(suffix.as_bytes());
    Ok(json)
}

/// Appends a message as a JSON object.
pub(crate) fn write_json(
    message: Bytes,
    kind: MessageDescriptor,
    json: &mut Vec<u8>,
) -> Result<(), ConvertError> {
    let message = DynamicMessage::decode(kind, message)?;
    Ok(message.serialize_with_options(&mut Serializer::new(json), &RESPONSE)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_the_spellings_that_go_accepts() {
        let read =
            |json: &str| to_frame(json.as_bytes(), crate::routes::METHODS["kv/txn"].input()).ok();
        let txn = |fields| format!(r#"{{"success":[{{"requestRange":{{{fields}}}}}]}}"#);
        let plain = read(&txn(
            r#""key":"Zm9vYmFy","limit":60,"revision":10000000,"sort_order":2"#,
        ));
        let unusual = read(&txn(
            r#""key":"Zm9v\r\nYmFy\n","limit":"60.0","revision":"1e+07","sort_order":2.0"#,
        ));
        assert!(plain.is_some() && plain == unusual, "{unusual:?}");
        for invalid in [
            r#""limit":"1.5""#,
            r#""key":"Zm9v YmFy""#,
            r#""limit":"7587869753155676123.0""#,
        ] {
            assert_eq!(read(&txn(invalid)), None, "{invalid}");
        }
    }

    #[test]
    fn splits_frames_that_arrive_in_pieces() {
        let mut received = BytesMut::from(&[0, 0, 0, 0, 2, b'a'][..]);
        assert_eq!(split_head(&mut received), None);
        received.extend_from_slice(&[b'b', 0, 0, 0, 0, 0, 0]);
        assert_eq!(split_head(&mut received), Some(2));
        assert_eq!(received.split_to(2), "ab");
        assert_eq!(split_head(&mut received), Some(0));
        assert_eq!(split_head(&mut received), None);
        received.extend_from_slice(&[1, 0, 0, 0]);
        assert_eq!(split_head(&mut received), Some(1 << 24));
    }
}
