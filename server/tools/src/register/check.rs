//! The kinds of health checks. Each attempt uses a new connection, as a new client would.

use std::{
    io, iter,
    pin::pin,
    process::{Command, Stdio},
    sync::Arc,
    time::Duration,
};

use futures_util::future::{join, select};
use http::{HeaderMap, Method, StatusCode};
use quorate_dns::Address;
use quorate_net::{Channel, ChannelOptions, Endpoint, url::Url};
use quorate_proto::health::{
    HealthCheckRequest, health_check_response::ServingStatus, health_client::HealthClient,
};
use quorate_runtime::clock;
use quorate_tls::{Tls, TlsOptions};
use reqwest::redirect::Policy;
use rustix::process::Signal;
use tokio::{
    io::AsyncReadExt as _,
    net::{TcpStream, lookup_host, unix::pipe},
};
use tonic::metadata::MetadataMap;

use super::children::Child;
use crate::{Result, cli::ServiceFlags};

/// How much of the output of a check is kept.
const OUTPUT_BYTES_MAX: usize = 1024;

/// How long output is read after a command has exited. A process that it has detached may keep the pipe open.
const OUTPUT_GRACE: Duration = Duration::from_millis(20);

/// Consul and Kubernetes stop at the tenth.
const REDIRECTS_MAX: usize = 9;

/// Commands do not get these variables, because their output is stored in the cluster.
const SECRETS: [&str; 2] = ["ETCDCTL_USER", "ETCDCTL_PASSWORD"];

/// What is added to errors of TLS.
const ADVICE: [(&str, &str); 2] = [
    ("CertificateRequired", "; give --check-cert and --check-key"),
    ("InvalidContentType", "; the server may not use TLS"),
];

pub(super) enum Check {
    Http(HttpRequest, Caller),
    Tcp(Address),
    /// With the name of the gRPC service, which is empty for the whole server.
    Grpc(Endpoint, String, Caller),
    /// A program and its arguments.
    Command(String, Vec<String>),
}

pub(super) struct HttpRequest {
    pub(super) url: reqwest::Url,
    pub(super) method: Method,
    pub(super) body: String,
    pub(super) follows_redirects: bool,
}

/// What an attempt has found. Our checks and those in Consul's files judge the middle two differently.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    Success,
    /// A status from 300 to 399.
    Redirect,
    /// The status 429, or the exit code 1.
    Warning,
    Failure,
}

/// An outcome with its output.
type Attempt = Result<(Outcome, String)>;

const SUCCESS: Attempt = Ok((Outcome::Success, String::new()));

/// How HTTP and gRPC checks call.
pub(super) struct Caller {
    pub(super) tls: Arc<Tls>,
    /// With TLS, this replaces the host in everything but the connection.
    pub(super) server_name: Option<String>,
    pub(super) headers: HeaderMap,
}

impl Caller {
    fn new(flags: &ServiceFlags) -> Result<Self> {
        let tls = Tls::load(TlsOptions {
            trusted_ca_file: flags.check_cacert.clone(),
            client_cert_file: flags.check_cert.clone(),
            client_key_file: flags.check_key.clone(),
            accepts_any_server: flags.check_skip_verify,
            ..TlsOptions::default()
        })?;
        Ok(Self {
            tls: Arc::new(tls),
            server_name: flags.check_server_name.as_ref().map(ToString::to_string),
            headers: flags.check_headers.iter().cloned().collect(),
        })
    }

    /// Certificates are often renewed while an instance runs. Files that cannot be used leave the previous ones in use.
    fn renewed(&self) -> &Self {
        let _ = self.tls.reload();
        self
    }

    async fn send(&self, request: &HttpRequest) -> Result<reqwest::Response> {
        // The same validation of certificates as for members, which accepts what private CAs often issue.
        let mut tls = (*self.tls.client()).clone();
        tls.alpn_protocols = vec![b"http/1.1".into()];
        let mut client = reqwest::Client::builder()
            .no_proxy()
            .redirect(match request.follows_redirects {
                true => Policy::limited(REDIRECTS_MAX),
                false => Policy::none(),
            })
            .user_agent("quorate-register")
            .tls_backend_preconfigured(tls);
        let mut url = request.url.clone();
        if let (Some(name), "https", Some(host)) = (&self.server_name, url.scheme(), url.host_str())
        {
            // The port is that of the URL.
            let addrs: Vec<_> = lookup_host(format!("{host}:0")).await?.collect();
            client = client.resolve_to_addrs(name, &addrs);
            url.set_host(Some(name))?;
        }
        let call = client.build()?.request(request.method.clone(), url);
        let call = call
            .headers(self.headers.clone())
            .body(request.body.clone());
        Ok(call.send().await.map_err(reqwest::Error::without_url)?)
    }
}

impl Check {
    pub(super) fn new(text: &str, flags: &ServiceFlags) -> Result<Self> {
        let address = &flags.address;
        let http = |url: &str| {
            let request = HttpRequest {
                url: url.parse()?,
                method: Method::GET,
                body: String::new(),
                follows_redirects: flags.check_follow_redirects,
            };
            Ok(Self::Http(request, Caller::new(flags)?))
        };
        let grpc = |scheme, target| Self::grpc(scheme, target, Caller::new(flags)?);
        let (kind, rest) = text.split_once(':').unwrap_or((text, ""));
        let check: Result<Self> = match (kind, rest.strip_prefix("//")) {
            _ if text.starts_with('/') => http(&format!("http://{address}{text}")),
            _ if text == "tcp" || text == "grpc" => {
                return Self::new(&format!("{text}://{address}"), flags);
            }
            ("http" | "https", Some(_)) => http(text),
            ("tcp", Some(address)) => address.parse().map(Self::Tcp).map_err(Into::into),
            ("grpc", Some(target)) => grpc("http", target),
            ("grpcs", Some(target)) => grpc("https", target),
            ("cmd", _) if !rest.trim().is_empty() => Ok(Self::Command(
                "/bin/sh".into(),
                vec!["-c".into(), rest.into()],
            )),
            _ => Err("write /PATH, http://URL, tcp, grpc or cmd:COMMAND; see --help".into()),
        };
        check.map_err(|error| format!("the check {text:?}: {}", root_cause(&*error)).into())
    }

    pub(super) fn grpc(scheme: &str, target: &str, caller: Caller) -> Result<Self> {
        let (address, service) = target.split_once('/').unwrap_or((target, ""));
        let address: Address = address.parse()?;
        let endpoint = |authority: String| -> Result<_> {
            let url = Url::parse(&format!("{scheme}://{authority}"))?;
            Ok(Endpoint::of(&url, Some(&caller.tls))?)
        };
        let mut dialed = endpoint(address.to_string())?;
        if let (Some(name), "https") = (&caller.server_name, scheme) {
            dialed = endpoint(format!("{name}:{}", address.port()))?.via(dialed);
        }
        Ok(Self::Grpc(dialed, service.to_owned(), caller))
    }

    /// Refuses a flag that no check would use.
    pub(super) fn use_all(checks: &[Self], flags: &ServiceFlags) -> Result {
        let has_tls = |it: &String| it.starts_with("https:") || it.starts_with("grpcs:");
        let needs_tls = flags.check_cert.is_some() || flags.check_server_name.is_some();
        let calls = |it: &Self| matches!(it, Self::Http(..) | Self::Grpc(..));
        if needs_tls && !flags.checks.iter().any(has_tls) {
            Err(
                "--check-cert and --check-server-name need a check with https:// or grpcs://"
                    .into(),
            )
        } else if !flags.check_headers.is_empty() && !checks.iter().any(calls) {
            Err("--check-header needs a check with HTTP or gRPC".into())
        } else if flags.check_follow_redirects
            && !checks.iter().any(|it| matches!(it, Self::Http(..)))
        {
            Err("--check-follow-redirects needs a check with HTTP".into())
        } else {
            Ok(())
        }
    }

    pub(super) async fn run(&self, timeout: Duration) -> (Outcome, String) {
        let (outcome, reason) = match clock::timeout(timeout, self.attempt()).await {
            Ok(Ok(found)) => found,
            Ok(Err(error)) => (Outcome::Failure, root_cause(&*error)),
            Err(clock::Elapsed) => (Outcome::Failure, format!("no result within {timeout:?}")),
        };
        let advice = ADVICE.iter().find(|(cause, _)| reason.contains(cause));
        let advice = advice.map_or("", |(_, advice)| advice);
        let mut output = format!("{}: {reason}{advice}", self.title());
        output.truncate(output.floor_char_boundary(OUTPUT_BYTES_MAX));
        (outcome, output)
    }

    /// This is stored in the cluster, so it omits the parts that may have secrets.
    fn title(&self) -> String {
        match self {
            Self::Http(request, _) => format!("{} {}", request.method, request.url.path()),
            Self::Tcp(address) => format!("TCP {address}"),
            Self::Grpc(endpoint, ..) => format!("gRPC {endpoint}"),
            Self::Command(..) => "command".to_owned(),
        }
    }

    async fn attempt(&self) -> Attempt {
        match self {
            Self::Http(request, caller) => Ok(judge(caller.renewed().send(request).await?).await),
            Self::Tcp(address) => {
                TcpStream::connect(address.to_string()).await?;
                SUCCESS
            }
            Self::Grpc(endpoint, service, caller) => {
                let channel = Channel::new(endpoint.clone(), ChannelOptions::for_clients());
                let mut request = tonic::Request::new(HealthCheckRequest {
                    service: service.clone(),
                });
                let headers = caller.renewed().headers.clone();
                *request.metadata_mut() = MetadataMap::from_headers(headers);
                let response = HealthClient::new(channel).check(request).await;
                let response = response.map_err(|it| {
                    with_output(format!("{:?}", it.code()), it.message().as_bytes())
                })?;
                match response.get_ref().status() {
                    ServingStatus::Serving => SUCCESS,
                    other => Err(other.as_str_name().into()),
                }
            }
            Self::Command(program, arguments) => execute(program, arguments).await,
        }
    }
}

async fn judge(mut response: reqwest::Response) -> (Outcome, String) {
    let (status, mut body) = (response.status(), Vec::new());
    let outcome = match status {
        _ if status.is_success() => return (Outcome::Success, String::new()),
        _ if status.is_redirection() => return (Outcome::Redirect, status.to_string()),
        StatusCode::TOO_MANY_REQUESTS => Outcome::Warning,
        _ => Outcome::Failure,
    };
    while body.len() < OUTPUT_BYTES_MAX
        && let Ok(Some(chunk)) = response.chunk().await
    {
        body.extend(chunk);
    }
    (outcome, with_output(status.to_string(), &body))
}

async fn execute(program: &str, arguments: &[String]) -> Attempt {
    let (reader, writer) = io::pipe()?;
    let mut command = Command::new(program);
    command
        .args(arguments)
        .stdin(Stdio::null())
        .stdout(writer.try_clone()?)
        .stderr(writer);
    for name in SECRETS {
        command.env_remove(name);
    }
    let mut child = Child::start(command, Signal::KILL)?;
    let ended = quorate_runtime::Signal::new();
    let (mut reader, mut output) = (pipe::Receiver::from_owned_fd(reader.into())?, Vec::new());
    let reading = async {
        (&mut reader)
            .take(OUTPUT_BYTES_MAX as u64)
            .read_to_end(&mut output)
            .await?;
        tokio::io::copy(&mut reader, &mut tokio::io::sink()).await
    };
    let waiting = async {
        let status = child.ended().await;
        drop(child);
        ended.raise();
        status
    };
    let too_late = async {
        ended.raised().await;
        clock::sleep(OUTPUT_GRACE).await;
    };
    let (status, _) = join(waiting, async {
        select(pin!(reading), pin!(too_late)).await;
    })
    .await;
    let outcome = match status.code() {
        Some(0) => Outcome::Success,
        Some(1) => Outcome::Warning,
        _ => Outcome::Failure,
    };
    Ok((outcome, with_output(status.to_string(), &output)))
}

fn with_output(status: String, output: &[u8]) -> String {
    let output = String::from_utf8_lossy(output);
    match output.split_whitespace().collect::<Vec<_>>().join(" ") {
        line if line.is_empty() => status,
        line => format!("{status}: {line}"),
    }
}

fn root_cause(error: &(dyn std::error::Error + 'static)) -> String {
    let causes = iter::successors(Some(error), |it| it.source());
    causes.last().unwrap_or(error).to_string()
}
