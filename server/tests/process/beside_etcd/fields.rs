//! No field of a request is accepted and then ignored. `fields.txt` has a row for each field, and explains its notation.

use std::{collections::BTreeSet, time::Duration};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use prost_reflect::{DescriptorPool, Kind, MessageDescriptor};
use serde_json::Value;
use tokio::io::{AsyncBufReadExt as _, BufReader};

use crate::{
    harness::{Client, Cluster, PATIENT, peers, programs, run, version_flags},
    tokens::{PASSWORD, enable},
};

/// Time limit for an answer that must come, and how long the test waits for one that need not come.
const LIMIT: Duration = Duration::from_secs(60);
const GLANCE: Duration = Duration::from_millis(500);

/// The routes whose responses never end.
const ENDLESS: [&str; 2] = ["watch", "election/observe"];

/// The line after which the cluster has no quorum.
const LOSE_QUORUM: &str = "lose the quorum";

/// What each row finds. The puts have the revisions @1 to @4.
const FIXTURE: &str = r#"kv/put {"key":<a>,"value":<3>} ; kv/put {"key":<b>,"value":<2>} ;
    kv/put {"key":<c>,"value":<1>} ; kv/put {"key":<a>,"value":<3>} ; lease/grant {"ID":#,"TTL":600} ;
    auth/user/add {"name":"u#","password":"pw"} ; auth/role/add {"name":"r#"}"#;

/// Returns the name, the steps and the expectation of each row.
fn rows() -> impl Iterator<Item = [&'static str; 3]> {
    let text = include_str!("fields.txt")
        .split_once("\n----\n")
        .expect("a heading")
        .1;
    text.lines()
        .filter(|it| !it.is_empty() && !it.starts_with("# "))
        .map(|line| {
            let mut columns = line.split(" | ").map(str::trim);
            [(); 3].map(|()| columns.next().unwrap_or_default())
        })
}

fn add_fields(message: &MessageDescriptor, all: &mut BTreeSet<String>) {
    for field in message.fields() {
        let is_new = all.insert(format!("{}.{}", message.name(), field.name()));
        if let (true, Kind::Message(inner)) = (is_new, field.kind()) {
            add_fields(&inner, all);
        }
    }
}

#[test]
fn each_field_of_each_request_has_a_row() {
    let pool = DescriptorPool::decode(quorate_proto::CLIENT_SERVICES).expect("valid descriptors");
    let mut fields = BTreeSet::new();
    let of_etcd = ["etcdserverpb", "v3lockpb", "v3electionpb"];
    for service in pool
        .services()
        .filter(|it| of_etcd.contains(&it.package_name()))
    {
        service
            .methods()
            .for_each(|it| add_fields(&it.input(), &mut fields));
    }
    let names = rows().map(|[name, ..]| name.to_owned());
    let listed: BTreeSet<_> = names.filter(|it| it != LOSE_QUORUM).collect();
    let unmatched: Vec<_> = fields.symmetric_difference(&listed).collect();
    assert!(unmatched.is_empty(), "{unmatched:?}");
}

#[test]
fn each_field_has_the_effect_that_it_has_in_etcd() {
    for (name, program) in programs() {
        run(async |directory| {
            let progress = match name == "etcd" && !peers().is_some_and(|it| it.is_3_7) {
                true => "--experimental-watch-progress-notify-interval=100ms",
                false => "--watch-progress-notify-interval=100ms",
            };
            let own = [progress, "--bcrypt-cost=4", "--strict-reconfig-check=false"];
            let flags = [PATIENT, &own, version_flags(name)].concat();
            let mut cluster = Cluster::start_program(&program, &directory, 2, &flags).await;
            let leader = cluster.leader().await;
            let (client, id) = (
                cluster.members[leader].client().clone(),
                cluster.members[leader].id().await,
            );
            enable(&client).await;
            let token = client.log_in("root", PASSWORD).await.expect("a token");
            let mut session = Session {
                client,
                token,
                id,
                number: 100,
                base: 0,
                added: "1".into(),
                has_quorum: true,
            };
            let mut mistakes = Vec::new();
            for row in rows() {
                if row[0] == LOSE_QUORUM {
                    session.reset().await;
                    cluster.members[1 - leader].kill();
                    session.has_quorum = false;
                } else if let Err(mistake) = session.check(row, name == "etcd").await {
                    mistakes.push(format!("{}: {mistake:.1500}", row[0]));
                }
            }
            assert!(mistakes.is_empty(), "{name}:\n{}", mistakes.join("\n"));
        });
    }
}

/// A client of the leader, and the values of the placeholders.
struct Session {
    client: Client,
    token: String,
    id: u64,
    number: u64,
    base: i64,
    added: String,
    has_quorum: bool,
}

impl Session {
    /// Runs a row with its field, and without it.
    async fn check(
        &mut self,
        [name, steps, expectation]: [&str; 3],
        is_etcd: bool,
    ) -> Result<(), String> {
        let field = name.split_once('.').expect("MESSAGE.FIELD").1;
        assert_eq!(
            steps.matches(&format!("\"!{field}\"")).count(),
            1,
            "{name} marks its field once"
        );
        let (verdict, text) = expectation.split_once(' ').expect("a verdict and a text");
        let expected = match verdict {
            "gives" => [true, false],
            "hides" => [false, true],
            "leaves" => [true, true],
            "differs:" => [!is_etcd, false],
            _ => panic!("{name} has an unknown verdict"),
        };
        for (has_field, is_expected) in [true, false].into_iter().zip(expected) {
            if self.has_quorum {
                self.reset().await;
            }
            let text = self.expand(text);
            let said = self
                .send(steps, has_field, is_expected.then_some(&text))
                .await;
            if said.contains(&text) != is_expected {
                return Err(format!(
                    "{expectation}, but has_field={has_field} gives {said}"
                ));
            }
        }
        Ok(())
    }

    async fn reset(&mut self) {
        let root = self.client.with_token(Some(&self.token));
        (self.number, self.base) = (
            self.number + 1,
            root.delete_between("\0", "\0").await.expect("deleted").1,
        );
        let said = self.send(FIXTURE, true, None).await;
        assert!(!said.contains("\"code\""), "{said}");
    }

    /// Returns all responses, without their headers. Endless ones are read until they have the `awaited` text.
    async fn send(&mut self, steps: &str, has_field: bool, awaited: Option<&String>) -> String {
        let mut said = String::new();
        for step in steps.split(" ;").map(str::trim) {
            let (route, body) = step.split_once(' ').expect("a route and a body");
            let body = self.expand(body);
            let messages = serde_json::Deserializer::from_str(&body).into_iter();
            let messages = messages.map(|it| settle(it.expect(&body), has_field).to_string());
            let (path, headers) = (
                format!("/v3/{route}"),
                format!("Authorization: {}\r\n", self.token),
            );
            let response = self
                .client
                .http_post(&path, &headers, &messages.collect::<String>())
                .await;
            let may_hang = ENDLESS.contains(&route) || !self.has_quorum;
            let limit = if may_hang && awaited.is_none() {
                GLANCE
            } else {
                LIMIT
            };
            let read = async {
                let mut lines = BufReader::new(response).lines();
                while !(may_hang && awaited.is_some_and(|it| said.contains(it)))
                    && let Ok(Some(line)) = lines.next_line().await
                {
                    // The other lines are the head of the response.
                    let Ok(message) = serde_json::from_str::<Value>(&line) else {
                        continue;
                    };
                    if let Some(id) = message.pointer("/member/ID") {
                        self.added = id.to_string();
                    }
                    said += &settle(message, true).to_string();
                }
            };
            tokio::time::timeout(limit, read).await.ok();
        }
        said
    }

    fn expand(&self, text: &str) -> String {
        let mut text = text.replace("ALL", r#""key":<a>,"range_end":<z>"#);
        for offset in 0..10 {
            text = text.replace(&format!("@{offset}"), &(self.base + offset).to_string());
        }
        text = text
            .replace("$hex", &format!("{:x}", self.number))
            .replace('#', &self.number.to_string());
        let host = format!("127.1.{}.{}", self.number / 200, self.number % 200 + 1);
        text = text
            .replace("$host", &host)
            .replace("$self", &self.id.to_string())
            .replace("$added", &self.added);
        let mut parts = text.split(['<', '>']);
        let mut expanded = String::new();
        while let Some(plain) = parts.next() {
            expanded += plain;
            let bytes = parts
                .next()
                .map(|it| it.replace("LARGE", &"x".repeat(900_000)));
            expanded.extend(bytes.map(|it| format!("\"{}\"", STANDARD.encode(it))));
        }
        expanded
    }
}

/// Keeps or drops the marked field, drops the headers, and sorts the fields.
fn settle(value: Value, has_field: bool) -> Value {
    match value {
        Value::Array(items) => items.into_iter().map(|it| settle(it, has_field)).collect(),
        Value::Object(mut fields) => {
            // Marked names sort first, so they are inserted last.
            fields.sort_keys();
            let kept = fields
                .into_iter()
                .rev()
                .filter(|(name, _)| name != "header" && (has_field || !name.starts_with('!')));
            let mut settled: Value = kept
                .map(|(name, it)| (name.replace('!', ""), settle(it, has_field)))
                .collect();
            settled.sort_all_objects();
            settled
        }
        other => other,
    }
}
