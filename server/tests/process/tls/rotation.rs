//! Replaces certificates, CAs and revocation lists of a running cluster.

use std::{
    fs,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use quorate_tls::{Tls, TlsOptions};

use super::certs::{Certs, Client as Holder};
use crate::harness::{
    Client, Cluster, Member, MemberSpec, Observed as _, PATIENT, Port, QUORATE, Signal, Writers,
    assert_kept, copy_directory, eventually, refusal, run,
};

/// Time limit for a reload. Members check for changed files every second.
const RELOAD_LIMIT: Duration = Duration::from_secs(30);

const MEMBERS: usize = 3;

const FILES: [&str; 4] = ["ca.pem", "server.pem", "server.key", "crl.der"];

/// Files like in a Kubernetes secret volume: symbolic links into `..data`, which is a symbolic link
/// that is replaced atomically.
struct Mounted(PathBuf);

impl Mounted {
    fn new(path: PathBuf, version: &Path) -> Self {
        fs::create_dir(&path).expect("writable");
        for file in FILES {
            symlink(Path::new("..data").join(file), path.join(file)).expect("writable");
        }
        let mounted = Self(path);
        mounted.switch_to(version);
        mounted
    }

    fn switch_to(&self, version: &Path) {
        let new = self.0.join("..new");
        symlink(version, &new).expect("writable");
        fs::rename(new, self.0.join("..data")).expect("writable");
    }
}

fn members(directory: &Path, certs: &Path) -> Cluster {
    let ports = Port::pairs(MEMBERS);
    let https = |port: &Port| port.url().replace("http:", "https:");
    let listed = ports.iter().enumerate();
    let listed = listed.map(|(number, (_, peer))| format!("m{number}={}", https(peer)));
    let initial_cluster = listed.collect::<Vec<_>>().join(",");
    let member = |(number, (client, peer)): (usize, (Port, Port))| {
        let file = |name: &str| certs.join(name).display().to_string();
        let flags = vec![
            format!("--listen-client-urls={}", https(&client)),
            format!("--listen-peer-urls={}", https(&peer)),
            format!("--initial-advertise-peer-urls={}", https(&peer)),
            format!("--cert-file={}", file("server.pem")),
            format!("--key-file={}", file("server.key")),
            format!("--trusted-ca-file={}", file("ca.pem")),
            format!("--client-crl-file={}", file("crl.der")),
            "--client-cert-auth".to_owned(),
            format!("--peer-cert-file={}", file("server.pem")),
            format!("--peer-key-file={}", file("server.key")),
            format!("--peer-trusted-ca-file={}", file("ca.pem")),
            "--peer-client-cert-auth".to_owned(),
        ];
        let spec = MemberSpec {
            program: PathBuf::from(QUORATE),
            name: format!("m{number}"),
            directory: directory.to_owned(),
            initial_cluster: initial_cluster.clone(),
            flags,
        };
        Member::new(spec, client, peer)
    };
    Cluster {
        members: ports.into_iter().enumerate().map(member).collect(),
    }
}

/// Loads a client certificate from this directory.
fn holder(certs: &Path, name: &str) -> Arc<Tls> {
    let options = TlsOptions {
        cert_file: Some(certs.join(format!("{name}.pem"))),
        key_file: Some(certs.join(format!("{name}.key"))),
        trusted_ca_file: Some(certs.join("ca.pem")),
        ..TlsOptions::default()
    };
    Arc::new(Tls::load(options).expect("load the certificate"))
}

/// Creates four versions of all files: certificates of one CA; the same certificates, with a second
/// trusted CA; certificates of the second CA; and only the second CA trusted, with a revoked
/// certificate.
fn versions(directory: &Path) -> [PathBuf; 4] {
    let versions = [1, 2, 3, 4].map(|number| directory.join(format!("certs-{number}")));
    let create = |path: &Path| {
        fs::create_dir(path).expect("writable");
        let certs = Certs::new(path);
        certs.issue("client", &Holder::default());
        certs
    };
    let old = create(&versions[0]);
    old.revoke(&[]);
    let new = create(&versions[2]);
    new.revoke(&[]);
    new.issue_revoked("revoked");
    copy_directory(&versions[0], &versions[1]);
    copy_directory(&versions[2], &versions[3]);
    let [old_ca, new_ca] = [&old, &new].map(|certs| {
        let text = fs::read_to_string(certs.path("ca.pem"));
        text.expect("readable")
    });
    for version in [&versions[1], &versions[2]] {
        fs::write(version.join("ca.pem"), format!("{old_ca}{new_ca}")).expect("writable");
    }
    new.revoke_in(&versions[3]);
    versions
}

/// Starts all members. Requests to them use the client certificate in `certs`.
async fn start(cluster: &mut Cluster, certs: &Path) {
    let client = holder(certs, "client");
    for member in &mut cluster.members {
        member.set_client(Client::secure(member.client_port(), &client));
        member.start();
    }
    cluster.wait_until_caught_up().await;
}

async fn all_have_reloaded(cluster: &Cluster, times: usize) {
    for member in &cluster.members {
        eventually("both ports use the new files", RELOAD_LIMIT, async || {
            let log = member.log();
            let reloads = log.matches("using changed certificate files").count();
            reloads.equal_to(2 * times)
        })
        .await;
    }
}

#[test]
fn certificates_are_replaced_without_a_failed_request() {
    run(async |directory| {
        let versions = versions(&directory);
        let mounted = Mounted::new(directory.join("mounted"), &versions[0]);
        let mut cluster = members(&directory, &mounted.0);
        for member in &mut cluster.members {
            member.add_flags(PATIENT);
        }
        start(&mut cluster, &versions[0]).await;
        let clients = cluster.clients();
        let mut watch = clients[0].watch("w/", 0).await.expect("a watch");
        let writers = Writers::start(&clients, 2, "w/");
        for (times, version) in versions.iter().enumerate().skip(1) {
            mounted.switch_to(version);
            all_have_reloaded(&cluster, times).await;
            let client = holder(version, "client");
            for member in &cluster.members {
                let new = Client::secure(member.client_port(), &client);
                new.put("new", "connection").await.expect("accepted");
            }
        }
        assert_eq!(writers.failures(), [""; 0]);
        let acknowledged = writers.stop().await;
        let events = watch.events(acknowledged.len()).await.expect("events");
        let seen: Vec<_> = events.into_iter().filter_map(|event| event.kv).collect();
        let revisions: Vec<i64> = seen.iter().map(|kv| kv.mod_revision).collect();
        assert!(revisions.is_sorted(), "events are in order");
        assert_eq!(revisions.len(), acknowledged.len());

        // New connections need a certificate of the new CA that is not revoked.
        let port = cluster.members[0].client_port();
        for refused in [
            holder(&versions[1], "client"),
            holder(&versions[3], "revoked"),
        ] {
            let refused = Client::secure(port, &refused).put("a", "b").await;
            assert!(refused.is_err(), "{refused:?}");
        }
        // This also applies to members.
        cluster.members.iter_mut().for_each(Member::kill);
        start(&mut cluster, &versions[3]).await;
        cluster.wait_until_caught_up().await;
        assert_kept(&acknowledged, &cluster.members[0]).await;
    });
}

#[test]
fn invalid_certificate_files_are_logged_and_not_used() {
    run(async |directory| {
        let versions = versions(&directory);
        let mounted = Mounted::new(directory.join("mounted"), &versions[0]);
        let mut cluster = members(&directory, &mounted.0);
        start(&mut cluster, &versions[0]).await;
        let client = holder(&versions[0], "client");
        let broken = directory.join("broken");
        copy_directory(&versions[0], &broken);
        fs::copy(versions[2].join("server.key"), broken.join("server.key")).expect("writable");
        mounted.switch_to(&broken);
        let member = &cluster.members[0];
        member
            .wait_for_log("tls: private key does not match public key")
            .await;
        let new = Client::secure(member.client_port(), &client);
        new.put("a", "b").await.expect("the old pair is in use");
        mounted.switch_to(&versions[1]);
        all_have_reloaded(&cluster, 1).await;
        member.signal(Signal::HUP);
        member
            .wait_for_log("certificate files have not changed")
            .await;
    });
}

#[test]
fn a_member_whose_certificate_is_refused_names_each_peer_with_that_error() {
    run(async |directory| {
        let [certs, _, foreign, _] = versions(&directory);
        let mut cluster = members(&directory, &certs);
        let calls_with = |member: &mut Member, certs: &Path| {
            let [cert, key] = ["pem", "key"].map(|it| {
                certs
                    .join("server")
                    .with_extension(it)
                    .display()
                    .to_string()
            });
            member.add_flags(&[
                &format!("--peer-client-cert-file={cert}"),
                &format!("--peer-client-key-file={key}"),
            ]);
        };
        let warns = async |member: &Member, code: &str| {
            let is_refusal = |it: &&str| {
                (it.contains("m0: ") || it.contains("m1: ")) && it.contains("certificate")
            };
            let names_both = |line: &str| {
                line.contains(code) && line.split("; ").filter(is_refusal).count() == 2
            };
            eventually(code, RELOAD_LIMIT, async || {
                member.log().such_that(|log| log.lines().any(names_both))
            })
            .await;
        };
        calls_with(&mut cluster.members[2], &foreign);
        cluster.members.iter_mut().for_each(Member::start);
        warns(&cluster.members[2], "not-joined").await;

        cluster.members.iter_mut().for_each(Member::kill);
        calls_with(&mut cluster.members[2], &certs);
        start(&mut cluster, &certs).await;
        cluster.wait_until_caught_up().await;
        let member = &mut cluster.members[2];
        member.kill();
        calls_with(member, &foreign);
        member.start();
        warns(member, "peers-unreachable").await;
        let doctor = || doctor(&cluster.members[0].client_url(), &certs);
        crate::doctor::finds_with(doctor, "failure failing-peer-calls").await;
    });
}

#[test]
fn a_member_with_a_foreign_ca_is_not_forced_beside_the_others() {
    run(async |directory| {
        let [certs, _, _, foreign] = versions(&directory);
        let mut cluster = members(&directory, &certs);
        start(&mut cluster, &certs).await;
        cluster.wait_until_caught_up().await;
        let (forced, others) = cluster.members.split_first_mut().unwrap();
        forced.kill();
        let ca = format!(
            "--peer-trusted-ca-file={}",
            foreign.join("ca.pem").display()
        );
        forced.add_flags(&[&ca, "--force-new-cluster"]);
        let said = forced.fails_to_start().await;
        assert!(
            said.contains("seems to be running, but TLS fails"),
            "{said}"
        );

        // A supervisor restarts the others, which cannot learn of their removal.
        others.iter_mut().for_each(Member::kill);
        forced.start();
        forced.wait_for_log("force-removes-members").await;
        others.iter_mut().for_each(Member::start);
        let endpoints = format!("{},{}", forced.client_url(), others[0].client_url());
        let finds_split = async || {
            let said = refusal(crate::harness::execute(doctor(&endpoints, &certs)).await)?;
            said.containing("Both accept writes")
        };
        eventually("the doctor finds two clusters", RELOAD_LIMIT, finds_split).await;
    });
}

fn doctor(endpoints: &str, certs: &Path) -> std::process::Command {
    let flags = ["--cacert=ca.pem", "--cert=client.pem", "--key=client.key"];
    let mut command = crate::doctor::doctor(&endpoints.replace("http:", "https:"), &flags);
    command.current_dir(certs);
    command
}
