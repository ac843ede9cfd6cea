//! The kinds of health checks. Each attempt uses a new connection, as a new client would.

use std::{io, iter, pin::pin, process::Stdio, sync::Arc, time::Duration};

use futures_util::future::{join, select};
use quorate_config::cli::ServiceFlags;
use quorate_dns::{Address, Health};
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
    net::{TcpStream, unix::pipe},
    process::Command,
};

use super::program::Leftovers;
use crate::Result;

/// How much of the output of a check is kept.
const OUTPUT_BYTES_MAX: usize = 1024;

/// How long output is read after a command has exited. A process that it has detached may keep the pipe open.
const OUTPUT_GRACE: Duration = Duration::from_millis(20);

pub(super) enum Check {
    Http(reqwest::Client, reqwest::Url),
    Tcp(Address),
    /// With the name of the gRPC service, which is empty for the whole server.
    Grpc(Endpoint, String),
    Command(String),
}

impl Check {
    pub(super) fn new(text: &str, flags: &ServiceFlags) -> Result<Self> {
        let address = &flags.address;
        let tls = || {
            Tls::load(TlsOptions {
                trusted_ca_file: flags.check_cacert.clone(),
                accepts_any_server: flags.check_skip_verify,
                ..TlsOptions::default()
            })
        };
        let (kind, rest) = text.split_once(':').unwrap_or((text, ""));
        let check = match (kind, rest.strip_prefix("//")) {
            _ if text.starts_with('/') => Self::http(&format!("http://{address}{text}"), &tls()?),
            _ if text == "tcp" || text == "grpc" => {
                return Self::new(&format!("{text}://{address}"), flags);
            }
            ("http" | "https", Some(_)) => Self::http(text, &tls()?),
            ("tcp", Some(address)) => address.parse().map(Self::Tcp).map_err(Into::into),
            ("grpc", Some(target)) => Self::grpc("http", target, tls()?),
            ("grpcs", Some(target)) => Self::grpc("https", target, tls()?),
            ("cmd", _) if !rest.trim().is_empty() => Ok(Self::Command(rest.to_owned())),
            _ => Err("write /PATH, http://URL, tcp, grpc or cmd:COMMAND; see --help".into()),
        };
        check.map_err(|error| format!("the check {text:?}: {}", root_cause(&*error)).into())
    }

    fn http(url: &str, tls: &Tls) -> Result<Self> {
        // The same validation of certificates as for members, which accepts what private CAs often issue.
        let mut tls = (*tls.client()).clone();
        tls.alpn_protocols = vec![b"http/1.1".into()];
        let client = reqwest::Client::builder()
            .no_proxy()
            .redirect(Policy::none())
            .pool_max_idle_per_host(0)
            .user_agent("quorate-register")
            .tls_backend_preconfigured(tls);
        Ok(Self::Http(client.build()?, url.parse()?))
    }

    fn grpc(scheme: &str, target: &str, tls: Tls) -> Result<Self> {
        let (address, service) = target.split_once('/').unwrap_or((target, ""));
        let url = Url::parse(&format!("{scheme}://{}", address.parse::<Address>()?))?;
        Ok(Self::Grpc(
            Endpoint::of(&url, Some(&Arc::new(tls)))?,
            service.to_owned(),
        ))
    }

    pub(super) async fn run(&self, timeout: Duration) -> Health {
        let reason = match clock::timeout(timeout, self.attempt()).await {
            Ok(Ok(())) => return Health::Passing,
            Ok(Err(error)) => root_cause(&*error),
            Err(clock::Elapsed) => format!("no result within {timeout:?}"),
        };
        let mut output = format!("{}: {reason}", self.title());
        output.truncate(output.floor_char_boundary(OUTPUT_BYTES_MAX));
        Health::Failing(output)
    }

    /// This is stored in the cluster, so it omits the parts that may have secrets.
    fn title(&self) -> String {
        match self {
            Self::Http(_, url) => format!("GET {}", url.path()),
            Self::Tcp(address) => format!("TCP {address}"),
            Self::Grpc(endpoint, _) => format!("gRPC {endpoint}"),
            Self::Command(_) => "command".to_owned(),
        }
    }

    async fn attempt(&self) -> Result {
        match self {
            Self::Http(client, url) => get(client, url).await,
            Self::Tcp(address) => Ok(TcpStream::connect(address.to_string()).await.map(drop)?),
            Self::Grpc(endpoint, service) => {
                let channel = Channel::new(endpoint.clone(), ChannelOptions::for_clients());
                let request = HealthCheckRequest {
                    service: service.clone(),
                };
                let response = HealthClient::new(channel).check(request).await;
                let response = response.map_err(|it| {
                    with_output(format!("{:?}", it.code()), it.message().as_bytes())
                })?;
                match response.get_ref().status() {
                    ServingStatus::Serving => Ok(()),
                    other => Err(other.as_str_name().into()),
                }
            }
            Self::Command(script) => execute(script).await,
        }
    }
}

async fn get(client: &reqwest::Client, url: &reqwest::Url) -> Result {
    let mut response = client
        .get(url.clone())
        .send()
        .await
        .map_err(reqwest::Error::without_url)?;
    let (status, mut body) = (response.status(), Vec::new());
    if status.is_success() || status.is_redirection() {
        return Ok(());
    }
    while body.len() < OUTPUT_BYTES_MAX
        && let Ok(Some(chunk)) = response.chunk().await
    {
        body.extend(chunk);
    }
    Err(with_output(status.to_string(), &body).into())
}

async fn execute(script: &str) -> Result {
    let (reader, writer) = io::pipe()?;
    let mut child = Command::new("/bin/sh")
        .args(["-c", script])
        .stdin(Stdio::null())
        .stdout(writer.try_clone()?)
        .stderr(writer)
        .process_group(0)
        .spawn()?;
    let (leftovers, ended) = (
        Leftovers::of(&child, Signal::KILL),
        quorate_runtime::Signal::new(),
    );
    let (mut reader, mut output) = (pipe::Receiver::from_owned_fd(reader.into())?, Vec::new());
    let reading = async {
        (&mut reader)
            .take(OUTPUT_BYTES_MAX as u64)
            .read_to_end(&mut output)
            .await?;
        tokio::io::copy(&mut reader, &mut tokio::io::sink()).await
    };
    let waiting = async {
        let status = child.wait().await;
        drop(leftovers);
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
    match status? {
        status if status.success() => Ok(()),
        status => Err(with_output(status.to_string(), &output).into()),
    }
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
