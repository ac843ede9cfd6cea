//! TLS flags. `--cert-file` and similar flags apply to clients, `--peer-…` flags to other members.

use clap::{ArgAction, Args, builder::BoolishValueParser};

const SECURITY: &str = "Security";

/// Values of the TLS flags.
#[derive(Clone, Debug, Args)]
pub struct TlsFlags {
    /// Certificate for the client port (PEM), followed by those of intermediate CAs
    #[arg(long, value_name = "FILE", help_heading = SECURITY)]
    pub cert_file: Option<String>,
    /// Private key of --cert-file
    #[arg(long, value_name = "FILE", help_heading = SECURITY)]
    pub key_file: Option<String>,
    /// Require client certificates and use their common names as user names
    #[arg(long, value_name = "BOOL", help_heading = SECURITY, default_value_t = false,
          action = ArgAction::Set, num_args = 0..=1, require_equals = true,
          default_missing_value = "true", value_parser = BoolishValueParser::new())]
    pub client_cert_auth: bool,
    /// CAs that sign client certificates [default: those of the system]
    #[arg(long, value_name = "FILE", help_heading = SECURITY)]
    pub trusted_ca_file: Option<String>,
    /// Revocation list for client certificates, DER or PEM
    #[arg(long, value_name = "FILE", help_heading = SECURITY)]
    pub client_crl_file: Option<String>,
    /// Allowed common names in client certificates
    #[arg(long, value_name = "NAMES", help_heading = SECURITY, value_delimiter = ',', action = ArgAction::Set)]
    pub client_cert_allowed_cn: Vec<String>,
    /// Client certificates must be valid for one of these host names
    #[arg(long, value_name = "NAMES", help_heading = SECURITY, value_delimiter = ',', action = ArgAction::Set)]
    pub client_cert_allowed_hostname: Vec<String>,
    /// Accepted for compatibility with etcd; has no effect
    #[arg(long, value_name = "FILE", help_heading = SECURITY)]
    pub client_cert_file: Option<String>,
    /// Private key of --client-cert-file
    #[arg(long, value_name = "FILE", help_heading = SECURITY)]
    pub client_key_file: Option<String>,
    /// Create a certificate for the client port in the data directory
    #[arg(long, value_name = "BOOL", help_heading = SECURITY, default_value_t = false,
          action = ArgAction::Set, num_args = 0..=1, require_equals = true,
          default_missing_value = "true", value_parser = BoolishValueParser::new())]
    pub auto_tls: bool,
    /// Certificate for connections between members, in both directions
    #[arg(long, value_name = "FILE", help_heading = SECURITY)]
    pub peer_cert_file: Option<String>,
    /// Private key of --peer-cert-file
    #[arg(long, value_name = "FILE", help_heading = SECURITY)]
    pub peer_key_file: Option<String>,
    /// Require certificates from other members
    #[arg(long, value_name = "BOOL", help_heading = SECURITY, default_value_t = false,
          action = ArgAction::Set, num_args = 0..=1, require_equals = true,
          default_missing_value = "true", value_parser = BoolishValueParser::new())]
    pub peer_client_cert_auth: bool,
    /// CAs that sign member certificates [default: those of the system]
    #[arg(long, value_name = "FILE", help_heading = SECURITY)]
    pub peer_trusted_ca_file: Option<String>,
    /// Revocation list for member certificates, DER or PEM
    #[arg(long, value_name = "FILE", help_heading = SECURITY)]
    pub peer_crl_file: Option<String>,
    /// Allowed common names in member certificates
    #[arg(long, value_name = "NAMES", help_heading = SECURITY, value_delimiter = ',', action = ArgAction::Set)]
    pub peer_cert_allowed_cn: Vec<String>,
    /// Member certificates must be valid for one of these host names
    #[arg(long, value_name = "NAMES", help_heading = SECURITY, value_delimiter = ',', action = ArgAction::Set)]
    pub peer_cert_allowed_hostname: Vec<String>,
    /// Certificate for connections to other members [default: --peer-cert-file]
    #[arg(long, value_name = "FILE", help_heading = SECURITY)]
    pub peer_client_cert_file: Option<String>,
    /// Private key of --peer-client-cert-file
    #[arg(long, value_name = "FILE", help_heading = SECURITY)]
    pub peer_client_key_file: Option<String>,
    /// Encrypt connections between members with automatic certificates, without authentication
    #[arg(long, value_name = "BOOL", help_heading = SECURITY, default_value_t = false,
          action = ArgAction::Set, num_args = 0..=1, require_equals = true,
          default_missing_value = "true", value_parser = BoolishValueParser::new())]
    pub peer_auto_tls: bool,
    /// Accept members whose certificates are not valid for their addresses
    #[arg(long, value_name = "BOOL", help_heading = SECURITY, default_value_t = false,
          alias = "experimental-peer-skip-client-san-verification",
          action = ArgAction::Set, num_args = 0..=1, require_equals = true,
          default_missing_value = "true", value_parser = BoolishValueParser::new())]
    pub peer_skip_client_san_verification: bool,
    /// Validity of automatic certificates, in years
    #[arg(long, value_name = "YEARS", help_heading = SECURITY, default_value_t = 1,
          value_parser = super::go::integer::<u16>)]
    pub self_signed_cert_validity: u16,
    /// Cipher suites for TLS 1.2 by IANA name [default: all strong ones]
    #[arg(long, value_name = "NAMES", help_heading = SECURITY, value_delimiter = ',', action = ArgAction::Set)]
    pub cipher_suites: Vec<String>,
    /// Minimum TLS version: TLS1.2 or TLS1.3
    #[arg(long, value_name = "VERSION", help_heading = SECURITY, default_value = super::DEFAULT_TLS_MIN_VERSION)]
    pub tls_min_version: String,
    /// Maximum TLS version: TLS1.2 or TLS1.3 [default: TLS1.3]
    #[arg(long, value_name = "VERSION", help_heading = SECURITY, default_value = "",
          hide_default_value = true)]
    pub tls_max_version: String,
}
