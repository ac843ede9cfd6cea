use quorate_ids::{ClusterId, MemberId};

use super::*;

fn config(flags: &str) -> Config {
    Config::from_flags(flags.split_whitespace()).unwrap()
}

fn refused(flags: &str) -> String {
    Config::from_flags(flags.split_whitespace()).unwrap_err()
}

fn cluster(config: &Config) -> InitialCluster {
    config.initial.cluster().unwrap()
}

fn texts(urls: &[Url]) -> Vec<&str> {
    urls.iter().map(Url::as_str).collect()
}

fn plain_port(addr: &str) -> PortConfig {
    PortConfig {
        listen: vec![listen(addr, true, false)],
        tls: None,
    }
}

fn listen(addr: &str, accepts_plain: bool, accepts_tls: bool) -> Listen {
    Listen {
        addr: ListenAddr::Tcp(addr.parse().unwrap()),
        accepts_plain,
        accepts_tls,
        refuses_plain_grpc: false,
        shares_port: false,
    }
}

#[test]
fn default_is_a_single_member_on_localhost() {
    let config = config("");
    assert_eq!(config.name, "default");
    assert_eq!(config.data_dir, PathBuf::from("default.etcd"));
    assert_eq!(config.clients, plain_port("127.0.0.1:2379"));
    assert_eq!(config.peers, plain_port("127.0.0.1:2380"));
    assert_eq!(
        texts(&config.advertise_client_urls),
        ["http://localhost:2379"]
    );
    assert_eq!(config.heartbeat_interval, Duration::from_millis(100));
    assert_eq!(config.election_timeout, Duration::from_secs(1));
    assert_eq!(config.quota_bytes, Some(2 << 30));
    assert_eq!(config.snapshot_count, None);
    assert_eq!(
        cluster(&config).cluster_id,
        ClusterId(0xcdf8_1819_4e3a_8c32)
    );
    assert_eq!(cluster(&config).member_id, MemberId(0x8e9e_05c5_2164_694d));
    assert_eq!(cluster(&config).members.len(), 1);
}

#[test]
fn name_determines_data_directory_and_only_member() {
    let config = config("--name a --initial-advertise-peer-urls http://127.0.0.1:33380");
    assert_eq!(config.data_dir, PathBuf::from("a.etcd"));
    assert_eq!(cluster(&config).own().name, "a");
    assert_eq!(
        texts(&cluster(&config).own().peer_urls),
        ["http://127.0.0.1:33380"]
    );
    assert_eq!(cluster(&config).member_id, MemberId(0x5c76_a90a_e78b_cee7));
}

#[test]
fn all_members_derive_the_same_ids() {
    let list = "a=http://127.0.0.1:12380,b=http://127.0.0.1:22380,c=http://127.0.0.1:32380";
    let clusters = [("a", 12380), ("b", 22380), ("c", 32380)].map(|(name, port)| {
        cluster(&config(&format!(
            "--name {name} --initial-advertise-peer-urls http://127.0.0.1:{port} \
             --initial-cluster {list} --initial-cluster-token etcd-cluster-1"
        )))
    });
    // These IDs were reported by etcd 3.5.30 for the same flags.
    let ids = [
        0x8211_f1d0_f64f_3269,
        0x91bc_3c39_8fb3_c146,
        0xfd42_2379_fda5_0e48,
    ];
    assert_eq!(clusters.clone().map(|cluster| cluster.member_id.get()), ids);
    for cluster in &clusters {
        assert_eq!(cluster.cluster_id, ClusterId(0xef37_ad9d_c622_a7c4));
        assert_eq!(cluster.members, clusters[0].members);
    }
}

#[test]
fn member_can_have_several_peer_urls() {
    let config = config(
        "--name a --initial-advertise-peer-urls http://127.0.0.1:33381,http://127.0.0.1:33380 \
         --initial-cluster a=http://127.0.0.1:33381,a=http://127.0.0.1:33380 \
         --initial-cluster-token tok-2",
    );
    assert_eq!(cluster(&config).member_id, MemberId(0x2196_adc8_e3db_5a19));
    assert_eq!(
        texts(&cluster(&config).own().peer_urls),
        ["http://127.0.0.1:33380", "http://127.0.0.1:33381"]
    );
}

#[test]
fn parses_quota_and_snapshot_count() {
    assert_eq!(config("--quota-backend-bytes 1000").quota_bytes, Some(1000));
    assert_eq!(config("--quota-backend-bytes -1").quota_bytes, None);
    assert_eq!(config("--snapshot-count 0").snapshot_count, None);
    assert_eq!(config("--snapshot-count 50").snapshot_count, Some(50));
}

#[test]
fn empty_values_select_the_defaults() {
    let flags = ["--data-dir=", "--listen-client-urls=", "--initial-cluster="];
    let config = Config::from_flags(flags).unwrap();
    assert_eq!(config.data_dir, PathBuf::from("default.etcd"));
    assert_eq!(config.clients, plain_port("127.0.0.1:2379"));
}

#[test]
fn localhost_and_its_address_are_equivalent_in_the_list() {
    let config = config("--initial-cluster default=http://127.0.0.1:2380");
    assert_eq!(
        texts(&cluster(&config).own().peer_urls),
        ["http://127.0.0.1:2380"]
    );
}

#[test]
fn rejects_invalid_urls_and_tls_settings() {
    let cases = [
        (
            "--listen-client-urls http://127.0.0.1:1",
            "--advertise-client-urls is required when --listen-client-urls is set explicitly; add \
             the URLs by which clients reach this member",
        ),
        (
            "--listen-peer-urls http://foo.bar:1",
            "expected IP in URL for binding (http://foo.bar:1); give --listen-peer-urls an IP \
             address or localhost",
        ),
        (
            "--advertise-client-urls http://:1",
            "--advertise-client-urls \"http://:1\" must be \"host:port\" (unexpected empty host \
             (http://:1)); add the host",
        ),
        (
            "--listen-peer-urls https://127.0.0.1:1",
            "cannot listen on TLS for 127.0.0.1:1: KeyFile and CertFile are not presented; give \
             --peer-cert-file and --peer-key-file, or --peer-auto-tls",
        ),
        (
            "--listen-client-urls https://127.0.0.1:1 --advertise-client-urls https://a:1",
            "TLS key/cert (--cert-file, --key-file) must be provided for client url \
             https://127.0.0.1:1 with HTTPS scheme",
        ),
        (
            "--tls-min-version TLS1.1",
            "unexpected TLS version \"TLS1.1\" (must be one of: TLS1.2, TLS1.3)",
        ),
        (
            "--tls-min-version TLS1.3 --tls-max-version TLS1.2",
            "min version (TLS1.3) is greater than max version (TLS1.2)",
        ),
        (
            "--listen-client-http-urls http://127.0.0.1:2379",
            "--listen-client-urls and --listen-client-http-urls both listen on 127.0.0.1:2379; use \
             a different address for each URL",
        ),
        (
            "--listen-peer-urls http://127.0.0.1:2379",
            "--listen-client-urls and --listen-peer-urls both listen on 127.0.0.1:2379; use \
             a different address for each URL",
        ),
    ];
    for (flags, expected) in cases {
        assert_eq!(refused(flags), expected);
    }
    config("--listen-peer-urls http://127.0.0.1:0,http://localhost:0");
}

#[test]
fn rejects_inconsistent_intervals() {
    let cases = [
        (
            "--election-timeout 100",
            "--election-timeout[100ms] should be at least as 5 times as \
             --heartbeat-interval[100ms]; increase the first or decrease the second",
        ),
        (
            "--election-timeout 50001",
            "--election-timeout[50001ms] is too long, and should be set less than 50000ms; lower it",
        ),
        (
            "--heartbeat-interval 0",
            "--heartbeat-interval must be >0 (set to 0ms); omit it to use the default",
        ),
        (
            "--election-timeout 0",
            "--election-timeout must be >0 (set to 0ms); omit it to use the default",
        ),
        (
            "--heartbeat-interval 18446744073709551615",
            "--election-timeout[1000ms] should be at least as 5 times as \
             --heartbeat-interval[18446744073709551615ms]; increase the first or decrease the second",
        ),
    ];
    for (flags, expected) in cases {
        assert_eq!(refused(flags), expected);
    }
    config("--election-timeout 50000 --heartbeat-interval 10000");
}

#[test]
fn rejects_inconsistent_members() {
    let refused = |flags: &str| config(flags).initial.cluster().unwrap_err().to_string();
    let own = "--name a --initial-advertise-peer-urls http://127.0.0.1:1 --initial-cluster";
    let cases = [
        (
            "b=http://127.0.0.1:1,c=http://127.0.0.1:2",
            "couldn't find local name \"a\" in the initial cluster configuration; add a=<its peer \
             URL> to --initial-cluster, or set --name to one of: b, c",
        ),
        (
            "a=http://127.0.0.1:2",
            "--initial-cluster has a=http://127.0.0.1:2 but missing from \
             --initial-advertise-peer-urls=http://127.0.0.1:1; give both the same URLs",
        ),
        (
            "a=http://127.0.0.1:1,b=http://127.0.0.1:1",
            "initial cluster a=http://127.0.0.1:1,b=http://127.0.0.1:1 has duplicate url; each \
             peer URL belongs to one member",
        ),
        (
            "a",
            "--initial-cluster has \"a\"; write each member as NAME=http://HOST:PORT",
        ),
        (
            "=http://a:1",
            "--initial-cluster has \"=http://a:1\"; write each member as NAME=http://HOST:PORT",
        ),
        (
            "a=foo",
            "error setting up initial cluster: URL scheme must be http, https, unix, or unixs: \
             foo; write each member as NAME=http://HOST:PORT",
        ),
        (
            "a=http://:1",
            "error setting up initial cluster: unexpected empty host (http://:1); write each \
             member as NAME=http://HOST:PORT",
        ),
    ];
    for (list, expected) in cases {
        assert_eq!(refused(&format!("{own} {list}")), expected);
    }
    assert_eq!(
        refused(
            "--name a --initial-advertise-peer-urls http://a:1,http://a:2 \
             --initial-cluster a=http://a:1"
        ),
        "--initial-advertise-peer-urls has http://a:2 but missing from \
         --initial-cluster=a=http://a:1; give both the same URLs"
    );
}

#[test]
fn rejects_names_that_are_invalid_in_a_list() {
    let expected =
        |name| format!("--name {name:?} must not be empty or contain ',' or '='; choose another");
    for name in ["", "a,b", "a=b"] {
        assert_eq!(
            Config::from_flags(["--name", name]).unwrap_err(),
            expected(name)
        );
    }
}

#[test]
fn version_flag_is_not_a_configuration() {
    assert!(refused("--version").starts_with("these flags only print information:\netcd Version"));
}

#[test]
fn ping_settings_of_zero_select_the_defaults_of_grpc_for_go() {
    let keep_alive = |flags: &str| {
        let KeepAlive {
            min_time,
            interval,
            timeout,
        } = config(flags).keep_alive;
        [min_time, interval, timeout].map(|time| time.as_millis())
    };
    assert_eq!(keep_alive(""), [5_000, 7_200_000, 20_000]);
    assert_eq!(
        keep_alive("--grpc-keepalive-min-time=0s --grpc-keepalive-interval=0s"),
        [300_000, 7_200_000, 20_000]
    );
    assert_eq!(
        keep_alive("--grpc-keepalive-interval=10s --grpc-keepalive-timeout=0s"),
        [5_000, 7_200_000, 20_000]
    );
    assert_eq!(
        keep_alive(
            "--grpc-keepalive-min-time=-1s --grpc-keepalive-interval=10ms \
             --grpc-keepalive-timeout=10ms"
        ),
        [300_000, 1_000, 10]
    );
}

#[test]
fn progress_interval_has_a_minimum() {
    let progress = |flags| {
        let ProgressInterval {
            interval,
            is_raised,
        } = config(flags).progress;
        (interval.as_millis(), is_raised)
    };
    assert_eq!(progress(""), (600_000, false));
    let short = "--watch-progress-notify-interval=50ms";
    assert_eq!(progress(short), (100, true));
    let old_name = "--experimental-watch-progress-notify-interval=5s";
    assert_eq!(progress(old_name), (5_000, false));
}

#[test]
fn default_and_zero_streams_mean_no_limit() {
    assert_eq!(config("").concurrent_streams_max, None);
    let limited = config("--max-concurrent-streams=7");
    assert_eq!(limited.concurrent_streams_max, Some(7));
    assert_eq!(
        config("--max-concurrent-streams=0").concurrent_streams_max,
        None
    );
}

#[test]
fn one_address_can_accept_both_http_and_https() {
    let config = config(
        "--listen-client-urls https://127.0.0.1:1,http://127.0.0.1:1,unix://sock \
         --advertise-client-urls https://a:1 --cert-file c --key-file k --client-cert-auth \
         --trusted-ca-file= --client-cert-allowed-hostname=a,b",
    );
    let socket = Listen {
        addr: ListenAddr::Unix("sock".into()),
        accepts_plain: true,
        accepts_tls: false,
        refuses_plain_grpc: false,
        shares_port: false,
    };
    let listening = [listen("127.0.0.1:1", true, true), socket];
    assert_eq!(config.clients.listen, listening);
    let tls = config.clients.tls.expect("there is an https URL");
    assert_eq!(tls.cert_file, Some("c".into()));
    assert_eq!(tls.trusted_ca_file, None);
    assert_eq!(tls.allowed_hostnames, ["a", "b"]);
    assert!(tls.client_cert_auth && !tls.check_addresses);
    assert_eq!(config.peers.tls, None);
    let without_tls = config.warnings.iter();
    let without_tls = without_tls.filter(|text| text.contains("is served without TLS"));
    assert_eq!(without_tls.count(), 2);
}

#[test]
fn automatic_certificates_are_in_the_data_directory() {
    let flags = "--data-dir d --auto-tls --peer-auto-tls --peer-client-cert-auth \
                 --listen-client-urls https://127.0.0.1:1,https://127.0.0.1:2 \
                 --advertise-client-urls https://a:1 --listen-peer-urls https://localhost:3";
    let both = config(flags);
    let tls = both.clients.tls.expect("there is an https URL");
    assert_eq!(tls.cert_file, Some("d/fixtures/client/cert.pem".into()));
    assert_eq!(tls.automatic.expect("it is automatic").hosts, ["127.0.0.1"]);
    let tls = both.peers.tls.expect("there is an https URL");
    assert_eq!(tls.key_file, Some("d/fixtures/peer/key.pem".into()));
    assert!(
        !tls.client_cert_auth,
        "automatic certificates cannot be verified"
    );
    let one = config(&format!("{flags} --cert-file c --key-file k"));
    assert_eq!(one.clients.tls.expect("an https URL").automatic, None);
    assert_eq!(one.warnings, ["ignoring --auto-tls since certs given"]);
}

#[test]
fn uses_tls_for_peers_with_https_urls() {
    let dials_tls = |flags: &str| config(flags).peers.tls.is_some();
    assert!(!dials_tls("--initial-cluster a=http://a:1"));
    assert!(dials_tls("--initial-cluster a=http://a:1,b=https://b:1"));
    assert!(dials_tls("--initial-advertise-peer-urls https://a:1"));
    assert!(dials_tls("--peer-cert-file c --peer-key-file k"));
}

#[test]
fn warns_of_public_ports_without_tls() {
    let warnings = |urls| config(urls).warnings.len();
    assert_eq!(warnings(""), 0);
    assert_eq!(warnings("--listen-peer-urls http://0.0.0.0:1"), 1);
    let clients = "--listen-client-urls http://10.0.0.1:1 --advertise-client-urls http://a:1";
    assert_eq!(warnings(clients), 1);
}

#[test]
fn knows_whether_other_hosts_reach_the_peer_port_without_a_certificate() {
    let certificate = ["--peer-cert-file=a.crt", "--peer-key-file=a.key"];
    for (url, more, expected) in [
        ("http://127.0.0.1:2380", None, false),
        ("http://0.0.0.0:2380", None, true),
        (
            "http://10.0.0.1:2380",
            Some("--peer-client-cert-auth"),
            true,
        ),
        ("https://10.0.0.1:2380", None, true),
        (
            "https://10.0.0.1:2380",
            Some("--peer-client-cert-auth"),
            false,
        ),
        (
            "https://10.0.0.1:2380",
            Some("--peer-trusted-ca-file=ca.crt"),
            false,
        ),
    ] {
        let listen = format!("--listen-peer-urls={url}");
        let flags = certificate.into_iter().chain([&*listen]).chain(more);
        let peers = Config::from_flags(flags).unwrap().peers;
        assert_eq!(peers.is_open_to_other_hosts(), expected, "{url} {more:?}");
    }
}

fn of_flags(flags: &str) -> Config {
    Config::from_flags(flags.split_whitespace()).unwrap()
}

#[test]
fn the_gate_for_compactions_turns_on_the_comparison_of_keys() {
    for (flags, seconds) in [
        ("--compact-hash-check-time=5s", None),
        ("--feature-gates=CompactHashCheck=true", Some(60)),
        (
            "--feature-gates=AllAlpha=true --compact-hash-check-time=0",
            Some(60),
        ),
        (
            "--feature-gates=CompactHashCheck=true --corrupt-check-time=7s",
            Some(7),
        ),
        (
            "--experimental-compact-hash-check-enabled --experimental-compact-hash-check-time=5s --corrupt-check-time=1h",
            Some(5),
        ),
    ] {
        let interval = of_flags(flags).corruption_check.interval;
        assert_eq!(interval.map(|it| it.as_secs()), seconds, "{flags}");
    }
}

#[test]
fn values_are_read_as_in_go() {
    let config = of_flags(
        "--quota-backend-bytes=8_589_934_592 --log-level= --log-format= --metrics= --tls-min-version= \
         --auto-compaction-mode= --auto-compaction-retention= \
         --listen-client-urls=http://127.0.0.1:1 --advertise-client-urls=",
    );
    assert_eq!(config.quota_bytes, Some(8 << 30));
    assert_eq!(
        config.advertise_client_urls[0].as_str(),
        "http://localhost:2379"
    );
}

#[test]
fn only_overlapping_listeners_share_their_port() {
    let urls = "--advertise-client-urls= --listen-client-urls=http://0.0.0.0:1,http://127.0.0.1:1,http://127.0.0.1:2";
    let shared = |flag: &str| {
        let listen = of_flags(&format!("{urls} {flag}")).clients.listen;
        listen.iter().map(|it| it.shares_port).collect::<Vec<_>>()
    };
    assert_eq!(shared(""), [false; 3]);
    assert_eq!(shared("--socket-reuse-port"), [true, true, false]);
}

#[test]
fn flags_for_consul_without_an_effect_cause_a_warning() {
    let warnings = |flags: &str| {
        Config::from_flags(flags.split(' '))
            .unwrap()
            .warnings
            .concat()
    };
    assert!(warnings("--consul-user=a").contains("without --listen-consul"));
    assert!(warnings("--consul-kv-prefix=a").contains("without --listen-consul"));
    assert!(
        warnings("--listen-consul=127.0.0.1:8500 --consul-kv-prefix=").contains("serves no keys")
    );
    assert_eq!(
        warnings("--listen-consul=127.0.0.1:8500 --consul-kv-prefix=a"),
        ""
    );
}
