//! Consul's API. `ci/discovery` compares it with Consul, and the simulator checks its indexes under faults.

use serde_json::{Value, json};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
};

use super::*;
use crate::harness::{FAST, run};

const FLAGS: &[&str] = &["--listen-consul=127.0.0.1:0", "--consul-kv-prefix=/kv"];
const WEB: &str = "GET /v1/health/service/web?passing";

#[derive(Debug)]
pub(super) struct Answer {
    status: u16,
    index: i64,
    pub(super) body: String,
}

impl Answer {
    fn json(&self) -> Value {
        serde_json::from_str(&self.body).expect(&self.body)
    }
}

async fn ask(member: &Member, request: &str) -> TcpStream {
    let connecting = TcpStream::connect(logged_addr(member, "serving Consul"));
    let (mut stream, request) = (
        connecting.await.expect("connected"),
        format!("{request} HTTP/1.0\r\n\r\n"),
    );
    stream.write_all(request.as_bytes()).await.expect("sent");
    stream
}

async fn answer(mut stream: TcpStream) -> Answer {
    let mut text = String::new();
    let read = timeout(LIMIT, stream.read_to_string(&mut text)).await;
    read.expect("in time").expect("a response");
    let (head, body) = text.split_once("\r\n\r\n").expect("a response");
    let index = head
        .lines()
        .find_map(|it| it.strip_prefix("X-Consul-Index: "));
    Answer {
        status: head[9..12].parse().expect("a status"),
        index: index.map_or(0, |it| it.parse().expect("an index")),
        body: body.to_owned(),
    }
}

async fn get(member: &Member, request: &str) -> Answer {
    answer(ask(member, request).await).await
}

pub(super) async fn answers(member: &Member, request: &str, status: u16) -> Answer {
    let has_status = async || {
        get(member, request)
            .await
            .such_that(|it| it.status == status)
    };
    eventually(&format!("{request} has {status}"), LIMIT, has_status).await
}

/// Returns when the query waits.
async fn block(member: &Member, request: &str) -> TcpStream {
    let index = answers(member, request, 200).await.index;
    let waiting = async || {
        member
            .client()
            .metric("quorate_consul_blocking_queries")
            .await
    };
    let before = waiting().await;
    let stream = ask(member, &format!("{request}&index={index}")).await;
    eventually("it waits", LIMIT, async || {
        waiting().await.such_that(|it| *it > before)
    })
    .await;
    stream
}

async fn put(member: &Member, key: &str, value: &str) -> i64 {
    member.client().put(key, value).await.expect("put");
    member.serves().await.header.expect("a header").revision
}

#[test]
fn empty_files_a_port_with_a_decimal_point_and_a_path_without_a_slash_are_accepted() {
    run(async |directory| {
        let cluster = Cluster::start(&directory, 1, FLAGS).await;
        let (member, files) = (&cluster.members[0], directory.join("consul.d"));
        let web = r#"{"service": {"name": "web", "address": "a", "port": 8080.0}}"#;
        std::fs::create_dir(&files).expect("writable");
        for (name, content) in [("db.json", ""), ("mail.hcl", "\n"), ("web.json", web)] {
            std::fs::write(files.join(name), content).expect("writable");
        }
        answers(member, WEB, 200).await;
        let waiting = block(member, WEB).await;
        let _agent = register(&cluster, &directory, &["--file=consul.d"]);
        assert_eq!(answer(waiting).await.json()[0]["Service"]["Port"], 8080);

        put(member, "/kv/a", "b").await;
        let all = answers(member, "GET /v1/kv?recurse", 200).await;
        assert_eq!(all.json()[0]["Key"], "a");
    });
}

#[test]
fn a_query_waits_until_its_result_changes_and_a_restart_keeps_its_index() {
    run(async |directory| {
        let mut cluster = Cluster::start(&directory, 1, FLAGS).await;
        let member = &cluster.members[0];
        assert_eq!(answers(member, WEB, 200).await.index, 1);
        let (web, keys) = (
            block(member, WEB).await,
            block(member, "GET /v1/kv/?keys").await,
        );
        put(member, "/services/db/1", r#"{"Addr":"a:1"}"#).await;
        put(member, "/services/.failing/web/1", r#"{"Addr":"a:1"}"#).await;
        let flags = [
            "web",
            "--address=b:2",
            "--tag=a=b",
            "--literal-tag=c=d,e",
            "--meta=f=g",
        ];
        let agent = register(&cluster, &directory, &flags);
        let web = answer(web).await;
        let service = &web.json()[0]["Service"];
        assert_eq!(
            [&service["Tags"], &service["Meta"], &service["ModifyIndex"]],
            [
                &json!(["a=b", "c=d,e"]),
                &json!({ "f": "g" }),
                &json!(web.index)
            ]
        );

        let gone = block(member, WEB).await;
        agent.signal(crate::harness::Signal::TERM);
        let (gone, in_a_file) = (answer(gone).await, "x".repeat(100_000));
        assert_eq!((gone.index, gone.json()), (web.index + 1, json!([])));
        let written = put(member, "/kv/a", &in_a_file).await;
        let keys = answer(keys).await;
        assert_eq!((keys.index, keys.json()), (written, json!(["a"])));
        assert_eq!(get(member, "GET /v1/kv/a?raw").await.body, in_a_file);
        let unchanged = get(member, &format!("{WEB}&index={}&wait=10ms", gone.index)).await;
        assert_eq!((unchanged.index, unchanged.json()), (gone.index, json!([])));
        // As after a restore.
        assert_eq!(
            get(member, &format!("{WEB}&index=99&wait=10ms"))
                .await
                .index,
            gone.index
        );
        let refused = get(member, "PUT /v1/kv/a").await;
        assert!(refused.status == 405 && refused.body.contains("quorate kv"));

        let (cut, member) = (block(member, WEB).await, &mut cluster.members[0]);
        assert!(member.stop().await.success());
        assert_eq!(answer(cut).await.status, 500);
        member.start();
        member.serves().await;
        assert_eq!(answers(member, WEB, 200).await.index, gone.index);
    });
}

#[test]
fn without_a_leader_only_stale_queries_are_answered() {
    run(async |directory| {
        let mut cluster = Cluster::start(&directory, 2, &[FAST, FLAGS].concat()).await;
        let (stale, member) = (format!("{WEB}&stale"), &cluster.members[0]);
        let revision = put(member, "/services/web/1", r#"{"Addr":"a:1"}"#).await;
        let waiting = block(member, WEB).await;
        cluster.members[1].kill();
        let member = &mut cluster.members[0];
        assert!(answer(waiting).await.body.starts_with("No cluster leader"));
        assert_eq!(get(member, &stale).await.index, revision);
        for request in [
            WEB,
            &format!("{stale}&index=99"),
            &format!("{WEB}&max_stale=1s"),
        ] {
            assert_eq!(get(member, request).await.status, 500, "{request}");
        }
        member.kill();
        member.start();
        let starts = async || member.log().matches("serving Consul").count().equal_to(2);
        eventually("it listens again", LIMIT, starts).await;
        assert!(get(member, &stale).await.body.contains("not caught up"));
        cluster.members[1].start();
        assert_eq!(answers(&cluster.members[0], WEB, 200).await.index, revision);
    });
}

#[test]
fn responses_that_are_not_read_give_way() {
    const LIMIT_BYTES: u64 = 64 << 20;
    run(async |directory| {
        let limit = format!("--memory-limit={LIMIT_BYTES}");
        let cluster = Cluster::start(&directory, 1, &[FLAGS, &[&limit]].concat()).await;
        let (member, all) = (&cluster.members[0], "GET /v1/kv/?recurse");
        for number in 0..8 {
            put(member, &format!("/kv/{number}"), &"x".repeat(1 << 20)).await;
        }
        answers(member, all, 200).await;
        let (before, mut unread) = (member.resident_bytes(), Vec::new());
        for _ in 0..100 {
            let stream = ask(member, all).await;
            stream.peek(&mut [0]).await.expect("the response begins");
            unread.push(stream);
        }
        // They would have more than 1 GB.
        assert!(member.resident_bytes() < before + 4 * LIMIT_BYTES);
        assert_eq!(answers(member, all, 200).await.json()[7]["Key"], "7");
    });
}

#[test]
fn no_port_has_data_before_root_has_its_password() {
    run(async |directory| {
        let mut cluster = Cluster::start(&directory, 1, &[FAST, FLAGS, &[LISTEN]].concat()).await;
        let member = &mut cluster.members[0];
        let puts = [
            ("/kv/a", "1"),
            ("/services/web/1", r#"{"Addr":"10.0.0.7:80"}"#),
        ];
        for (key, value) in puts {
            member.client().put(key, value).await.expect("written");
        }
        let gateway = async |member: &Member| {
            let mut stream = TcpStream::connect((Ipv4Addr::LOCALHOST, member.client_port()))
                .await
                .expect("connected");
            let request =
                "POST /v3/kv/range HTTP/1.0\r\nContent-Length: 18\r\n\r\n{\"key\":\"L2t2L2E=\"}";
            stream.write_all(request.as_bytes()).await.expect("sent");
            answer(stream).await.status
        };
        let (name, address) = ("web.service.quorate.", "10.0.0.7");
        resolves(member, name, address).await;
        answers(member, "GET /v1/kv/a", 200).await;
        assert_eq!(gateway(member).await, 200);
        member.stop().await;

        let (password, audit) = (directory.join("password"), directory.join("audit.log"));
        std::fs::write(&password, "secret").expect("written");
        member.add_flags(&[
            &format!("--root-password-file={}", password.display()),
            &format!("--audit-log={}", audit.display()),
        ]);
        member.start();
        eventually("the ports are bound", LIMIT, async || {
            member.log().matches("serving DNS").count().equal_to(2)
        })
        .await;
        let is_denied = async || {
            assert_ne!(resolve(member, name).await.as_deref(), Some(address));
            let status = get(member, "GET /v1/kv/a").await.status;
            assert_ne!(status, 200);
            status.equal_to(403)
        };
        let (status, _) = tokio::join!(gateway(member), eventually("a denial", LIMIT, is_denied));
        assert_ne!(status, 200);
        member.stop().await;
        let text = std::fs::read_to_string(audit).expect("a file");
        let lines = text.lines().map(|it| it.parse::<Value>().expect(it));
        let steps: Value = lines
            .filter(|it| it["call"] == "--root-password-file")
            .map(|it| it["subject"].clone())
            .collect();
        assert_eq!(
            steps,
            json!([
                "user root added",
                "role root added",
                "role root granted",
                "authentication enabled"
            ])
        );
    });
}

#[test]
fn a_second_instance_wakes_the_list_of_services_and_each_name_can_be_looked_up() {
    run(async |directory| {
        let cluster = Cluster::start(&directory, 1, FLAGS).await;
        let (member, instance) = (&cluster.members[0], r#"{"Addr":"127.0.0.1:1"}"#);
        put(member, "/services/web/1", instance).await;
        let waiting = block(member, "GET /v1/catalog/services?recurse").await;
        let revision = put(member, "/services/web/2", instance).await;
        assert_eq!(answer(waiting).await.index, revision);

        let node = get(member, "GET /v1/catalog/node/m1").await.json();
        assert_eq!(
            node["Node"]["Node"],
            get(member, "GET /v1/agent/self").await.json()["Config"]["NodeName"]
        );
        assert_eq!(node["Services"]["2"]["Port"], 1);
        put(member, "/kv/a//b", "1").await;
        for (request, status) in [
            ("GET /v1/kv/a//b", 200),
            ("GET /v1/kv//a", 301),
            ("GET //v1/agent/self", 301),
            ("PUT /v1/kv//a", 405),
        ] {
            assert_eq!(get(member, request).await.status, status, "{request}");
        }
    });
}
