//! `quorate dev`.

use std::{fs, path::Path, process::Command, time::Duration};

use quorate_client::Client;

use crate::harness::{Process, QUORATE, Signal, eventually, run};

const LIMIT: Duration = Duration::from_secs(90);

/// Waits for a complete line with this text, and returns the rest of the line.
async fn after(log: &Path, text: &str) -> String {
    let find = async || {
        Some(
            fs::read_to_string(log)
                .ok()?
                .split_once(text)?
                .1
                .split_once('\n')?
                .0
                .to_owned(),
        )
    };
    eventually(text, LIMIT, find).await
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
            eventually("a put", LIMIT, async || client.put("key", "").await.ok()).await;
            after(&log, "is back").await;
            eventually("the key", LIMIT, async || client.get("key").await.ok()?).await;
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
