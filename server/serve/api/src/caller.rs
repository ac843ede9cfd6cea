//! The credentials that come with a call, before they are verified.

use std::{fmt, sync::Arc};

use quorate_auth::audit::Client;
use quorate_net::{CommonName, Origin};
use tonic::Request;

/// Prefix that some clients write before the token, as is common in HTTP.
const SCHEME: &str = "Bearer ";

/// Metadata that a gateway adds to the calls that it forwards (docs/etcd/api.md §1).
const GATEWAY_KEY: &str = "grpcgateway-accept";

/// The credentials that came with a call. [`Context::author`](super::context::Context::author)
/// verifies them and returns the user.
#[derive(Clone, Default)]
pub(super) struct Caller {
    token: Option<String>,
    common_name: Option<CommonName>,
    /// Known only if there is an audit log.
    pub(super) client: Option<Arc<Client>>,
}

impl Caller {
    /// Extracts the credentials. The token is in `token`, or else in `authorization`
    /// (docs/etcd/api.md §1). The certificate is only used if the port is configured for it: see
    /// [`CommonName`].
    pub(super) fn of<T>(request: &Request<T>) -> Self {
        let metadata = request.metadata();
        let value = metadata
            .get("token")
            .or_else(|| metadata.get("authorization"));
        // A value that is not text is handled as an invalid token.
        let token = value.map(|value| value.to_str().unwrap_or_default());
        let token = token.map(|token| token.strip_prefix(SCHEME).unwrap_or(token).to_owned());
        let common_name = request.extensions().get::<CommonName>();
        let client = request.extensions().get().map(|origin: &Origin| Client {
            address: origin.remote,
            certificate: common_name.map(|it| it.0.clone()),
        });
        // A gateway's certificate does not identify the clients whose calls it forwards.
        let common_name = common_name.filter(|_| !metadata.contains_key(GATEWAY_KEY));
        Self {
            token,
            common_name: common_name.cloned(),
            client: client.map(Arc::new),
        }
    }

    /// Returns the common name of the client certificate, if it identifies a user.
    pub(super) fn common_name(&self) -> Option<&str> {
        self.common_name.as_ref().map(|name| &*name.0)
    }

    /// Returns the token, if there is one.
    pub(super) fn token(&self) -> Option<&str> {
        self.token.as_deref()
    }
}

/// Omits the token, which must not be logged.
impl fmt::Debug for Caller {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let has_token = self.token.is_some();
        formatter
            .debug_struct("Caller")
            .field("common_name", &self.common_name())
            .field("has_token", &has_token)
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn token(metadata: &[(&'static str, &'static str)]) -> Option<String> {
        let mut request = Request::new(());
        for (key, value) in metadata {
            let value = value.parse().expect("a metadata value");
            request.metadata_mut().insert(*key, value);
        }
        Caller::of(&request).token
    }

    #[test]
    fn reads_the_token_from_either_key() {
        assert_eq!(token(&[]), None);
        assert_eq!(token(&[("token", "a.1")]).as_deref(), Some("a.1"));
        assert_eq!(token(&[("authorization", "a.1")]).as_deref(), Some("a.1"));
        let both = [("authorization", "b.2"), ("token", "a.1")];
        assert_eq!(token(&both).as_deref(), Some("a.1"));
        let bearer = token(&[("authorization", "Bearer Bearer a.1")]);
        assert_eq!(bearer.as_deref(), Some("Bearer a.1"));
        assert_eq!(token(&[("token", "")]).as_deref(), Some(""));
    }

    #[test]
    fn ignores_the_certificate_of_a_gateway() {
        let mut request = Request::new(());
        request.extensions_mut().insert(CommonName("al".into()));
        assert_eq!(Caller::of(&request).common_name(), Some("al"));
        let value = "application/json".parse().expect("a metadata value");
        request.metadata_mut().insert(GATEWAY_KEY, value);
        assert_eq!(Caller::of(&request).common_name(), None);
    }

    #[test]
    fn the_token_is_not_logged() {
        let caller = Caller {
            token: Some("a.1".to_owned()),
            ..Caller::default()
        };
        let shown = "Caller { common_name: None, has_token: true, .. }";
        assert_eq!(format!("{caller:?}"), shown);
    }
}
