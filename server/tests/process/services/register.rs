//! `quorate register` and `quorate services`.

use std::fs;

use quorate_proto::etcdserverpb::LeaseLeasesRequest;

use super::*;
use crate::harness::{FAST, Port, Seen, Signal, programs, run, skip};

pub(super) fn services(cluster: &Cluster) -> String {
    let output = tool(cluster, "services").output().expect("it runs");
    assert!(output.status.success(), "{output:?}");
    String::from_utf8_lossy(&output.stdout)
        .split_whitespace()
        .collect::<Vec<_>>()
        .join(" ")
}

pub(super) async fn lists(cluster: &Cluster, text: &str) {
    eventually(text, LIMIT, async || services(cluster).containing(text)).await;
}

pub(super) async fn logs(directory: &Path, text: &str) {
    let log = async || fs::read_to_string(directory.join("register.log"))?.containing(text);
    eventually(text, LIMIT, log).await;
}

#[test]
fn an_instance_follows_its_check_and_is_restored() {
    for (_, program) in programs() {
        run(async |directory| {
            let cluster = Cluster::start_program(&program, &directory, 1, FAST).await;
            let (client, key) = (cluster.members[0].client(), "/services/web/a:1");
            let check = r"--check=cmd:test -e well || { printf 'not\n\033well' >&2; exit 3; }";
            let flags = [
                "web",
                "--address=a:1",
                "--tag=x,y",
                "--weight=7",
                "--interval=50ms",
                "--timeout=1m",
                "--ttl=3s",
                check,
            ];
            let agent = register(&cluster, &directory, &flags);
            let failing = r"web a:1 a:1 x,y 7 failing: command: exit status: 3: not \x1bwell";
            lists(&cluster, failing).await;
            assert_eq!(client.get_prefix("/services/web").await.expect("get"), []);

            fs::write(directory.join("well"), "").expect("written");
            let stored = async || {
                eventually("the key", LIMIT, async || {
                    client.get(key).await?.ok_or(Seen::from("no such key"))
                })
                .await
            };
            let first = stored().await;
            assert_eq!(
                first.value,
                r#"{"Addr":"a:1","Metadata":"{\"tags\":[\"x\",\"y\"],\"weight\":7}","Op":0}"#
            );
            assert!(!services(&cluster).contains("failing"));
            client.revoke(first.lease).await.expect("revoked");
            assert_ne!(stored().await.lease, first.lease);
            client.delete(key).await.expect("deleted");
            stored().await;

            fs::remove_file(directory.join("well")).expect("removed");
            lists(&cluster, failing).await;
            agent.kill();
            lists(&cluster, "No instance").await;
        });
    }
}

#[test]
fn each_kind_of_check_passes_and_fails() {
    run(async |directory| {
        let (cluster, closed) = (Cluster::start(&directory, 1, FAST).await, Port::free());
        let [open, closed] =
            [cluster.members[0].client_port(), closed.number()].map(|it| format!("127.0.0.1:{it}"));
        let cases = [
            (
                "checks: [/version, tcp, grpc, 'cmd:sleep 100 & setsid sleep 3 &']".to_owned(),
                "passing".to_owned(),
            ),
            (
                "checks: [tcp, '/none?secret']".into(),
                "failing: GET /none: 404 Not Found".into(),
            ),
            (
                format!("checks: 'http://{closed}'"),
                "failing: GET /: Connection refused".into(),
            ),
            (
                format!("checks: 'tcp://{closed}'"),
                format!("failing: TCP {closed}: Connection refused"),
            ),
            (
                format!("checks: 'grpc://{open}/other'"),
                format!("failing: gRPC {open}: NotFound"),
            ),
            (
                "checks: 'cmd:sleep 100', timeout: 50ms".into(),
                "failing: command: no result within 50ms".into(),
            ),
        ];
        let lines = cases
            .iter()
            .enumerate()
            .map(|(id, (keys, _))| format!("- {{name: s, id: {id}, address: '{open}', {keys}}}\n"));
        fs::write(
            directory.join("file"),
            format!("services:\n{}", lines.collect::<String>()),
        )
        .expect("written");
        let agent = register(&cluster, &directory, &["--file=file"]);
        for (id, (_, health)) in cases.iter().enumerate() {
            lists(&cluster, &format!("s {id} {open} 1 {health}")).await;
        }
        agent.signal(Signal::INT);
        assert!(agent.end(LIMIT).await.success());
        assert!(services(&cluster).starts_with("No instance"));
    });
}

#[test]
fn a_program_gets_signals_and_is_deregistered_before_it_stops() {
    run(async |directory| {
        let cluster = Cluster::start(&directory, 1, FAST).await;
        let script = r#"trap 'echo reloads' HUP; trap '"$0" services; exit 7' TERM; echo runs
            for _ in $(seq 1000); do sleep 0.1; done"#;
        // The tests themselves may run under `nohup`.
        let mut command = Command::new("env");
        command
            .args([
                "--default-signal=HUP",
                QUORATE,
                "register",
                "web",
                "--address=a:1",
            ])
            .args(["--", "sh", "-c", script, QUORATE])
            .env("ETCDCTL_ENDPOINTS", cluster.members[0].client_url())
            .env("ETCDCTL_COMMAND_TIMEOUT", "30s");
        let agent = Process::spawn(&mut command, &directory.join("register.log"));
        logs(&directory, "runs").await;
        agent.signal(Signal::HUP);
        logs(&directory, "reloads").await;
        lists(&cluster, "passing").await;
        agent.signal(Signal::TERM);
        assert_eq!(agent.end(LIMIT).await.code(), Some(7));
        logs(&directory, "No instance").await;
    });
}

#[test]
fn two_processes_with_one_id_on_one_host_take_turns() {
    run(async |directory| {
        let cluster = Cluster::start(&directory, 1, FAST).await;
        let start = |address| {
            register(
                &cluster,
                &directory,
                &["web", "--id=same", "--ttl=1m", address],
            )
        };
        let first = start("--address=a:1");
        lists(&cluster, "same a:1").await;
        // The first process loses its lease, and must not take the key back with a new one.
        first.signal(Signal::STOP);
        let client = cluster.members[0].client();
        let leases = client
            .call(LeaseLeasesRequest {})
            .await
            .expect("leases")
            .leases;
        client.revoke(leases[0].id).await.expect("revoked");
        let second = start("--address=a:2");
        lists(&cluster, "same a:2").await;
        first.signal(Signal::CONT);
        logs(&directory, "was replaced").await;
        assert!(services(&cluster).contains("same a:2"));
        // Without a program, this signal has no effect.
        first.signal(Signal::HUP);
        second.signal(Signal::TERM);
        lists(&cluster, "same a:1").await;
    });
}

#[test]
fn without_space_a_passing_instance_outlasts_an_outage_and_a_failing_one_is_removed() {
    run(async |directory| {
        let mut cluster = Cluster::start(&directory, 1, &[LISTEN]).await;
        let flags = [
            "web",
            "--address=10.0.0.1:1",
            "--ttl=6s",
            "--interval=100ms",
            "--timeout=1m",
            "--check=cmd:test ! -e ill",
        ];
        let _agent = register(&cluster, &directory, &flags);
        logs(&directory, "is registered").await;
        let member = &mut cluster.members[0];
        assert!(member.stop().await.success());
        logs(&directory, "cannot be updated").await;
        fs::write(directory.join("register.log"), "").expect("emptied");
        member.add_flags(&["--quota-backend-bytes=1"]);
        member.start();
        logs(&directory, "is registered").await;
        resolves(member, "web.service.quorate", "10.0.0.1").await;
        fs::write(directory.join("ill"), "").expect("written");
        resolves(member, "web.service.quorate", "NXDomain").await;
        logs(&directory, "space exceeded").await;
    });
}

#[test]
fn an_instance_is_deregistered_although_the_member_in_use_hangs() {
    run(async |directory| {
        let cluster = Cluster::start(&directory, 3, FAST).await;
        let flags = ["web", "--address=a:1", "--ttl=10m"];
        let agent = register(&cluster, &directory, &flags);
        logs(&directory, "is registered").await;
        cluster.members[0].signal(Signal::STOP);
        agent.signal(Signal::TERM);
        assert!(agent.end(LIMIT).await.success());
        logs(&directory, "is deregistered").await;
        let left = cluster.client(1).get_prefix("/services/").await;
        assert_eq!(left.expect("get"), []);
    });
}

#[test]
fn under_nohup_a_hangup_is_ignored_and_checks_get_no_password() {
    run(async |directory| {
        let cluster = Cluster::start(&directory, 1, FAST).await;
        let script = "kill -HUP $PPID $$; echo survives; exec sleep 100";
        let check = r#"--check=cmd:echo "<$ETCDCTL_USER$ETCDCTL_PASSWORD>"; false"#;
        let mut command = Command::new("nohup");
        command
            .args([QUORATE, "register", "web", "--address=a:1", check])
            .args(["--endpoints", &cluster.members[0].client_url()])
            .args(["--", "sh", "-c", script])
            .envs([("ETCDCTL_USER", "user"), ("ETCDCTL_PASSWORD", "secret")]);
        let agent = Process::spawn(&mut command, &directory.join("register.log"));
        logs(&directory, "survives").await;
        lists(&cluster, "exit status: 1: <>").await;
        agent.signal(Signal::TERM);
        assert_eq!(agent.end(LIMIT).await.code(), Some(128 + 15));
    });
}

#[test]
fn as_the_first_process_it_leaves_no_zombies() {
    let unshare = || {
        let mut command = Command::new("unshare");
        command.args(["--map-root-user", "--pid", "--kill-child", "--mount-proc"]);
        command
    };
    if !unshare().arg("true").status().is_ok_and(|it| it.success()) {
        return skip("zombies", "no namespace for processes can be created");
    }
    run(async |directory| {
        let cluster = Cluster::start(&directory, 1, FAST).await;
        // Each check leaves an orphan. The program succeeds when the first ten are gone.
        let check = "--check=cmd:sleep 100 & echo $! >> orphans; wait";
        let script = r#"for _ in $(seq 300); do sleep 0.1
            [ $(wc -l < orphans) -gt 10 ] && ! head -n 10 orphans | xargs -I % ls -d /proc/% | grep -q . && exit 0
            done; exit 1"#;
        let mut command = unshare();
        command
            .current_dir(&directory)
            .args([QUORATE, "register", "web", "--address=a:1", check])
            .args(["--interval=50ms", "--timeout=200ms"])
            .args(["--endpoints", &cluster.members[0].client_url()])
            .args(["--", "sh", "-c", script]);
        let agent = Process::spawn(&mut command, &directory.join("register.log"));
        assert!(agent.end(2 * LIMIT).await.success());
    });
}

#[test]
fn checks_have_a_certificate_a_server_name_and_headers() {
    run(async |directory| {
        let (mut cluster, port) = (Cluster::stopped(&directory, 1, FAST), Port::free());
        let certs = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/clients/certs");
        let file = |flag: &str, name| format!("--{flag}={}", certs.join(name).display());
        // The certificate is not valid for this address.
        let (member, address) = (
            &mut cluster.members[0],
            format!("127.0.0.2:{}", port.number()),
        );
        let plain = member.client_url();
        member.add_flags(&[
            &format!("--listen-client-urls={plain},https://{address}"),
            &file("cert-file", "server.crt"),
            &file("key-file", "server.key"),
            &file("trusted-ca-file", "ca.crt"),
            "--host-whitelist=known",
        ]);
        member.start();
        member.serves().await;
        let checks = [
            format!("--check=https://{address}/version"),
            format!("--check=grpcs://{address}"),
            format!("--check={plain}/version"),
        ];
        let (cert, key) = (
            file("check-cert", "client.crt"),
            file("check-key", "client.key"),
        );
        let (name, host) = (
            "--check-server-name=localhost",
            "--check-header=Host: known",
        );
        let ca = file("check-cacert", "ca.crt");
        let cases = [
            (&[&*cert, &key, name, host][..], "passing"),
            (
                &[&cert, &key, host],
                "failing: GET /version: invalid peer certificate",
            ),
            (&[name, host], "failing: GET /version: "),
            (&[&cert, &key, name], "failing: GET /version: 421"),
        ];
        for (id, (flags, expected)) in cases.into_iter().enumerate() {
            let (flag, checks) = (format!("--id={id}"), checks.each_ref().map(String::as_str));
            let all = [&["web", "--address=a:1", &flag, &ca], &checks[..], flags].concat();
            let _agent = register(&cluster, &directory, &all);
            lists(&cluster, &format!("web {id} a:1 1 {expected}")).await;
        }
    });
}

#[test]
fn checks_with_tls_verify_the_certificate() {
    run(async |directory| {
        let (mut cluster, port) = (Cluster::stopped(&directory, 1, FAST), Port::free());
        let certs = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/clients/certs");
        let (member, certs, address) = (
            &mut cluster.members[0],
            certs.display(),
            format!("127.0.0.1:{}", port.number()),
        );
        member.add_flags(&[
            &format!(
                "--listen-client-urls={},https://{address}",
                member.client_url()
            ),
            &format!("--cert-file={certs}/server.crt"),
            &format!("--key-file={certs}/server.key"),
        ]);
        member.start();
        member.serves().await;
        let checks = ["https://{}/version", "grpcs://{}"].map(|it| it.replace("{}", &address));
        for (flag, expected) in [
            (&*format!("--check-cacert={certs}/ca.crt"), "passing"),
            ("--check-skip-verify=false", "certificate"),
            ("--check-skip-verify", "passing"),
        ] {
            let _agent = register(
                &cluster,
                &directory,
                &[
                    "web",
                    "--address=a:1",
                    "--check",
                    &checks[0],
                    "--check",
                    &checks[1],
                    flag,
                ],
            );
            lists(&cluster, expected).await;
        }
    });
}
