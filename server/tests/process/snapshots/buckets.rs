//! Backups in buckets as providers and people really have them, on a small S3 server of the test.

use std::{
    collections::BTreeMap,
    fmt::Write as _,
    process::Command,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use axum::{
    Router,
    body::Body,
    extract::{Request, State},
    response::{IntoResponse as _, Response},
};
use bytes::Bytes;
use http::{Method, StatusCode, header};
use http_body_util::BodyExt as _;
use percent_encoding::percent_decode_str;
use quorate_net::{Listener, PortSignals, Security, ServeOptions, Services, url::Url};
use quorate_runtime::task::{self, Workers};
use quorate_tls::{Tls, TlsOptions};
use tokio::sync::Notify;

use super::text;
use crate::{
    harness::{
        Cluster, FAST, FAST_ALONE, Member, Observed as _, Port, Process, QUORATE, eventually,
        execute, run,
    },
    tls::kinds::Kinds,
};

const LIMIT: Duration = Duration::from_secs(60);

const SLOW_BYTES_PER_S: f64 = 30_000.0;

/// The objects of one bucket. Like some providers, the server has no bulk delete.
#[derive(Default)]
struct Objects {
    all: Mutex<BTreeMap<String, Bytes>>,
    refuses_deletes: AtomicBool,
    /// Whether the permissions cover only prefixes that are not percent-encoded.
    refuses_encoded: AtomicBool,
    /// Whether uploads are read at [`SLOW_BYTES_PER_S`].
    is_slow: AtomicBool,
    /// If set, the next request that lists the bucket clears this flag, and then waits for `release`.
    holds_listing: AtomicBool,
    release: Notify,
}

struct Bucket {
    objects: Arc<Objects>,
    port: Port,
    scheme: &'static str,
}

async fn receive(mut body: Body, is_slow: bool) -> Bytes {
    let mut all = Vec::new();
    while let Some(Ok(frame)) = body.frame().await {
        let data = frame.into_data().unwrap_or_default();
        for part in data.chunks(4096).filter(|_| is_slow) {
            let time = Duration::from_secs_f64(part.len() as f64 / SLOW_BYTES_PER_S);
            tokio::time::sleep(time).await;
        }
        all.extend(data);
    }
    all.into()
}

async fn answer(State(objects): State<Arc<Objects>>, request: Request) -> Response {
    let decode = |text| percent_decode_str(text).decode_utf8_lossy().into_owned();
    let (head, body) = request.into_parts();
    let body = receive(body, objects.is_slow.load(Relaxed)).await;
    let key = head.uri.path().strip_prefix("/bucket/").map(decode);
    if key.is_none() && objects.holds_listing.swap(false, Relaxed) {
        objects.release.notified().await;
    }
    let mut all = objects.all.lock().expect("no panic");
    let tag = (header::ETAG, "1".to_owned());
    match (head.method, key) {
        (Method::GET, None) => {
            let mut pairs = head.uri.query().unwrap_or_default().split('&');
            let prefix = decode(
                pairs
                    .find_map(|it| it.strip_prefix("prefix="))
                    .unwrap_or_default(),
            );
            if prefix.contains('%') && objects.refuses_encoded.load(Relaxed) {
                return StatusCode::FORBIDDEN.into_response();
            }
            let has_delimiter = head.uri.query().is_some_and(|it| it.contains("delimiter="));
            let mut listing = String::new();
            for (key, content) in all.iter().filter(|(key, _)| key.starts_with(&prefix)) {
                if let Some((folder, _)) = key[prefix.len()..]
                    .split_once('/')
                    .filter(|_| has_delimiter)
                {
                    let _ = write!(
                        listing,
                        "<CommonPrefixes><Prefix>{prefix}{folder}/</Prefix></CommonPrefixes>"
                    );
                    continue;
                }
                let (size, time) = (
                    content.len(),
                    "<LastModified>2026-01-01T00:00:00Z</LastModified>",
                );
                let _ = write!(
                    listing,
                    "<Contents><Key>{key}</Key><Size>{size}</Size>{time}</Contents>"
                );
            }
            format!("<ListBucketResult>{listing}</ListBucketResult>").into_response()
        }
        (Method::GET, Some(key)) => {
            let Some(content) = all.get(&key) else {
                return StatusCode::NOT_FOUND.into_response();
            };
            let range = head.headers[header::RANGE]
                .to_str()
                .expect("text")
                .replace("bytes=", "");
            let (first, last) = range.split_once('-').expect("a range");
            let [first, last] = [first, last].map(|it| it.parse::<usize>().expect("a number"));
            let range = (
                header::CONTENT_RANGE,
                format!("bytes {range}/{}", content.len()),
            );
            (
                StatusCode::PARTIAL_CONTENT,
                [tag, range],
                content.slice(first..=last),
            )
                .into_response()
        }
        (Method::PUT, Some(key)) => {
            all.insert(key, body);
            [tag].into_response()
        }
        (Method::DELETE, Some(key)) if !objects.refuses_deletes.load(Relaxed) => {
            all.remove(&key);
            StatusCode::NO_CONTENT.into_response()
        }
        _ => StatusCode::FORBIDDEN.into_response(),
    }
}

impl Bucket {
    async fn start(tls: Option<Tls>) -> Self {
        let (objects, port) = (Arc::<Objects>::default(), Port::free());
        let address = Url::parse(&port.url()).expect("a URL").listen_addr();
        let listener = Listener::bind(address.expect("an address"))
            .await
            .expect("a free port");
        let pages = Router::new().fallback(answer).with_state(objects.clone());
        let services = Arc::new(Services::new(Arc::default(), pages));
        let scheme = if tls.is_some() { "https" } else { "http" };
        let options = ServeOptions {
            security: tls
                .map(|tls| Security::tls(Arc::new(tls), false, "s3"))
                .unwrap_or_default(),
            ..ServeOptions::default()
        };
        let phases = PortSignals::default();
        task::spawn(quorate_net::serve(
            listener,
            services,
            Workers::current(),
            phases,
            options,
        ));
        Self {
            objects,
            port,
            scheme,
        }
    }

    fn keys(&self, prefix: &str) -> Vec<String> {
        let all = self.objects.all.lock().expect("no panic");
        all.keys()
            .filter(|key| key.starts_with(prefix))
            .cloned()
            .collect()
    }

    /// As in the container image, the system has no CAs.
    fn configure(&self, command: &mut Command) {
        let endpoint = format!("{}://127.0.0.1:{}", self.scheme, self.port.number());
        command.env_clear().envs([
            ("AWS_ENDPOINT_URL", endpoint.as_str()),
            ("AWS_ACCESS_KEY_ID", "only-for-tests\n"),
            ("AWS_SECRET_ACCESS_KEY", "only-for-tests\n"),
            ("AWS_SESSION_TOKEN", ""),
            ("SSL_CERT_FILE", "/dev/null"),
        ]);
    }

    async fn ask(
        &self,
        subcommand: &str,
        location: &str,
        variables: &[(&str, &str)],
    ) -> Result<String, String> {
        let mut command = Command::new(QUORATE);
        self.configure(&mut command);
        command
            .args(["backup", subcommand, location])
            .envs(variables.iter().copied());
        execute(command).await
    }

    /// Starts a member that begins a new series about every second, and keeps only the newest.
    async fn back_up(&self, member: &Member, location: &str) -> Process {
        let process = self.spawn(member, location);
        member.serves().await;
        process
    }

    /// Starts a member like [`Self::back_up`], but does not wait for a leader.
    fn spawn(&self, member: &Member, location: &str) -> Process {
        let mut command = member.command();
        self.configure(&mut command);
        command.args(["--backup-to", location, "--backup-interval=100ms"]);
        command.args(["--backup-full-interval=1ms", "--backup-retention=1ms"]);
        Process::spawn(&mut command, &member.data_dir().with_extension("log"))
    }
}

#[test]
fn foreign_objects_stay_and_old_backups_are_removed_one_by_one() {
    run(async |directory| {
        let bucket = Bucket::start(None).await;
        let foreign = [
            "main/../x",
            "main//notes.txt",
            "main/000001_1_1//x",
            "main/generation-2//x",
        ];
        let objects = foreign.map(|key| (key.to_owned(), Bytes::new()));
        bucket.objects.all.lock().expect("no panic").extend(objects);
        bucket.objects.refuses_deletes.store(true, Relaxed);
        let cluster = Cluster::stopped(&directory, 1, FAST_ALONE);
        let member = &cluster.members[0];
        let process = bucket.back_up(member, "s3://bucket/main").await;
        member.wait_for_log("cannot remove old backups").await;
        assert!(
            member
                .client()
                .metric("quorate_backup_failures_total")
                .await
                > 0.0
        );

        let first = bucket
            .keys("main/000001_")
            .into_iter()
            .find(|key| key.ends_with(".db"));
        let first = first.expect("the first backup");
        bucket.objects.refuses_deletes.store(false, Relaxed);
        let is_removed = async || bucket.keys(&first).such_that(Vec::is_empty);
        eventually("the first backup is removed", LIMIT, is_removed).await;
        process.kill();
        bucket
            .ask("verify", "s3://bucket/main", &[])
            .await
            .expect("valid backups");
        assert!(foreign.iter().all(|key| !bucket.keys(key).is_empty()));
    });
}

#[test]
fn a_replaced_leader_does_not_take_its_successor_for_a_copy() {
    run(async |directory| {
        let bucket = Bucket::start(None).await;
        let cluster = Cluster::stopped(&directory, 2, FAST);
        let members = &cluster.members;
        let _processes = [0, 1].map(|it| bucket.spawn(&members[it], "s3://bucket/main"));
        // The held request can time out, or an election can intervene. So the test may need several attempts.
        let is_skipped = async || {
            let leader_id = members[0].serves().await.leader;
            let leader = usize::from(members[0].id().await != leader_id);
            let (old, new) = (&members[leader], &members[1 - leader]);
            bucket.objects.holds_listing.store(true, Relaxed);
            let is_held = async || bucket.objects.holds_listing.load(Relaxed).equal_to(false);
            eventually("the leader lists the bucket", LIMIT, is_held).await;
            let is_written = async {
                old.client().move_leader(new.id().await).await?;
                new.client().put("k", "v").await
            };
            let is_written = is_written.await.is_ok();
            if is_written {
                let written = new.log().matches("full backup written").count();
                let has_more = async || {
                    let count = new.log().matches("full backup written").count();
                    count.such_that(|it| *it > written)
                };
                eventually("the new leader writes a backup", LIMIT, has_more).await;
            }
            bucket.objects.release.notify_waiters();
            let log = members[0].log() + &members[1].log();
            assert!(!log.contains("backups-in-doubt"), "{log}");
            log.containing("backup skipped")
        };
        eventually("the replaced leader skips a backup", LIMIT, is_skipped).await;
    });
}

#[test]
fn an_upload_of_more_than_half_a_minute_finishes() {
    run(async |directory| {
        let bucket = Bucket::start(None).await;
        let mut cluster = Cluster::start(&directory, 1, FAST_ALONE).await;
        let member = &mut cluster.members[0];
        let put = member.client().put("k", vec![7; 1 << 20]).await;
        put.expect("a leader");
        member.kill();
        bucket.objects.is_slow.store(true, Relaxed);
        let _process = bucket.back_up(member, "s3://bucket/main").await;
        let is_written = async || member.log().containing("full backup written");
        eventually("a backup", 2 * LIMIT, is_written).await;
        assert!(!member.log().contains("backup failed"));
    });
}

#[test]
fn backups_below_a_percent_encoded_prefix_are_still_found() {
    run(async |directory| {
        let bucket = Bucket::start(None).await;
        let cluster = Cluster::stopped(&directory, 1, FAST_ALONE);
        let member = &cluster.members[0];
        let process = bucket.back_up(member, "s3://bucket/prod%7E1").await;
        member.wait_for_log("full backup written").await;
        process.kill();
        assert!(!bucket.keys("prod%7E1/").is_empty());
        let said = bucket.ask("verify", "s3://bucket/prod~1", &[]).await;
        assert!(said.expect("valid backups").contains("ok, revision 1"));

        let _process = bucket.back_up(member, "s3://bucket/prod~1").await;
        let has_moved = async || bucket.keys("prod%7E1/").such_that(Vec::is_empty);
        eventually("only the new place is used", LIMIT, has_moved).await;
        assert!(bucket.keys("prod~1/").len() >= 3);
        bucket.objects.refuses_encoded.store(true, Relaxed);
        let listed = bucket.ask("list", "s3://bucket/prod~1", &[]).await;
        listed.expect("the old place needs no permission");
    });
}

#[test]
fn a_private_ca_is_trusted_and_errors_name_their_cause() {
    run(async |directory| {
        let (cert, key, roots) = Kinds::new(&directory).files("ordinary-by-intermediate");
        let tls = Tls::load(TlsOptions {
            cert_file: Some(cert),
            key_file: Some(key),
            ..TlsOptions::default()
        });
        let (bucket, unused) = (Bucket::start(tls.ok()).await, Port::free());
        let list = async |name, value: &str| {
            let variables = [(name, value)];
            let listed = bucket.ask("list", "s3://bucket", &variables).await;
            listed.unwrap_or_else(|error| error)
        };
        let (trusted, unknown, refused, missing) = tokio::join!(
            list("AWS_CA_BUNDLE", text(&roots)),
            list("AWS_CA_BUNDLE", ""),
            async { list("AWS_ENDPOINT_URL", &unused.url()).await },
            list("AWS_CA_BUNDLE", "missing.pem"),
        );
        assert!(trusted.contains("no backups"), "{trusted}");
        assert!(
            unknown.contains("unknown authority; set AWS_CA_BUNDLE"),
            "{unknown}"
        );
        assert!(refused.contains("Connection refused"), "{refused}");
        assert!(
            missing.contains("AWS_CA_BUNDLE missing.pem: No such file"),
            "{missing}"
        );
    });
}

#[test]
fn an_endpoint_without_a_scheme_stops_the_start() {
    run(async |directory| {
        let bucket = Bucket::start(None).await;
        let mut command =
            Cluster::stopped(&directory, 1, &["--backup-to=s3://bucket"]).members[0].command();
        bucket.configure(&mut command);
        command.env(
            "AWS_ENDPOINT",
            format!("127.0.0.1:{}", bucket.port.number()),
        );
        let said = execute(command).await.expect_err("refused");
        assert!(
            said.contains("AWS_ENDPOINT must be a URL such as https://"),
            "{said}"
        );
    });
}
