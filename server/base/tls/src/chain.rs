//! What Go's `crypto/x509` requires of a chain, and one of our libraries does not. Signatures and
//! constraints of names and policies have been verified before.

use rustls::{
    CertificateError, Error,
    pki_types::{CertificateDer, UnixTime},
};
use x509_parser::{
    certificate::X509Certificate,
    der_parser::{Oid, oid},
    extensions::{GeneralName, ParsedExtension, X509Extension},
    oid_registry::*,
    public_key::PublicKey,
    signature_algorithm::SignatureAlgorithm,
    time::ASN1Time,
    x509::X509Version,
};

use crate::{refusal::refused, rules::parse};

/// Go accepts 1024 bits, but rustls cannot use such keys, and they can be broken.
const RSA_BITS_MIN: usize = 2048;

/// Hashes of RSA-PSS, with their length in bytes, which the salt must have, too.
const PSS_HASHES: [(Oid<'_>, u32); 3] = [
    (OID_NIST_HASH_SHA256, 32),
    (OID_NIST_HASH_SHA384, 48),
    (OID_NIST_HASH_SHA512, 64),
];

/// The other algorithms by which certificates may be signed.
const SIGNATURES: [Oid<'_>; 7] = [
    OID_PKCS1_SHA256WITHRSA,
    OID_PKCS1_SHA384WITHRSA,
    OID_PKCS1_SHA512WITHRSA,
    OID_SIG_ECDSA_WITH_SHA256,
    OID_SIG_ECDSA_WITH_SHA384,
    OID_SIG_ECDSA_WITH_SHA512,
    OID_SIG_ED25519,
];

/// P-224, P-256, P-384 and P-521.
const CURVES: [Oid<'_>; 4] = [
    oid!(1.3.132.0.33),
    OID_EC_P256,
    OID_NIST_EC_P384,
    OID_NIST_EC_P521,
];

/// Purpose for which a certificate is presented.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    Server,
    Client,
}

/// Checks a chain that ends with a trusted certificate. The caller checks the dates of the leaf.
///
/// Errors quote the certificates, so this must come after the signatures: strangers could fill the log.
pub(crate) fn check(
    chain: &[&CertificateDer<'_>],
    purpose: Purpose,
    now: UnixTime,
) -> Result<(), Error> {
    let chain: Vec<_> = chain.iter().map(|it| parse(it)).collect::<Result<_, _>>()?;
    for (below, [child, parent]) in chain.array_windows().enumerate() {
        if child.issuer().as_raw() != parent.subject().as_raw() {
            return Err(CertificateError::UnknownIssuer.into());
        }
        let name = || parent.subject().to_string();
        if check_dates(parent, now).is_err() {
            let name = name();
            return Err(refused(format!(
                "the CA {name:?} has expired or is not yet valid"
            )));
        }
        if !may_sign(parent, below, below + 2 == chain.len()) {
            return Err(refused(format!(
                "{:?} may not sign this certificate",
                name()
            )));
        }
        if chain[..=below]
            .iter()
            .any(|cert| has_excluded_uri(cert, parent))
        {
            return Err(refused("excluded subtree violation"));
        }
        check_signature_algorithm(child)?;
    }
    chain.iter().try_for_each(check_content)?;
    match chain.iter().all(|cert| allows(cert, purpose)) {
        true => Ok(()),
        // For this error, rustls sends the same alert as Go for a wrong purpose.
        false => Err(CertificateError::UnhandledCriticalExtension.into()),
    }
}

pub(crate) fn has_policy_constraints(chain: &[&CertificateDer<'_>]) -> bool {
    let is_it = |extension: &X509Extension<'_>| extension.oid == OID_X509_EXT_POLICY_CONSTRAINTS;
    let mut parsed = chain.iter().filter_map(|cert| parse(cert).ok());
    parsed.any(|cert| cert.extensions().iter().any(is_it))
}

pub(crate) fn check_dates(
    cert: &X509Certificate<'_>,
    time: UnixTime,
) -> Result<(), CertificateError> {
    let unix = |time: ASN1Time| {
        let seconds = u64::try_from(time.timestamp()).unwrap_or(0);
        UnixTime::since_unix_epoch(std::time::Duration::from_secs(seconds))
    };
    let validity = cert.validity();
    match (unix(validity.not_before), unix(validity.not_after)) {
        (not_before, _) if time < not_before => {
            Err(CertificateError::NotValidYetContext { time, not_before })
        }
        (_, not_after) if time > not_after => {
            Err(CertificateError::ExpiredContext { time, not_after })
        }
        _ => Ok(()),
    }
}

fn check_content(cert: &X509Certificate<'_>) -> Result<(), Error> {
    if cert.raw_serial().first().is_some_and(|byte| *byte >= 0x80) {
        return Err(refused("negative serial number"));
    }
    if cert.extensions_map().is_err() {
        return Err(refused("certificate contains duplicate extensions"));
    }
    let mut extensions = cert.extensions().iter();
    if let Some(extension) = extensions.find(|it| it.critical && !is_handled(it)) {
        let id = &extension.oid;
        return Err(refused(format!("unhandled critical extension {id}")));
    }
    check_key(cert)
}

fn is_handled(extension: &X509Extension<'_>) -> bool {
    use ParsedExtension::*;
    match extension.parsed_extension() {
        NameConstraints(constraints) => {
            let lists = [
                &constraints.permitted_subtrees,
                &constraints.excluded_subtrees,
            ];
            lists.into_iter().flatten().flatten().all(|subtree| {
                use GeneralName::*;
                matches!(
                    subtree.base,
                    DNSName(_) | IPAddress(_) | RFC822Name(_) | URI(_)
                )
            })
        }
        BasicConstraints(_)
        | CRLDistributionPoints(_)
        | CertificatePolicies(_)
        | ExtendedKeyUsage(_)
        | InhibitAnyPolicy(_)
        | KeyUsage(_)
        | PolicyConstraints(_)
        | PolicyMappings(_)
        | SubjectAlternativeName(_) => true,
        _ => false,
    }
}

/// Checks the kind and the size of a certificate's key.
pub(crate) fn check_key(cert: &X509Certificate<'_>) -> Result<(), Error> {
    let key = cert.public_key();
    let parameters = key.algorithm.parameters.as_ref();
    let curve = parameters.and_then(|parameters| parameters.as_oid().ok());
    match key.parsed() {
        Ok(PublicKey::RSA(rsa)) => {
            let mut bytes = rsa.modulus.iter().skip_while(|byte| **byte == 0);
            let first = bytes.next().map_or(0, |byte| byte.ilog2() as usize + 1);
            match first + 8 * bytes.count() {
                RSA_BITS_MIN.. => Ok(()),
                bits => Err(refused(format!(
                    "an RSA key of {bits} bits is too weak; use at least {RSA_BITS_MIN}"
                ))),
            }
        }
        Ok(PublicKey::EC(_)) if curve.is_some_and(|curve| CURVES.contains(&curve)) => Ok(()),
        _ if key.algorithm.algorithm == OID_SIG_ED25519 => Ok(()),
        _ => Err(refused(
            "unsupported kind of key; use RSA, Ed25519, or ECDSA with the named curve P-256, P-384 \
             or P-521",
        )),
    }
}

fn check_signature_algorithm(cert: &X509Certificate<'_>) -> Result<(), Error> {
    let algorithm = &cert.signature_algorithm;
    let is_secure = match SignatureAlgorithm::try_from(algorithm) {
        Ok(SignatureAlgorithm::RSASSA_PSS(pss)) => {
            PSS_HASHES.contains(&(pss.hash_algorithm_oid().clone(), pss.salt_length()))
        }
        _ => SIGNATURES.contains(&algorithm.algorithm),
    };
    match is_secure {
        true => Ok(()),
        false => Err(refused(format!(
            "insecure or unsupported signature algorithm {}; sign with SHA-256",
            algorithm.algorithm
        ))),
    }
}

/// Whether a certificate may sign a chain with this many intermediates below it. Only a root may be
/// of a version that has no extensions.
fn may_sign(cert: &X509Certificate<'_>, intermediates: usize, is_root: bool) -> bool {
    let is_authority = match cert.basic_constraints() {
        Ok(Some(constraints)) => {
            let limit = constraints.value.path_len_constraint;
            constraints.value.ca && limit.is_none_or(|limit| intermediates <= limit as usize)
        }
        Ok(None) => is_root && cert.version() != X509Version::V3,
        Err(_) => false,
    };
    let usage = cert.key_usage();
    is_authority && usage.is_ok_and(|it| it.is_none_or(|usage| usage.value.key_cert_sign()))
}

/// For Go, an excluded host of URIs also excludes its subdomains. For AWS-LC, it does not.
fn has_excluded_uri(cert: &X509Certificate<'_>, authority: &X509Certificate<'_>) -> bool {
    let uri = |name: &GeneralName<'_>| match name {
        GeneralName::URI(uri) => Some(uri.to_ascii_lowercase()),
        _ => None,
    };
    let (Ok(Some(names)), Ok(Some(constraints))) = (
        cert.subject_alternative_name(),
        authority.name_constraints(),
    ) else {
        return false;
    };
    let subtrees = constraints.value.excluded_subtrees.iter().flatten();
    subtrees
        .filter_map(|subtree| uri(&subtree.base))
        .any(|host| {
            let mut uris = names.value.general_names.iter().filter_map(uri);
            uris.any(|uri| uri.contains(&format!(".{host}")))
        })
}

fn allows(cert: &X509Certificate<'_>, purpose: Purpose) -> bool {
    match (cert.extended_key_usage(), purpose) {
        (Ok(None), _) => true,
        (Ok(Some(usage)), Purpose::Server) => usage.value.any || usage.value.server_auth,
        (Ok(Some(usage)), Purpose::Client) => usage.value.any || usage.value.client_auth,
        (Err(_), _) => false,
    }
}
