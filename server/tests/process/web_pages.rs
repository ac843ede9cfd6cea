//! Which web pages may use a member. `tests/console/test_other_sites.py` tests the same in Chromium.

use tokio::io::AsyncReadExt as _;

use crate::harness::{Client, Cluster, FAST_ALONE, run};

/// Sends a put as a browser would. Returns the whole response.
async fn put(client: &Client, host: &str, origin: &str) -> String {
    let origin = match origin {
        "" => String::new(),
        origin => format!("Origin: {origin}\r\n"),
    };
    let headers = format!("Host: {host}\r\n{origin}Content-Type: application/json\r\n");
    let mut stream = client
        .http_post("/v3/kv/put", &headers, r#"{"key":"YQ=="}"#)
        .await;
    let mut response = String::new();
    stream
        .read_to_string(&mut response)
        .await
        .expect("a response");
    response
}

#[test]
fn only_own_and_listed_pages_may_use_a_member_and_only_by_a_known_name() {
    const OK: &str = "200 OK";
    const WHITELIST: &str = "add it to --host-whitelist";
    let advertised = "--advertise-client-urls=http://db1.test:2379";
    let usual = [
        ("127.0.0.1:1", "http://127.0.0.1:1", OK),
        ("[::1]:1", "http://[::1]:1", OK),
        ("localhost:1", "http://localhost:1", OK),
        ("db1.test:1", "http://db1.test:1", OK),
        ("any.test:1", "", OK),
        ("rebound.test:1", "http://rebound.test:1", WHITELIST),
        (
            "localhost:1",
            "http://localhost:2",
            r#"add "http://localhost:2" to --cors"#,
        ),
        (
            "localhost:1",
            "https://page.test",
            r#"add "https://page.test:443" to --cors"#,
        ),
        ("localhost:1", "null", "serve the page over http"),
    ];
    let for_all = [
        (
            "localhost:1",
            "https://page.test",
            "Access-Control-Allow-Origin: *",
        ),
        ("rebound.test:1", "http://rebound.test:1", WHITELIST),
    ];
    let behind_proxy = [
        ("proxy.test", "https://proxy.test", OK),
        (
            "127.0.0.1:1",
            "https://page.test",
            "Access-Control-Allow-Origin: https://page.test",
        ),
        ("127.0.0.1:1", "http://page.test", "403 Forbidden"),
    ];
    let listed = [
        "--cors=https://page.test:443",
        "--host-whitelist=proxy.test,127.0.0.1",
    ];
    for (flags, cases) in [
        (&[advertised][..], &usual[..]),
        (&["--cors=*"], &for_all),
        (&listed, &behind_proxy),
    ] {
        run(async |directory| {
            let cluster = Cluster::start(&directory, 1, &[FAST_ALONE, flags].concat()).await;
            let (client, mut puts) = (cluster.members[0].client(), 0);
            for (host, origin, expected) in cases {
                let response = put(client, host, origin).await;
                assert!(
                    response.contains(expected),
                    "{flags:?} {host} {origin}: {response}"
                );
                puts += i64::from(response.contains(OK));
            }
            let stored = client.local("a").await.expect("readable");
            assert_eq!(stored[0].version, puts, "refused requests have no effect");
        });
    }
}

#[test]
fn no_page_and_no_command_shows_the_password_for_discovery() {
    run(async |directory| {
        let flags = ["--discovery-user=al", "--discovery-password", "hunter2"];
        let cluster = Cluster::start(&directory, 1, &[FAST_ALONE, &flags].concat()).await;
        let (_, page) = cluster.members[0].client().http_get("/debug/vars").await;
        let mut show = std::process::Command::new(crate::harness::QUORATE);
        show.args(["config", "show"]).args(flags);
        let shown = crate::harness::execute(show).await.expect("valid flags");
        for text in [page, shown] {
            assert!(
                text.contains("(hidden)") && !text.contains("hunter2"),
                "{text}"
            );
        }
        assert!(!cluster.members[0].log().contains("hunter2"));
    });
}
