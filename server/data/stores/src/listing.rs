//! Removes foreign objects from the listings of a bucket before object_store sees them. It fails
//! the whole listing if one key is not a path, such as `main//notes.txt`, and has no option to skip it.

use std::time::Duration;

use async_trait::async_trait;
use http::header::CONTENT_LENGTH;
use object_store::{
    ClientOptions,
    client::{
        HttpClient, HttpConnector, HttpError, HttpRequest, HttpResponse, HttpService,
        ReqwestConnector,
    },
};

use super::generation_of;

/// The time limit for an answer includes the upload, so a request with more than this many bytes gets a long
/// one: enough for a part at 32 kbit/s. The kernel ends a connection on which nothing moves for 30 s.
const SHORT_REQUEST_BYTES_MAX: usize = 64 << 10;
const UPLOAD_TIMEOUT: Duration = Duration::from_secs(35 * 60);

/// Creates clients whose listings contain only objects that may be backups, and whose uploads may be slow.
#[derive(Debug)]
pub(super) struct OnlyBackups {
    /// Number of parts of the listed prefix.
    pub(super) prefix_parts: usize,
}

#[derive(Debug)]
struct Filtering {
    client: HttpClient,
    uploads: HttpClient,
    prefix_parts: usize,
}

impl HttpConnector for OnlyBackups {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        let patient = options.clone().with_read_timeout(UPLOAD_TIMEOUT);
        Ok(HttpClient::new(Filtering {
            uploads: ReqwestConnector::default().connect(&patient)?,
            client: ReqwestConnector::default().connect(options)?,
            prefix_parts: self.prefix_parts,
        }))
    }
}

#[async_trait]
impl HttpService for Filtering {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        if request.body().content_length() > SHORT_REQUEST_BYTES_MAX {
            return self.uploads.execute(request).await;
        }
        let query = request.uri().query().unwrap_or_default();
        let is_listing = query.split('&').any(|pair| pair == "list-type=2");
        let response = self.client.execute(request).await?;
        if !is_listing || !response.status().is_success() {
            return Ok(response);
        }
        let (mut head, body) = response.into_parts();
        let listing = body.bytes().await?;
        let listing = filter(&String::from_utf8_lossy(&listing), self.prefix_parts);
        head.headers.remove(CONTENT_LENGTH);
        Ok(HttpResponse::from_parts(head, listing.into_bytes().into()))
    }
}

/// Keeps the objects that may be backups, and the folders of generations.
fn filter(listing: &str, prefix_parts: usize) -> String {
    let backups = retain(listing, "Contents", "Key", |key| {
        may_be_backup(key, prefix_parts)
    });
    retain(&backups, "CommonPrefixes", "Prefix", |prefix| {
        let parts: Vec<_> = prefix.split('/').skip(prefix_parts).collect();
        matches!(parts[..], [folder, ""] if generation_of(folder).is_some())
    })
}

/// Removes each `element` whose `field` is not wanted. In XML, text contains no `<`, so the elements can be found without
/// a parser. What has another form is kept.
fn retain(listing: &str, element: &str, field: &str, is_wanted: impl Fn(&str) -> bool) -> String {
    let (mut kept, mut rest) = (String::new(), listing);
    while let Some((before, content, after)) = split_at(rest, element) {
        kept += before;
        if split_at(content, field).is_none_or(|it| is_wanted(it.1)) {
            kept += &rest[before.len()..rest.len() - after.len()];
        }
        rest = after;
    }
    kept + rest
}

/// Returns the text before the first such element, in it, and after it.
fn split_at<'a>(text: &'a str, element: &str) -> Option<(&'a str, &'a str, &'a str)> {
    let (before, rest) = text.split_once(&format!("<{element}>"))?;
    let (content, after) = rest.split_once(&format!("</{element}>"))?;
    Some((before, content, after))
}

/// After the prefix, the key of a backup has a series and a file, which both begin with a number.
fn may_be_backup(key: &str, prefix_parts: usize) -> bool {
    let is_name = |part: &str| {
        let is_plain = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
        part.starts_with(|first: char| first.is_ascii_digit()) && part.chars().all(is_plain)
    };
    let parts: Vec<_> = key.split('/').skip(prefix_parts).collect();
    matches!(parts[..], [series, file] if is_name(series) && is_name(file))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn listing(keys: &[&str]) -> String {
        let object = |key| format!("<Contents><Key>{key}</Key><Size>1</Size></Contents>");
        let objects: String = keys.iter().map(object).collect();
        format!("<Result>{objects}<NextContinuationToken>t</NextContinuationToken></Result>")
    }

    #[test]
    fn only_the_folders_of_generations_remain() {
        let listing = |prefixes: &[&str]| {
            let folder = |it| format!("<CommonPrefixes><Prefix>{it}</Prefix></CommonPrefixes>");
            prefixes.iter().map(folder).collect::<String>()
        };
        let all = [
            "a//",
            "a/../",
            "a/generation-2/",
            "a/&#x1;/",
            "a/generation-02/",
        ];
        assert_eq!(filter(&listing(&all), 1), listing(&["a/generation-2/"]));
    }

    #[test]
    fn only_backups_and_the_token_remain() {
        let backup = "a&amp;b/000001_cd_2/000000_2026-01-31T10.15.00Z_7.db";
        let all = [
            "a&amp;b//notes.txt",
            "a&amp;b/../1",
            backup,
            "a&amp;b/1/",
            "a&amp;b/1/2&#x1;",
            "a&amp;b/1//2",
        ];
        assert_eq!(filter(&listing(&all), 1), listing(&[backup]));
    }
}
