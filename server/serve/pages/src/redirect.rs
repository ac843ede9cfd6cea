//! Redirects a path such as `//health` to its clean form, as the HTTP server of Go does. Such paths arise when an
//! endpoint ends with a slash.

use axum::response::{IntoResponse as _, Response};
use http::{StatusCode, Uri, header};

/// Returns `None` if the path is clean.
pub fn to_clean_path(uri: &Uri) -> Option<Response> {
    Some(
        (
            StatusCode::TEMPORARY_REDIRECT,
            [(header::LOCATION, clean_location(uri)?)],
        )
            .into_response(),
    )
}

/// The target of that redirect.
pub fn clean_location(uri: &Uri) -> Option<String> {
    let clean = clean(uri.path());
    if clean == uri.path() {
        return None;
    }
    // Browsers take `/\host` for another host.
    let mut location = clean.replace('\\', "%5C");
    location.extend(uri.query().map(|query| format!("?{query}")));
    Some(location)
}

/// Removes empty segments, `.` and `..`, but keeps a final slash.
fn clean(path: &str) -> String {
    let mut segments = Vec::new();
    for segment in path.split('/') {
        match segment {
            "" | "." => {}
            ".." => _ = segments.pop(),
            name => segments.push(name),
        }
    }
    if path.ends_with('/') {
        segments.push("");
    }
    format!("/{}", segments.join("/"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_unclean_paths_are_redirected_and_stay_on_this_host() {
        for (path, expected) in [
            ("/", None),
            ("/health/", None),
            ("//", Some("/")),
            (
                "//health?serializable=true",
                Some("/health?serializable=true"),
            ),
            ("/a/./../../livez//", Some("/livez/")),
            ("//\\other", Some("/%5Cother")),
        ] {
            let response = to_clean_path(&path.parse().unwrap());
            let location = response
                .as_ref()
                .map(|it| it.headers()[header::LOCATION].to_str().unwrap());
            assert_eq!(location, expected, "{path}");
        }
    }
}
