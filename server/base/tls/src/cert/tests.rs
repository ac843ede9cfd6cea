use std::{fs, os::unix::fs::PermissionsExt as _};

use x509_parser::prelude::*;

use super::*;

/// A temporary directory, removed on drop.
struct TempDirectory(PathBuf);

impl TempDirectory {
    fn new(test: &str) -> Self {
        let name = format!("quorate-cert-{test}-{}", std::process::id());
        let path = std::env::temp_dir().join(name);
        let _ = fs::remove_dir_all(&path);
        Self(path)
    }

    fn run(&self, arguments: &[&str]) -> Result<String, String> {
        let dir = format!("--dir={}", self.0.display());
        let arguments = [&["cert"], arguments, &[&dir]].concat();
        let command = CertCommand::try_parse_from(arguments).expect("well-formed");
        command.run().map_err(|error| error.to_string())
    }

    fn read(&self, name: &str) -> Vec<u8> {
        let pem = fs::read(self.0.join(name)).expect("it was written");
        let (_, pem) = parse_x509_pem(&pem).expect("PEM");
        pem.contents
    }
}

impl Drop for TempDirectory {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

fn common_name<'a>(cert: &'a X509Certificate<'_>) -> &'a str {
    let name = cert.subject().iter_common_name().next();
    name.expect("a common name").as_str().expect("text")
}

fn hosts(cert: &X509Certificate<'_>) -> Vec<String> {
    let names = cert.subject_alternative_name().expect("well-formed");
    let names = names.map(|names| names.value.general_names.clone());
    let show = |name: &GeneralName<'_>| match name {
        GeneralName::DNSName(name) => (*name).to_owned(),
        GeneralName::IPAddress(bytes) => format!("{bytes:?}"),
        other => panic!("{other:?}"),
    };
    names.unwrap_or_default().iter().map(show).collect()
}

#[test]
fn creates_certificates_for_members_and_clients() {
    let place = TempDirectory::new("all");
    place.run(&["init"]).expect("a new CA");
    let list = "a=https://10.0.0.1:2380,b=https://b.example:2380,a=a.example";
    let written = place.run(&["member", list]).expect("certificates");
    assert_eq!(written.lines().count(), 2, "{written}");
    place.run(&["client", "root"]).expect("a certificate");

    let authority = place.read("ca.crt");
    let authority = parse_x509_certificate(&authority).expect("a certificate").1;
    let verify = |cert: &X509Certificate<'_>| {
        let signature = cert.verify_signature(Some(authority.public_key()));
        signature.expect("signed by the CA");
        assert!(cert.validity().is_valid());
    };

    let member = place.read("member-a.crt");
    let member = parse_x509_certificate(&member).expect("a certificate").1;
    verify(&member);
    let six = format!("{:?}", std::net::Ipv6Addr::LOCALHOST.octets());
    let expected = [
        "[10, 0, 0, 1]",
        "a.example",
        "localhost",
        "[127, 0, 0, 1]",
        &six,
    ];
    assert_eq!(hosts(&member), expected);
    let usage = member
        .extended_key_usage()
        .expect("well-formed")
        .expect("one");
    assert!(usage.value.server_auth && usage.value.client_auth);

    let client = place.read("client-root.crt");
    let client = parse_x509_certificate(&client).expect("a certificate").1;
    verify(&client);
    assert_eq!(common_name(&client), "root");
    let usage = client
        .extended_key_usage()
        .expect("well-formed")
        .expect("one");
    assert!(!usage.value.server_auth && usage.value.client_auth);
    assert_ne!(common_name(&member), common_name(&client));
}

#[test]
fn keys_are_readable_only_by_the_owner() {
    let place = TempDirectory::new("modes");
    place.run(&["init"]).expect("a new CA");
    place.run(&["client", "root"]).expect("a certificate");
    let mode = |name| {
        let file = fs::metadata(place.0.join(name)).expect("it was written");
        file.permissions().mode() & 0o777
    };
    let keys = ["ca.key", "client-root.key"].map(mode);
    assert_eq!(keys, [0o600; 2]);
}

#[test]
fn renews_certificates_but_does_not_replace_a_ca() {
    let place = TempDirectory::new("again");
    place.run(&["init"]).expect("a new CA");
    place.run(&["client", "root"]).expect("a certificate");
    let before = place.read("client-root.crt");
    place.run(&["client", "root"]).expect("a new certificate");
    assert_ne!(place.read("client-root.crt"), before);
    let authority = place.read("ca.crt");
    let refused = place.run(&["init"]).expect_err("there is a CA");
    assert!(refused.contains("exists already"), "{refused}");
    assert_eq!(place.read("ca.crt"), authority);
}

#[test]
fn a_renewed_certificate_keeps_its_hosts_and_names_its_expiry() {
    let place = TempDirectory::new("renewal");
    place.run(&["init"]).expect("a new CA");
    place
        .run(&["member", "a=10.0.0.1,a.example,fd00::1"])
        .expect("a certificate");
    let said = place.run(&["member", "a=10.0.0.2"]).expect("a certificate");
    assert!(
        said.contains("It keeps 10.0.0.1, a.example, fd00::1 from"),
        "{said}"
    );
    let renewed = place.read("member-a.crt");
    let renewed = parse_x509_certificate(&renewed).expect("a certificate").1;
    assert_eq!(hosts(&renewed).len(), 7);
    let expiry = renewed.validity().not_after.to_datetime().date();
    assert!(said.contains(&format!("valid until {expiry}")), "{said}");

    fs::remove_file(place.0.join("member-a.crt")).expect("it was written");
    let said = place.run(&["member", "a=10.0.0.2"]).expect("a certificate");
    assert!(!said.contains("a.example"), "{said}");
}

#[test]
fn errors_contain_a_remedy() {
    let place = TempDirectory::new("errors");
    let refused = |arguments: &[&str]| place.run(arguments).expect_err("refused");
    assert!(refused(&["client", "root"]).contains("quorate cert init --dir"));
    place.run(&["init"]).expect("a new CA");
    for (arguments, expected) in [
        (
            ["member", "a"],
            r#""a" is not a member; write each member as NAME=HOST"#,
        ),
        (
            ["member", "a="],
            r#""" is not a host name or an IP address"#,
        ),
        (
            ["member", "a=b c"],
            r#""b c" is not a host name or an IP address"#,
        ),
        (
            ["member", "../a=b"],
            r#""../a" cannot be part of a file name"#,
        ),
        (["client", "a/b"], r#""a/b" cannot be part of a file name"#),
        (
            ["client", "quorate-member"],
            r#"the name "quorate-member" is reserved"#,
        ),
    ] {
        let error = refused(&arguments);
        assert!(error.starts_with(expected), "{error}");
    }
}

#[test]
fn signs_with_the_ca_that_belongs_to_the_key() {
    let (old, new) = (TempDirectory::new("old-ca"), TempDirectory::new("new-ca"));
    for place in [&old, &new] {
        place.run(&["init"]).expect("a new CA");
    }
    let [of_old, of_new] = [&old, &new].map(|place| {
        let pem = fs::read_to_string(place.0.join("ca.crt"));
        pem.expect("it was written")
    });
    fs::write(old.0.join("ca.crt"), format!("{of_new}{of_old}")).expect("writable");
    old.run(&["member", "a=10.0.0.1"]).expect("certificates");
    fs::write(old.0.join("ca.crt"), of_new).expect("writable");
    let refused = old.run(&["member", "a=10.0.0.1"]).expect_err("another key");
    assert!(
        refused.contains("has no certificate of a CA for the key"),
        "{refused}"
    );
}
