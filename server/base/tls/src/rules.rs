//! Checks of certificates in addition to their signature chain.

use rustls::{
    CertificateError, Error,
    pki_types::{CertificateDer, ServerName},
};
use x509_parser::{asn1_rs::Tag, certificate::X509Certificate, parse_x509_certificate};

use crate::{TlsError, hosts::Hosts, revocations::Revocations};

/// Restrictions for certificates.
#[derive(Clone, Debug, Default)]
pub(crate) struct Rules {
    allowed_cns: Vec<String>,
    allowed_hostnames: Vec<ServerName<'static>>,
    /// See [`TlsOptions::server_name`](crate::TlsOptions::server_name).
    pub(crate) server_name: Option<ServerName<'static>>,
    pub(crate) revocations: Revocations,
}

impl Rules {
    /// Creates the rules. If a list is empty, it does not restrict certificates.
    pub(crate) fn new(cns: &[String], hostnames: &[String]) -> Result<Self, TlsError> {
        if !cns.is_empty() && !hostnames.is_empty() {
            return Err(TlsError::ConflictingNameLists {
                cns: cns.to_vec(),
                hostnames: hostnames.to_vec(),
            });
        }
        Ok(Self {
            allowed_cns: cns.to_vec(),
            allowed_hostnames: hostnames
                .iter()
                .map(|name| host_name(name))
                .collect::<Result<_, _>>()?,
            ..Self::default()
        })
    }

    /// Checks names and revocation of a certificate whose signature has been verified.
    pub(crate) fn check(
        &self,
        cert: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
    ) -> Result<(), Error> {
        let parsed = parse(cert)?;
        if !self.allowed_cns.is_empty() {
            let cn = common_name(&parsed).unwrap_or_default();
            if !self.allowed_cns.contains(&cn) {
                return Err(CertificateError::NotValidForName.into());
            }
        }
        if !self.allowed_hostnames.is_empty() {
            let hosts = Hosts::of(cert);
            if !self.allowed_hostnames.iter().any(|it| hosts.contains(it)) {
                return Err(CertificateError::NotValidForName.into());
            }
        }
        self.revocations.check(parsed.raw_serial())?;
        for intermediate in intermediates {
            self.revocations.check(parse(intermediate)?.raw_serial())?;
        }
        Ok(())
    }
}

pub(crate) fn host_name(name: &str) -> Result<ServerName<'static>, TlsError> {
    let parsed = ServerName::try_from(name.to_owned());
    parsed.map_err(|_| TlsError::HostName(name.to_owned()))
}

pub(crate) fn parse<'a>(cert: &'a CertificateDer<'_>) -> Result<X509Certificate<'a>, Error> {
    let parsed = parse_x509_certificate(cert);
    let (_, parsed) = parsed.map_err(|_| CertificateError::BadEncoding)?;
    Ok(parsed)
}

/// Returns the last common name of the subject, as Go does.
pub(crate) fn common_name(cert: &X509Certificate<'_>) -> Option<String> {
    let name = cert.subject().iter_common_name().last()?;
    let (tag, bytes) = (name.attr_value().tag(), name.as_slice());
    match tag {
        // OpenSSL writes Latin-1, and Go reads it so.
        Tag::T61String => Some(bytes.iter().copied().map(char::from).collect()),
        Tag::BmpString => {
            let (units, []) = bytes.as_chunks() else {
                return None;
            };
            let units = units.strip_suffix(&[[0, 0]]).unwrap_or(units);
            let units = units.iter().copied().map(u16::from_be_bytes);
            char::decode_utf16(units).map(Result::ok).collect()
        }
        _ => name.as_str().ok().map(str::to_owned),
    }
}
