//! Replaces tonic's own error codes and messages by those of grpc-go, which etcd's clients expect.

use http::{HeaderMap, HeaderValue, Response};
use percent_encoding::{AsciiSet, CONTROLS, percent_decode, percent_encode};
use tonic::{Code, Status, body::Body};

/// What grpc-go escapes in `grpc-message`, besides bytes outside ASCII. tonic also escapes spaces and punctuation.
const ESCAPED: &AsciiSet = &CONTROLS.add(b'%');

/// Spells the status in these headers or trailers, if they have one, as grpc-go does. Some clients do not unescape
/// its message, or need one even if it is empty.
pub(super) fn respell(headers: &mut HeaderMap) {
    if !headers.contains_key(Status::GRPC_STATUS) {
        return;
    }
    let message = headers
        .entry(Status::GRPC_MESSAGE)
        .or_insert(HeaderValue::from_static(""));
    if !message.is_empty() {
        let text: Vec<u8> = percent_decode(message.as_bytes()).collect();
        let escaped = percent_encode(&text, ESCAPED).to_string();
        *message = escaped.try_into().expect("printable ASCII");
    }
}

/// Rewrites a response if it is one of tonic's own errors; others pass unchanged. `path` is the
/// request's.
pub(super) fn rewrite(response: Response<Body>, path: &str) -> Response<Body> {
    // A response without a body has its status in the headers; others are not errors of tonic.
    let Some(status) = Status::from_header_map(response.headers()) else {
        return response;
    };
    let service_and_method = path
        .strip_prefix('/')
        .and_then(|path| path.rsplit_once('/'));
    match (status.code(), service_and_method) {
        (Code::Unimplemented, Some((service, method))) if status.message().is_empty() => {
            Status::unimplemented(format!("unknown method {method} for service {service}"))
                .into_http()
        }
        (Code::OutOfRange, _) => match too_large(&status) {
            Some(status) => status.into_http(),
            None => response,
        },
        _ => response,
    }
}

/// Does the same for an error that a handler gets from its request stream.
pub fn to_grpc_go_status(status: Status) -> Status {
    too_large(&status).unwrap_or(status)
}

/// Matches tonic's "Error, decoded message length too large: found X bytes, the limit is: Y bytes".
fn too_large(status: &Status) -> Option<Status> {
    let words = status
        .message()
        .strip_prefix("Error, decoded message length too large: found ")?;
    let (found, rest) = words.split_once(" bytes, the limit is: ")?;
    let limit = rest.strip_suffix(" bytes")?;
    let message = format!("grpc: received message larger than max ({found} vs. {limit})");
    Some(Status::resource_exhausted(message))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_go_escapes_is_escaped() {
        for (text, sent) in [
            ("", ""),
            ("a \"b\" {%20}\n\u{e4}", "a \"b\" {%2520}%0A%C3%A4"),
        ] {
            let mut headers = HeaderMap::new();
            Status::not_found(text).add_header(&mut headers).unwrap();
            respell(&mut headers);
            assert_eq!(headers["grpc-message"], sent);
            assert_eq!(Status::from_header_map(&headers).unwrap().message(), text);
        }
    }

    fn rewritten(status: Status, path: &str) -> (Code, String) {
        let response = rewrite(status.into_http(), path);
        let status = Status::from_header_map(response.headers()).expect("still an error");
        (status.code(), status.message().to_owned())
    }

    #[test]
    fn replaces_errors_of_tonic_by_those_of_grpc_go() {
        let unknown = rewritten(Status::unimplemented(""), "/etcdserverpb.KV/Nope");
        let text = "unknown method Nope for service etcdserverpb.KV";
        assert_eq!(unknown, (Code::Unimplemented, text.to_owned()));

        let tonic = "Error, decoded message length too large: found 9 bytes, the limit is: 5 bytes";
        let large = rewritten(Status::out_of_range(tonic), "/etcdserverpb.KV/Put");
        let text = "grpc: received message larger than max (9 vs. 5)";
        assert_eq!(large, (Code::ResourceExhausted, text.to_owned()));
    }

    #[test]
    fn leaves_other_responses_unchanged() {
        let ours = Status::out_of_range("etcdserver: mvcc: required revision has been compacted");
        assert_eq!(
            rewritten(ours.clone(), "/a/b"),
            (ours.code(), ours.message().to_owned())
        );
        let ours = Status::unimplemented("not yet");
        assert_eq!(
            rewritten(ours.clone(), "/a/b"),
            (ours.code(), ours.message().to_owned())
        );
        let plain = rewrite(Response::new(Body::empty()), "/health");
        assert!(Status::from_header_map(plain.headers()).is_none());
    }
}
