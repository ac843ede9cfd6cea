//! Errors as JSON, in a form that clients of all versions of etcd understand (docs/etcd/errors.md §3).

use axum::response::{IntoResponse as _, Response};
use http::{HeaderValue, StatusCode, header};
use serde::Serialize;
use tonic::{Code, Status};

/// nginx's code for a client that has closed its request. It has no name in HTTP.
const CLIENT_CLOSED_REQUEST: u16 = 499;

/// Fields of an error, in the order of etcd.
#[derive(Serialize)]
struct Failure<'a> {
    error: &'a str,
    code: i32,
    message: &'a str,
}

/// Fields of an error in a stream, in the order of etcd.
#[derive(Serialize)]
struct StreamFailure<'a> {
    grpc_code: i32,
    http_code: u16,
    message: &'a str,
    http_status: &'a str,
    code: i32,
}

/// The response to a unary call that has failed, or that does not exist.
pub(crate) fn response(status: &Status) -> Response {
    let failure = Failure {
        error: status.message(),
        code: status.code() as i32,
        message: status.message(),
    };
    with_status(status, encode(&failure))
}

/// The response to an unknown path.
pub(crate) fn not_found() -> Response {
    response(&Status::not_found("Not Found"))
}

/// The response to a stream that has failed before its first message.
pub(crate) fn stream_response(status: &Status) -> Response {
    with_status(status, in_stream(status) + "\n")
}

/// The last line of a stream that has failed.
pub(crate) fn in_stream(status: &Status) -> String {
    let http_status = http_status(status.code());
    let failure = StreamFailure {
        grpc_code: status.code() as i32,
        http_code: http_status.as_u16(),
        message: status.message(),
        http_status: http_status.canonical_reason().unwrap_or_default(),
        code: status.code() as i32,
    };
    format!(r#"{{"error":{}}}"#, encode(&failure))
}

fn encode(failure: &impl Serialize) -> String {
    serde_json::to_string(failure).expect("texts and numbers can be encoded")
}

fn with_status(status: &Status, body: String) -> Response {
    let head = [(header::CONTENT_TYPE, "application/json")];
    let http_status = http_status(status.code());
    let mut response = (http_status, head, body).into_response();
    if http_status == StatusCode::UNAUTHORIZED
        && let Ok(message) = HeaderValue::from_str(status.message())
    {
        response
            .headers_mut()
            .insert(header::WWW_AUTHENTICATE, message);
    }
    response
}

fn http_status(code: Code) -> StatusCode {
    match code {
        Code::Ok => StatusCode::OK,
        Code::InvalidArgument | Code::FailedPrecondition | Code::OutOfRange => {
            StatusCode::BAD_REQUEST
        }
        Code::Unauthenticated => StatusCode::UNAUTHORIZED,
        Code::PermissionDenied => StatusCode::FORBIDDEN,
        Code::NotFound => StatusCode::NOT_FOUND,
        Code::AlreadyExists | Code::Aborted => StatusCode::CONFLICT,
        Code::ResourceExhausted => StatusCode::TOO_MANY_REQUESTS,
        Code::Cancelled => {
            StatusCode::from_u16(CLIENT_CLOSED_REQUEST).expect("a number below 1000")
        }
        Code::Unknown | Code::Internal | Code::DataLoss => StatusCode::INTERNAL_SERVER_ERROR,
        Code::Unimplemented => StatusCode::NOT_IMPLEMENTED,
        Code::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
        Code::DeadlineExceeded => StatusCode::GATEWAY_TIMEOUT,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_have_the_order_of_etcd() {
        let failed = Status::unknown("no");
        let body = http_body_util::BodyExt::collect(response(&failed).into_body());
        let body = futures_util::FutureExt::now_or_never(body).expect("the body is complete");
        let body = body.expect("no error").to_bytes();
        assert_eq!(body, r#"{"error":"no","code":2,"message":"no"}"#);
        let in_stream = in_stream(&failed);
        let expected = r#"{"error":{"grpc_code":2,"http_code":500,"message":"no","http_status":"Internal Server Error","code":2}}"#;
        assert_eq!(in_stream, expected);
    }
}
