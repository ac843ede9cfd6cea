use std::{convert::Infallible, future::ready};

use quorate_runtime::clock;
use tower::service_fn;

use super::*;

const TIMEOUT: Duration = Duration::from_secs(30);

fn addr(listener: &Listener) -> SocketAddr {
    listener.local_addr().tcp().expect("not a Unix socket")
}

fn into_tcp(stream: Stream) -> TcpStream {
    match stream {
        Socket::Tcp(stream) => stream,
        Socket::Unix(_) => panic!("a Unix socket"),
    }
}

async fn pair(listener: &Listener, to: SocketAddr) -> (TcpStream, Accepted) {
    let dialed = TcpStream::connect(to).await.expect("a listener");
    (dialed, listener.accept().await.expect("a connection"))
}

#[tokio::test]
async fn the_unspecified_address_listens_on_both_families() {
    let any = SocketAddr::from(([0, 0, 0, 0], 0));
    let listener = Listener::bind(any).await.expect("a free port");
    let port = addr(&listener).port();
    let four = SocketAddr::from(([127, 0, 0, 1], port));
    let (_dialled, accepted) = pair(&listener, four).await;
    assert_eq!(accepted.remote().map(|addr| addr.ip()), Some(four.ip()));
    if addr(&listener).is_ipv6() {
        let six = SocketAddr::from((Ipv6Addr::LOCALHOST, port));
        let (_dialled, accepted) = pair(&listener, six).await;
        assert_eq!(accepted.remote().map(|addr| addr.ip()), Some(six.ip()));
    }
}

#[tokio::test]
async fn enables_tcp_keep_alive() {
    let local = SocketAddr::from(([127, 0, 0, 1], 0));
    let listener = Listener::bind(local).await.expect("a free port");
    let (_dialled, accepted) = pair(&listener, addr(&listener)).await;
    let stream = into_tcp(accepted.into_stream().expect("a connection"));
    let socket = SockRef::from(&stream);
    assert!(socket.keepalive().expect("an option"));
    let idle = socket.tcp_keepalive_time().expect("an option");
    assert_eq!(idle, KEEP_ALIVE_INTERVAL);
}

/// Returns a port that accepts no more connections, as if packets to it were lost, together with
/// the sockets that keep it in this state.
async fn dead_port(port: u16) -> io::Result<(socket2::Socket, Vec<TcpStream>)> {
    let socket = socket2::Socket::new(Domain::IPV6, Type::STREAM, Some(Protocol::TCP))?;
    let addr = SocketAddr::from((Ipv6Addr::LOCALHOST, port));
    socket.bind(&addr.into())?;
    socket.listen(0)?;
    let mut waiting = Vec::new();
    let soon = Duration::from_millis(200);
    while let Ok(stream) = clock::timeout(soon, TcpStream::connect(addr)).await {
        waiting.push(stream?);
    }
    Ok((socket, waiting))
}

#[tokio::test]
async fn connects_although_the_first_address_does_not_answer() {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let good = listener.local_addr().expect("it is bound");
    let Ok(_dead) = dead_port(good.port()).await else {
        // Not `println!`: the test harness hides its output, and `ci/test` must see this line.
        let line = "\nskipped: a dead first address: IPv6 is missing, or the port is in use\n";
        let _ = io::Write::write_all(&mut io::stderr(), line.as_bytes());
        return;
    };
    let dead = SocketAddr::from((Ipv6Addr::LOCALHOST, good.port()));
    let resolver = service_fn(move |_| ready(Ok::<_, Infallible>([dead, good].into_iter())));
    let connector = HttpConnector::new_with_resolver(resolver);
    let authority = format!("host:{}", good.port())
        .parse()
        .expect("an authority");
    let connected = connect_by(connector, &authority, Duration::from_secs(30)).await;
    let stream = into_tcp(connected.expect("one address answers"));
    assert_eq!(stream.peer_addr().expect("connected"), good);
}

#[tokio::test]
async fn reports_the_error_of_the_operating_system() {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let addr = listener.local_addr().expect("it is bound");
    drop(listener);
    let address = Address::Host(addr.to_string().parse().expect("an authority"));
    let refused = connect(&address, None, Duration::from_secs(30)).await;
    let error = refused.expect_err("there is no listener");
    assert_eq!(error.kind(), io::ErrorKind::ConnectionRefused, "{error}");
}

#[tokio::test]
async fn replaces_and_removes_the_file_of_a_unix_socket() {
    let path = env::temp_dir().join(format!("quorate-socket-{}", std::process::id()));
    fs::write(&path, "left by a killed process").expect("writable");
    let listener = Listener::bind(ListenAddr::Unix(path.clone())).await;
    let listener = listener.expect("the file is replaced");
    let address = Address::Unix(path.clone());
    let (dialed, accepted) = tokio::join!(connect(&address, None, TIMEOUT), listener.accept());
    assert!(matches!(dialed, Ok(Socket::Unix(_))));
    assert_eq!(accepted.expect("a connection").remote(), None);
    drop(listener);
    assert!(!path.exists());
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn connects_from_the_given_address() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = Address::Host(listener.local_addr().unwrap().to_string().parse().unwrap());
    let local_addr = IpAddr::from([127, 0, 0, 2]);
    let _dialed = connect(&address, Some(local_addr), TIMEOUT).await.unwrap();
    assert_eq!(listener.accept().await.unwrap().1.ip(), local_addr);
}
