//! Connects to a cluster with the flags of `etcdctl`.

use std::{
    collections::BTreeMap,
    io::{self, IsTerminal as _, Write as _},
    path::PathBuf,
    sync::{Arc, Mutex},
    time::Duration,
};

use futures_util::future::select_ok;
use quorate_client::{CallOptions, Client, Credentials};
use quorate_config::SrvService;
use quorate_net::{Channel, ChannelOptions, Endpoint, dns::Resolver, url::Url};
use quorate_proto::health::{
    HealthCheckRequest, health_check_response::ServingStatus, health_client::HealthClient,
};
use quorate_runtime::clock;
use quorate_tls::{Tls, TlsOptions};
use rustix::termios::{self, LocalModes, OptionalActions};
use tonic::{Request, Status, metadata::MetadataValue};

use super::{Result, advice::Advice, cli::ConnectionFlags};

const DEFAULT_ENDPOINT: &str = "127.0.0.1:2379";

/// How long an endpoint is asked before the next one is asked, too.
const HEAD_START: Duration = Duration::from_millis(100);

/// The given endpoints, and the means to reach further members.
pub(super) struct Connection {
    /// A responsive endpoint comes first, because all calls wait for one login, which is sent there.
    pub(super) endpoints: Vec<Url>,
    /// Uses any of the given endpoints.
    pub(super) client: Client,
    /// The name in `--user`, or in the certificate.
    pub(super) user: Option<String>,
    pub(super) advice: Advice,
    tls: Arc<Tls>,
    channel: ChannelOptions,
    calls: CallOptions,
    by_url: Mutex<BTreeMap<String, Client>>,
}

impl Connection {
    /// Reads the files, and asks for the password if necessary. Of several endpoints, prefers one that answers.
    pub(super) async fn new(flags: &ConnectionFlags) -> Result<Self> {
        let tls = Arc::new(Tls::load(TlsOptions {
            cert_file: flags.cert.clone(),
            key_file: flags.key.clone(),
            trusted_ca_file: flags.cacert.clone(),
            accepts_any_server: flags.insecure_skip_tls_verify,
            ..TlsOptions::default()
        })?);
        let mut endpoints = match &flags.discovery_srv {
            Some(domain) => discover(domain, flags).await?,
            None => given_endpoints(flags)?,
        };
        let (user, credentials) = credentials(flags)?;
        let usual = ChannelOptions::for_clients();
        let channel = ChannelOptions {
            connect_timeout: flags.dial_timeout.0,
            keep_alive_interval: flags.keepalive_time.0.max(usual.keep_alive_interval),
            keep_alive_timeout: flags.keepalive_timeout.0,
            ..usual
        };
        let calls = CallOptions {
            credentials,
            timeout: flags.command_timeout.0,
            ..CallOptions::default()
        };
        let all = endpoints.iter().map(|url| Endpoint::of(url, Some(&tls)));
        let mut all = all.collect::<std::result::Result<Vec<_>, _>>()?;
        if all.len() > 1
            && let Some(first) = first_to_answer(&all, channel).await
        {
            all.rotate_left(first);
            endpoints.rotate_left(first);
        }
        Ok(Self {
            client: Client::new(all, channel, calls.clone()),
            user: user.or_else(|| tls.common_name()),
            endpoints,
            advice: Advice::of(flags),
            tls,
            channel,
            calls,
            by_url: Mutex::default(),
        })
    }

    /// Returns the message of an error. A member that refuses an expired certificate may not say so, so this does.
    pub(super) fn explain(&self, status: &Status) -> String {
        let now_s = i64::try_from(clock::wall().as_secs()).unwrap_or(i64::MAX);
        let mut all = self.tls.certificates().into_iter();
        let is_own = |file: &PathBuf| self.tls.options().cert_file.as_ref() == Some(file);
        match all.find(|it| is_own(&it.file) && it.valid_until.unix_timestamp() < now_s) {
            Some(own) => format!(
                "the certificate {} has expired ({})",
                own.file.display(),
                status.message()
            ),
            None => status.message().to_owned(),
        }
    }

    /// Returns a client of one member.
    pub(super) fn member(&self, url: &str) -> Result<Client> {
        let mut by_url = self.by_url.lock().expect("no holder of this lock panics");
        if let Some(client) = by_url.get(url) {
            return Ok(client.clone());
        }
        let client = Client::new([self.endpoint(url)?], self.channel, self.calls.clone());
        by_url.insert(url.to_owned(), client.clone());
        Ok(client)
    }

    /// Returns a channel for the pages of one member.
    pub(super) fn pages(&self, url: &str) -> Result<Channel> {
        Ok(Channel::new(self.endpoint(url)?, self.channel))
    }

    fn endpoint(&self, url: &str) -> Result<Endpoint> {
        let parsed = Url::parse(url)?;
        // Passwords and tokens must not be sent in the clear because a member has advertised that.
        if !parsed.is_tls() && self.endpoints.iter().all(Url::is_tls) {
            return Err("it has no TLS, unlike the given endpoints; add it to --endpoints".into());
        }
        Ok(Endpoint::of(&parsed, Some(&self.tls))?)
    }
}

/// Returns the position of the first endpoint that serves and has a leader. The host of a frozen member still accepts
/// connections, so a call there would use up all of its time, and a write could not be repeated elsewhere.
async fn first_to_answer(endpoints: &[Endpoint], options: ChannelOptions) -> Option<usize> {
    let ask = async |at: usize| {
        clock::sleep(HEAD_START.mul_f64(at as f64)).await;
        let mut health = HealthClient::new(Channel::new(endpoints[at].clone(), options));
        let mut request = Request::new(HealthCheckRequest::default());
        request
            .metadata_mut()
            .insert("hasleader", MetadataValue::from_static("true"));
        match health.check(request).await {
            Ok(answer) if answer.get_ref().status() == ServingStatus::Serving => Ok(at),
            _ => Err(()),
        }
    };
    let first = select_ok((0..endpoints.len()).map(|at| Box::pin(ask(at))));
    let first = clock::timeout(options.connect_timeout, first).await;
    Some(first.ok()?.ok()?.0)
}

/// The values of `--endpoints`, or its default.
pub(super) fn endpoint_texts(flags: &ConnectionFlags) -> Vec<&str> {
    let given = flags.endpoints.iter().map(|it| it.trim());
    let mut given: Vec<&str> = given.filter(|it| !it.is_empty()).collect();
    if given.is_empty() {
        given.push(DEFAULT_ENDPOINT);
    }
    given
}

fn given_endpoints(flags: &ConnectionFlags) -> Result<Vec<Url>> {
    let has_files = flags.cacert.is_some() || flags.cert.is_some();
    let is_tls = has_files || !flags.insecure_transport || flags.insecure_skip_tls_verify;
    let parse = |text: &str| {
        let url = Url::parse_endpoint(text, if is_tls { "https" } else { "http" });
        url.map_err(|error| {
            format!("--endpoints: {error}; give HOST:PORT or http(s)://HOST:PORT").into()
        })
    };
    endpoint_texts(flags).into_iter().map(parse).collect()
}

async fn discover(domain: &str, flags: &ConnectionFlags) -> Result<Vec<Url>> {
    let service = SrvService {
        domain: domain.to_owned(),
        suffix: flags.discovery_srv_name.clone().unwrap_or_default(),
    };
    let services = [("etcd-client-ssl", "https"), ("etcd-client", "http")].into_iter();
    let (resolver, mut found, mut failures) = (Resolver::of_system(), Vec::new(), Vec::new());
    for (name, scheme) in
        services.filter(|(_, scheme)| flags.insecure_discovery || *scheme == "https")
    {
        match resolver.srv(&service.record(name)).await {
            Ok(records) => {
                for record in records {
                    let host = record.host.trim_end_matches('.');
                    found.push(Url::parse(&format!("{scheme}://{host}:{}", record.port))?);
                }
            }
            Err(error) => failures.push(error.to_string()),
        }
    }
    match found.is_empty() {
        true => Err(format!(
            "--discovery-srv has found no endpoint: {}",
            failures.join(" and ")
        )
        .into()),
        false => Ok(found),
    }
}

fn credentials(flags: &ConnectionFlags) -> Result<(Option<String>, Credentials)> {
    // clap cannot check this if one is a variable, and the other a flag of another level of subcommands.
    if flags.password.is_some() && flags.user.is_none() && flags.auth_jwt_token.is_none() {
        return Err("there is a password, but no --user".into());
    }
    if let Some(token) = &flags.auth_jwt_token {
        let token = token
            .trim()
            .parse()
            .map_err(|_| "--auth-jwt-token is not ASCII")?;
        return Ok((None, Credentials::Token(token)));
    }
    let Some(user) = flags.user.as_deref().filter(|it| !it.is_empty()) else {
        return Ok((None, Credentials::None));
    };
    let (name, password) = match (&flags.password, user.split_once(':')) {
        (Some(password), _) => (user, password.clone()),
        (None, Some((name, password))) => (name, password.to_owned()),
        (None, None) => (user, ask_for_password()?),
    };
    Ok((Some(name.to_owned()), Credentials::password(name, password)))
}

fn ask_for_password() -> Result<String> {
    let input = io::stdin();
    if !input.is_terminal() {
        return Err("--user has no password; give NAME:PASSWORD, or set ETCDCTL_PASSWORD".into());
    }
    let usual = termios::tcgetattr(&input)?;
    let mut silent = usual.clone();
    silent.local_modes.remove(LocalModes::ECHO);
    silent.local_modes.insert(LocalModes::ECHONL);
    termios::tcsetattr(&input, OptionalActions::Flush, &silent)?;
    let _ = write!(io::stderr(), "Password: ");
    let mut line = String::new();
    let read = input.read_line(&mut line);
    termios::tcsetattr(&input, OptionalActions::Now, &usual)?;
    read?;
    Ok(line.trim_end_matches(['\r', '\n']).to_owned())
}
