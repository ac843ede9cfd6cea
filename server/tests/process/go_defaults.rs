//! What operators rely on because Go's libraries allow it, or because their scripts were written for etcd.

use std::{io::ErrorKind, net::TcpListener, process::Command, time::Duration};

use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
};

use crate::harness::{
    Cluster, FAST, FAST_ALONE, Observed as _, Port, QUORATE, debian_program, eventually, execute,
    programs, run,
};

const LIMIT: Duration = Duration::from_secs(60);

/// The end of the input overtook the response in half of the attempts.
const ATTEMPTS: usize = 20;

#[test]
fn a_probe_with_busybox_nc_is_answered() {
    let Some(busybox) = debian_program("busybox") else {
        return;
    };
    for (name, program) in programs() {
        run(async |directory| {
            let cluster = Cluster::start_program(&program, &directory, 1, FAST_ALONE).await;
            let script = r#"printf 'GET /livez HTTP/1.0\r\n\r\n' | "$0" nc 127.0.0.1 "$1""#;
            for _ in 0..ATTEMPTS {
                let mut probe = Command::new("sh");
                probe.args(["-c", script]).arg(&busybox);
                probe.arg(cluster.members[0].client_port().to_string());
                let said = execute(probe).await.expect(name);
                assert!(said.starts_with("HTTP/1.0 200 OK"), "{name}: {said:?}");
            }
        });
    }
}

#[test]
fn a_client_that_has_closed_its_side_gets_whole_pages() {
    run(async |directory| {
        let cluster = Cluster::start(&directory, 1, FAST_ALONE).await;
        let port = cluster.members[0].client_port();
        for (path, part) in [
            ("/readyz", "ok\n"),
            ("/metrics", "process_start_time_seconds"),
        ] {
            let mut stream = TcpStream::connect(("127.0.0.1", port)).await.expect("open");
            let request = format!("GET {path} HTTP/1.1\r\nHost: quorate\r\n\r\n");
            stream.write_all(request.as_bytes()).await.expect("sent");
            stream.shutdown().await.expect("closed");
            let mut page = String::new();
            stream.read_to_string(&mut page).await.expect("answered");
            assert!(page.contains(part), "{path}: {page}");
        }
    });
}

#[test]
fn proxy_variables_reroute_nothing_and_failed_connections_say_so() {
    run(async |directory| {
        let proxy = TcpListener::bind("127.0.0.1:0").expect("a free port");
        proxy.set_nonblocking(true).expect("an option");
        let url = format!("http://al:secret@{}", proxy.local_addr().expect("bound"));
        let mut cluster = Cluster::stopped(&directory, 2, FAST);
        for member in &mut cluster.members {
            member.set_variable("HTTPS_PROXY", &url);
            member.set_variable("HTTP_PROXY", &url);
        }
        cluster.members[0].start();
        cluster.members[0]
            .wait_for_log("HTTPS_PROXY is ignored")
            .await;
        cluster.members[1].start();
        cluster.leader().await;
        assert!(!cluster.members[0].log().contains("secret"));

        let (mut tool, closed) = (Command::new(QUORATE), Port::free());
        tool.env_clear().env("https_proxy", &url);
        tool.args([
            "kv",
            "get",
            "a",
            "--command-timeout=1s",
            "--endpoints",
            &closed.url(),
        ]);
        let said = execute(tool).await.expect_err("nothing listens there");
        assert!(said.contains("https_proxy is ignored"), "{said}");
        let called = proxy.accept().map_err(|it| it.kind());
        assert_eq!(called.err(), Some(ErrorKind::WouldBlock));
    });
}

#[test]
fn unreadable_variables_of_other_scripts_give_warnings_and_remove_no_backup() {
    run(async |directory| {
        let location = format!("--backup-to={}", directory.join("backups").display());
        let mut cluster = Cluster::stopped(&directory, 1, &[FAST_ALONE, &[&location]].concat());
        let member = &mut cluster.members[0];
        let variables = [
            ("ETCD_MEMORY_LIMIT", "192m", "the default limit applies"),
            (
                "ETCD_BACKUP_INTERVAL",
                "daily",
                "the default interval applies",
            ),
            ("ETCD_BACKUP_RETENTION", "5", "no backup is removed"),
        ];
        for (name, value, _) in variables {
            member.set_variable(name, value);
        }
        member.start();
        member.serves().await;
        let config = async |subcommand: &str| {
            let mut command = Command::new(QUORATE);
            command.env_clear().envs(variables.map(|it| (it.0, it.1)));
            command.args(["config", subcommand]);
            execute(command).await.expect("valid")
        };
        let checked = config("check").await;
        for (name, _, effect) in variables {
            let log = eventually("a warning", LIMIT, async || member.log().containing(name)).await;
            assert!(
                log.contains(effect) && checked.contains(effect),
                "{log}\n{checked}"
            );
        }
        let shown = config("show").await;
        assert!(shown.contains("backup-retention: 0 "), "{shown}");

        member.kill();
        member.set_variable("ETCD_BACKUP_FULL_INTERVAL", "daily");
        assert!(member.fails_to_start().await.contains("invalid value"));
    });
}
