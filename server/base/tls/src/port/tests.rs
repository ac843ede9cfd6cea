//! Tests of handshakes in memory, and of reading files.

use std::{fs, io, path::PathBuf};

use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DnType, ExtendedKeyUsagePurpose, IsCa,
    KeyPair, KeyUsagePurpose, RevokedCertParams, SerialNumber,
};
use rustls::{
    AlertDescription, ClientConnection, ConnectionCommon, Error, RootCertStore, ServerConnection,
    SupportedProtocolVersion,
    pki_types::ServerName,
    sign::SingleCertAndKey,
    version::{TLS12, TLS13},
};
use time::{Duration, OffsetDateTime};

use super::*;
use crate::{Protocol, SelfSigned, files, refusal::describe_tls};

const HOST: &str = "node.test";

/// A temporary directory with a CA, removed on drop.
struct TempDirectory {
    path: PathBuf,
    authority: CertifiedIssuer<'static, KeyPair>,
}

impl TempDirectory {
    fn new(test: &str) -> Self {
        let name = format!("quorate-tls-{test}-{}", std::process::id());
        let path = std::env::temp_dir().join(name);
        let _ = fs::remove_dir_all(&path);
        fs::create_dir_all(&path).expect("writable");
        let place = Self {
            path,
            authority: authority(),
        };
        place.write("ca.pem", &place.authority.pem());
        place.issue("server", server_params());
        place
    }

    fn write(&self, name: &str, text: &str) -> PathBuf {
        let path = self.path.join(name);
        // Replace the file atomically, because it may be read at the same time.
        let temporary = self.path.join("new");
        fs::write(&temporary, text).expect("writable");
        fs::rename(temporary, &path).expect("writable");
        path
    }

    /// Writes a certificate and its key to `NAME.pem` and `NAME.key`.
    fn issue(&self, name: &str, params: CertificateParams) {
        self.issue_by(&self.authority, name, params);
    }

    fn issue_by(
        &self,
        authority: &CertifiedIssuer<'static, KeyPair>,
        name: &str,
        params: CertificateParams,
    ) {
        let key = KeyPair::generate().expect("a key");
        let cert = params.signed_by(&key, authority).expect("a certificate");
        self.write(&format!("{name}.key"), &key.serialize_pem());
        self.write(&format!("{name}.pem"), &cert.pem());
    }

    fn options(&self) -> TlsOptions {
        TlsOptions {
            cert_file: Some(self.path.join("server.pem")),
            key_file: Some(self.path.join("server.key")),
            ..TlsOptions::default()
        }
    }

    /// Options that require certificates signed by the CA.
    fn strict(&self) -> TlsOptions {
        TlsOptions {
            trusted_ca_file: Some(self.path.join("ca.pem")),
            client_cert_auth: true,
            ..self.options()
        }
    }

    /// Configuration of a client that trusts the CA.
    fn client(
        &self,
        name: Option<&str>,
        version: &'static SupportedProtocolVersion,
    ) -> Arc<ClientConfig> {
        let mut roots = RootCertStore::empty();
        roots.add(self.authority.der().clone()).expect("a CA");
        let provider = Arc::new(Protocol::default().provider().unwrap());
        let builder = ClientConfig::builder_with_provider(provider.clone())
            .with_protocol_versions(&[version])
            .expect("a version")
            .with_root_certificates(roots);
        Arc::new(match name {
            None => builder.with_no_client_auth(),
            Some(name) => {
                let (cert, key) = (format!("{name}.pem"), format!("{name}.key"));
                let pair = files::read_pair(&self.path.join(cert), &self.path.join(key), &provider);
                let pair = SingleCertAndKey::from(pair.expect("a pair"));
                builder.with_client_cert_resolver(Arc::new(pair))
            }
        })
    }
}

impl Drop for TempDirectory {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.path);
    }
}

fn authority() -> CertifiedIssuer<'static, KeyPair> {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    CertifiedIssuer::self_signed(params, KeyPair::generate().expect("a key")).expect("a CA")
}

fn server_params() -> CertificateParams {
    let mut params = CertificateParams::new([HOST.to_owned()]).expect("a host");
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    params
}

fn client_params(common_name: &str) -> CertificateParams {
    let mut params = CertificateParams::default();
    params
        .distinguished_name
        .push(DnType::CommonName, common_name);
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
    params
}

/// Results of a handshake for the server and for the client.
type Outcome = (Result<(), Error>, Result<(), Error>);

fn handshake(server: &Tls, client: Arc<ClientConfig>) -> Outcome {
    let mut server =
        ServerConnection::new(server.server().expect("a certificate")).expect("a configuration");
    let name = ServerName::try_from(HOST).expect("a host");
    let mut client = ClientConnection::new(client, name).expect("a configuration");
    let (mut by_server, mut by_client) = (Ok(()), Ok(()));
    // Continue after an error, so that the other side receives the alert.
    for _ in 0..4 {
        by_server = by_server.and(pass(&mut client, &mut server));
        by_client = by_client.and(pass(&mut server, &mut client));
    }
    (by_server, by_client)
}

/// Transfers all pending data from one side to the other.
fn pass<A, B>(from: &mut ConnectionCommon<A>, to: &mut ConnectionCommon<B>) -> Result<(), Error>
where
    A: rustls::SideData,
    B: rustls::SideData,
{
    let mut bytes = Vec::new();
    while from.wants_write() {
        from.write_tls(&mut bytes).expect("memory");
    }
    let mut bytes = io::Cursor::new(bytes);
    while to.read_tls(&mut bytes).expect("memory") > 0 {
        to.process_new_packets()?;
    }
    Ok(())
}

fn alert(outcome: &Outcome) -> Option<AlertDescription> {
    match outcome.1 {
        Err(Error::AlertReceived(alert)) => Some(alert),
        _ => None,
    }
}

/// See `docs/etcd/tls.md`, section 1.
#[test]
fn rejects_the_same_clients_as_etcd() {
    let place = TempDirectory::new("refused");
    let now = OffsetDateTime::now_utc();
    place.issue("good", client_params("al"));
    place.issue_by(&authority(), "stranger", client_params("al"));
    let mut expired = client_params("al");
    expired.not_after = now - Duration::DAY;
    place.issue("expired", expired);
    let mut early = client_params("al");
    early.not_before = now + Duration::DAY;
    place.issue("early", early);

    let strict = Tls::load(place.strict()).expect("files");
    let only_encrypted = Tls::load(place.options()).expect("files");
    for (client, version, expected) in [
        (Some("good"), &TLS13, None),
        (Some("good"), &TLS12, None),
        (
            None,
            &TLS13,
            Some((
                AlertDescription::CertificateRequired,
                "tls: client didn't provide a certificate",
            )),
        ),
        (
            Some("stranger"),
            &TLS13,
            Some((
                AlertDescription::UnknownCA,
                "tls: failed to verify certificate: x509: certificate signed by unknown authority",
            )),
        ),
        (
            Some("expired"),
            &TLS13,
            Some((
                AlertDescription::CertificateExpired,
                "tls: failed to verify certificate: x509: certificate has expired or is not yet valid",
            )),
        ),
        (
            Some("early"),
            &TLS13,
            Some((
                AlertDescription::CertificateExpired,
                "tls: failed to verify certificate: x509: certificate has expired or is not yet valid",
            )),
        ),
        (
            Some("server"),
            &TLS13,
            Some((
                AlertDescription::BadCertificate,
                "tls: failed to verify certificate: x509: certificate specifies an incompatible key usage",
            )),
        ),
    ] {
        let outcome = handshake(&strict, place.client(client, version));
        match (expected, &outcome.0) {
            (None, Ok(())) => assert_eq!(outcome.1, Ok(())),
            (Some((expected, text)), Err(error)) => {
                assert_eq!(alert(&outcome), Some(expected), "{client:?}");
                assert!(
                    describe_tls(error).starts_with(text),
                    "{client:?}: {}",
                    describe_tls(error)
                );
            }
            _ => panic!("{client:?}: {outcome:?}"),
        }
        let outcome = handshake(&only_encrypted, place.client(client, version));
        assert_eq!(outcome, (Ok(()), Ok(())), "{client:?}");
    }
}

#[test]
fn checks_names_and_revocation() {
    let place = TempDirectory::new("rules");
    let mut revoked = client_params("al");
    revoked.serial_number = Some(SerialNumber::from(77));
    place.issue("revoked", revoked);
    place.issue("al", client_params("al"));
    let mut named = client_params("bo");
    named.subject_alt_names = server_params().subject_alt_names;
    place.issue("bo", named);

    let entry = RevokedCertParams {
        serial_number: SerialNumber::from(77),
        revocation_time: OffsetDateTime::now_utc(),
        reason_code: None,
        invalidity_date: None,
    };
    let sign = |revoked_certs| {
        let list = rcgen::CertificateRevocationListParams {
            this_update: OffsetDateTime::now_utc(),
            next_update: OffsetDateTime::now_utc() + Duration::DAY,
            crl_number: SerialNumber::from(1),
            issuing_distribution_point: None,
            revoked_certs,
            key_identifier_method: rcgen::KeyIdMethod::Sha256,
        };
        list.signed_by(&place.authority).expect("a list")
    };
    let (list, of_another_ca) = (sign(vec![entry]), sign(Vec::new()));
    let both = [of_another_ca.pem(), list.pem()].map(|list| list.expect("PEM"));
    let refused_by = |tls: &Tls| {
        ["revoked", "al", "bo"].map(|client| {
            let outcome = handshake(tls, place.client(Some(client), &TLS13));
            outcome.0.err().map(|error| describe_tls(&error))
        })
    };
    let refused = |options: TlsOptions| refused_by(&Tls::load(options).expect("files"));
    let of_name = || Some("client certificate authentication failed".to_owned());
    let of_list = || Some("certificate revoked".to_owned());

    assert_eq!(refused(place.strict()), [None, None, None]);
    for list in [place.write("crl.pem", &both.concat()), {
        let path = place.path.join("crl.der");
        fs::write(&path, list.der()).expect("writable");
        path
    }] {
        let with_list = TlsOptions {
            crl_file: Some(list),
            ..place.strict()
        };
        assert_eq!(refused(with_list), [of_list(), None, None]);
    }

    // A changed revocation list takes effect even while the file of the CA is invalid.
    let [empty, revoking] = &both;
    let ca = fs::read_to_string(place.strict().trusted_ca_file.expect("a CA")).expect("readable");
    let tls = Tls::load(TlsOptions {
        crl_file: Some(place.write("changing.pem", empty)),
        trusted_ca_file: Some(place.write("changing-ca.pem", &ca)),
        ..place.strict()
    });
    let tls = tls.expect("files");
    place.write("changing-ca.pem", "no certificate");
    let unreadable = || Some("the revocation list cannot be read".to_owned());
    for (list, expected) in [
        (revoking.as_str(), [of_list(), None, None]),
        ("no list", [unreadable(), unreadable(), unreadable()]),
        (empty.as_str(), [None, None, None]),
    ] {
        place.write("changing.pem", list);
        tls.reload().expect_err("a file is invalid");
        assert_eq!(refused_by(&tls), expected);
    }

    let with_cns = TlsOptions {
        allowed_cns: vec!["bo".to_owned()],
        ..place.strict()
    };
    assert_eq!(refused(with_cns), [of_name(), of_name(), None]);
    let with_hostnames = TlsOptions {
        allowed_hostnames: vec!["other.test".to_owned(), HOST.to_owned()],
        ..place.strict()
    };
    assert_eq!(refused(with_hostnames), [of_name(), of_name(), None]);
}

/// A certificate as created by `openssl req -x509`.
#[test]
fn accepts_one_certificate_as_ca_server_and_client() {
    let place = TempDirectory::new("single");
    let mut params = server_params();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.extended_key_usages = Vec::new();
    let key = KeyPair::generate().expect("a key");
    let cert = params.self_signed(&key).expect("a certificate");
    let options = TlsOptions {
        cert_file: Some(place.write("one.pem", &cert.pem())),
        key_file: Some(place.write("one.key", &key.serialize_pem())),
        trusted_ca_file: Some(place.path.join("one.pem")),
        ..TlsOptions::default()
    };
    let tls = Tls::load(options).expect("files");
    assert_eq!(handshake(&tls, tls.client()), (Ok(()), Ok(())));
}

#[test]
fn members_verify_each_other() {
    let place = TempDirectory::new("members");
    let mut params = server_params();
    params
        .extended_key_usages
        .push(ExtendedKeyUsagePurpose::ClientAuth);
    place.issue("server", params);
    let member = Tls::load(place.strict()).expect("files");
    assert_eq!(handshake(&member, member.client()), (Ok(()), Ok(())));

    let other = TempDirectory::new("strangers");
    let stranger = Tls::load(other.strict()).expect("files");
    let outcome = handshake(&stranger, member.client());
    let unknown = Error::from(rustls::CertificateError::UnknownIssuer);
    assert_eq!(outcome.1, Err(unknown));
}

#[test]
fn members_accept_automatic_certificates() {
    let place = TempDirectory::new("automatic");
    let load = |name: &str, years| {
        let directory = place.path.join(name);
        Tls::load(TlsOptions {
            cert_file: Some(directory.join("cert.pem")),
            key_file: Some(directory.join("key.pem")),
            automatic: Some(SelfSigned {
                hosts: vec!["127.0.0.1".to_owned()],
                years,
            }),
            ..TlsOptions::default()
        })
    };
    let (one, another) = (
        load("one", 1).expect("new"),
        load("another", 1).expect("new"),
    );
    assert_eq!(handshake(&one, another.client()), (Ok(()), Ok(())));
    let again = load("one", 1).expect("it exists");
    assert_eq!(again.certificates(), one.certificates());
    assert_eq!(one.certificates().len(), 1);
    assert_eq!(one.certificates()[0].days_left(), 364);
    assert_eq!(
        load("third", 0).expect_err("never valid").to_string(),
        "selfSignedCertValidity is invalid,it should be greater than 0"
    );
}

#[test]
fn reload_uses_changed_files_unless_they_are_invalid() {
    let place = TempDirectory::new("reload");
    place.issue("al", client_params("al"));
    let tls = Tls::load(place.strict()).expect("files");
    let is_served = || handshake(&tls, place.client(Some("al"), &TLS13)).0.is_ok();
    assert!(is_served());
    assert_eq!(tls.reload().ok(), Some(false));

    let next = authority();
    place.write("ca.pem", &next.pem());
    assert_eq!(tls.reload().ok(), Some(true));
    assert!(!is_served(), "another CA is trusted now");
    place.issue_by(&next, "al", client_params("al"));
    assert!(is_served());

    let key = fs::read_to_string(place.path.join("server.key")).expect("a key");
    place.write(
        "server.key",
        &KeyPair::generate().expect("a key").serialize_pem(),
    );
    let refused = tls.reload().expect_err("the key of another certificate");
    let refused = refused.to_string();
    let expected = "tls: private key does not match public key: ";
    assert!(refused.starts_with(expected), "{refused}");
    assert!(is_served());
    place.write("server.key", &key);
    assert_eq!(tls.reload().ok(), Some(true));
    assert!(is_served());
}

/// See `docs/etcd/tls.md`, section 4.
#[test]
fn errors_for_invalid_files_are_those_of_etcd() {
    let place = TempDirectory::new("unusable");
    place.issue("other", server_params());
    let refused = |change: &dyn Fn(&mut TlsOptions)| {
        let mut options = place.strict();
        change(&mut options);
        let text = Tls::load(options).expect_err("refused").to_string();
        text.replace(&place.path.display().to_string(), "DIR")
    };
    let nowhere = || Some(place.path.join("no.pem"));
    let missing = "open DIR/no.pem: no such file or directory";
    assert_eq!(refused(&|options| options.cert_file = nowhere()), missing);
    assert_eq!(
        refused(&|options| options.trusted_ca_file = nowhere()),
        missing
    );
    assert_eq!(refused(&|options| options.crl_file = nowhere()), missing);
    assert_eq!(
        refused(&|options| options.cert_file = options.key_file.clone()),
        "DIR/server.key: tls: this is a private key, not a certificate; are the two files swapped?"
    );
    assert_eq!(
        refused(&|options| options.key_file = None),
        "KeyFile and CertFile must both be present[key: , cert: DIR/server.pem]"
    );
    assert_eq!(
        refused(&|options| options.key_file = Some(place.path.join("other.key"))),
        "tls: private key does not match public key: DIR/other.key is not the key of DIR/server.pem"
    );
}

#[test]
fn detects_hosts_that_are_missing_in_the_certificate() {
    let place = TempDirectory::new("hosts");
    place.issue("client", client_params("al"));
    let unsuitable = |name: &str, hosts: &[&str]| {
        let options = TlsOptions {
            cert_file: Some(place.path.join(format!("{name}.pem"))),
            key_file: Some(place.path.join(format!("{name}.key"))),
            own_hosts: hosts.iter().map(ToString::to_string).collect(),
            ..TlsOptions::default()
        };
        Tls::load(options)
            .expect("files")
            .hosts_without_certificate()
    };
    assert_eq!(unsuitable("server", &[HOST]), [""; 0]);
    assert_eq!(unsuitable("server", &[HOST, "127.0.0.1"]), ["127.0.0.1"]);
    assert_eq!(unsuitable("client", &[HOST]), [HOST]);
}

#[test]
fn servers_may_have_a_certificate_for_another_name() {
    let place = TempDirectory::new("domain");
    let mut params = CertificateParams::new(["a.test".to_owned()]).expect("a host");
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    place.issue("domain", params);
    let server = Tls::load(TlsOptions {
        cert_file: Some(place.path.join("domain.pem")),
        key_file: Some(place.path.join("domain.key")),
        ..TlsOptions::default()
    });
    let server = server.expect("files");
    for (name, accepts_any_server, is_accepted) in [
        (None, false, false),
        (Some("a.test"), false, true),
        (Some("b.test"), false, false),
        (None, true, true),
    ] {
        let client = Tls::load(TlsOptions {
            trusted_ca_file: Some(place.path.join("ca.pem")),
            server_name: name.map(str::to_owned),
            accepts_any_server,
            ..TlsOptions::default()
        });
        let outcome = handshake(&server, client.expect("files").client());
        assert_eq!(outcome.1.is_ok(), is_accepted, "{name:?}");
    }
}
