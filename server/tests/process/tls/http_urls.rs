//! `--listen-client-http-urls` does not let gRPC get around client certificates.

use std::sync::Arc;

use quorate_tls::{Tls, TlsOptions};
use tonic::Code;

use super::{
    certs::{Certs, Client as Holder},
    single_member,
};
use crate::harness::{Client, Port, QUORATE, run};

const TLS: &str =
    "--listen-client-urls=https://CLIENT --cert-file=server.pem --key-file=server.key";
const MUTUAL: &str = "--client-cert-auth --trusted-ca-file=ca.pem";
const WARNING: &str = "refuses gRPC, which would get around the client certificates";
const OPEN: &str = "needs no client certificate";

#[test]
fn grpc_is_refused_only_where_it_would_get_around_certificates() {
    run(async |directory| {
        let certs = Certs::new(&directory);
        let holder = Holder {
            common_name: Some("al"),
            hosts: &[],
        };
        certs.issue("al", &holder);
        let options = TlsOptions {
            cert_file: Some(certs.path("al.pem")),
            key_file: Some(certs.path("al.key")),
            trusted_ca_file: Some(certs.path("ca.pem")),
            ..TlsOptions::default()
        };
        let tls = Arc::new(Tls::load(options).expect("load the certificate"));
        let port = Port::free();
        let (apart, shared) = (port.url(), "http://CLIENT".to_owned());
        for (name, flags, url, is_refused) in [
            (
                "mutual",
                format!("{TLS} {MUTUAL} --enable-grpc-gateway=false"),
                &apart,
                true,
            ),
            ("gateway", format!("{TLS} {MUTUAL}"), &apart, true),
            (
                "ca",
                format!("{TLS} --trusted-ca-file=ca.pem"),
                &apart,
                true,
            ),
            ("shared", format!("{TLS} {MUTUAL}"), &shared, true),
            ("encrypted", TLS.to_owned(), &apart, false),
            ("plain", MUTUAL.to_owned(), &apart, false),
        ] {
            let flags = format!("{flags} --listen-client-http-urls={url}");
            let mut member = single_member(QUORATE.as_ref(), &directory, name, &flags);
            member.start();
            member.wait_for_log("ready to serve client requests").await;
            let plain = Client::new(if *url == apart {
                port.number()
            } else {
                member.client_port()
            });
            let codes = [
                plain.put("a", "b").await.err().map(|it| it.code()),
                plain.local("a").await.err().map(|it| it.code()),
                plain.watch("a", 0).await.err().map(|it| it.code()),
            ];
            assert_eq!(
                codes,
                [is_refused.then_some(Code::PermissionDenied); 3],
                "{name}"
            );
            assert_eq!(member.log().contains(WARNING), is_refused, "{name}");
            let has_open_gateway = is_refused && name != "mutual";
            assert_eq!(member.log().contains(OPEN), has_open_gateway, "{name}");
            assert_eq!(
                plain.http_get("/health").await.0,
                "HTTP/1.1 200 OK",
                "{name}"
            );
            if is_refused {
                let secure = Client::secure(member.client_port(), &tls);
                assert_eq!(secure.local("a").await.expect("it has a certificate"), []);
            }
        }
    });
}
