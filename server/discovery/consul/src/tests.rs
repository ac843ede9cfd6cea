use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use quorate_core::{
    Command, Entry, StateMachine, Valid,
    auth::Author,
    kv::{Event, KeyRange},
    request::{DeleteRangeRequest, PutRequest},
};
use rand::{RngExt as _, SeedableRng as _, rngs::SmallRng};
use serde_json::{Value, json};

use crate::{keys::DELETED_BYTES_MAX, registry::ENDED_MAX, *};

const ALL: MayRead<'_> = &|_| true;

/// A store, with what a member keeps beside it.
struct Member {
    machine: StateMachine,
    registry: Registry,
    deletions: Deletions,
}

fn parse(url: &str) -> Result<Request, Refusal> {
    let (path, parameters) = url.split_once('?').unwrap_or((url, ""));
    Request::parse(path, parameters, &"dc1".parse().unwrap())
}

fn query(url: &str) -> Query {
    match parse(url).unwrap().call {
        Call::Query(query) => query,
        other => panic!("{other:?}"),
    }
}

impl Member {
    fn new() -> Self {
        Self {
            machine: StateMachine::new(),
            registry: Registry::new("s/".parse().unwrap(), "dc1".parse().unwrap(), 1),
            deletions: Deletions::new(1),
        }
    }

    /// Without a value, the key is deleted.
    fn write(&mut self, key: &str, value: Option<&str>) -> Changed {
        let (range, prev_kv) = (KeyRange::Key(key.to_owned().into()), false);
        let command = match value.map(|it| PutRequest::new(key.to_owned(), it.to_owned())) {
            Some(put) => Command::Put(Valid::<PutRequest>::check(put).unwrap()),
            None => Command::DeleteRange(
                Valid::<DeleteRangeRequest>::check(DeleteRangeRequest { range, prev_kv }).unwrap(),
            ),
        };
        let applied = self.machine.apply(Entry {
            index: self.machine.applied_index() + 1,
            term: 1,
            time_ms: 0,
            author: Author::Anonymous,
            command,
        });
        let mut changed = Changed::default();
        for event in applied.events.iter() {
            changed.add(event, &mut self.registry, &mut self.deletions);
        }
        changed
    }

    fn get(&self, url: &str, may_read: MayRead<'_>) -> (i64, Page) {
        match query(url) {
            Query::Catalog(query) => {
                let answer = self.registry.answer(&query, may_read);
                (answer.index, Page::Json(answer.body))
            }
            Query::Keys(query) => {
                let (view, prefix) = (self.machine.view(), "k/".parse().unwrap());
                let listing = query
                    .list(&view, &prefix, &self.deletions, may_read)
                    .unwrap();
                (listing.index, listing.into_page())
            }
        }
    }

    fn json(&self, url: &str, may_read: MayRead<'_>) -> Value {
        match self.get(url, may_read).1 {
            Page::Json(body) => serde_json::from_slice(&body).unwrap(),
            Page::Raw(value) => String::from_utf8(value).unwrap().into(),
            Page::NotFound => 404.into(),
        }
    }
}

impl Changed {
    fn add(&mut self, event: &Event, registry: &mut Registry, deletions: &mut Deletions) {
        let (key, revision) = (event.key(), event.mod_revision());
        match (event, key.starts_with(b"k/")) {
            (Event::Put { kv, .. }, false) => {
                self.note(registry, key, |it| it.put(kv, Some(&kv.value)))
            }
            (_, false) => self.note(registry, key, |it| it.delete(key, revision)),
            (Event::Put { .. }, true) => drop(self.keys.insert(key.slice(2..))),
            (_, true) => {
                deletions.add(&key[2..], revision);
                self.keys.insert(key.slice(2..));
            }
        }
    }
}

fn change_at_random(member: &mut Member, random: &mut SmallRng) -> Changed {
    let mut pick = |items: &[&'static str]| items[random.random_range(0..items.len())];
    let folder = pick(&["s/", "s/", "s/.failing/", "k/"]);
    let key = format!(
        "{folder}{}/{}",
        pick(&["web", "db", "Db"]),
        pick(&["1", "2"])
    );
    let tags = [pick(&["a", "b"]), pick(&["a", "c=d"])];
    let value = json!({ "Addr": pick(&["x:1", "y:1", "malformed"]), "Metadata": { "tags": tags } });
    let is_put = pick(&["put", "delete"]) == "put";
    member.write(&key, Some(&*value.to_string()).filter(|_| is_put))
}

const QUERIES: [&str; 12] = [
    "/v1/catalog/services",
    "/v1/catalog/nodes",
    "/v1/catalog/node/x",
    "/v1/catalog/service/db?tag=b",
    "/v1/health/service/web",
    "/v1/health/service/DB?passing&tag=a&tag=c%3Dd",
    "/v1/health/checks/web",
    "/v1/health/node/y",
    "/v1/health/state/critical",
    "/v1/kv/web/1",
    "/v1/kv/db?recurse",
    "/v1/kv/?keys",
];

/// That of `catalog/services` also follows the instances.
/// The reader of the second pass does not notice what it may not read.
#[test]
fn the_index_is_the_revision_of_the_last_change_of_the_result() {
    for may_read in [ALL, &|key| key.ends_with(b"1")] {
        let (mut member, mut random) = (Member::new(), SmallRng::seed_from_u64(1));
        let mut known = QUERIES.map(|url| member.get(url, may_read));
        let instances = |member: &Member| {
            let checks = member.json("/v1/health/state/any", may_read);
            let named = |it: &Value| format!("{} {}", it["Node"], it["CheckID"]);
            checks
                .as_array()
                .unwrap()
                .iter()
                .map(named)
                .collect::<BTreeSet<_>>()
        };
        for _ in 0..ENDED_MAX {
            let before = instances(&member);
            let changed = change_at_random(&mut member, &mut random);
            for (url, known) in QUERIES.iter().zip(&mut known) {
                let (index, page) = member.get(url, may_read);
                if page != known.1 || *url == QUERIES[0] && instances(&member) != before {
                    assert!(changed.concerns(&query(url).subject()), "{url}");
                    *known = (member.machine.revision(), page);
                }
                assert_eq!(index, known.0, "{url}");
            }
        }
    }
}

#[test]
fn a_query_about_a_node_is_woken_only_by_its_own_instances() {
    let (mut member, subject) = (Member::new(), query("/v1/health/node/X").subject());
    let mut register = |value| member.write("s/web/1", Some(value)).concerns(&subject);
    let (here, elsewhere) = (r#"{"Addr":"x:1"}"#, r#"{"Addr":"y:1"}"#);
    let woken = [elsewhere, here, elsewhere, elsewhere].map(&mut register);
    assert_eq!(woken, [false, true, true, false]);
}

#[test]
fn an_index_does_not_fall_when_changes_are_forgotten() {
    let (mut member, instance) = (Member::new(), Some(r#"{"Addr":"x:1"}"#));
    for key in ["s/quiet/1", "s/web/1", "s/web/2", "k/web/1"] {
        member.write(key, instance);
    }
    member.write("s/web/1", None);
    member.write("k/web/1", None);
    let mut known: BTreeMap<_, _> = QUERIES.map(|url| (url, member.get(url, ALL).0)).into();
    let long = "x".repeat(2 * DELETED_BYTES_MAX / ENDED_MAX);
    for number in 0..ENDED_MAX + 8 {
        for key in [format!("s/n{number}/1"), format!("k/{long}")] {
            member.write(&key, instance);
            member.write(&key, None);
        }
        for (url, known) in known.iter_mut().filter(|_| number % 64 == 7) {
            let (index, _) = member.get(url, ALL);
            assert!(
                (*known..=member.machine.revision()).contains(&index),
                "{url}"
            );
            *known = index;
        }
    }
    let index = |url| member.get(url, ALL).0;
    assert_eq!(index("/v1/health/service/quiet"), 2);
    assert_eq!(index("/v1/health/service/web"), 6);
    // These were forgotten.
    assert!(index("/v1/health/service/n0") > 9 && index("/v1/kv/web/1") > 7);
}

/// A reader may know a version that the restore has undone.
#[test]
fn after_a_restore_each_index_is_new() {
    let mut member = Member::new();
    member.write("k/web/1", Some("restored"));
    member.write("other", Some("raises the revision"));
    let revision = member.machine.revision();
    member.registry = Registry::new("s/".parse().unwrap(), "dc1".parse().unwrap(), revision);
    member.deletions = Deletions::new(revision);
    for url in QUERIES {
        assert_eq!(member.get(url, ALL).0, revision, "{url}");
    }
}

#[test]
fn results_have_the_keys_that_may_be_read() {
    let mut member = Member::new();
    for (key, value) in [
        (
            "s/web/a",
            r#"{"Addr":"[fd00::1]:80","Metadata":{"tags":["x","Y"],"meta":{"a-b":"c"}}}"#,
        ),
        ("s/.failing/web/b", r#"{"Addr":"h:80","Output":"refused"}"#),
        ("s/db/b", r#"{"Addr":"h:81"}"#),
        ("s/secret/c", r#"{"Addr":"other:1"}"#),
        ("k/a/b c", "1"),
        ("k/a/d/e", ""),
        ("k/a/d/f", "3"),
        ("k/a/secret/g", "4"),
    ] {
        member.write(key, Some(value));
    }
    let may_read = |key: &[u8]| !key.escape_ascii().to_string().contains("secret");
    for (url, pointer, expected) in [
        (
            "/v1/catalog/services",
            "",
            json!({ "db": [], "web": ["Y", "x"] }),
        ),
        ("/v1/catalog/nodes", "/1/Node", json!("h")),
        ("/v1/catalog/node/other", "", json!(null)),
        ("/v1/catalog/node/h", "/Services/web~1b/Port", json!(80)),
        ("/v1/catalog/service/secret", "", json!([])),
        (
            "/v1/catalog/service/web?tag=y",
            "/0/ServiceAddress",
            json!("fd00::1"),
        ),
        (
            "/v1/health/service/web?passing=0",
            "/1/Checks/0/Output",
            json!("refused"),
        ),
        ("/v1/health/state/warning", "", json!([])),
        (
            "/http_sd/web?passing",
            "/0/targets",
            json!(["[fd00::1]:80"]),
        ),
        (
            "/http_sd?tag=x",
            "/0/labels/__meta_consul_tags",
            json!(",x,Y,"),
        ),
        (
            "/http_sd?tag=x",
            "/0/labels/__meta_consul_service_metadata_a_b",
            json!("c"),
        ),
        ("/v1/kv/a/b%20c", "/0/Value", json!("MQ==")),
        ("/v1/kv/a/b%20c?raw", "", json!("1")),
        ("/v1/kv/a/d?recurse", "/0/Value", json!(null)),
        ("/v1/kv/a/?keys&separator=/", "", json!(["a/b c", "a/d/"])),
        ("/v1/kv?keys&separator=/", "", json!(["a/"])),
        ("/v1/kv/a/secret/g", "", json!(404)),
        ("/v1/kv/../s/db/b", "", json!(404)),
    ] {
        let found = member.json(url, &may_read);
        assert_eq!(found.pointer(pointer), Some(&expected), "{url}: {found}");
    }
}

#[test]
fn a_parameter_works_or_is_refused() {
    let long = format!("/v1/kv/{}", "x".repeat(3000));
    for (url, status, text) in [
        ("/v1/health/service/web?filter=a", 400, "?filter"),
        ("/v1/catalog/nodes?node-meta=a:b", 400, "?node-meta"),
        ("/http_sd?tags=a", 400, "?tags"),
        ("/v1/catalog/services?ns=team", 400, "?ns"),
        ("/v1/catalog/services?peer=other", 400, "?peer"),
        ("/v1/health/service/web?passing=yes", 400, "Invalid value"),
        ("/v1/catalog/services?index=-1", 400, "Invalid index"),
        ("/v1/catalog/services?wait=5", 400, "Invalid wait time"),
        ("/v1/catalog/services?stale&consistent", 400, "conflicting"),
        ("/v1/catalog/services?dc=dc2", 500, "No path to datacenter"),
        ("/v1/health/service/", 400, "Missing service name"),
        ("/v1/health/state/", 400, "critical"),
        ("/v1/kv/", 400, "Missing key name"),
        ("/v1/health/connect/web", 501, "service mesh"),
        (&long, 400, "2048 bytes"),
    ] {
        let refusal = parse(url).unwrap_err();
        assert_eq!(refusal.status(), status, "{url}");
        assert!(refusal.to_string().contains(text), "{url}: {refusal}");
    }
    let url = "/v1/catalog/services?dc=DC1&stale=&index=7&wait=3600000ms&ns=default&filter=&cached&token=t";
    let expected = Demand {
        staleness_max: Some(Duration::MAX),
        index: 7,
        wait: Duration::from_secs(600),
    };
    assert_eq!(parse(url).unwrap().demand, expected);
}

#[test]
fn what_consul_ignores_is_ignored() {
    for url in [
        "/v1/health/service/web?recurse",
        "/v1/catalog/service/web?passing",
        "/v1/kv/a?separator=/&filter=a",
        "/v1/health/node/a?node-meta=a:b",
        "/v1/agent/self?dc=other&index=x",
    ] {
        assert_eq!(parse(url), parse(url.split_once('?').unwrap().0), "{url}");
    }
}
