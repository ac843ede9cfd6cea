//! The keys and methods of JSON web tokens. Quorate and etcd accept the same files, and each other's
//! tokens.

use std::fs;

use futures_util::future::join_all;

use crate::{
    harness::{Cluster, FAST_ALONE, programs, run},
    tokens::{PASSWORD, enable},
};

const KEYS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/cluster/auth/src/test_keys");

/// The method, the private key, and the public key.
const FORMS: [(&str, &str, &str); 7] = [
    ("ES256", "sec1.pem", "sec1.cert.pem"),
    ("ES384", "es384.pem", "es384.pub.pem"),
    ("ES512", "es512.pem", "es512.pub.pem"),
    ("RS256", "rsa.other-label.pem", "rsa.cert.pem"),
    ("RS512", "rsa.pem", "rsa.pub.pem"),
    ("PS384", "rsa.pem", "rsa.pub.pem"),
    ("HS256", "secret.txt", "secret.txt"),
];

#[test]
fn tokens_of_each_server_are_valid_for_the_other() {
    run(async |directory| {
        for (method, private, public) in FORMS {
            let kind = format!(
                "--auth-token=jwt,sign-method={method},priv-key={KEYS}/{private},pub-key={KEYS}/{public}"
            );
            let flags = [FAST_ALONE, &["--bcrypt-cost=4", &kind]].concat();
            let servers = programs().map(async |(name, program)| {
                let directory = directory.join(format!("{name}-{method}"));
                fs::create_dir(&directory).expect("writable");
                let cluster = Cluster::start_program(&program, &directory, 1, &flags).await;
                let client = cluster.members[0].client();
                enable(client).await;
                let token = client.log_in("root", PASSWORD).await.expect("a token");
                (cluster, token)
            });
            let servers = join_all(servers).await;
            for (cluster, _) in &servers {
                let client = cluster.members[0].client();
                for (_, token) in &servers {
                    client
                        .with_token(Some(token))
                        .put("a", "")
                        .await
                        .expect(method);
                    let (signed, _) = token.rsplit_once('.').expect("a signature");
                    let forged = client.with_token(Some(&format!("{signed}.AAAA")));
                    forged.put("a", "").await.expect_err(method);
                }
            }
        }
    });
}
