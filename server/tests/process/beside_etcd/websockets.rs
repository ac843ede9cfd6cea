//! The JSON gateway over WebSocket.

use std::time::Duration;

use futures_util::{SinkExt as _, StreamExt as _};
use http::{HeaderName, HeaderValue, header};
use tokio::{io::AsyncWriteExt as _, net::TcpStream, time::timeout};
use tokio_tungstenite::{
    WebSocketStream, client_async,
    tungstenite::{
        Error, Message, client::IntoClientRequest as _, protocol::frame::coding::CloseCode,
    },
};

use super::{compare, pages::normalize};
use crate::harness::{Cluster, FAST_ALONE, run};

/// Requests as `> PATH MESSAGE | MESSAGE`, each followed by the lines of its response, and by `end`
/// if the server closes the connection.
const SESSION: &str = r#"
> /v3/kv/put {"key":"Zm9v","value":"YmFy"}
  {"header":{"revision":"2"}}
  end
> /v3beta/kv/range?method=GET {"key":"Zm9v","keys_only":true}
  {"count":"1","header":{"revision":"2"},"kvs":[{"create_revision":"2","key":"Zm9v","mod_revision":"2","version":"1"}]}
  end
> /v3/kv/range {"key":""}
  {"code":3,"message":"etcdserver: key is not provided"}
  end
> /v3/nothing {}
  {"code":5,"message":"Not Found"}
  end
> /v3/lease/keepalive {"ID":7} | {"ID":8}
  {"result":{"ID":"7","header":{"revision":"2"}}}
  {"result":{"ID":"8","header":{"revision":"2"}}}
> /v3/watch {"create_request": | {"key":"Zm9v","start_revision":2}}
  {"result":{"created":true,"header":{"revision":"2"}}}
  {"result":{"events":[{"kv":{"create_revision":"2","key":"Zm9v","mod_revision":"2","value":"YmFy","version":"1"}}],"header":{"revision":"2"}}}
"#;

/// How long a response may take.
const RESPONSE_TIME: Duration = Duration::from_secs(20);

type Socket = WebSocketStream<TcpStream>;

async fn open(port: u16, path: &str, headers: &[(HeaderName, &str)]) -> Result<Socket, Error> {
    let mut request = format!("ws://127.0.0.1:{port}{path}").into_client_request()?;
    for (name, value) in headers {
        let value = HeaderValue::from_str(value)?;
        request.headers_mut().insert(name, value);
    }
    let stream = TcpStream::connect(("127.0.0.1", port)).await?;
    client_async(request, stream)
        .await
        .map(|(socket, _)| socket)
}

/// Returns the next message, or `None` if the connection has ended.
async fn next(socket: &mut Socket) -> Option<Message> {
    let message = timeout(RESPONSE_TIME, socket.next()).await;
    message.expect("a message in time").and_then(Result::ok)
}

#[test]
fn gateway_over_websocket() {
    compare(SESSION, async |client, transcript| {
        for (number, line) in SESSION.lines().enumerate() {
            let Some((path, messages)) = line
                .strip_prefix("> ")
                .and_then(|request| request.split_once(' '))
            else {
                continue;
            };
            transcript.note(line);
            let mut socket = open(client.port(), path, &[]).await.expect("accepted");
            for message in messages.split(" | ") {
                socket.send(Message::text(message)).await.expect("sent");
            }
            let answers = SESSION.lines().skip(number + 1);
            for _ in answers.take_while(|line| line.starts_with(' ')) {
                transcript.note(match next(&mut socket).await {
                    Some(Message::Text(text)) => {
                        let mut json = serde_json::from_str(&text).expect("JSON");
                        normalize(&mut json);
                        format!("  {json}")
                    }
                    // etcd closes the connection without a message.
                    _ => "  end".to_owned(),
                });
            }
        }
    });
}

#[test]
fn errors_on_a_websocket_end_the_connection() {
    run(async |directory| {
        let cluster = Cluster::start(&directory, 1, FAST_ALONE).await;
        let client = cluster.members[0].client();
        let code = async |socket: &mut Socket| match next(socket).await {
            Some(Message::Close(Some(end))) => end.code,
            other => panic!("{other:?}"),
        };
        let open = async || open(client.port(), "/v3/watch", &[]).await;

        let mut unmasked = open().await.expect("accepted");
        let frame = [0x81, 0];
        unmasked.get_mut().write_all(&frame).await.expect("sent");
        assert_eq!(code(&mut unmasked).await, CloseCode::Protocol);

        let mut large = open().await.expect("accepted");
        let spaces = " ".repeat(8 << 20);
        // The server does not read all of it.
        let _ = large.send(Message::text(spaces)).await;
        assert_eq!(code(&mut large).await, CloseCode::Size);

        let mut invalid = open().await.expect("accepted");
        invalid.send(Message::text("{x")).await.expect("sent");
        let error = next(&mut invalid).await.expect("an error");
        assert!(error.to_string().contains("key must be a string"));
        assert_eq!(code(&mut invalid).await, CloseCode::Normal);
        client.put("a", "b").await.expect("the member still works");
    });
}

#[test]
fn websockets_of_other_web_pages_are_refused() {
    run(async |directory| {
        let flags = [FAST_ALONE, &["--cors=http://page.test:8080"]].concat();
        let cluster = Cluster::start(&directory, 1, &flags).await;
        let port = cluster.members[0].client_port();
        for (headers, status) in [
            (vec![], 101),
            (vec![(header::ORIGIN, "http://page.test:8080")], 101),
            (vec![(header::ORIGIN, "http://other.test")], 403),
            (vec![(header::SEC_WEBSOCKET_VERSION, "12")], 400),
        ] {
            let found = match open(port, "/v3/kv/put", &headers).await {
                Ok(_) => 101,
                Err(Error::Http(response)) => response.status().as_u16(),
                Err(error) => panic!("{error}"),
            };
            assert_eq!(found, status, "{headers:?}");
        }
    });
}

#[test]
fn a_large_response_is_one_message() {
    const VALUE_BYTES: usize = 90_000;
    run(async |directory| {
        let cluster = Cluster::start(&directory, 1, FAST_ALONE).await;
        let client = cluster.members[0].client();
        for key in ["a", "b", "c"] {
            client.put(key, "v".repeat(VALUE_BYTES)).await.expect("put");
        }
        let range = r#"{"key":"AA==","range_end":"AA==","start_revision":1}"#;
        let watch = format!(r#"{{"create_request":{range}}}"#);
        for (path, request, messages, last_value) in [
            ("/v3/kv/range", range, 1, "/kvs/2/value"),
            ("/v3/watch", &watch, 2, "/result/events/2/kv/value"),
        ] {
            let mut socket = open(client.port(), path, &[]).await.expect("accepted");
            socket.send(Message::text(request)).await.expect("sent");
            let mut json = serde_json::Value::Null;
            for _ in 0..messages {
                let message = next(&mut socket).await.expect("a response");
                json = serde_json::from_slice(&message.into_data()).expect("JSON");
            }
            let value = json.pointer(last_value).and_then(|value| value.as_str());
            assert_eq!(value.map(str::len), Some(VALUE_BYTES / 3 * 4), "{path}");
        }
    });
}
