//! The kinds of health checks. Each attempt uses a new connection, as a new client would.

use std::{fs, io, iter, path::Path, process::Stdio, sync::Arc, time::Duration};

use quorate_dns::{Address, Health};
use quorate_net::{Channel, ChannelOptions, Endpoint, url::Url};
use quorate_proto::health::{
    HealthCheckRequest, health_check_response::ServingStatus, health_client::HealthClient,
};
use quorate_runtime::clock;
use quorate_server::cli::ServiceFlags;
use quorate_tls::{Tls, TlsOptions};
use reqwest::{Certificate, redirect::Policy};
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::{
    io::AsyncReadExt as _,
    net::{TcpStream, unix::pipe},
    process::Command,
};

use super::program::pid;
use crate::tools::{Result, at};

/// How much of the output of a check is kept.
const OUTPUT_BYTES_MAX: usize = 1024;

pub(super) enum Check {
    Http(reqwest::Client, reqwest::Url),
    Tcp(Address),
    /// With the name of the gRPC service, which is empty for the whole server.
    Grpc(Endpoint, String),
    Command(String),
}

impl Check {
    pub(super) fn new(text: &str, flags: &ServiceFlags) -> Result<Self> {
        let (address, authorities) = (&flags.address, flags.check_cacert.as_deref());
        let (kind, rest) = text.split_once(':').unwrap_or((text, ""));
        let check = match (kind, rest.strip_prefix("//")) {
            _ if text.starts_with('/') => Self::http(&format!("http://{address}{text}"), None),
            _ if text == "tcp" || text == "grpc" => {
                return Self::new(&format!("{text}://{address}"), flags);
            }
            ("http" | "https", Some(_)) => Self::http(text, authorities),
            ("tcp", Some(address)) => address.parse().map(Self::Tcp).map_err(Into::into),
            ("grpc", Some(target)) => Self::grpc("http", target, None),
            ("grpcs", Some(target)) => Self::grpc("https", target, authorities),
            ("cmd", _) if !rest.trim().is_empty() => Ok(Self::Command(rest.to_owned())),
            _ => Err("write /PATH, http://URL, tcp, grpc or cmd:COMMAND; see --help".into()),
        };
        check.map_err(|error| format!("the check {text:?}: {}", root_cause(&*error)).into())
    }

    fn http(url: &str, authorities: Option<&Path>) -> Result<Self> {
        let url: reqwest::Url = url.parse()?;
        let client = reqwest::Client::builder()
            .no_proxy()
            .redirect(Policy::none());
        let client = client
            .pool_max_idle_per_host(0)
            .user_agent("quorate-register");
        let client = match authorities {
            // This works on a system without CAs, too.
            _ if url.scheme() == "http" => client.tls_certs_only([]),
            None => client,
            Some(path) => {
                let certificates =
                    Certificate::from_pem_bundle(&fs::read(path).map_err(at(path))?)?;
                if certificates.is_empty() {
                    return Err(at(path)("it contains no certificate in PEM format").into());
                }
                client.tls_certs_only(certificates)
            }
        };
        Ok(Self::Http(client.build()?, url))
    }

    fn grpc(scheme: &str, target: &str, authorities: Option<&Path>) -> Result<Self> {
        let (address, service) = target.split_once('/').unwrap_or((target, ""));
        let tls = Tls::load(TlsOptions {
            trusted_ca_file: authorities.map(Path::to_owned),
            ..TlsOptions::default()
        })?;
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
    let group = pid(&child).map(Group);
    let (mut reader, mut output) = (pipe::Receiver::from_owned_fd(reader.into())?, Vec::new());
    let reading = async {
        (&mut reader)
            .take(OUTPUT_BYTES_MAX as u64)
            .read_to_end(&mut output)
            .await?;
        tokio::io::copy(&mut reader, &mut tokio::io::sink()).await
    };
    let waiting = async {
        let _group = group;
        child.wait().await
    };
    match tokio::try_join!(waiting, reading)? {
        (status, _) if status.success() => Ok(()),
        (status, _) => Err(with_output(status.to_string(), &output).into()),
    }
}

/// Kills the processes of a check that are left when it ends or takes too long.
struct Group(Pid);

impl Drop for Group {
    fn drop(&mut self) {
        let _ = kill_process_group(self.0, Signal::KILL);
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
