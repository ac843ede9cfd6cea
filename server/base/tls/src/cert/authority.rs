//! Creates and loads certificate authorities and signs certificates. All new keys are ECDSA keys on
//! P-256, which all TLS libraries support.

use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DistinguishedName, DnType,
    ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, KeyUsagePurpose, PKCS_ECDSA_P256_SHA256,
    PublicKeyData as _,
};
use rustls::pki_types::{CertificateDer, pem::PemObject as _};
use time::{Date, Duration, OffsetDateTime};
use x509_parser::{certificate::X509Certificate, parse_x509_certificate, x509::X509Version};

use super::CertError;

/// New certificates are valid from this time before their creation, for members whose clocks are
/// slow.
const BACKDATED: Duration = Duration::DAY;

/// Common name in all member certificates. With `--peer-cert-allowed-cn` set to this name, a member
/// rejects client certificates on its peer port.
const MEMBER_NAME: &str = "quorate-member";

/// Validity of a certificate in days.
pub(super) type Days = u16;

/// A CA with its key.
pub(super) struct Authority(Issuer<'static, KeyPair>);

pub(super) struct Issued {
    pub(super) cert_pem: String,
    pub(super) key_pem: String,
    pub(super) valid_until: Date,
}

/// Creates a CA and returns its certificate and its key.
pub(super) fn generate(days: Days) -> Result<(String, String), CertError> {
    let mut params = params("quorate-ca", days);
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    let authority = CertifiedIssuer::self_signed(params, generate_key()?)?;
    Ok((authority.pem(), authority.key().serialize_pem()))
}

/// A certificate of X.509 version 1 cannot say that it is a CA.
fn is_leaf(cert: &X509Certificate<'_>) -> bool {
    !cert.is_ca() && cert.version() != X509Version::V1
}

impl Authority {
    /// Loads a CA, which may have been created by another tool. During the replacement of a CA, the
    /// file contains two certificates; the one that belongs to the key is used. Returns `None` if
    /// none does.
    pub(super) fn load(cert_pem: &str, key_pem: &str) -> Result<Option<Self>, rcgen::Error> {
        let key = KeyPair::from_pem(key_pem)?;
        let public_key = key.subject_public_key_info();
        let certs = CertificateDer::pem_slice_iter(cert_pem.as_bytes());
        for cert in certs.flatten() {
            let is_of_key = parse_x509_certificate(&cert).is_ok_and(|(_, parsed)| {
                parsed.public_key().raw == public_key && !is_leaf(&parsed)
            });
            if is_of_key {
                return Issuer::from_ca_cert_der(&cert, key).map(|issuer| Some(Self(issuer)));
            }
        }
        Ok(None)
    }

    /// Creates a certificate for a member, valid as server and as client.
    pub(super) fn issue_member(&self, hosts: &[String], days: Days) -> Result<Issued, CertError> {
        let mut params = params(MEMBER_NAME, days);
        params.subject_alt_names = CertificateParams::new(hosts)?.subject_alt_names;
        params.extended_key_usages = vec![
            ExtendedKeyUsagePurpose::ServerAuth,
            ExtendedKeyUsagePurpose::ClientAuth,
        ];
        self.issue(params)
    }

    /// Creates a client certificate for a user.
    pub(super) fn issue_client(&self, user: &str, days: Days) -> Result<Issued, CertError> {
        if user == MEMBER_NAME {
            return Err(CertError::ReservedName(user.to_owned()));
        }
        let mut params = params(user, days);
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        self.issue(params)
    }

    fn issue(&self, mut params: CertificateParams) -> Result<Issued, CertError> {
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.use_authority_key_identifier_extension = true;
        let key = generate_key()?;
        Ok(Issued {
            cert_pem: params.signed_by(&key, &self.0)?.pem(),
            key_pem: key.serialize_pem(),
            valid_until: params.not_after.date(),
        })
    }
}

fn generate_key() -> Result<KeyPair, rcgen::Error> {
    KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)
}

fn params(common_name: &str, days: Days) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    params
        .distinguished_name
        .push(DnType::OrganizationName, "quorate");
    params
        .distinguished_name
        .push(DnType::CommonName, common_name);
    let now = OffsetDateTime::now_utc();
    params.not_before = now - BACKDATED;
    params.not_after = now + Duration::days(days.into());
    params
}
