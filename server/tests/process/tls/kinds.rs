//! The kinds of certificates that `server/base/tls/kinds/create` makes with OpenSSL.

use std::{
    fs,
    path::{Path, PathBuf},
};

use quorate_tls::{Protocol, Tls, TlsOptions, TlsVersion};

use super::{single_member, visitor::is_served};
use crate::harness::{Cluster, FAST, FAST_ALONE, Member, QUORATE, programs, run};

const SOURCE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/base/tls/kinds");

/// A directory with a file `NAME.pem` for each kind.
pub(crate) struct Kinds {
    directory: PathBuf,
    /// The name of each kind, and the file that it is from.
    all: Vec<(String, &'static str)>,
}

impl Kinds {
    pub(crate) fn new(directory: &Path) -> Self {
        let mut all = Vec::new();
        for file in fs::read_dir(SOURCE).expect("readable").flatten() {
            fs::copy(file.path(), directory.join(file.file_name())).expect("writable");
        }
        for class in ["accepted", "refused", "only-etcd"] {
            let text = fs::read_to_string(format!("{SOURCE}/{class}.pem")).expect("readable");
            for (name, pem) in text.split("# ").filter_map(|kind| kind.split_once('\n')) {
                fs::write(directory.join(format!("{name}.pem")), pem).expect("writable");
                all.push((name.to_owned(), class));
            }
        }
        let directory = directory.to_owned();
        Self { directory, all }
    }

    /// The certificate, its key, and the trusted CAs.
    pub(crate) fn files(&self, name: &str) -> (PathBuf, PathBuf, PathBuf) {
        let path = |file: &str| self.directory.join(file);
        (
            path(&format!("{name}.pem")),
            path("leaf.key"),
            path("roots.pem"),
        )
    }

    fn options(&self, name: Option<&str>) -> TlsOptions {
        let (cert, key, roots) = self.files(name.unwrap_or_default());
        TlsOptions {
            cert_file: name.and(Some(cert)),
            key_file: name.and(Some(key)),
            trusted_ca_file: Some(roots),
            ..TlsOptions::default()
        }
    }

    /// Whether a client with this certificate is served. TLS 1.2 and 1.3 must agree.
    pub(crate) async fn is_served(&self, name: Option<&str>, port: u16) -> bool {
        let mut results = Vec::new();
        for version in [TlsVersion::Tls12, TlsVersion::Tls13] {
            let protocol = Protocol::new(version, Some(version), &[]).expect("a version");
            let tls = Tls::load(TlsOptions {
                protocol,
                ..self.options(name)
            });
            results.push(is_served(tls.expect("a pair").client(), port).await);
        }
        assert_eq!(results[0], results[1], "{name:?}");
        results[0]
    }
}

async fn start(program: &Path, directory: &Path, name: &str, flags: &str) -> Member {
    let flags = format!(
        "--listen-client-urls=https://CLIENT {} {flags}",
        FAST_ALONE.join(" ")
    );
    let mut member = single_member(program, directory, name, &flags);
    member.start();
    member.wait_for_log("ready to serve client requests").await;
    member
}

const BOTH_PORTS: &str = "--listen-peer-urls=https://PEER \
    --cert-file=ordinary.pem --key-file=leaf.key --trusted-ca-file=roots.pem \
    --peer-cert-file=ordinary.pem --peer-key-file=leaf.key --peer-trusted-ca-file=roots.pem \
    --client-crl-file=revoked.der --peer-crl-file=revoked.der";

#[test]
fn clients_and_peers_are_accepted_as_in_etcd() {
    run(async |directory| {
        let kinds = Kinds::new(&directory);
        for (server, program) in programs() {
            let member = start(&program, &directory, server, BOTH_PORTS).await;
            let flags = format!(
                "{BOTH_PORTS} --client-cert-allowed-hostname=other.test --peer-cert-allowed-cn=bo"
            );
            let for_others = start(&program, &directory, &format!("{server}-2"), &flags).await;
            let mut wrong = Vec::new();
            for (name, class) in &kinds.all {
                let expected = *class == "accepted" || *class == "only-etcd" && server == "etcd";
                for port in [Member::client_port, Member::peer_port] {
                    if kinds.is_served(Some(name), port(&member)).await != expected
                        || expected && kinds.is_served(Some(name), port(&for_others)).await
                    {
                        wrong.push(name);
                    }
                }
            }
            assert!(wrong.is_empty(), "{server}: {wrong:?}");
            let log = member.log();
            if server == "quorate" {
                assert!(
                    log.contains("x509: an RSA key of 1024 bits is too weak"),
                    "{log}"
                );
                assert!(!log.contains("Error("), "{log}");
            }
        }
    });
}

#[test]
fn servers_may_have_unusual_certificates_and_keys() {
    run(async |directory| {
        let kinds = Kinds::new(&directory);
        let client = |accepts_any_server| {
            let options = TlsOptions {
                accepts_any_server,
                ..kinds.options(None)
            };
            Tls::load(options).expect("CAs").client()
        };
        for (server, program) in programs() {
            // Version 1 has no host names.
            for (cert, key, is_valid) in [
                ("version-1", "leaf.key", false),
                ("marked-as-ca", "leaf.key", true),
                ("marked-as-ca-stranger", "leaf.key", false),
                ("critical-policy", "leaf.key", true),
                ("other-label", "other-label.pem", true),
            ] {
                let flags = format!("--cert-file={cert}.pem --key-file={key}");
                let member = start(&program, &directory, &format!("{server}-{cert}"), &flags).await;
                assert!(
                    is_served(client(true), member.client_port()).await,
                    "{server}: {cert}"
                );
                assert_eq!(
                    is_served(client(false), member.client_port()).await,
                    is_valid,
                    "{cert}"
                );
            }
        }
        let flags =
            "--listen-client-urls=https://CLIENT --cert-file=weak-key.pem --key-file=weak-key.pem";
        let said = single_member(QUORATE.as_ref(), &directory, "weak", flags)
            .fails_to_start()
            .await;
        assert!(
            said.contains("an RSA key of 1024 bits is too weak; use at least 2048"),
            "{said}"
        );
    });
}

#[test]
fn members_with_unusual_certificates_form_a_cluster() {
    run(async |directory| {
        Kinds::new(&directory);
        for (server, program) in programs() {
            let member = |name| {
                let flags = format!(
                    "--listen-peer-urls=https://PEER --initial-advertise-peer-urls=https://PEER \
                     --peer-cert-file={name}.pem --peer-key-file=leaf.key \
                     --peer-client-cert-file=version-1.pem --peer-client-key-file=leaf.key \
                     --peer-trusted-ca-file=roots.pem --peer-client-cert-auth"
                );
                single_member(&program, &directory, &format!("{server}-{name}"), &flags)
            };
            let mut members = Vec::from(["marked-as-ca", "any-usage"].map(member));
            let url = |it: &Member| format!("{}=https://127.0.0.1:{}", it.name(), it.peer_port());
            let list = members.iter().map(url).collect::<Vec<_>>().join(",");
            for member in &mut members {
                member.add_flags(&[FAST, &[&format!("--initial-cluster={list}")]].concat());
                member.start();
            }
            let cluster = Cluster { members };
            cluster.leader().await;
            let written = cluster.members[0].client().put("a", "b").await;
            written.expect("both members take part");
        }
    });
}
