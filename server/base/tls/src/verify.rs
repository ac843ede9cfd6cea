//! Verification of certificates during the handshake.

use std::sync::Arc;

use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme,
    client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    crypto::{CryptoProvider, verify_tls13_signature_with_raw_key},
    pki_types::{CertificateDer, ServerName, SubjectPublicKeyInfoDer, UnixTime},
    server::danger::{ClientCertVerified, ClientCertVerifier},
};
use webpki::RawPublicKeyEntity;

use crate::{
    authorities::{Authorities, Presented},
    chain::Purpose,
    hosts::Hosts,
    rules::{Rules, parse},
};

/// Verification of handshake signatures, which is the same for all verifiers. It uses only the key,
/// because the functions of rustls for certificates refuse those that the public web does not allow.
macro_rules! signatures_by_provider {
    () => {
        fn verify_tls12_signature(
            &self,
            message: &[u8],
            cert: &CertificateDer<'_>,
            dss: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            verify_tls12_signature(message, &key_of(cert)?, dss, &self.provider)
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            cert: &CertificateDer<'_>,
            dss: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            let algorithms = &self.provider.signature_verification_algorithms;
            verify_tls13_signature_with_raw_key(message, &key_of(cert)?, dss, algorithms)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            let algorithms = &self.provider.signature_verification_algorithms;
            algorithms.supported_schemes()
        }
    };
}

fn key_of<'a>(cert: &'a CertificateDer<'_>) -> Result<SubjectPublicKeyInfoDer<'a>, Error> {
    Ok(parse(cert)?.tbs_certificate.subject_pki.raw.into())
}

/// In TLS 1.2, a scheme does not name the curve, so it may have several algorithms.
fn verify_tls12_signature(
    message: &[u8],
    key: &SubjectPublicKeyInfoDer<'_>,
    dss: &DigitallySignedStruct,
    provider: &CryptoProvider,
) -> Result<HandshakeSignatureValid, Error> {
    let key = RawPublicKeyEntity::try_from(key).map_err(|_| CertificateError::BadEncoding)?;
    let schemes = provider.signature_verification_algorithms.mapping.iter();
    let offered = schemes.filter(|(scheme, _)| *scheme == dss.scheme);
    let mut algorithms = offered.flat_map(|(_, algorithms)| *algorithms);
    match algorithms.any(|it| key.verify_signature(*it, message, dss.signature()).is_ok()) {
        true => Ok(HandshakeSignatureValid::assertion()),
        false => Err(CertificateError::BadSignature.into()),
    }
}

/// Accepts certificates that are signed by a trusted CA and comply with the rules. Those of servers
/// must also be valid for the requested host.
#[derive(Debug)]
pub(crate) struct Verifier {
    pub(crate) authorities: Authorities,
    pub(crate) rules: Rules,
    pub(crate) provider: Arc<CryptoProvider>,
}

impl Verifier {
    fn verify(&self, presented: Presented<'_>) -> Result<(), Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        self.authorities.verify(presented, algorithms)?;
        self.rules.check(presented.leaf, presented.intermediates)
    }
}

impl ClientCertVerifier for Verifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.authorities.subjects()
    }

    fn verify_client_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let purpose = Purpose::Client;
        self.verify(Presented {
            leaf,
            intermediates,
            purpose,
            now,
        })?;
        Ok(ClientCertVerified::assertion())
    }

    signatures_by_provider!();
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let purpose = Purpose::Server;
        self.verify(Presented {
            leaf,
            intermediates,
            purpose,
            now,
        })?;
        let hosts = Hosts::of(leaf);
        let other = self.rules.server_name.as_ref();
        if hosts.contains(server_name) || other.is_some_and(|name| hosts.contains(name)) {
            return Ok(ServerCertVerified::assertion());
        }
        Err(Error::InvalidCertificate(
            CertificateError::NotValidForNameContext {
                expected: server_name.to_owned(),
                presented: hosts.listed(),
            },
        ))
    }

    signatures_by_provider!();
}

/// Accepts all servers. Used for `--peer-auto-tls`, which provides encryption without
/// authentication.
#[derive(Debug)]
pub(crate) struct AnyServer {
    pub(crate) provider: Arc<CryptoProvider>,
}

impl ServerCertVerifier for AnyServer {
    fn verify_server_cert(
        &self,
        _end_entity: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    signatures_by_provider!();
}
