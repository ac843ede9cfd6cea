//! Tests of the plain HTTP pages.

use http::{Method, Request, StatusCode, header};
use http_body_util::BodyExt as _;
use quorate_runtime::task;
use quorate_waiting::{Observed as _, eventually};
use tonic::body::Body;
use tower::ServiceExt as _;

use super::support::{Member, WAIT_LIMIT, put};

/// Requests a page and returns status, `Content-Type`, `Allow` and body.
pub(super) async fn ask(
    member: &Member,
    method: Method,
    path: &str,
) -> (StatusCode, String, Option<String>, String) {
    let request = Request::builder()
        .method(method)
        .uri(path)
        .body(Body::empty());
    let answer = member
        .channel()
        .oneshot(request.expect("a request"))
        .await
        .expect("an answer");
    let (head, body) = answer.into_parts();
    let text_of = |name| {
        let value = head.headers.get(name)?;
        Some(value.to_str().expect("text").to_owned())
    };
    let (kind, allow) = (text_of(header::CONTENT_TYPE), text_of(header::ALLOW));
    let body = body.collect().await.expect("a body").to_bytes();
    (
        head.status,
        kind.unwrap_or_default(),
        allow,
        String::from_utf8(body.to_vec()).expect("text"),
    )
}

pub(super) async fn a_stalled_log_fails_the_checks_of_health_and_readiness(member: Member) {
    let get = async |path| ask(&member, Method::GET, path).await;
    let (end, mut kv) = (member.disk.stall(), member.kv());
    let waiting = task::spawn(async move { kv.put(put("a", "b")).await });
    let is_not_ready = async || {
        get("/readyz/disk")
            .await
            .such_that(|it| it.0 != StatusCode::OK)
    };
    eventually("the disk is not ready", WAIT_LIMIT, is_not_ready).await;
    let reason = "a write of the log has not completed for ";
    for (path, start) in [("/readyz", "[-]disk failed: "), ("/health", "DISK ERROR:")] {
        let (status, .., body) = get(path).await;
        assert_eq!(status, StatusCode::SERVICE_UNAVAILABLE, "{path}");
        assert!(body.contains(&format!("{start}{reason}")), "{body}");
    }
    assert_eq!(get("/livez").await.0, StatusCode::OK);

    end.raise();
    // The put may have timed out.
    let _ = waiting.await;
    member.kv().put(put("a", "c")).await.expect("a put");
    for path in ["/readyz?verbose", "/health"] {
        let (status, .., body) = get(path).await;
        assert!(status.is_success() && !body.contains("disk"), "{body}");
    }
}

pub(super) async fn pages_support_only_get(member: Member) {
    let text = "text/plain; charset=utf-8".to_owned();
    for path in [
        "/health",
        "/health?serializable=true",
        "/health?exclude=NOSPACE",
    ] {
        let healthy = ask(&member, Method::GET, path).await;
        let body = r#"{"health":"true","reason":""}"#.to_owned();
        assert_eq!(healthy, (StatusCode::OK, text.clone(), None, body));
    }
    let (status, kind, _, version) = ask(&member, Method::GET, "/version").await;
    assert_eq!((status, &*kind), (StatusCode::OK, "application/json"));
    assert!(
        version.starts_with(r#"{"etcdserver":"3.7.4","etcdcluster":""#),
        "{version}"
    );

    for path in ["/health", "/version"] {
        for method in [Method::POST, Method::PUT, Method::DELETE] {
            let refused = ask(&member, method, path).await;
            let (body, allow) = ("Method Not Allowed\n".to_owned(), Some("GET".to_owned()));
            assert_eq!(
                refused,
                (StatusCode::METHOD_NOT_ALLOWED, text.clone(), allow, body)
            );
        }
        let (status, _, allow, body) = ask(&member, Method::HEAD, path).await;
        assert_eq!(status, StatusCode::METHOD_NOT_ALLOWED);
        assert_eq!(
            (allow.as_deref(), &*body),
            (Some("GET"), ""),
            "HEAD has no body"
        );
    }
}

pub(super) async fn unknown_pages_are_not_found(member: Member) {
    for path in ["/", "/v2/keys", "/healthy"] {
        let (status, _, _, body) = ask(&member, Method::GET, path).await;
        assert_eq!(
            (status, &*body),
            (StatusCode::NOT_FOUND, "404 page not found\n"),
            "{path}"
        );
    }
}

pub(super) async fn no_answer_lets_another_origin_read_it(member: Member) {
    for (method, path, status) in [
        (Method::OPTIONS, "/", StatusCode::OK),
        (Method::OPTIONS, "/v3/kv/put", StatusCode::OK),
        (Method::GET, "/health", StatusCode::OK),
        (Method::GET, "/nothing", StatusCode::NOT_FOUND),
    ] {
        let request = Request::builder().method(method).uri(path);
        let request = request.body(Body::empty()).expect("a request");
        let answer = member.channel().oneshot(request).await.expect("an answer");
        assert_eq!(answer.status(), status, "{path}");
        let origin = answer.headers().get(header::ACCESS_CONTROL_ALLOW_ORIGIN);
        assert_eq!(origin, None, "{path}");
    }
}
