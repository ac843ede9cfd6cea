//! Notifications to systemd or another service manager, as in sd_notify(3).

use std::{
    convert::Infallible,
    env,
    future::pending,
    io,
    os::unix::{
        ffi::OsStrExt as _,
        net::{SocketAddr, UnixDatagram},
    },
    process,
    time::Duration,
};

use quorate_runtime::clock;

/// Reports that the program serves.
pub(crate) fn notify_ready() {
    notify("READY=1\n");
}

/// Tells the service manager regularly that the main thread is not blocked, if it wants to know
/// (`WatchdogSec=` of systemd).
pub(crate) async fn feed_watchdog() -> Infallible {
    let number = |name| env::var(name).ok()?.parse::<u64>().ok();
    let is_meant = number("WATCHDOG_PID").is_none_or(|id| id == u64::from(process::id()));
    let Some(limit_us) = number("WATCHDOG_USEC").filter(|limit| is_meant && *limit > 0) else {
        return pending().await;
    };
    loop {
        notify("WATCHDOG=1\n");
        clock::sleep(Duration::from_micros(limit_us) / 2).await;
    }
}

fn notify(state: &str) {
    if let Err(error) = send(state) {
        tracing::warn!(code = "notify-failed", %error, "cannot notify the service manager");
    }
}

fn send(state: &str) -> io::Result<()> {
    let Some(socket) = env::var_os("NOTIFY_SOCKET").filter(|socket| !socket.is_empty()) else {
        return Ok(());
    };
    let address = match socket.as_bytes() {
        #[cfg(target_os = "linux")]
        [b'@', name @ ..] => {
            <SocketAddr as std::os::linux::net::SocketAddrExt>::from_abstract_name(name)?
        }
        _ => SocketAddr::from_pathname(&socket)?,
    };
    let sent = UnixDatagram::unbound()?.send_to_addr(state.as_bytes(), &address);
    sent.map(drop)
}
