//! The fuzz target, and the catalog that it shares with the tests.

use hickory_proto::{
    op::{Message, MessageType, OpCode, Query},
    rr::{Name, RecordType},
};
use rand::{SeedableRng as _, rngs::SmallRng};

use crate::{Access, Catalog, Context, Settings, Transport};

const KEYS: &str = r#"/services/web/1 {"Op":0,"Addr":"10.0.0.1:80","Metadata":{"tags":["Blue","v1.2","a=b"],"weight":5}}
/services/Web/2 {"Op":0,"Addr":"10.0.0.1:81","Metadata":{"weight":0.5,"tags":null}}
/services/web/3 {"addr":"[fd00::3]:80","Metadata":"anything"}
/services/.failing/web/4 {"Addr":"10.0.0.4:80","Output":"refused"}
/services/db/1 {"Addr":"db.example.org:5432","Metadata":{"weight":"10","tags":"a, b"}}
/skydns/test/zone/www/x1 {"host":"10.1.0.1","ttl":60,"targetstrip":1,"port":443}
/skydns/test/zone/www/x2 {"host":"10.1.0.2","ttl":30,"targetstrip":1,"port":443,"text":"owner"}
/skydns/test/zone/wwwx {"host":"10.1.0.3"}
/skydns/test/zone/alias {"host":"web.service.quorate"}
/skydns/test/zone/dangling {"host":"none.zone.test"}
/skydns/test/zone/loop {"host":"pool.zone.test"}
/skydns/test/zone/pool {"host":"loop.zone.test"}
/skydns/test/zone/self {"host":"self.zone.test"}
/skydns/test/zone/app/x1 {"host":"lb.example.org","targetstrip":1}
/skydns/test/zone/app/www/x2 {"host":"app.zone.test","targetstrip":1}
/skydns/test/zone/app/api/x3 {"host":"10.1.0.4","targetstrip":1}
/skydns/test/zone/plain {"host":"lb.example.org"}
/skydns/test/zone/plain/www {"host":"plain.zone.test"}
/skydns/test/zone/_tcp/_db/1 {"host":"db.example.org","port":5432}
/skydns/test/zone/mail {"host":"mx.example.org","mail":true,"priority":5}
/skydns/test/zone/dns/apex {"host":"10.1.0.9"}
/skydns/arpa/in-addr/10/1/0/1 {"host":"www.zone.test."}
/skydns/test/other/www {"host":"10.2.0.1"}"#;

pub(crate) fn catalog() -> Catalog {
    let zone = |name: &str| name.parse().expect("a domain");
    let mut catalog = Catalog::new(Settings {
        domain: zone("quorate"),
        datacenter: "dc1".parse().expect("a label"),
        services: "/services".parse().expect("a prefix"),
        zones: vec![
            zone("zone.test"),
            zone("10.in-addr.arpa."),
            zone("deep.far.zone.test"),
        ],
        skydns: "/skydns/".parse().expect("a prefix"),
        ttl_s: 2,
    });
    for (key, value) in KEYS.lines().filter_map(|line| line.split_once(' ')) {
        catalog
            .put(key.as_bytes(), Ok(value.as_bytes()))
            .expect(key);
    }
    catalog
}

pub(crate) fn query(name: &str, kind: RecordType) -> Message {
    let mut query = Message::new(7, MessageType::Query, OpCode::Query);
    query.add_query(Query::query(Name::from_ascii(name).expect("a name"), kind));
    query
}

pub(crate) fn context(transport: Transport, access: Access<'_>) -> Context<'_> {
    Context {
        transport,
        access,
        may_be_behind: false,
        name_servers: &|| vec![[10, 0, 0, 53].into()],
    }
}

/// Uses the input as a query, as a key and as a value.
///
/// # Panics
/// A response is too large, cannot be parsed, or does not belong to its query.
pub fn dns(input: &[u8]) {
    let mut catalog = catalog();
    for folder in [&b"/services/web/"[..], b"/skydns/test/zone/www/"] {
        let _ = catalog.put(&[folder, b"new"].concat(), Ok(input));
        let _ = catalog.put(
            &[folder, input].concat(),
            Ok(br#"{"Addr":"a:1","host":"::1"}"#),
        );
    }
    respond(&catalog, input);
    for name in ["web.service.quorate", "www.zone.test"] {
        for kind in [RecordType::SRV, RecordType::TXT, RecordType::CNAME] {
            assert!(respond(
                &catalog,
                &query(name, kind).to_vec().expect("a query")
            ));
        }
    }
}

/// Returns whether there is a response.
pub(crate) fn respond(catalog: &Catalog, query: &[u8]) -> bool {
    let random = &mut SmallRng::seed_from_u64(0);
    let context = context(Transport::Udp, Access::Keys(&|_| true));
    let Some(response) = catalog.respond(query, context, random) else {
        return false;
    };
    let [query, parsed] =
        [query, &response.bytes].map(|it| Message::from_vec(it).expect("a message"));
    assert_eq!(
        (parsed.id, parsed.message_type),
        (query.id, MessageType::Response)
    );
    assert!(response.bytes.len() <= query.max_payload().min(parsed.max_payload()).into());
    true
}
