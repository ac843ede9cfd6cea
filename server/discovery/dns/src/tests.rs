use std::{collections::BTreeSet, fs};

use hickory_proto::{
    op::{Edns, Message, MessageType, OpCode},
    rr::{DNSClass, Record, RecordType},
};
use rand::{RngExt as _, SeedableRng as _, rngs::SmallRng};

use crate::{
    fuzz::{catalog, context, query},
    *,
};

const ALL: Access<'_> = Access::Keys(&|_| true);

fn send(
    catalog: &Catalog,
    query: &Message,
    transport: Transport,
    access: Access<'_>,
) -> (Response, Message) {
    let random = &mut SmallRng::seed_from_u64(query.id.into());
    let response = catalog
        .respond(&query.to_vec().unwrap(), context(transport, access), random)
        .unwrap();
    let message = Message::from_vec(&response.bytes).unwrap();
    (response, message)
}

/// Returns the code, the sorted answers, and the other sections.
fn ask(catalog: &Catalog, question: &str, access: Access<'_>) -> String {
    let (kind, name) = question.split_once(' ').unwrap();
    let (response, message) = send(
        catalog,
        &query(name, kind.parse().unwrap()),
        Transport::Udp,
        access,
    );
    let sorted = |records: &[Record], mark| {
        let mut all: Vec<_> = records
            .iter()
            .map(|it| format!(", {mark}{}", it.data))
            .collect();
        all.sort();
        all.concat()
    };
    let zone = message
        .authorities
        .first()
        .map(|it| format!(" in {}", it.name))
        .unwrap_or_default();
    let code = Code::NAMES[response.code as usize];
    format!(
        "{code}{zone}{}{}",
        sorted(&message.answers, ""),
        sorted(&message.additionals, "+")
    )
}

#[test]
fn names_have_the_records_of_their_keys() {
    for case in include_str!("answers.txt").lines() {
        let (question, expected) = case.split_once(" => ").unwrap();
        assert_eq!(ask(&catalog(), question, ALL), expected, "{question}");
    }
}

#[test]
fn an_alias_does_not_depend_on_chance() {
    for id in 0..32 {
        for name in ["app.zone.test", "plain.zone.test"] {
            let mut query = query(name, RecordType::A);
            query.metadata.id = id;
            let (_, message) = send(&catalog(), &query, Transport::Udp, ALL);
            let answers: Vec<_> = (message.answers.iter().map(|it| it.data.to_string())).collect();
            assert_eq!(answers, ["lb.example.org."]);
        }
    }
}

#[test]
fn a_catalog_that_may_be_behind_denies_no_name() {
    for (name, expected, answers) in [
        ("none.service.quorate", Code::ServerFailure, 0),
        ("dangling.zone.test", Code::ServerFailure, 0),
        ("service.quorate", Code::NoError, 0),
        ("web.service.quorate", Code::NoError, 1),
    ] {
        let mut context = context(Transport::Udp, ALL);
        context.may_be_behind = true;
        let query = query(name, RecordType::A).to_vec().unwrap();
        let random = &mut SmallRng::seed_from_u64(0);
        let response = catalog().respond(&query, context, random).unwrap();
        let message = Message::from_vec(&response.bytes).unwrap();
        assert_eq!((response.code, message.answers.len()), (expected, answers));
    }
}

#[test]
fn responses_are_authoritative_and_repeat_the_letter_case() {
    let query = query("wWw.ZoNe.test.", RecordType::A);
    let (_, message) = send(&catalog(), &query, Transport::Udp, ALL);
    assert!(message.authoritative && !message.recursion_available && message.edns.is_none());
    assert!(message.queries[0].name.eq_case(&query.queries[0].name));
    assert_eq!(
        message.answers.iter().map(|it| it.ttl).collect::<Vec<_>>(),
        [30, 30]
    );
}

#[test]
fn keys_without_permission_seem_not_to_exist() {
    let one = Access::Keys(&|key| key == b"/services/web/3");
    let ask = |question, access| ask(&catalog(), question, access);
    assert_eq!(ask("AAAA web.service.quorate", one), "NOERROR, fd00::3");
    assert_eq!(ask("A web.service.quorate", one), "NOERROR in quorate.");
    assert_eq!(
        ask("A blue.web.service.quorate", one),
        "NXDOMAIN in quorate."
    );
    assert_eq!(ask("A www.zone.test", one), "NXDOMAIN in zone.test.");
    assert_eq!(ask("A www.zone.test", Access::Denied), "REFUSED");
    assert_eq!(ask("A www.zone.test", Access::NotReady), "SERVFAIL");
}

#[test]
fn a_malformed_value_replaces_a_valid_one_and_is_counted() {
    let large = format!(r#"{{"Addr":"a:1","x":"{}"}}"#, "x".repeat(VALUE_BYTES_MAX));
    let addresses = [
        "a",
        "a:0",
        "a:65536",
        ":1",
        "::1:80",
        "0.0.0.0:1",
        "10.0.0.256:1",
        "a b:1",
    ];
    let addresses = addresses.map(|it| format!(r#"{{"Addr":"{it}"}}"#));
    let others = ["", "[]", "{}", r#"{"Op":1,"Addr":"a:1"}"#, &large];
    for value in addresses.iter().map(String::as_str).chain(others) {
        let mut catalog = catalog();
        let valid = catalog.valid_keys();
        assert!(
            catalog
                .put(b"/services/db/1", Ok(value.as_bytes()))
                .is_err(),
            "{value}"
        );
        assert_eq!(
            ask(&catalog, "A db.service.quorate", ALL),
            "NXDOMAIN in quorate."
        );
        assert_eq!(
            (catalog.valid_keys(), catalog.malformed_keys()),
            (valid - 1, 1)
        );
        catalog.delete(b"/services/db/1");
        assert_eq!(
            (catalog.valid_keys(), catalog.malformed_keys()),
            (valid - 1, 0)
        );
    }
}

#[test]
fn instances_are_decoded_as_they_were_encoded() {
    for address in ["10.0.0.1:1", "[fd00::1]:2", "a_b.Example.org:3"] {
        let instance = Instance {
            address: address.parse().unwrap(),
            tags: vec!["a".into()],
            meta: [("Version".into(), "1,2".into())].into(),
            weight: 0,
            warning_weight: 7,
            id: Some("a".into()),
            node: Some("b".into()),
        };
        assert_eq!(instance.address.to_string(), address);
        for health in [
            Health::Passing,
            Health::Warning(String::new()),
            Health::Failing("\"\n".into()),
        ] {
            let decoded =
                Instance::decode(instance.encode(&health).as_bytes(), health.is_failing());
            assert_eq!(decoded, Ok((instance.clone(), health)));
        }
    }
}

#[test]
fn an_answer_has_a_changing_subset_of_at_most_100_records() {
    let mut catalog = catalog();
    for number in 1..=101 {
        let (key, value) = (
            format!("/services/big/{number}"),
            format!(r#"{{"Addr":"10.0.0.{number}:1"}}"#),
        );
        catalog.put(key.as_bytes(), Ok(value.as_bytes())).unwrap();
    }
    for kind in [RecordType::A, RecordType::SRV] {
        let (mut query, mut seen) = (query("big.service.quorate", kind), BTreeSet::new());
        for id in 0..5 {
            query.metadata.id = id;
            let (_, answer) = send(&catalog, &query, Transport::Tcp, ALL);
            assert_eq!((answer.answers.len(), answer.truncation), (100, false));
            seen.extend(answer.answers.iter().map(|it| it.data.to_string()));
        }
        assert_eq!(seen.len(), 101);
    }
}

#[test]
fn large_answers_are_shuffled_and_marked_if_records_are_missing() {
    let (mut catalog, mut firsts) = (catalog(), BTreeSet::new());
    for count in 1..=100 {
        let value = format!(r#"{{"Addr":"10.0.0.{count}:1"}}"#);
        catalog
            .put(
                format!("/services/big/{count}").as_bytes(),
                Ok(value.as_bytes()),
            )
            .unwrap();
        for kind in [RecordType::A, RecordType::SRV] {
            let mut query = query("big.service.quorate", kind);
            query.metadata.id = count;
            let (_, whole) = send(&catalog, &query, Transport::Tcp, ALL);
            assert_eq!(whole.answers.len(), usize::from(count));
            firsts.insert(whole.answers[0].data.to_string());
            for (offered, bytes_max) in [(None, 512), (Some(800), 800), (Some(4096), 1232)] {
                query.edns = offered.map(|it| Edns::new().set_max_payload(it).clone());
                let (response, part) = send(&catalog, &query, Transport::Udp, ALL);
                assert!(response.bytes.len() <= bytes_max);
                assert_eq!(part.truncation, part.answers.len() < usize::from(count));
                assert!(!part.truncation || response.bytes.len() > bytes_max - 60);
                assert_eq!(part.edns.is_some(), offered.is_some());
            }
        }
    }
    assert!(firsts.len() > 50);
}

#[test]
fn other_messages_are_refused_or_dropped() {
    let code = |change: fn(&mut Message)| {
        let mut query = query("web.service.quorate", RecordType::A);
        change(&mut query);
        let random = &mut SmallRng::seed_from_u64(0);
        Some(
            catalog()
                .respond(
                    &query.to_vec().unwrap(),
                    context(Transport::Udp, ALL),
                    random,
                )?
                .code,
        )
    };
    assert_eq!(
        code(|it| it.metadata.message_type = MessageType::Response),
        None
    );
    assert_eq!(
        code(|it| it.metadata.op_code = OpCode::Update),
        Some(Code::NotImplemented)
    );
    assert_eq!(code(|it| it.queries.clear()), Some(Code::FormatError));
    assert_eq!(
        code(|it| it.queries[0].query_class = DNSClass::CH),
        Some(Code::Refused)
    );
    assert_eq!(
        code(|it| it.queries[0].query_type = RecordType::Unknown(4000)),
        Some(Code::NoError)
    );
    assert_eq!(
        code(|it| it.edns = Some(Edns::new().set_version(1).clone())),
        Some(Code::BadVersion)
    );
}

#[test]
fn damaged_queries_get_a_valid_response_or_none() {
    let kept = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../../../proptest-regressions/fuzz/dns"
    );
    for file in fs::read_dir(kept).unwrap() {
        fuzz::dns(&fs::read(file.unwrap().path()).unwrap());
    }
    let (catalog, mut random) = (catalog(), SmallRng::seed_from_u64(1));
    let mut query = query("_web._tcp.service.quorate", RecordType::SRV);
    let intact = query.set_edns(Edns::new()).to_vec().unwrap();
    let answered = (0..20_000).filter(|_| {
        let mut bytes = intact.clone();
        for _ in 0..random.random_range(1..4) {
            bytes[random.random_range(0..intact.len())] = random.random();
        }
        fuzz::respond(&catalog, &bytes)
    });
    assert!((1_000..19_000).contains(&answered.count()));
}
