//! The common name in a client's certificate, evaluated after the handshake.

use rustls::pki_types::CertificateDer;

use crate::rules::{common_name, parse};

/// Returns the common name of a verified certificate, or an empty string if it has none.
pub fn common_name_of(cert: &CertificateDer<'_>) -> String {
    let parsed = parse(cert).ok();
    parsed.as_ref().and_then(common_name).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, DnType, DnValue, KeyPair};

    use super::*;

    fn cert(common_name: Option<DnValue>) -> CertificateDer<'static> {
        let mut params = CertificateParams::default();
        params.distinguished_name = rcgen::DistinguishedName::new();
        if let Some(name) = common_name {
            params.distinguished_name.push(DnType::CommonName, name);
        }
        let key = KeyPair::generate().expect("a key");
        let cert = params.self_signed(&key).expect("a certificate");
        cert.der().clone()
    }

    #[test]
    fn common_name_is_optional() {
        assert_eq!(common_name_of(&cert(Some("al".into()))), "al");
        assert_eq!(common_name_of(&cert(None)), "");
    }

    #[test]
    fn reads_the_string_types_that_openssl_writes() {
        let teletex = DnValue::TeletexString("my_app".try_into().expect("ASCII"));
        assert_eq!(common_name_of(&cert(Some(teletex))), "my_app");
        let bmp = DnValue::BmpString("my_äpp€".try_into().expect("in the basic plane"));
        assert_eq!(common_name_of(&cert(Some(bmp))), "my_äpp€");
    }
}
