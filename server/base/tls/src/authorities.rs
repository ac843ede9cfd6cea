//! The trusted CAs, and the search for a chain from a certificate to one of them.
//!
//! Two libraries validate paths. webpki is written in Rust and tries all paths, but accepts only what
//! the public web allows. AWS-LC gets the rest, such as X.509 version 1 and leaves that are marked as
//! a CA. Either chain must then pass [`crate::chain`].

use std::{iter, path::Path};

use rustls::{
    CertificateError, DistinguishedName, Error,
    crypto::WebPkiSupportedAlgorithms,
    pki_types::{CertificateDer, UnixTime},
};
use webpki::{
    EndEntityCert, ExtendedKeyUsageValidator, KeyPurposeIdIter, anchor_from_trusted_cert,
};

use crate::{
    TlsError,
    chain::{self, Purpose},
    files, provider,
    rules::parse,
};

/// Further certificates of the other side are ignored. Each may cost a search for a chain.
const INTERMEDIATES_MAX: usize = 16;

/// Trusted certificate authorities. One of them may also be presented itself: small clusters often
/// use a single self-signed certificate as CA, server and client certificate.
#[derive(Clone, Debug, Default)]
pub(crate) struct Authorities {
    certs: Vec<CertificateDer<'static>>,
    /// In the order of `certs`.
    subjects: Vec<DistinguishedName>,
}

/// What the other side of a handshake has sent.
#[derive(Clone, Copy)]
pub(crate) struct Presented<'a> {
    pub(crate) leaf: &'a CertificateDer<'a>,
    pub(crate) intermediates: &'a [CertificateDer<'a>],
    pub(crate) purpose: Purpose,
    pub(crate) now: UnixTime,
}

impl Authorities {
    /// Reads a PEM file with one or more CAs.
    pub(crate) fn read(path: &Path) -> Result<Self, TlsError> {
        let mut authorities = Self::default();
        for cert in files::read_certs(path)? {
            let added = authorities.add(cert);
            added.map_err(|error| files::invalid(path, &error))?;
        }
        Ok(authorities)
    }

    /// The CAs trusted by the operating system.
    pub(crate) fn of_system() -> Self {
        let mut authorities = Self::default();
        for cert in rustls_native_certs::load_native_certs().certs {
            // One malformed certificate must not make the others unusable.
            let _ = authorities.add(cert);
        }
        authorities
    }

    fn add(&mut self, cert: CertificateDer<'static>) -> Result<(), Error> {
        let subject = parse(&cert)?.subject().as_raw().to_vec();
        self.subjects.push(subject.into());
        self.certs.push(cert);
        Ok(())
    }

    pub(crate) fn certs(&self) -> &[CertificateDer<'static>] {
        &self.certs
    }

    pub(crate) fn subjects(&self) -> &[DistinguishedName] {
        &self.subjects
    }

    /// Checks that there is a valid chain to one of the CAs.
    pub(crate) fn verify(
        &self,
        mut presented: Presented<'_>,
        algorithms: &WebPkiSupportedAlgorithms,
    ) -> Result<(), Error> {
        let Presented {
            leaf, purpose, now, ..
        } = presented;
        let parsed = parse(leaf)?;
        chain::check_dates(&parsed, now)?;
        if self.certs.iter().any(|cert| cert == leaf) {
            return chain::check(&[leaf], purpose, now);
        }
        let count = presented.intermediates.len().min(INTERMEDIATES_MAX);
        presented.intermediates = &presented.intermediates[..count];
        let others: Result<Vec<_>, _> = presented.intermediates.iter().map(parse).collect();
        let others = others?;
        let is_issuer = |subject: &DistinguishedName| {
            let mut certs = iter::once(&parsed).chain(&others);
            certs.any(|cert| cert.issuer().as_raw() == subject.as_ref())
        };
        // While a CA is replaced, two may have the same name. AWS-LC would try only one of them.
        let roots = self.certs.iter().zip(&self.subjects);
        let mut refusal = CertificateError::UnknownIssuer.into();
        for (root, _) in roots.filter(|(_, subject)| is_issuer(subject)) {
            match presented.verify_with(root, algorithms) {
                Ok(()) => return Ok(()),
                Err(Error::InvalidCertificate(CertificateError::UnknownIssuer)) => {}
                Err(error) => refusal = error,
            }
        }
        Err(refusal)
    }
}

impl<'a> Presented<'a> {
    fn verify_with(
        self,
        root: &'a CertificateDer<'a>,
        algorithms: &WebPkiSupportedAlgorithms,
    ) -> Result<(), Error> {
        let chain = match self.chain_of_the_web(root, algorithms) {
            // webpki ignores them unless they are critical.
            Ok(chain) if !chain::has_policy_constraints(&chain) => chain,
            Err(webpki::Error::UnknownIssuer | webpki::Error::InvalidSignatureForPublicKey) => {
                return Err(CertificateError::UnknownIssuer.into());
            }
            #[cfg(not(feature = "aws-lc"))]
            Err(error) => {
                let hint = "the feature `aws-lc` of quorate-client accepts more kinds of chains";
                return Err(crate::refusal::refused(format!("{error}; {hint}")));
            }
            _ => provider::find_chain(self.leaf, self.intermediates, root, self.now)?,
        };
        if chain.last() != Some(&root) {
            return Err(CertificateError::UnknownIssuer.into());
        }
        chain::check(&chain, self.purpose, self.now)
    }

    fn chain_of_the_web(
        self,
        root: &'a CertificateDer<'a>,
        algorithms: &WebPkiSupportedAlgorithms,
    ) -> Result<Vec<&'a CertificateDer<'a>>, webpki::Error> {
        let anchors = [anchor_from_trusted_cert(root)?];
        let leaf = EndEntityCert::try_from(self.leaf)?;
        let (all, others) = (algorithms.all, self.intermediates);
        let path = leaf.verify_for_usage(all, &anchors, others, self.now, AnyUsage, None, None)?;
        let used = path.intermediate_certificates();
        let used = used.map(|used| others.iter().find(|given| **given == used.der()));
        let chain = iter::once(Some(self.leaf)).chain(used).chain([Some(root)]);
        chain
            .collect::<Option<_>>()
            .ok_or(webpki::Error::UnknownIssuer)
    }
}

/// Leaves key usages to [`chain::check`].
struct AnyUsage;

impl ExtendedKeyUsageValidator for AnyUsage {
    fn validate(&self, _usages: KeyPurposeIdIter<'_, '_>) -> Result<(), webpki::Error> {
        Ok(())
    }
}
