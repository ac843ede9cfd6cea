//! IDs, checks and redirects, as people know them from Consul.

use std::fs;

use serde_json::json;

use super::{
    register::{lists, logs, services},
    *,
};
use crate::harness::{Signal, run};

#[test]
fn hosts_share_an_id_and_an_instance_that_has_moved_takes_its_key_over() {
    run(async |directory| {
        let cluster = Cluster::start(&directory, 1, &[LISTEN]).await;
        let has =
            async |addresses| resolves(&cluster.members[0], "pg.service.quorate", addresses).await;
        let heal = |host: u8| fs::write(directory.join(host.to_string()), "").expect("written");
        let start = |host: u8| {
            let (address, check) = (
                format!("--address=10.0.0.{host}:1"),
                format!("--check=cmd:test -e {host}"),
            );
            register(
                &cluster,
                &directory,
                &[
                    "pg",
                    "--id=main",
                    "--ttl=10m",
                    "--interval=50ms",
                    "--timeout=1m",
                    &address,
                    &check,
                ],
            )
        };
        heal(1);
        let first = start(1);
        has("10.0.0.1").await;
        // If the process were paused before it got the response, it would retry and take the key back.
        logs(&directory, "is registered").await;
        // While paused, it cannot register again.
        first.signal(Signal::STOP);
        let second = start(2);
        lists(&cluster, "main 10.0.0.2:1 1 failing").await;
        has("10.0.0.1").await;
        first.signal(Signal::CONT);
        heal(2);
        has("10.0.0.1 10.0.0.2").await;

        second.kill();
        heal(3);
        let _moved = start(3);
        has("10.0.0.1 10.0.0.3").await;
        first.kill();
        fs::remove_file(directory.join("1")).expect("removed");
        let _restarted = start(1);
        has("10.0.0.3").await;
        assert_eq!(services(&cluster).matches("pg main 10").count(), 2);
    });
}

#[test]
fn of_two_processes_with_one_id_on_one_host_the_passing_one_is_registered() {
    run(async |directory| {
        let cluster = Cluster::start(&directory, 1, &[LISTEN]).await;
        let start = |port: u8| {
            let flags = format!(
                "pg,--id=main,--interval=50ms,--address=a:{port},--check=cmd:test -e {port}"
            );
            register(&cluster, &directory, &Vec::from_iter(flags.split(',')))
        };
        let _first = start(1);
        lists(&cluster, "main a:1 1 failing").await;
        let _second = start(2);
        lists(&cluster, "main a:2 1 failing").await;
        fs::write(directory.join("1"), "").expect("written");
        lists(&cluster, "main a:1 1 passing").await;
    });
}

#[test]
fn redirects_and_exit_codes_mean_what_their_format_says() {
    run(async |directory| {
        let cluster = Cluster::start(&directory, 1, &[LISTEN]).await;
        // The member redirects this to a page that it does not have.
        let url = format!("{}//none", cluster.members[0].client_url());
        let service = |name, kind: &str, target| json!({ "name": name, "port": 1, "check": { kind: target, "interval": "1s" } });
        let of_consul = [
            service("broken", "http", json!(url)),
            service("busy", "args", json!(["false"])),
        ];
        let ours = [false, true].map(|it| json!({ "name": "ours", "id": it, "address": "a:1", "checks": url, "check-follow-redirects": it }));
        for (file, services) in [("consul.json", of_consul), ("ours.yaml", ours)] {
            fs::write(
                directory.join(file),
                json!({ "services": services }).to_string(),
            )
            .expect("written");
        }
        let _agent = register(
            &cluster,
            &directory,
            &["--file=.", "--node-address=10.0.0.1"],
        );
        lists(&cluster, "broken 10.0.0.1:1 1 failing: GET //none: 404").await;
        lists(&cluster, "true a:1 1 failing: GET //none: 404").await;
        lists(&cluster, "false a:1 1 passing").await;
        logs(&directory, "ours/false passes on a redirect").await;
        lists(
            &cluster,
            "busy 10.0.0.1:1 1 warning: command: exit status: 1",
        )
        .await;
        resolves(&cluster.members[0], "busy.service.quorate", "10.0.0.1").await;
    });
}
