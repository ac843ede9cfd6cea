//! The common name of a client certificate is the name of a user (`docs/etcd/corner-cases.md` 144
//! to 146).

use std::{path::Path, sync::Arc};

use http::Request;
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
    let at_gateway = [
        ("al", ""),
        ("nobody", ""),
        ("unnamed", ""),
        ("nobody", "authorization"),
        ("al", "origin"),
    ];
    for (name, header) in at_gateway {
        let request = Request::post("/v3/kv/put").header("accept", "application/json");
        let request = match header {
            "authorization" => request.header(header, &token),
            "origin" => request.header(header, "https://page.test"),
            _ => request,
        };
        // The key is "allowed".
        let request = request.body(Body::new(r#"{"key":"YWxsb3dlZA=="}"#.to_owned()));
        let call = client(name).channel().oneshot(request.expect("a request"));
        let status = call.await.expect("an answer").status().as_u16();
        said.push(format!("{name} at the gateway with {header:?}: {status}"));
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
            let flags = format!("{FLAGS} --client-cert-auth --cors=*");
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
            ];
            let (by_grpc, by_gateway) = said.split_at(expected.len());
            assert_eq!(by_grpc, expected, "{name}");
            // etcd's gateway refuses every certificate with a common name.
            let statuses = match name {
                "etcd" => ["400"; 5],
                _ => ["200", "403", "400", "200", "403"],
            };
            let is_right = by_gateway
                .iter()
                .zip(statuses)
                .all(|(line, it)| line.ends_with(it));
            assert!(is_right, "{name}: {by_gateway:#?}");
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

#[test]
fn a_command_names_the_refusal_of_its_certificate() {
    run(async |directory| {
        let (certs, others) = (
            Certs::new(&directory),
            Certs::new(&crate::snapshots::create(&directory, "others")),
        );
        others.issue("al", &Holder::default());
        let mut member = single_member(QUORATE.as_ref(), &certs.directory, "one", FLAGS);
        member.start();
        member.wait_for_log("ready to serve client requests").await;
        // The second endpoint is down. At which attempt the deadline passes is a matter of chance.
        for _ in 0..5 {
            let mut get = std::process::Command::new(QUORATE);
            get.args(["kv", "get", "a", "--command-timeout=2s"]);
            get.arg(format!(
                "--endpoints=https://127.0.0.1:{},https://127.0.0.1:1",
                member.client_port()
            ));
            get.arg("--cacert").arg(certs.path("ca.pem"));
            get.arg("--cert")
                .arg(others.path("al.pem"))
                .arg("--key")
                .arg(others.path("al.key"));
            let said = crate::harness::execute(get).await.expect_err("refused");
            let names_cause =
                said.contains("remote error: tls:") && said.contains("give --cert and --key");
            assert!(names_cause && !said.contains("leader"), "{said}");
        }
    });
}
