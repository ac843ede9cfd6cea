//! Reads `/health` of a member. The page needs no login, and also answers while the member has no leader or still starts.

use std::{error::Error, iter, time::Duration};

use quorate_client::Credentials;
use quorate_doctor::State;
use quorate_proto::insight::{HealthPage, ReportRequest};
use serde_json::Value;
use tonic::Code;

use crate::connection::Connection;

const PAGE_BYTES_MAX: usize = 16 << 10;

/// Returns the reason on the page. It is empty if the member is healthy.
pub(crate) async fn reason(
    connection: &Connection,
    url: &str,
    limit: Option<Duration>,
) -> Result<String, String> {
    let pages = connection.pages(url).map_err(|it| it.to_string())?;
    // With an alarm, the page would not say whether there is a leader.
    let page = pages.page_or_refusal(
        "/health?exclude=NOSPACE&exclude=CORRUPT",
        PAGE_BYTES_MAX,
        limit,
    );
    let page = page.await.map_err(|it| with_sources(&it))?;
    let fields: Value = serde_json::from_slice(page.body()).unwrap_or_default();
    match (fields["health"].as_str(), fields["reason"].as_str()) {
        (Some("true"), _) => Ok(String::new()),
        (Some(_), Some(reason)) => Ok(reason.to_owned()),
        _ if String::from_utf8_lossy(page.body()).contains("HTTPS") => {
            Err("this port needs TLS".to_owned())
        }
        _ => Err(format!(
            "another server answers there, with the status {}",
            page.status()
        )),
    }
}

/// Returns the page, or the reason why there is none.
pub(crate) async fn read(
    connection: &Connection,
    url: &str,
    limit: Duration,
) -> Result<HealthPage, String> {
    let mut page = HealthPage {
        reason: reason(connection, url, Some(limit)).await?,
        is_etcd: false,
    };
    if State::of_page(&page) == State::WithoutLeader {
        // Quorate knows this call, and asks for a login.
        let client = connection.member(url).map_err(|it| it.to_string())?;
        let anonymous = client
            .with(|options| (options.credentials, options.retries) = (Credentials::None, false));
        let refusal = anonymous.call(ReportRequest::default()).await.err();
        page.is_etcd = refusal.is_some_and(|it| it.code() == Code::Unimplemented);
    }
    Ok(page)
}

/// A refused client certificate appears only in the last source, because TLS 1.3 reports it after the handshake.
fn with_sources(error: &(dyn Error + 'static)) -> String {
    let all = iter::successors(Some(error), |&it| it.source()).map(ToString::to_string);
    all.reduce(|text, next| {
        if text.contains(&next) {
            text
        } else {
            format!("{text}: {next}")
        }
    })
    .unwrap_or_default()
}
