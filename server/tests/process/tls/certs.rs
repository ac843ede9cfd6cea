//! Creates a certificate authority with valid and invalid certificates.

use std::{
    fs,
    path::{Path, PathBuf},
};

use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, CertifiedIssuer,
    DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, KeyIdMethod, KeyPair,
    KeyUsagePurpose, RevokedCertParams, SerialNumber, date_time_ymd,
};

const REVOKED_SERIAL: u64 = 77;

/// A CA, and the directory for its certificates `NAME.pem` and keys `NAME.key`.
pub(crate) struct Certs {
    pub(super) directory: PathBuf,
    authority: CertifiedIssuer<'static, KeyPair>,
}

/// The variable parts of a client certificate.
#[derive(Default)]
pub(super) struct Client<'a> {
    pub(super) common_name: Option<&'a str>,
    pub(super) hosts: &'a [&'a str],
}

impl Certs {
    /// Creates the CA, as `ca.pem`, and the certificate `server` for 127.0.0.1.
    pub(crate) fn new(directory: &Path) -> Self {
        let certs = Self {
            directory: directory.to_owned(),
            authority: authority(),
        };
        certs.write("ca.pem", &certs.authority.pem());
        let mut server = params(&Client {
            common_name: Some("server"),
            hosts: &["127.0.0.1", "localhost"],
        });
        let usages = &mut server.extended_key_usages;
        usages.push(ExtendedKeyUsagePurpose::ServerAuth);
        certs.sign("server", &server);
        certs
    }

    /// Creates valid certificates, others with one fault each, and the revocation list `crl.der`.
    pub(crate) fn create_all_kinds(&self) {
        self.issue("good", &Client::default());
        let of_user = Client {
            common_name: Some("al"),
            hosts: &[],
        };
        self.issue("named", &of_user);
        self.issue(
            "host",
            &Client {
                common_name: None,
                hosts: &["node.invalid"],
            },
        );
        self.issue(
            "elsewhere",
            &Client {
                common_name: None,
                hosts: &["10.9.9.9"],
            },
        );
        let mut expired = params(&of_user);
        expired.not_after = date_time_ymd(2020, 1, 1);
        self.sign("expired", &expired);
        let mut early = params(&of_user);
        early.not_before = date_time_ymd(3000, 1, 1);
        self.sign("early", &early);
        let mut only_server = params(&of_user);
        only_server.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
        self.sign("only-server", &only_server);
        self.issue_revoked("revoked");
        self.revoke(&[REVOKED_SERIAL]);
        let stranger = Self {
            directory: self.directory.clone(),
            authority: authority(),
        };
        stranger.issue("stranger", &of_user);
    }

    /// Creates a certificate for 127.0.0.1 that has expired.
    pub(super) fn issue_expired_server(&self, name: &str) {
        let mut server = params(&Client {
            common_name: None,
            hosts: &["127.0.0.1"],
        });
        server.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
        server.not_after = date_time_ymd(2020, 1, 1);
        self.sign(name, &server);
    }

    /// Creates a certificate that [`Certs::revoke_in`] revokes.
    pub(super) fn issue_revoked(&self, name: &str) {
        let mut revoked = params(&Client {
            common_name: Some("al"),
            hosts: &[],
        });
        revoked.serial_number = Some(REVOKED_SERIAL.into());
        self.sign(name, &revoked);
    }

    /// Writes a revocation list to another directory.
    pub(super) fn revoke_in(&self, directory: &Path) {
        self.write_list(&[REVOKED_SERIAL], directory);
    }

    /// Writes a revocation list with these serial numbers.
    pub(super) fn revoke(&self, serials: &[u64]) {
        self.write_list(serials, &self.directory);
    }

    fn write_list(&self, serials: &[u64], directory: &Path) {
        let revoked = |serial: &u64| RevokedCertParams {
            serial_number: (*serial).into(),
            revocation_time: date_time_ymd(2020, 1, 1),
            reason_code: None,
            invalidity_date: None,
        };
        let list = CertificateRevocationListParams {
            this_update: date_time_ymd(2020, 1, 1),
            next_update: date_time_ymd(3000, 1, 1),
            crl_number: SerialNumber::from(1),
            issuing_distribution_point: None,
            revoked_certs: serials.iter().map(revoked).collect(),
            key_identifier_method: KeyIdMethod::Sha256,
        };
        let list = list.signed_by(&self.authority).expect("a list");
        fs::write(directory.join("crl.der"), list.der()).expect("writable");
    }

    /// Creates a client certificate.
    pub(super) fn issue(&self, name: &str, client: &Client<'_>) {
        self.sign(name, &params(client));
    }

    /// Creates a certificate for both ends of a connection, with the name of its host.
    pub(crate) fn issue_for_peer(&self, host: &str) {
        let mut peer = params(&Client {
            common_name: None,
            hosts: &[host],
        });
        let usages = &mut peer.extended_key_usages;
        usages.push(ExtendedKeyUsagePurpose::ServerAuth);
        self.sign(host, &peer);
    }

    fn sign(&self, name: &str, params: &CertificateParams) {
        let key = KeyPair::generate().expect("a key");
        let cert = params.signed_by(&key, &self.authority);
        self.write(&format!("{name}.key"), &key.serialize_pem());
        self.write(&format!("{name}.pem"), &cert.expect("a certificate").pem());
    }

    pub(super) fn path(&self, file: &str) -> PathBuf {
        self.directory.join(file)
    }

    /// Replaces a file atomically.
    fn write(&self, file: &str, text: &str) {
        let new = self.path("new");
        fs::write(&new, text).expect("writable");
        fs::rename(new, self.path(file)).expect("writable");
    }
}

fn authority() -> CertifiedIssuer<'static, KeyPair> {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    CertifiedIssuer::self_signed(params, KeyPair::generate().expect("a key")).expect("a CA")
}

fn params(client: &Client<'_>) -> CertificateParams {
    let hosts: Vec<String> = client.hosts.iter().map(ToString::to_string).collect();
    let mut params = CertificateParams::new(hosts).expect("hosts");
    params.distinguished_name = DistinguishedName::new();
    params
        .distinguished_name
        .push(DnType::OrganizationName, "test");
    if let Some(name) = client.common_name {
        params.distinguished_name.push(DnType::CommonName, name);
    }
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
    params
}
