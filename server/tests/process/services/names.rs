//! The name server of the members.

use quorate_client::prefix_range;
use quorate_core::{
    auth::{AuthRequest, Credential, Permission, PermissionKind},
    kv::KeyRange,
};
use quorate_net::dns::exchange_by_tcp;

use super::*;
use crate::harness::{FAST, is_in_namespace, run};

const WEB: &str = "web.service.quorate";

#[test]
fn keys_are_served_over_udp_and_tcp_also_after_a_restart() {
    run(async |directory| {
        let flags = [
            LISTEN,
            "--dns-domain=consul",
            "--services-prefix=s",
            "--dns-zones=a.test",
        ];
        let mut cluster = Cluster::start(&directory, 1, &flags).await;
        let member = &mut cluster.members[0];
        let client = member.client().clone();
        let in_a_file = format!(
            r#"{{"Addr":"10.0.0.2:1","Metadata":"{}"}}"#,
            "x".repeat(2000)
        );
        for (key, value) in [
            ("s/web/0", "\u{1b}[2J"),
            ("s/web/1", r#"{"Op":0,"Addr":"10.0.0.1:1"}"#),
            ("s/web/2", &in_a_file),
            ("/skydns/test/a/www", r#"{"host":"10.0.0.3"}"#),
        ] {
            client.put(key, value).await.expect("put");
        }
        for _ in 0..2 {
            send(member, b"no query").await;
            resolves(member, "web.service.consul", "10.0.0.1 10.0.0.2").await;
            resolves(member, "www.a.test", "10.0.0.3").await;
            resolves(member, WEB, "Refused").await;
            let response = exchange_by_tcp(dns_addr(member), &query("www.a.test")).await;
            assert_eq!(summary(&response.expect("a response")), "10.0.0.3");
            for (metric, expected) in [
                ("keys", 3.0),
                ("malformed_keys", 1.0),
                ("dropped_total", 1.0),
            ] {
                assert_eq!(
                    client.metric(&format!("quorate_dns_{metric}")).await,
                    expected,
                    "{metric}"
                );
            }
            member.crash().await;
        }
        client.delete("s/web/1").await.expect("deleted");
        resolves(member, "web.service.consul", "10.0.0.2").await;
        assert!(member.stop().await.success());
    });
}

#[test]
fn no_instance_is_missing_while_members_are_killed() {
    run(async |directory| {
        let mut cluster = Cluster::start(&directory, 3, &[FAST, &[LISTEN]].concat()).await;
        let addresses = ["--address=10.0.0.1:1", "--address=10.0.0.2:1"];
        let _agents = addresses.map(|it| register(&cluster, &directory, &["web", it]));
        let all = "10.0.0.1 10.0.0.2";
        for member in &cluster.members {
            resolves(member, WEB, all).await;
        }
        for _ in 0..5 {
            let killed = cluster.leader().await;
            cluster.members[killed].kill();
            cluster.members[killed].start();
            eventually("all members answer", LIMIT, async || {
                let mut answers = 0;
                for (at, member) in cluster.members.iter().enumerate() {
                    let answer = resolve(member, WEB).await;
                    if let Some(answer) = answer.filter(|it| it != "ServFail" || at != killed) {
                        assert_eq!(answer, all);
                        answers += 1;
                    }
                }
                answers.equal_to(3)
            })
            .await;
        }
        let staleness = async |cluster: &Cluster| {
            cluster.members[0]
                .client()
                .metric("quorate_dns_staleness_seconds")
                .await
        };
        eventually("it is up to date", LIMIT, async || {
            staleness(&cluster).await.such_that(|it| *it < 1.5)
        })
        .await;
        cluster.members[1..].iter_mut().for_each(Member::kill);
        eventually("it is stale", LIMIT, async || {
            staleness(&cluster).await.such_that(|it| *it > 3.0)
        })
        .await;
        resolves(&cluster.members[0], "none.service.quorate", "ServFail").await;
        resolves(&cluster.members[0], WEB, all).await;
    });
}

#[test]
fn a_member_without_a_leader_answers_only_for_the_given_time() {
    run(async |directory| {
        let flags = [FAST, &[LISTEN, "--dns-max-stale=3s"]].concat();
        let mut cluster = Cluster::start(&directory, 2, &flags).await;
        resolves(&cluster.members[0], "service.quorate", "NoError").await;
        cluster.members[1].kill();
        resolves(&cluster.members[0], "service.quorate", "ServFail").await;
        cluster.members[1].start();
        resolves(&cluster.members[0], WEB, "NXDomain").await;
    });
}

/// A connected socket gets only what comes from the address that it has asked.
#[test]
fn on_all_addresses_the_one_that_was_asked_answers() {
    if !is_in_namespace() {
        return;
    }
    run(async |directory| {
        let flags = ["--listen-dns=0.0.0.0:8600,[::]:8601"];
        let _cluster = Cluster::start(&directory, 1, &flags).await;
        for asked in ["10.9.0.2:8600", "10.9.0.3:8601"] {
            let (asked, query) = (
                asked.parse::<SocketAddr>().expect("an address"),
                query("ns.dns.quorate"),
            );
            let socket = UdpSocket::bind("10.9.0.1:0").await.expect("a port");
            socket.connect(asked).await.expect("connected");
            eventually("it answers", LIMIT, async || {
                let mut response = [0; 512];
                socket.send(&query).await.expect("sent");
                let received = timeout(Duration::from_millis(500), socket.recv(&mut response));
                let size = received.await??;
                summary(&response[..size]).equal_to(asked.ip().to_string())
            })
            .await;
            let response = exchange_by_tcp(asked, &query).await.expect("a response");
            assert_eq!(summary(&response), asked.ip().to_string());
        }
    });
}

#[test]
fn with_authentication_only_the_keys_of_the_user_are_served() {
    run(async |directory| {
        let flags = [LISTEN, "--listen-consul=127.0.0.1:0", "--bcrypt-cost=4"];
        let mut cluster = Cluster::start(&directory, 1, &flags).await;
        let client = cluster
            .client(0)
            .with(|it| it.credentials = quorate_client::Credentials::password("root", "pw"));
        let change = async |request| client.change_auth(request).await.expect("changed");
        let add_user = async |name: &str| {
            change(AuthRequest::UserAdd {
                name: name.into(),
                credential: Credential::PasswordHash("pw".into()),
            })
            .await;
            change(AuthRequest::RoleAdd { name: name.into() }).await;
            change(AuthRequest::UserGrantRole {
                user: name.into(),
                role: name.into(),
            })
            .await;
        };
        for key in ["/services/web/1", "/services/db/1"] {
            client
                .put(key, r#"{"Addr":"10.0.0.1:1"}"#)
                .await
                .expect("put");
        }
        add_user("root").await;
        change(AuthRequest::Enable).await;
        let member = &mut cluster.members[0];
        resolves(member, WEB, "Refused").await;
        member.wait_for_log("set --dns-user").await;
        let listed = "GET /v1/catalog/services";
        let denied = consul::answers(member, listed, 403).await;
        assert!(denied.body.contains("set --consul-user"));
        member.add_flags(&["--dns-user=dns", "--consul-user=dns"]);
        member.kill();
        member.start();
        resolves(member, WEB, "Refused").await;

        client.get("reconnects").await.expect("get");
        add_user("dns").await;
        let (start, end) = prefix_range("/services/web/");
        let permission = Permission {
            kind: PermissionKind::Read,
            range: KeyRange::Range { start, end },
        };
        change(AuthRequest::RoleGrantPermission {
            role: "dns".into(),
            permission,
        })
        .await;
        resolves(member, WEB, "10.0.0.1").await;
        resolves(member, "db.service.quorate", "NXDomain").await;
        assert_eq!(
            consul::answers(member, listed, 200).await.body,
            r#"{"web":[]}"#
        );
        change(AuthRequest::RoleDelete { name: "dns".into() }).await;
        resolves(member, WEB, "NXDomain").await;
        let denied = consul::answers(member, listed, 403).await;
        assert!(denied.body.contains("may read nothing below /services/"));

        let refused = register(
            &cluster,
            &directory,
            &[
                "web",
                "--address=a:1",
                "--user=dns:pw",
                "--",
                "sleep",
                "100",
            ],
        );
        assert_eq!(refused.end(LIMIT).await.code(), Some(1));
    });
}
