//! Creates a client from URLs.

use std::sync::Arc;

use quorate_net::{ChannelOptions, Endpoint, url::Url};
use quorate_tls::{Tls, TlsOptions};

use crate::{CallOptions, Client};

/// Why no client can be created.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct ConnectError(String);

impl Client {
    /// Creates a client of the members with these URLs. `HOST:PORT` stands for `http://HOST:PORT`, and an item
    /// may have several, separated by commas. `https` uses the system's CAs.
    ///
    /// Connections are made by the first call, so the cluster need not run yet.
    ///
    /// # Errors
    /// There is no URL, or one is invalid.
    pub fn connect(urls: impl IntoIterator<Item = impl AsRef<str>>) -> Result<Self, ConnectError> {
        Self::of_urls(&parse(urls, "http")?, TlsOptions::default())
    }

    /// Like [`Self::connect`], with private CAs or a client certificate. `HOST:PORT` uses `https`.
    ///
    /// # Errors
    /// Also if a URL has no TLS, or a file cannot be used.
    pub fn connect_with_tls(
        urls: impl IntoIterator<Item = impl AsRef<str>>,
        tls: TlsOptions,
    ) -> Result<Self, ConnectError> {
        let urls = parse(urls, "https")?;
        match urls.iter().find(|url| !url.is_tls()) {
            Some(plain) => Err(ConnectError(format!("{plain} has no TLS; use https"))),
            None => Self::of_urls(&urls, tls),
        }
    }

    fn of_urls(urls: &[Url], tls: TlsOptions) -> Result<Self, ConnectError> {
        let tls = urls
            .iter()
            .any(Url::is_tls)
            .then(|| Tls::load(tls).map(Arc::new));
        let tls = tls
            .transpose()
            .map_err(|error| ConnectError(error.to_string()))?;
        let endpoints: Result<Vec<_>, _> = urls
            .iter()
            .map(|url| Endpoint::of(url, tls.as_ref()))
            .collect();
        let endpoints = endpoints.map_err(|error| ConnectError(error.to_string()))?;
        Ok(Self::new(
            endpoints,
            ChannelOptions::for_clients(),
            CallOptions::default(),
        ))
    }
}

fn parse(
    lists: impl IntoIterator<Item = impl AsRef<str>>,
    scheme: &str,
) -> Result<Vec<Url>, ConnectError> {
    let wrong =
        |reason: String| ConnectError(format!("{reason}; give HOST:PORT or http(s)://HOST:PORT"));
    let mut urls = Vec::new();
    for list in lists {
        for text in list
            .as_ref()
            .split(',')
            .map(str::trim)
            .filter(|it| !it.is_empty())
        {
            urls.push(Url::parse_endpoint(text, scheme).map_err(|error| wrong(error.to_string()))?);
        }
    }
    match urls.is_empty() {
        true => Err(wrong("there is no endpoint".to_owned())),
        false => Ok(urls),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn debug_output_has_no_password() {
        let client = Client::connect(["a:1"]).unwrap();
        let client =
            client.with(|it| it.credentials = crate::Credentials::password("root", "secret"));
        let text = format!(
            "{:?}",
            client.mutex("lock", std::time::Duration::from_secs(5))
        );
        assert!(
            text.contains("endpoints: 1") && !text.contains("secret"),
            "{text}"
        );
    }

    #[test]
    fn urls_are_written_as_for_etcdctl() {
        let urls = parse(["a:1, https://b:2/", "[::1]:3,"], "http").unwrap();
        assert_eq!(
            urls.iter().map(Url::as_str).collect::<Vec<_>>(),
            ["http://a:1", "https://b:2", "http://[::1]:3"]
        );
        for wrong in ["", "a", "ftp://a:1"] {
            assert!(Client::connect([wrong]).is_err(), "{wrong}");
        }
        assert!(Client::connect_with_tls(["http://a:1"], TlsOptions::default()).is_err());
    }
}
