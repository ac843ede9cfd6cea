//! Behavior that service managers, Helm charts and log pipelines depend on.

use std::{os::unix::net::UnixDatagram, time::Duration};

use crate::harness::{Cluster, Observed as _, Process, QUORATE, Signal, eventually, run};

/// Time limit for the start of a member.
const START_LIMIT: Duration = Duration::from_secs(30);

#[test]
fn flags_for_the_first_start_are_ignored_later() {
    run(async |directory| {
        let mut cluster = Cluster::start(&directory, 3, &[]).await;
        cluster.members[0]
            .client()
            .put("k", "v")
            .await
            .expect("written");
        let before = cluster.members[0].client().member_list().await;
        for member in &mut cluster.members {
            assert!(member.stop().await.success());
        }
        // A Helm chart changes these flags when it scales the cluster.
        for member in &mut cluster.members {
            member.add_flags(&[
                "--initial-cluster=m1=http://m1:2380,m4=http://m4:2380,m5=http://m5:2380",
                "--initial-advertise-peer-urls=http://another:2380",
                "--initial-cluster-token=another",
                "--initial-cluster-state=existing",
            ]);
            member.start();
        }
        cluster.wait_until_caught_up().await;
        let client = cluster.members[2].client();
        let found = client.get("k").await.expect("a leader");
        assert_eq!(found.expect("a key").value, "v");
        let after = client.member_list().await.expect("members");
        assert_eq!(after, before.expect("members"));
    });
}

#[test]
fn process_waits_for_a_data_directory_in_use() {
    run(async |directory| {
        let mut cluster = Cluster::start(&directory, 1, &[]).await;
        let member = &mut cluster.members[0];
        let log = directory.join("second.log");
        // It has the same ports, which are free after the first process has ended.
        let second = Process::spawn(&mut member.command(), &log);
        let read_log = || std::fs::read_to_string(&log).unwrap_or_default();
        eventually(
            "the second process logs why it waits",
            START_LIMIT,
            async || read_log().containing("in use by another process"),
        )
        .await;
        assert!(member.stop().await.success());
        eventually("the second process answers", START_LIMIT, async || {
            member.client().status().await
        })
        .await;
        second.signal(Signal::TERM);
        assert!(second.end(START_LIMIT).await.success());
    });
}

#[test]
fn systemd_is_notified_when_the_member_is_ready_and_alive() {
    run(async |directory| {
        let path = directory.join("notify");
        let socket = UnixDatagram::bind(&path).expect("a short path");
        socket.set_nonblocking(true).expect("an open socket");
        let script = directory.join("under-systemd");
        let text = format!(
            "#!/bin/sh\nNOTIFY_SOCKET={} WATCHDOG_USEC=100000 exec {QUORATE} \"$@\"\n",
            path.display()
        );
        std::fs::write(&script, text).expect("writable");
        let executable = std::os::unix::fs::PermissionsExt::from_mode(0o755);
        std::fs::set_permissions(&script, executable).expect("make the script executable");
        let cluster = Cluster::start_program(&script, &directory, 1, &[]).await;
        for expected in ["READY=1", "WATCHDOG=1", "WATCHDOG=1"] {
            let notification = eventually("a notification", START_LIMIT, async || {
                let mut message = [0; 100];
                let length = socket.recv(&mut message);
                length.map(|length| String::from_utf8_lossy(&message[..length]).into_owned())
            });
            assert_eq!(notification.await.trim_end(), expected);
        }

        // Log lines have the same fields as etcd's.
        let log = cluster.members[0].log();
        for line in log.lines() {
            let line: serde_json::Value = serde_json::from_str(line).expect(line);
            for key in ["level", "ts", "caller", "msg"] {
                assert!(line[key].is_string(), "{line}");
            }
        }
    });
}

#[cfg(target_os = "linux")]
#[test]
fn the_socket_for_notifications_may_be_abstract() {
    use std::os::{linux::net::SocketAddrExt as _, unix::net::SocketAddr};
    run(async |directory| {
        let name = format!("quorate-test-{}", std::process::id());
        let address = SocketAddr::from_abstract_name(&name).expect("a short name");
        let socket = UnixDatagram::bind_addr(&address).expect("an unused name");
        socket.set_nonblocking(true).expect("an open socket");
        let cluster = Cluster::stopped(&directory, 1, &[]);
        let mut command = cluster.members[0].command();
        command.env("NOTIFY_SOCKET", format!("@{name}"));
        let _process = Process::spawn(&mut command, &directory.join("m1.log"));
        let received = async || {
            let mut message = [0; 8];
            socket.recv(&mut message).map(|_| message)
        };
        assert_eq!(
            &eventually("a notification", START_LIMIT, received).await,
            b"READY=1\n"
        );
    });
}
