//! TLS and authentication let the right clients in, and no others.

use std::{fs, path::Path, process::Command, sync::Arc};

use quorate_tls::{Tls, TlsOptions};
use tonic::Code;

use crate::{
    LIMIT,
    harness::{Client, Member, Observed as _, eventually, execute, run},
    programs, start, three_members,
};

/// Runs `quorate cert`, which writes to the folder `certs` of `directory`.
async fn create_certificate(directory: &Path, arguments: &[&str]) {
    let mut command = Command::new(&programs()[0]);
    command.current_dir(directory).arg("cert").args(arguments);
    execute(command).await.expect("the certificate is created");
}

/// The configuration of a client that trusts the CA in `certs`, with or without a certificate of its own.
fn client_tls(certs: &Path, name: Option<&str>) -> Arc<Tls> {
    let options = TlsOptions {
        cert_file: name.map(|name| certs.join(format!("{name}.crt"))),
        key_file: name.map(|name| certs.join(format!("{name}.key"))),
        trusted_ca_file: Some(certs.join("ca.crt")),
        ..TlsOptions::default()
    };
    Arc::new(Tls::load(options).expect("load the certificates"))
}

#[test]
fn with_tls_on_all_ports_only_clients_with_a_certificate_are_served() {
    run(async |directory| {
        create_certificate(&directory, &["init"]).await;
        create_certificate(&directory, &["member", "all=127.0.0.1"]).await;
        create_certificate(&directory, &["client", "alice"]).await;
        let certs = directory.join("certs");
        let alice = client_tls(&certs, Some("client-alice"));

        let mut cluster = three_members(&directory, &[]);
        let https = |url: String| url.replace("http:", "https:");
        let founders = cluster
            .members
            .iter()
            .map(|it| format!("{}={}", it.name(), it.peer_url()));
        let founders = https(founders.collect::<Vec<_>>().join(","));
        for member in &mut cluster.members {
            let (client_url, peer_url) = (https(member.client_url()), https(member.peer_url()));
            member.add_flags(&[
                &format!("--initial-cluster={founders}"),
                &format!("--listen-client-urls={client_url}"),
                &format!("--advertise-client-urls={client_url}"),
                &format!("--listen-peer-urls={peer_url}"),
                &format!("--initial-advertise-peer-urls={peer_url}"),
            ]);
            for port in ["", "peer-"] {
                member.add_flags(&[
                    &format!("--{port}cert-file=certs/member-all.crt"),
                    &format!("--{port}key-file=certs/member-all.key"),
                    &format!("--{port}trusted-ca-file=certs/ca.crt"),
                    &format!("--{port}client-cert-auth"),
                ]);
            }
            member.run_in(&directory);
            member.set_client(Client::secure(member.client_port(), &alice));
        }
        let cluster = start(cluster).await;

        for member in &cluster.members {
            let port = member.client_port();
            for stranger in [
                Client::new(port),
                Client::secure(port, &client_tls(&certs, None)),
            ] {
                stranger
                    .put("stranger", "")
                    .await
                    .expect_err("no certificate");
            }
            eventually("a put", LIMIT, async || {
                member.client().put("alice", "").await
            })
            .await;
            let read = eventually("a read", LIMIT, async || {
                member.client().get("stranger").await
            });
            assert_eq!(read.await, None);
        }
    });
}

#[test]
fn with_authentication_a_token_of_one_member_is_needed_and_valid_on_all() {
    run(async |directory| {
        let file = directory.join("password");
        fs::write(&file, "secret").expect("writable");
        let password = format!("--root-password-file={}", file.display());
        let mut cluster = three_members(&directory, &[&password, "--bcrypt-cost=4"]);
        cluster.members.iter_mut().for_each(Member::start);
        let first = cluster.members[0].client();
        let token = eventually("a login", LIMIT, async || {
            first.log_in("root", "secret").await
        })
        .await;

        for client in cluster.clients() {
            let root = client.with_token(Some(&token));
            eventually("a put as root", LIMIT, async || root.put("key", "").await).await;
            let without_token = async || {
                let error = client.get("key").await.expect_err("there is no token");
                error.such_that(|it| it.message() == "etcdserver: user name is empty")
            };
            eventually("a read without a token is refused", LIMIT, without_token).await;
            let guess = async || {
                let error = client
                    .log_in("root", "guess")
                    .await
                    .expect_err("the password is wrong");
                error.such_that(|it| it.code() == Code::InvalidArgument)
            };
            eventually("a wrong password is refused", LIMIT, guess).await;
        }
    });
}
