//! Descriptions of failed handshakes, with the same texts as in the log of etcd.

use std::{fmt::Debug, io, sync::Arc};

use rustls::{
    AlertDescription, CertificateError, Error, OtherError, PeerIncompatible, PeerMisbehaved,
    pki_types::UnixTime,
};
use time::OffsetDateTime;

/// Go accepts any text as a server name, but rustls has no option for that.
const INVALID_SERVER_NAME: &str = "tls: the client's server name (SNI) is not a host name, probably because it ends with a \
    port; make the client send only the host; in HAProxy, replace `sni req.hdr(host)` with `sni req.hdr(host),field(1,:)`";

/// Why a certificate is refused, if rustls has no error for it.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct Reason(String);

pub(crate) fn refused(reason: impl Into<String>) -> Error {
    CertificateError::Other(OtherError(Arc::new(Reason(reason.into())))).into()
}

/// Describes why a handshake failed. Returns `None` if the other side closed the connection.
pub fn describe(error: &io::Error) -> Option<String> {
    let cause = error.get_ref().and_then(|cause| cause.downcast_ref());
    cause.map(describe_tls)
}

pub(crate) fn describe_tls(error: &Error) -> String {
    match error {
        Error::NoCertificatesPresented => "tls: client didn't provide a certificate".to_owned(),
        Error::InvalidCertificate(error) => match error {
            // See `Rules::check`.
            CertificateError::NotValidForName => {
                "client certificate authentication failed".to_owned()
            }
            CertificateError::Revoked => "certificate revoked".to_owned(),
            CertificateError::UnknownRevocationStatus => {
                "the revocation list cannot be read".to_owned()
            }
            error => format!("tls: failed to verify certificate: x509: {}", reason(error)),
        },
        Error::PeerIncompatible(
            PeerIncompatible::Tls12NotOffered
            | PeerIncompatible::Tls12NotOfferedOrEnabled
            | PeerIncompatible::Tls13RequiredForQuic
            | PeerIncompatible::SupportedVersionsExtensionRequired,
        ) => "tls: client offered only unsupported versions".to_owned(),
        Error::AlertReceived(alert) => format!("remote error: tls: {}", alert_text(*alert)),
        Error::PeerIncompatible(reason) => format!("tls: incompatible peer: {}", words(reason)),
        Error::PeerMisbehaved(PeerMisbehaved::ServerNameMustContainOneHostName) => {
            INVALID_SERVER_NAME.to_owned()
        }
        Error::PeerMisbehaved(reason) => format!("tls: protocol violation: {}", words(reason)),
        Error::InvalidMessage(reason) => format!("tls: invalid message: {}", words(reason)),
        Error::InappropriateMessage { .. } | Error::InappropriateHandshakeMessage { .. } => {
            "tls: received an unexpected message".to_owned()
        }
        error => format!("tls: {error}"),
    }
}

/// Returns the name of a variant such as `NoCipherSuitesInCommon` as words, without its fields.
fn words(variant: &impl Debug) -> String {
    let (name, mut text) = (format!("{variant:?}"), String::new());
    let mut is_in_word = false;
    for letter in name.chars().take_while(char::is_ascii_alphanumeric) {
        if letter.is_ascii_uppercase() && is_in_word {
            text.push(' ');
        }
        is_in_word = !letter.is_ascii_uppercase();
        text.push(letter.to_ascii_lowercase());
    }
    text
}

/// Text of an alert in Go.
fn alert_text(alert: AlertDescription) -> String {
    let text = match alert {
        AlertDescription::HandshakeFailure => "handshake failure",
        AlertDescription::BadCertificate => "bad certificate",
        AlertDescription::UnsupportedCertificate => "unsupported certificate",
        AlertDescription::CertificateRevoked => "revoked certificate",
        AlertDescription::CertificateExpired => "expired certificate",
        AlertDescription::CertificateUnknown => "unknown certificate",
        AlertDescription::UnknownCA => "unknown certificate authority",
        AlertDescription::ProtocolVersion => "protocol version not supported",
        alert => return words(&alert),
    };
    text.to_owned()
}

const OUT_OF_DATE: &str = "certificate has expired or is not yet valid";

fn date(time: UnixTime) -> String {
    let seconds = i64::try_from(time.as_secs()).unwrap_or(i64::MAX);
    let time = OffsetDateTime::from_unix_timestamp(seconds);
    time.map_or_else(
        |_| "an unknown date".to_owned(),
        |time| time.date().to_string(),
    )
}

fn reason(error: &CertificateError) -> String {
    match error {
        CertificateError::UnknownIssuer => "certificate signed by unknown authority".to_owned(),
        // The current time is omitted, so that repeated messages are equal: see `refusals.rs` of
        // the server.
        CertificateError::ExpiredContext { not_after, .. } => {
            format!("{OUT_OF_DATE}: it was valid until {}", date(*not_after))
        }
        CertificateError::NotValidYetContext { not_before, .. } => {
            format!("{OUT_OF_DATE}: it is valid from {}", date(*not_before))
        }
        CertificateError::Expired | CertificateError::NotValidYet => OUT_OF_DATE.to_owned(),
        // See `chain::check`.
        CertificateError::UnhandledCriticalExtension => {
            "certificate specifies an incompatible key usage".to_owned()
        }
        CertificateError::BadEncoding => "malformed certificate".to_owned(),
        CertificateError::NotValidForNameContext {
            expected,
            presented,
        } => match &presented[..] {
            [] => format!(
                "certificate is not valid for any names, but wanted to match {}",
                expected.to_str()
            ),
            _ => format!(
                "certificate is valid for {}, not {}",
                presented.join(", "),
                expected.to_str()
            ),
        },
        CertificateError::Other(OtherError(other)) => match other.downcast_ref::<Reason>() {
            Some(reason) => reason.to_string(),
            None => words(other),
        },
        error => words(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_of_the_library_are_shown_as_words() {
        let of_webpki = OtherError(Arc::new(webpki::Error::UnsupportedCertVersion));
        for (error, end) in [
            (
                PeerIncompatible::NoCipherSuitesInCommon.into(),
                ": no cipher suites in common",
            ),
            (
                CertificateError::Other(of_webpki).into(),
                "x509: unsupported cert version",
            ),
            (
                Error::AlertReceived(AlertDescription::DecryptError),
                "tls: decrypt error",
            ),
        ] {
            assert!(
                describe_tls(&error).ends_with(end),
                "{}",
                describe_tls(&error)
            );
        }
    }
}
