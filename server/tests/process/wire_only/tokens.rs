//! Tokens in the metadata of requests.

use std::time::{Duration, Instant};

use quorate_proto::etcdserverpb::{AuthStatusRequest, RangeRequest, kv_client::KvClient};
use tokio::time::timeout;
use tonic::{Code, Status};

use super::{on_both, refusal};
use crate::{
    grpc::{Program, send},
    harness::Client,
};

/// `--auth-token-ttl` for the test in which a token expires.
const TTL: Duration = Duration::from_secs(3);

fn no_token() -> (Code, String) {
    let text = "etcdserver: invalid auth token".to_owned();
    (Code::Unauthenticated, text)
}

/// Adds the user `root` with the password `root`, and enables authentication.
async fn turn_on(client: &Client) {
    let calls = "user add root root\nuser grant-role root root\nauth enable";
    let sent = send(client, calls).await;
    sent.expect("authentication is still disabled");
}

async fn get(client: &Client, token: &str) -> Result<(), Status> {
    client.with_token(Some(token)).get("a").await.map(drop)
}

/// Corner cases 126 and 127.
#[test]
fn malformed_tokens_are_refused() {
    on_both(&[], async |client, _| {
        turn_on(client).await;
        for token in ["garbage", "abc.1", "abc.", ".1", "a.b.c"] {
            let refused = refusal(get(client, token).await);
            assert_eq!(refused, no_token(), "{token}");
        }
        let token = client
            .with_token(Some("garbage"))
            .log_in("root", "root")
            .await;
        let token = token.expect("a login needs no valid token");
        get(client, &token).await.expect("root's token");
    });
}

/// Corner case 128. A token contains the log index at which it was issued; etcd waits until it has
/// applied that index. Quorate waits only for the entries that are committed, because a restored
/// cluster may never reach it.
#[test]
fn request_waits_for_the_log_index_of_its_token() {
    on_both(&[], async |client, program| {
        turn_on(client).await;
        let request = RangeRequest {
            key: "a".into(),
            // The server has no other reason to wait.
            serializable: true,
            ..Default::default()
        };
        // The deadline is longer than the client waits, so that the server does not end the call at
        // the same time.
        let client = client.with_token(Some("abcdefghijklmnop.999999999"));
        if matches!(program, Program::Quorate) {
            assert_eq!(refusal(client.call(request).await), no_token());
            return;
        }
        let began = Instant::now();
        let answer = timeout(Duration::from_secs(1), client.call(request)).await;
        let no_answer = |_| Err(Status::deadline_exceeded("no answer"));
        let (code, text) = refusal(answer.unwrap_or_else(no_answer));
        assert!(
            matches!(code, Code::DeadlineExceeded | Code::Cancelled),
            "{code:?}: {text}"
        );
        assert!(began.elapsed() >= Duration::from_millis(900));
    });
}

/// Corner case 139.
#[test]
fn password_change_invalidates_tokens() {
    on_both(&[], async |client, _| {
        turn_on(client).await;
        let old = client.log_in("root", "root").await.expect("login");
        let root = client.with_token(Some(&old));
        let changed = send(&root, "user passwd root other").await;
        changed.expect("root has the permission");
        assert_eq!(refusal(get(client, &old).await), no_token());
        let (code, text) = refusal(client.log_in("root", "root").await);
        let expected = "etcdserver: authentication failed, invalid user ID or password";
        assert_eq!((code, &*text), (Code::InvalidArgument, expected));
        let new = client.log_in("root", "other").await.expect("login");
        get(client, &new).await.expect("root's new token");
    });
}

/// Corner case 140.
#[test]
fn unused_token_expires() {
    let flag = format!("--auth-token-ttl={}", TTL.as_secs());
    on_both(&[&flag], async |client, _| {
        turn_on(client).await;
        let idle = client.log_in("root", "root").await.expect("login");
        while !lasts_while_used(client).await {}
        assert_eq!(refusal(get(client, &idle).await), no_token());
    });
}

/// Uses a new token continuously for twice its TTL and checks that it stays valid. Returns false if
/// the machine was so busy that the token was unused for its whole TTL, so that the result means
/// nothing.
async fn lasts_while_used(client: &Client) -> bool {
    let token = client.log_in("root", "root").await.expect("login");
    let began = Instant::now();
    let mut used_at = began;
    while began.elapsed() < TTL * 2 {
        tokio::time::sleep(TTL / 10).await;
        let asked_at = Instant::now();
        let answer = get(client, &token).await;
        if used_at.elapsed() >= TTL {
            return false;
        }
        answer.expect("a token in use does not expire");
        used_at = asked_at;
    }
    true
}

/// Corner case 149. Quorate also accepts `Bearer TOKEN`, like newer releases of etcd.
#[test]
fn token_is_accepted_in_the_authorization_header() {
    on_both(&[], async |client, program| {
        turn_on(client).await;
        let token = client.log_in("root", "root").await.expect("login");
        for (value, since_3_6) in [(token.clone(), false), (format!("Bearer {token}"), true)] {
            let mut request = tonic::Request::new(RangeRequest {
                key: "a".into(),
                ..Default::default()
            });
            let value = value.parse().expect("visible ASCII");
            request.metadata_mut().insert("authorization", value);
            let answer = KvClient::new(client.channel()).range(request).await;
            if since_3_6 && matches!(program, Program::Etcd(_)) {
                assert_eq!(refusal(answer), no_token());
            } else {
                answer.expect("root's token");
            }
        }
    });
}

/// Corner case 150. Quorate needs no token, like etcd 3.7. etcd 3.5 does.
#[test]
fn auth_status_needs_no_token() {
    on_both(&[], async |client, program| {
        turn_on(client).await;
        let answer = client.call(AuthStatusRequest {}).await;
        if let Program::Etcd(_) = program {
            let text = "etcdserver: user name is empty".to_owned();
            assert_eq!(refusal(answer), (Code::InvalidArgument, text));
        } else {
            assert!(answer.expect("an answer").enabled);
        }
    });
}
