//! The pages of the web console, as part of the program. They are static: their scripts call the JSON
//! gateway like any other client.

use axum::{
    Router,
    extract::Path,
    response::{IntoResponse as _, Redirect, Response},
    routing::{any, get},
};
use http::{HeaderMap, HeaderName, StatusCode, header};

/// The path of the console.
pub const PATH: &str = "/console/";

/// Only these files may run, nothing is loaded from or sent to other hosts, no script can turn text into
/// markup, and no other page can frame this one.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; \
                      connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; \
                      require-trusted-types-for 'script'; trusted-types 'none'";

const HEADERS: [(HeaderName, &str); 6] = [
    (header::CONTENT_SECURITY_POLICY, POLICY),
    (header::X_FRAME_OPTIONS, "DENY"),
    (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    (header::REFERRER_POLICY, "no-referrer"),
    (
        HeaderName::from_static("cross-origin-opener-policy"),
        "same-origin",
    ),
    // After an upgrade, old and new scripts must not be mixed.
    (header::CACHE_CONTROL, "no-cache"),
];

const INDEX: &str = "index.html";
const NOT_FOUND: &str = "404 page not found\n";

macro_rules! files {
    ($($name:literal),* $(,)?) => {
        &[$(($name, include_str!(concat!("../web/", $name)))),*]
    };
}

/// Names and contents of all files in `web/`.
const FILES: &[(&str, &str)] = files![
    "app.js",
    "index.html",
    "lib/api.js",
    "lib/bytes.js",
    "lib/changes.js",
    "lib/chart.js",
    "lib/command.js",
    "lib/dialog.js",
    "lib/dom.js",
    "lib/files.js",
    "lib/format.js",
    "lib/page.js",
    "lib/route.js",
    "lib/session.js",
    "lib/stamp.js",
    "lib/ui.js",
    "lib/wire.js",
    "logo.svg",
    "style.css",
    "values/diff.js",
    "values/editor.js",
    "values/kinds.js",
    "values/kubernetes.js",
    "values/lease.js",
    "values/secret.js",
    "values/tree.js",
    "values/value.js",
    "values/yaml.js",
    "views/access.js",
    "views/activity.js",
    "views/edit.js",
    "views/history.js",
    "views/key.js",
    "views/keys.js",
    "views/leases.js",
    "views/locks.js",
    "views/login.js",
    "views/overview.js",
    "views/path.js",
    "views/prefix.js",
    "views/review.js",
    "views/search.js",
    "views/services.js",
    "views/transfer.js",
];

/// Returns the routes of the console.
pub fn pages<S: Clone + Send + Sync + 'static>() -> Router<S> {
    // All addresses are relative, so that a proxy can serve the port below a path.
    Router::new()
        .route("/", any(root))
        .route(
            PATH.trim_end_matches('/'),
            get(async || Redirect::temporary(&PATH[1..])),
        )
        .route(PATH, get(async || file(INDEX)))
        .route(
            &format!("{PATH}{{*name}}"),
            get(async |Path(name): Path<String>| file(&name)),
        )
}

/// Leads a browser to the console. Other clients get the answer of etcd.
async fn root(headers: HeaderMap) -> Response {
    let accepted = headers.get(header::ACCEPT).and_then(|it| it.to_str().ok());
    if accepted.is_some_and(|it| it.starts_with("text/html")) {
        return Redirect::temporary(&PATH[1..]).into_response();
    }
    let headers = [(header::X_CONTENT_TYPE_OPTIONS, "nosniff")];
    (StatusCode::NOT_FOUND, headers, NOT_FOUND).into_response()
}

fn file(name: &str) -> Response {
    let Some((_, content)) = FILES.iter().find(|(known, _)| *known == name) else {
        return (StatusCode::NOT_FOUND, HEADERS, NOT_FOUND).into_response();
    };
    let kind = match name.rsplit('.').next() {
        Some("js") => "text/javascript; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        Some("svg") => "image/svg+xml",
        _ => "text/html; charset=utf-8",
    };
    (HEADERS, [(header::CONTENT_TYPE, kind)], *content).into_response()
}

#[cfg(test)]
mod tests {
    use std::{fs, path::PathBuf};

    use super::*;

    #[test]
    fn all_files_are_served() {
        let root = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("web");
        let mut pending = vec![root.clone()];
        while let Some(path) = pending.pop() {
            match fs::read_dir(&path) {
                Ok(entries) => pending.extend(entries.map(|it| it.expect("readable").path())),
                Err(_) => {
                    let name = path
                        .strip_prefix(&root)
                        .expect("below the root")
                        .to_string_lossy();
                    assert_eq!(file(&name).status(), StatusCode::OK, "add {name} to FILES");
                }
            }
        }
        assert_eq!(file("../Cargo.toml").status(), StatusCode::NOT_FOUND);
    }
}
