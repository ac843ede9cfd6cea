//! The checks in the files of Consul's agent, with Consul's defaults.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use http::{HeaderMap, HeaderName};
use quorate_tls::{Tls, TlsOptions};

use super::{
    check::{Caller, Check, HttpRequest},
    consul_fields::Fields,
    health::{Monitor, Thresholds},
};
use crate::Result;

const TIMEOUT: Duration = Duration::from_secs(10);
const COMMAND_TIMEOUT: Duration = Duration::from_secs(30);

/// These do not change the health of an instance. It is registered only after its first results.
const HARMLESS: [&str; 10] = [
    "check_id",
    "deregister_critical_service_after",
    "id",
    "name",
    "notes",
    "output_max_size",
    "service_id",
    "shell",
    "status",
    "token",
];

const KINDS: &str = "a check needs exactly one of http, tcp, grpc and args";

/// Adds the keys that have no effect to `ignored`.
pub(super) fn monitor(fields: Fields, ignored: &mut BTreeSet<String>) -> Result<Monitor> {
    Ok(read(fields, ignored).map_err(|it| format!("check: {it}"))?)
}

fn read(mut fields: Fields, ignored: &mut BTreeSet<String>) -> Result<Monitor> {
    let (checks, thresholds) = (checks(&mut fields)?, thresholds(&mut fields)?);
    // Programs in Go write "0s" for a check without one.
    if fields.clone().take_time("ttl")?.is_none() {
        fields.take_time("ttl")?;
    }
    let (interval, timeout) = (fields.take_time("interval")?, fields.take_time("timeout")?);
    ignored.extend(
        fields
            .finish(&HARMLESS, KINDS)?
            .iter()
            .map(|it| format!("check.{it}")),
    );
    let usual_timeout = match checks[..] {
        [Check::Command(..)] => COMMAND_TIMEOUT,
        [_] => TIMEOUT,
        _ => return Err(KINDS.into()),
    };
    Ok(Monitor {
        checks,
        interval: interval.ok_or("\"interval\" is missing; give one such as \"10s\"")?,
        timeout: timeout.unwrap_or(usual_timeout),
        thresholds,
        judges_as_consul: true,
    })
}

/// Returns one check for each kind that is named.
fn checks(fields: &mut Fields) -> Result<Vec<Check>> {
    let (mut checks, caller) = (Vec::new(), caller(fields)?);
    let (method, body) = (
        fields.take::<String>("method")?,
        fields.take_or_default("body")?,
    );
    let follows_redirects = !fields.take_or_default::<bool>("disable_redirects")?;
    if let Some(url) = fields.take::<String>("http")? {
        let url = url
            .parse()
            .ok()
            .filter(|it: &reqwest::Url| ["http", "https"].contains(&it.scheme()));
        let url = url.ok_or("\"http\" must be a URL with http:// or https://")?;
        let method = method.as_deref().unwrap_or("GET").parse()?;
        checks.push(Check::Http(
            HttpRequest {
                url,
                method,
                body,
                follows_redirects,
            },
            caller()?,
        ));
    }
    if let Some(target) = fields.take("tcp")? {
        checks.push(Check::Tcp(with_host(target).parse()?));
    }
    let scheme = if fields.take_or_default("grpc_use_tls")? {
        "https"
    } else {
        "http"
    };
    if let Some(target) = fields.take("grpc")? {
        checks.push(Check::grpc(scheme, &with_host(target), caller()?)?);
    }
    for key in ["args", "script_args"] {
        if let [program, arguments @ ..] = &fields.take_or_default::<Vec<String>>(key)?[..] {
            checks.push(Check::Command(program.clone(), arguments.to_vec()));
        }
    }
    Ok(checks)
}

/// In Go, a target without a host, or with an unspecified one, is on this machine.
fn with_host(target: String) -> String {
    let port = [":", "0.0.0.0:", "[::]:"]
        .iter()
        .find_map(|it| target.strip_prefix(it));
    port.map(|it| format!("localhost:{it}")).unwrap_or(target)
}

/// Certificates are loaded only for a check that calls.
fn caller(fields: &mut Fields) -> Result<impl Fn() -> Result<Caller> + use<>> {
    let mut headers = HeaderMap::new();
    for (name, values) in fields
        .take_map::<BTreeMap<String, Vec<String>>>("header")?
        .unwrap_or_default()
    {
        for value in values {
            headers.append(name.parse::<HeaderName>()?, value.parse()?);
        }
    }
    let server_name: Option<String> = fields.take("tls_server_name")?;
    let accepts_any_server = fields.take_or_default("tls_skip_verify")?;
    Ok(move || {
        let tls = Tls::load(TlsOptions {
            accepts_any_server,
            ..TlsOptions::default()
        })?;
        Ok(Caller {
            tls: Arc::new(tls),
            server_name: server_name.clone(),
            headers: headers.clone(),
        })
    })
}

fn thresholds(fields: &mut Fields) -> Result<Thresholds> {
    let rise = fields.take_or_default("success_before_passing")?;
    let fall = fields.take_or_default("failures_before_critical")?;
    let warn = fields.take("failures_before_warning")?.unwrap_or(fall);
    Ok(Thresholds::new([rise, warn, fall]))
}
