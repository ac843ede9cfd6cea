//! `quorate doctor` and certificates that have expired.

use std::{fs, path::Path};

use super::{certs::Certs, single_member};
use crate::{
    doctor::{doctor, finds_with, loses_with},
    harness::{QUORATE, run},
};

#[test]
fn the_doctor_names_an_expired_certificate_on_either_side() {
    run(async |directory| {
        let certs = Certs::new(&directory);
        certs.create_all_kinds();
        certs.issue_expired_server("old-server");
        let install = |from: &str, to: &str| {
            for kind in ["key", "pem"] {
                let [from, to] = [from, to].map(|it| certs.path(&format!("{it}.{kind}")));
                fs::copy(from, to).expect("writable");
            }
        };
        install("server", "own");
        let flags = "--listen-client-urls=https://CLIENT --advertise-client-urls=https://CLIENT \
                     --cert-file=own.pem --key-file=own.key --trusted-ca-file=ca.pem --client-cert-auth";
        let mut member = single_member(Path::new(QUORATE), &directory, "m", flags);
        member.start();
        let endpoint = member.client_url().replace("http", "https");
        let command = || {
            let mut command = doctor(
                &endpoint,
                &["--cacert=ca.pem", "--cert=user.pem", "--key=user.key"],
            );
            command.current_dir(&directory);
            command
        };
        for (expired, valid, file) in [("expired", "good", "user"), ("old-server", "server", "own")]
        {
            member.kill();
            install(expired, file);
            member.start();
            finds_with(command, "failure certificate-expiry").await;
            install(valid, file);
            loses_with(command, "certificate-expiry").await;
        }
    });
}
