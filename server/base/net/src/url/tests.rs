use super::*;

#[test]
fn parses_host_and_port() {
    let url = Url::parse(" HTTP://Etcd-0.example:2380 ").unwrap();
    assert_eq!(url.as_str(), "http://Etcd-0.example:2380");
    assert_eq!(url.host(), Some("Etcd-0.example"));
    assert_eq!(url.authority(), "Etcd-0.example:2380");
    assert!(!url.is_tls());
    let six = Url::parse("https://[::1]:2379").unwrap();
    assert_eq!((six.host(), six.authority()), (Some("::1"), "[::1]:2379"));
    assert!(six.is_tls());
}

#[test]
fn parses_unix_socket_paths() {
    let path = |text| {
        let url = Url::parse(text).unwrap();
        (url.socket_file().unwrap().to_owned(), url.is_tls())
    };
    assert_eq!(path("unix:///run/etcd"), ("/run/etcd".into(), false));
    assert_eq!(path("unixs://localhost:1"), ("localhost:1".into(), true));
    let addr = Url::parse("unix://a").unwrap().listen_addr();
    assert_eq!(addr, Ok(ListenAddr::Unix("a".into())));
}

#[test]
fn rejects_malformed_urls_with_the_messages_of_etcd() {
    let cases = [
        ("foo", "URL scheme must be http, https, unix, or unixs: foo"),
        ("", "URL scheme must be http, https, unix, or unixs: "),
        (
            "ftp://127.0.0.1:1",
            "URL scheme must be http, https, unix, or unixs: ftp://127.0.0.1:1",
        ),
        (
            "http://127.0.0.1",
            r#"URL address does not have the form "host:port": http://127.0.0.1"#,
        ),
        (
            "http://127.0.0.1/",
            r#"URL address does not have the form "host:port": http://127.0.0.1/"#,
        ),
        (
            "http://::1:2379",
            r#"URL address does not have the form "host:port": http://::1:2379"#,
        ),
        (
            "http://[x]:2379",
            r#"URL address does not have the form "host:port": http://[x]:2379"#,
        ),
        ("http://a:1/x", "URL must not contain a path: http://a:1/x"),
        ("http://a:1/", "URL must not contain a path: http://a:1/"),
        ("http://a:99999", "URL has an invalid port: http://a:99999"),
        ("http://a:+1", "URL has an invalid port: http://a:+1"),
        ("http://a:", "URL has an invalid port: http://a:"),
        (
            "http://u@a:1",
            "URL must be a scheme, a host and a port, nothing else: http://u@a:1",
        ),
        (
            "http://a:1?q",
            "URL must be a scheme, a host and a port, nothing else: http://a:1?q",
        ),
        (
            "unix://",
            "URL of a Unix socket must be a scheme and a path without %, ? and #: unix://",
        ),
    ];
    for (text, expected) in cases {
        assert_eq!(Url::parse(text).unwrap_err().to_string(), expected);
    }
}

#[test]
fn listen_addr_accepts_only_addresses_and_localhost() {
    let bind = |text| {
        Url::parse(text)
            .unwrap()
            .listen_addr()
            .map_err(|error| error.to_string())
    };
    let tcp = |addr: &str| Ok(ListenAddr::Tcp(addr.parse().unwrap()));
    assert_eq!(bind("http://localhost:2379"), tcp("127.0.0.1:2379"));
    assert_eq!(bind("http://0.0.0.0:2379"), tcp("0.0.0.0:2379"));
    assert_eq!(bind("http://[::]:0"), tcp("[::]:0"));
    let refused = |url: &str| Err(format!("expected IP in URL for binding ({url})"));
    assert_eq!(bind("http://foo.bar:1"), refused("http://foo.bar:1"));
    assert_eq!(bind("http://:1"), refused("http://:1"));
}

#[test]
fn localhost_is_equivalent_to_its_address() {
    let same = |one, another| {
        Url::parse(one)
            .unwrap()
            .is_equivalent(&Url::parse(another).unwrap())
    };
    assert!(same("http://localhost:1", "http://127.0.0.1:1"));
    assert!(same("http://[::1]:1", "http://[0:0:0:0:0:0:0:1]:1"));
    assert!(same("http://a.example:1", "http://A.example:1"));
    assert!(!same("http://a.example:1", "http://a.example:2"));
    assert!(!same("http://a.example:1", "https://a.example:1"));
    assert!(!same("http://a.example:1", "http://127.0.0.1:1"));
}

#[test]
fn leads_to_resolves_host_names() {
    let leads = |one, another| {
        Url::parse(one)
            .unwrap()
            .resolves_to_same_address(&Url::parse(another).unwrap())
    };
    // Equivalent only after resolving the name, because of its upper-case letters.
    assert!(leads("http://LOCALHOST:1", "http://127.0.0.1:1"));
    assert!(!leads("http://LOCALHOST:1", "http://127.0.0.2:1"));
    assert!(!leads("http://LOCALHOST:1", "http://127.0.0.1:2"));
    assert!(!leads("https://127.0.0.1:1", "http://127.0.0.1:1"));
}

#[test]
fn require_host_rejects_an_empty_host() {
    let error = Url::parse("http://:2379")
        .unwrap()
        .require_host()
        .unwrap_err();
    assert_eq!(error.to_string(), "unexpected empty host (http://:2379)");
    assert_eq!(Url::parse("http://a:2379").unwrap().require_host(), Ok(()));
}

#[test]
fn an_ipv6_address_may_have_a_zone_except_for_listening() {
    let url = Url::parse("http://[fe80::1%25eth0]:2380").unwrap();
    assert_eq!(url.host(), Some("fe80::1"));
    assert_eq!(url.authority(), "[fe80::1%25eth0]:2380");
    assert!(matches!(url.listen_addr(), Err(UrlError::BindByName(_))));
    assert!(!url.is_equivalent(&Url::parse("http://[fe80::1%25eth1]:2380").unwrap()));
    for host in [
        "[fe80::1%eth0]",
        "[fe80::1%25]",
        "[fe80::1%25a%25b]",
        "a%25b",
    ] {
        assert!(Url::parse(&format!("http://{host}:1")).is_err(), "{host}");
    }
}

#[test]
fn an_absolute_path_of_a_socket_needs_no_empty_host() {
    let url = Url::parse("unix:/run/etcd.sock").unwrap();
    assert_eq!(url.as_str(), "unix:/run/etcd.sock");
    assert!(url.is_equivalent(&Url::parse("unix:///run/etcd.sock").unwrap()));
    assert!(Url::parse("unix:etcd.sock").is_err());
}
