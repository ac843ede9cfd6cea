//! `quorate dev`.

use std::{fs, path::Path, process::Command, time::Duration};

use quorate_client::Client;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
};

use crate::{
    doctor,
    harness::{Process, QUORATE, Seen, Signal, eventually, run},
};

const LIMIT: Duration = Duration::from_secs(90);

/// Waits for a complete line with this text, and returns the rest of the line.
async fn after(log: &Path, text: &str) -> String {
    let find = async || {
        let log = fs::read_to_string(log)?;
        let rest = log
            .split_once(text)
            .and_then(|(_, rest)| rest.split_once('\n'));
        rest.map(|(line, _)| line.to_owned())
            .ok_or(Seen::from(log.as_str()))
    };
    eventually(text, LIMIT, find).await
}

#[test]
fn web_pages_cannot_use_it_and_the_doctor_has_no_advice_that_it_refuses() {
    run(async |directory| {
        let log = directory.join("log");
        let mut command = Command::new(QUORATE);
        let _dev = Process::spawn(command.arg("dev").env("TMPDIR", &directory), &log);
        let endpoints = after(&log, "ETCDCTL_ENDPOINTS=").await;
        let first = endpoints.split(',').next().expect("a URL");
        let answer = async |request: &str| {
            let mut stream = TcpStream::connect(first.trim_start_matches("http://"))
                .await
                .expect("open");
            let request = format!("{request}\r\nConnection: close\r\n\r\n");
            stream.write_all(request.as_bytes()).await.expect("sent");
            let mut answer = String::new();
            stream.read_to_string(&mut answer).await.expect("an answer");
            answer.to_lowercase()
        };
        let preflight =
            answer("OPTIONS /v3/kv/put HTTP/1.1\r\nHost: localhost\r\nOrigin: http://a.invalid")
                .await;
        assert!(!preflight.contains("access-control-allow"), "{preflight}");
        let rebound = answer("POST /v3/kv/range HTTP/1.1\r\nHost: a.invalid").await;
        assert!(rebound.starts_with("http/1.1 421"), "{rebound}");
        let browser = answer("GET / HTTP/1.1\r\nHost: localhost\r\nAccept: text/html").await;
        assert!(browser.contains("location: console/"), "{browser}");
        doctor::has_only(|| doctor::doctor(first, &[]), &["warning slow-disk"]).await;
        let said = fs::read_to_string(&log).expect("readable");
        assert_eq!(said.contains("not optimized"), cfg!(debug_assertions));
    });
}

#[test]
fn a_seed_repeats_its_faults_and_the_data_is_removed() {
    run(async |directory| {
        let first_fault = async |name: &str| {
            let (temporary, log) = (
                directory.join(name),
                directory.join(name).with_extension("log"),
            );
            fs::create_dir(&temporary).expect("created");
            let dev = Process::spawn(
                Command::new(QUORATE)
                    .args(["dev", "--faults=3"])
                    .env("TMPDIR", &temporary),
                &log,
            );
            let client = Client::connect([after(&log, "ETCDCTL_ENDPOINTS=").await]).expect("URLs");
            eventually("a put", LIMIT, async || client.put("key", "").await).await;
            after(&log, "is back").await;
            eventually("the key", LIMIT, async || {
                client.get("key").await?.ok_or(Seen::from("no such key"))
            })
            .await;
            dev.signal(Signal::INT);
            assert!(dev.end(LIMIT).await.success());
            fs::remove_dir(temporary).expect("it is empty");
            after(&log, " s  ")
                .await
                .split_once('(')
                .expect("a role")
                .0
                .to_owned()
        };
        let (one, other) = tokio::join!(first_fault("a"), first_fault("b"));
        assert_eq!(one, other);
    });
}
