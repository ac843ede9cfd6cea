//! The common name of a client certificate is the name of a user (`docs/etcd/corner-cases.md` 144
//! to 146).

use std::{path::Path, sync::Arc};

use http::Request;
use http_body_util::BodyExt as _;
use quorate_tls::{Tls, TlsOptions};
use tonic::body::Body;
use tower::ServiceExt as _;

use super::{
    certs::{Certs, Client as Holder},
    single_member,
};
use crate::{
    grpc::send,
    harness::{Client, Member, QUORATE, programs, run},
};

const FLAGS: &str = "--listen-client-urls=https://CLIENT --cert-file=server.pem \
                     --key-file=server.key --trusted-ca-file=ca.pem";

fn client_with(member: &Member, certs: &Certs, name: &str) -> Client {
    let options = TlsOptions {
        cert_file: Some(certs.path(&format!("{name}.pem"))),
        key_file: Some(certs.path(&format!("{name}.key"))),
        trusted_ca_file: Some(certs.path("ca.pem")),
        ..TlsOptions::default()
    };
    let tls = Arc::new(Tls::load(options).expect("load the certificate"));
    Client::secure(member.client_port(), &tls)
}

/// Puts keys with different client certificates on a member with authentication. Returns the
/// results.
async fn session(program: &Path, certs: &Certs, name: &str, flags: &str) -> Vec<String> {
    let mut member = single_member(program, &certs.directory, name, flags);
    member.start();
    member.wait_for_log("ready to serve client requests").await;
    let client = |name: &str| client_with(&member, certs, name);
    let root = client("root");
    let sent = send(&root, SET_UP).await;
    sent.expect("authentication is still disabled");
    let token = root.log_in("root", "pw").await.expect("a token");
    let mut said = Vec::new();
    for name in ["root", "al", "nobody", "unnamed"] {
        for key in ["allowed", "other"] {
            said.push(match client(name).put(key, "").await {
                Ok(_) => format!("{name} {key}: ok"),
                Err(status) => format!("{name} {key}: {}", status.message()),
            });
        }
    }
    let al = client("al").with_token(Some(&token));
    let answer = al.put("other", "").await;
    said.push(format!("al with root's token: {}", answer.is_ok()));
    for name in ["al", "unnamed"] {
        let request = Request::post("/v3/kv/range").body(Body::empty());
        let call = client(name).channel().oneshot(request.expect("a request"));
        let body = call.await.expect("an answer").into_body().collect();
        let body = body.await.expect("a body").to_bytes();
        let is_ignored = body.starts_with(b"CommonName of client");
        said.push(format!("{name} at the gateway: {is_ignored}"));
    }
    said
}

/// Adds the users `root` and `al`, who has write permission for one key, and enables
/// authentication.
const SET_UP: &str = "\
user add root pw
user add al no_password
role add root
role add writer
role grant-permission writer write allowed
user grant-role root root
user grant-role al writer
auth enable";

#[test]
fn common_name_is_the_user_with_client_cert_auth() {
    let denied = "etcdserver: permission denied";
    let empty = "etcdserver: user name is empty";
    run(async |directory| {
        let certs = Certs::new(&directory);
        for name in ["root", "al", "nobody"] {
            let holder = Holder {
                common_name: Some(name),
                hosts: &[],
            };
            certs.issue(name, &holder);
        }
        certs.issue("unnamed", &Holder::default());
        for (name, program) in programs() {
            let flags = format!("{FLAGS} --client-cert-auth");
            let said = session(&program, &certs, name, &flags).await;
            let expected = [
                "root allowed: ok".to_owned(),
                "root other: ok".to_owned(),
                "al allowed: ok".to_owned(),
                format!("al other: {denied}"),
                format!("nobody allowed: {denied}"),
                format!("nobody other: {denied}"),
                format!("unnamed allowed: {denied}"),
                format!("unnamed other: {denied}"),
                "al with root's token: true".to_owned(),
                "al at the gateway: true".to_owned(),
                "unnamed at the gateway: false".to_owned(),
            ];
            assert_eq!(said, expected, "{name}");
            // `--trusted-ca-file` alone requires certificates, but ignores their names.
            let said = session(&program, &certs, &format!("{name}-2"), FLAGS).await;
            let refused = said.iter().filter(|line| line.ends_with(empty));
            assert_eq!(refused.count(), 8, "{said:#?}");
        }
    });
}

#[test]
fn the_audit_log_has_the_common_name_without_authentication() {
    run(async |directory| {
        let (certs, file) = (Certs::new(&directory), directory.join("audit.log"));
        certs.issue(
            "al",
            &Holder {
                common_name: Some("al"),
                hosts: &[],
            },
        );
        let flags = format!("{FLAGS} --client-cert-auth --audit-log={}", file.display());
        let mut member = single_member(QUORATE.as_ref(), &certs.directory, "one", &flags);
        member.start();
        member.wait_for_log("ready to serve client requests").await;
        let client = client_with(&member, &certs, "al");
        send(&client, "put a 1\nrole add r").await.expect("allowed");
        let request = Request::post("/v3/kv/put").body(Body::new(r#"{"key":"YQ=="}"#.to_owned()));
        client
            .channel()
            .oneshot(request.unwrap())
            .await
            .expect("an answer");
        member.stop().await;
        let text = std::fs::read_to_string(file).expect("a file");
        assert_eq!(text.matches(r#""certificate":"al""#).count(), 3, "{text}");
    });
}
