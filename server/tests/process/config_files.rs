//! Configuration files as editors and templates write them. Quorate and etcd must read them alike.

use std::{fs, path::Path, process::Command, time::Duration};

use futures_util::future::join_all;

use crate::harness::{Client, Observed as _, Port, Process, QUORATE, eventually, programs, run};

const LIMIT: Duration = Duration::from_secs(60);

/// Each of the last four lines has an effect that a client can see.
const CLEAN: &str = "\
data-dir: data
heartbeat-interval: 20
election-timeout: 100
listen-client-urls: CLIENT
advertise-client-urls: CLIENT
listen-peer-urls: PEER
initial-advertise-peer-urls: PEER
initial-cluster: m=PEER
name: m
quota-backend-bytes: 8589934592
enable-grpc-gateway: false
log-outputs: [out.log]
";

const ZEROS: &str = "\
auth-token-ttl: 0
auto-compaction-mode: ''
auto-compaction-retention: '0'
bcrypt-cost: 0
cipher-suites: []
client-transport-security:
cors: ~
grpc-keepalive-interval: 0
initial-cluster-state: ''
log-level: ''
peer-transport-security: {cert-file: '', client-cert-auth: false, allowed-cn: []}
self-signed-cert-validity: 0
snapshot-count: 0
wal-dir: null
";

type Variant = fn(String) -> Vec<u8>;

fn lines(text: &str, change: impl Fn(&str, &str) -> String) -> String {
    let pairs = text.lines().filter_map(|line| line.split_once(": "));
    pairs.map(|(key, value)| change(key, value)).collect()
}

fn spelled(text: &str, number: &str, boolean: &str) -> Vec<u8> {
    text.replace("8589934592", number)
        .replace("false", boolean)
        .into()
}

fn utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
    format!("\u{feff}{text}")
        .encode_utf16()
        .flat_map(bytes)
        .collect()
}

const VARIANTS: [(&str, Variant); 18] = [
    ("clean", |text| text.into()),
    ("bom", |text| format!("\u{feff}{text}").into()),
    ("utf-16-le", |text| {
        utf16(&text.replace('\n', "\r\n"), u16::to_le_bytes)
    }),
    ("utf-16-be", |text| utf16(&text, u16::to_be_bytes)),
    ("cr", |text| text.trim_end().replace('\n', "\r").into()),
    ("comments", |text| text.replace('\n', " \t# é [\n\n").into()),
    ("markers", |text| {
        format!("%YAML 1.1\n---\n{text}...\n---\n# end\n---\n").into()
    }),
    ("upper-case", |text| {
        let text = lines(&text, |key, value| {
            format!("{}: {value}\n", key.to_uppercase())
        });
        (text + "Log-Level: INFO").into()
    }),
    ("flow", |text| {
        let pairs = lines(&text, |key, value| match value.starts_with(['h', 'm']) {
            true => format!("\t'{key}': \"{value}\",\n"),
            false => format!("\t\"{key}\":{value},\n"),
        });
        format!("{{\n{pairs}}}").into()
    }),
    ("helm", |text| spelled(&text, "8.589934592e+09", "False")),
    ("underscores", |text| spelled(&text, "+8_589_934_592", "no")),
    ("hexadecimal", |text| spelled(&text, "0X2_0000_0000", "OFF")),
    ("octal", |text| spelled(&text, "0100000000000", "n")),
    ("zeros", |text| (text + ZEROS).into()),
    ("repeated", |text| {
        format!("quota-backend-bytes: 1\n{text}").into()
    }),
    ("merged", |text| {
        let indented = lines(&text, |key, value| format!("  {key}: {value}\n"));
        format!("x-all: &all\n{indented}<<: [*all, {{name: other}}]\n").into()
    }),
    ("url", |text| {
        text.replace("out.log", "'file:///proc/self/cwd/out%2Elog'")
            .into()
    }),
    ("not-advertised", |text| {
        text.replace("advertise-client-urls", "#").into()
    }),
];

/// A member that runs in a new directory with a configuration file.
struct Configured {
    process: Process,
    client: Port,
    _peer: Port,
}

impl Configured {
    fn start(
        program: &Path,
        directory: &Path,
        file: impl Fn(String) -> Vec<u8>,
        flags: &[&str],
    ) -> Self {
        let (client, peer) = (Port::free(), Port::free());
        let text = CLEAN
            .replace("CLIENT", &client.url())
            .replace("PEER", &peer.url());
        fs::create_dir_all(directory).expect("writable");
        fs::write(directory.join("etcd.yml"), file(text)).expect("writable");
        let mut command = Command::new(program);
        command.env_clear().current_dir(directory);
        command.arg("--config-file=etcd.yml").args(flags);
        Self {
            process: Process::spawn(&mut command, &directory.with_extension("log")),
            client,
            _peer: peer,
        }
    }

    async fn serves(&self, directory: &Path) {
        let is_ready = async || {
            assert_eq!(self.process.ended(), None, "{directory:?}");
            let log = fs::read_to_string(directory.join("out.log"))?;
            log.containing("ready to serve client requests")
        };
        eventually(&format!("{directory:?} is ready"), LIMIT, is_ready).await;
    }
}

async fn check(program: &Path, directory: &Path, variant: Variant) {
    let member = Configured::start(program, directory, variant, &[]);
    member.serves(directory).await;
    let client = Client::new(member.client.number());
    let members = eventually("an answer", LIMIT, async || client.member_list().await).await;
    let quota = client.metric("etcd_server_quota_backend_bytes").await;
    let (gateway, _) = client.http_get("/v3/kv/range").await;
    let found = (members[0].name.as_str(), quota, gateway.as_str());
    assert_eq!(
        found,
        ("m", 8589934592.0, "HTTP/1.1 404 Not Found"),
        "{directory:?}"
    );
}

#[test]
fn variants_of_a_file_have_the_same_effect() {
    run(async |directory| {
        for (name, variant) in VARIANTS {
            let both = programs().map(async |(server, program)| {
                check(
                    &program,
                    &directory.join(format!("{server}-{name}")),
                    variant,
                )
                .await;
            });
            join_all(both).await;
        }
    });
}

#[test]
fn merged_keys_require_client_certificates() {
    run(async |directory| {
        let kinds = crate::tls::kinds::Kinds::new(&directory);
        let (cert, key, roots) = kinds.files("ordinary");
        for (name, program) in programs() {
            for (common_name, is_accepted) in [("al", true), ("bo", false)] {
                let file = |text: String| {
                    let text = text.replace("client-urls: http:", "client-urls: https:");
                    let tls = format!(
                        "x-tls: &tls {{client-cert-auth: true, trusted-ca-file: {roots:?}}}\n\
                         client-transport-security:\n  <<: *tls\n  cert-file: {cert:?}\n  \
                         key-file: {key:?}\n  allowed-cn: [{common_name}]\n"
                    );
                    (text + &tls).into()
                };
                let directory = directory.join(format!("{name}-{common_name}"));
                let member = Configured::start(&program, &directory, file, &[]);
                member.serves(&directory).await;
                let port = member.client.number();
                assert!(!kinds.is_served(None, port).await, "{name}");
                assert_eq!(
                    kinds.is_served(Some("ordinary"), port).await,
                    is_accepted,
                    "{name}"
                );
            }
        }
    });
}

#[test]
fn a_stale_data_directory_on_the_command_line_is_refused() {
    run(async |directory| {
        let directory = directory.join("member");
        let start = |flags| Configured::start(QUORATE.as_ref(), &directory, Vec::from, flags);
        start(&["--max-txn-ops=5"]).serves(&directory).await;
        let log = fs::read_to_string(directory.join("out.log")).expect("a log");
        assert!(
            log.contains("--max-txn-ops differs from the configuration file"),
            "{log}"
        );

        let stale = start(&["--data-dir=stale"]);
        assert_eq!(stale.process.end(LIMIT).await.code(), Some(1));
        let said = fs::read_to_string(directory.with_extension("log")).expect("a message");
        assert!(said.contains("the data is in \"data\""), "{said}");
        assert!(!directory.join("stale").exists());
    });
}
