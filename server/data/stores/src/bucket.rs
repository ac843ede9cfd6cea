//! Connects to an S3 bucket with the settings in the `AWS_…` environment variables.

use std::{collections::BTreeMap, env, ffi::OsString, fs, io, time::Duration};

use object_store::{
    Certificate, ClientOptions,
    aws::{AmazonS3, AmazonS3Builder},
};

use super::{causes, listing::OnlyBackups};

/// The variables that contain a URL. object_store panics if one is invalid.
const URLS: [&str; 6] = [
    "AWS_CONTAINER_CREDENTIALS_FULL_URI",
    "AWS_ENDPOINT",
    "AWS_ENDPOINT_URL",
    "AWS_ENDPOINT_URL_S3",
    "AWS_ENDPOINT_URL_STS",
    "AWS_METADATA_ENDPOINT",
];

/// Those that become a part of a URL.
const REGIONS: [&str; 2] = ["AWS_DEFAULT_REGION", "AWS_REGION"];

/// Those that become a header.
const CREDENTIALS: [&str; 3] = ["AWS_ACCESS_KEY_ID", "AWS_SESSION_TOKEN", "AWS_TOKEN"];

/// How long a server may send nothing. A transfer that makes progress has no time limit.
const READ_TIMEOUT: Duration = Duration::from_secs(30);

type Variables = BTreeMap<String, String>;

/// Returns the client for a bucket whose backups are below a prefix with this many parts. The bucket
/// is not contacted yet.
pub(super) fn client(name: &str, prefix_parts: usize) -> io::Result<AmazonS3> {
    let variables = variables();
    check(name, &variables).map_err(io::Error::other)?;
    // As in other tools for S3, the scheme of the endpoint decides whether TLS is used.
    let options = authorities(&variables)?.with_allow_http(true);
    let options = (options.with_timeout_disabled()).with_read_timeout(READ_TIMEOUT);
    let mut builder = AmazonS3Builder::new()
        .with_client_options(options)
        .with_http_connector(OnlyBackups { prefix_parts })
        // Some providers cannot delete several objects with one request.
        .with_disable_bulk_delete(true);
    for (name, value) in variables {
        if let Ok(key) = name.to_ascii_lowercase().parse() {
            builder = builder.with_config(key, value);
        }
    }
    builder.with_bucket_name(name).build().map_err(causes)
}

/// Templates leave empty variables, and secrets from files end with a line break.
fn variables() -> Variables {
    let text = |(name, value): (OsString, OsString)| {
        let name = name.into_string().ok()?;
        let value = value.to_str()?.trim();
        (name.starts_with("AWS_") && !value.is_empty()).then(|| (name, value.to_owned()))
    };
    env::vars_os().filter_map(text).collect()
}

fn check(bucket: &str, variables: &Variables) -> Result<(), String> {
    let is_name = |text: &str| {
        text.chars()
            .all(|c| c.is_ascii_alphanumeric() || "._-".contains(c))
    };
    if bucket.is_empty() {
        return Err("the name of the bucket is missing".to_owned());
    }
    if !is_name(bucket) {
        return Err(format!("{bucket:?} is not the name of a bucket"));
    }
    for (name, value) in variables {
        if URLS.contains(&name.as_str()) && !is_url(value) {
            return Err(format!(
                "{name} must be a URL such as https://HOST:PORT or http://HOST:PORT"
            ));
        }
        if REGIONS.contains(&name.as_str()) && !is_name(value) {
            return Err(format!(
                "{name} must be a region such as eu-west-1, not {value:?}"
            ));
        }
        if CREDENTIALS.contains(&name.as_str()) && !value.chars().all(|c| c.is_ascii_graphic()) {
            return Err(format!(
                "{name} contains a space or another invalid character"
            ));
        }
    }
    // As in other tools, keys in variables take precedence over a profile.
    if variables.contains_key("AWS_PROFILE") && !variables.contains_key("AWS_ACCESS_KEY_ID") {
        return Err(
            "AWS_PROFILE is not supported; set AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and \
                    AWS_REGION, or unset it to use the role of the machine or pod"
                .to_owned(),
        );
    }
    Ok(())
}

/// object_store uses both parsers.
fn is_url(text: &str) -> bool {
    let has_scheme = text
        .parse::<http::Uri>()
        .is_ok_and(|uri| uri.scheme().is_some());
    has_scheme && url::Url::parse(text).is_ok_and(|url| matches!(url.scheme(), "http" | "https"))
}

/// Trusts the CAs of `AWS_CA_BUNDLE`, or else those of the system, or else Mozilla's.
fn authorities(variables: &Variables) -> io::Result<ClientOptions> {
    let certificates = match variables.get("AWS_CA_BUNDLE") {
        Some(path) => bundle(path)
            .map_err(|error| io::Error::other(format!("AWS_CA_BUNDLE {path}: {error}")))?,
        None if rustls_native_certs::load_native_certs().certs.is_empty() => {
            let roots = webpki_root_certs::TLS_SERVER_ROOT_CERTS.iter();
            let roots = roots.map(|root| Certificate::from_der(root).map_err(causes));
            roots.collect::<io::Result<_>>()?
        }
        None => return Ok(ClientOptions::new()),
    };
    let options = ClientOptions::new().with_no_system_certificates(true);
    Ok(certificates
        .into_iter()
        .fold(options, ClientOptions::with_root_certificate))
}

fn bundle(path: &str) -> io::Result<Vec<Certificate>> {
    let content = fs::read(path)?;
    let (text, ..) = encoding_rs::UTF_8.decode(&content);
    let certificates = Certificate::from_pem_bundle(text.as_bytes()).map_err(causes)?;
    match certificates.is_empty() {
        true => Err(io::Error::other("it contains no certificate in PEM format")),
        false => Ok(certificates),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_that_cannot_work_are_refused() {
        let check = |bucket, name: &str, value: &str| {
            check(bucket, &[(name.to_owned(), value.to_owned())].into())
        };
        for (name, value) in [
            ("AWS_ENDPOINT", "localhost:9000"),
            ("AWS_ENDPOINT_URL", "s3.test"),
            ("AWS_ENDPOINT_URL_S3", "http://s3.test:99999"),
            ("AWS_ENDPOINT_URL", "http:s3.test"),
            ("AWS_ENDPOINT_URL", "ftp://s3.test"),
            ("AWS_REGION", "eu west"),
            ("AWS_SESSION_TOKEN", "a\nb"),
            ("AWS_PROFILE", "prod"),
        ] {
            assert!(check("b", name, value).expect_err(value).starts_with(name));
        }
        assert_eq!(
            check("a.b-c", "AWS_ENDPOINT", "http://[::1]:9000/s3/"),
            Ok(())
        );
        assert!(check("a b", "AWS_REGION", "auto").is_err());
    }
}
