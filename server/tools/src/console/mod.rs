//! `quorate console`: serves the console on loopback, and passes its calls on to a cluster.

mod forward;
mod guard;

use std::{
    net::{Ipv4Addr, SocketAddr},
    sync::Arc,
};

use axum::{
    extract::Request,
    middleware,
    routing::{any, get},
};
use http::header;
use quorate_client::Credentials;
use quorate_gateway::Gateway;
use quorate_net::{Listener, PortSignals, ServeOptions, Services};
use quorate_proto::etcdserverpb::StatusRequest;
use quorate_runtime::task::Workers;
use serde_json::json;

use self::guard::Guard;
use super::{Result, connection::Connection, examination::is_silence, say};
use crate::{StopSignals, cli::ConsoleCommand};

/// Maximum size of a request, in bytes. The cluster has its own limit, which is usually lower.
const REQUEST_BYTES_MAX: usize = 16 << 20;

pub(crate) async fn run(command: ConsoleCommand) -> Result {
    let connection = Arc::new(Connection::new(&command.connection).await?);
    check(&connection).await?;
    let wanted = SocketAddr::from((Ipv4Addr::LOCALHOST, command.port.unwrap_or(0)));
    let listener = Listener::bind(wanted).await;
    let listener = listener
        .map_err(|error| format!("cannot listen on {wanted}: {error}; give another --port"))?;
    let addr = listener
        .local_addr()
        .tcp()
        .ok_or("the listener has no port")?;
    let guard = Arc::new(Guard::new()?);

    let session =
        json!({"user": connection.user, "variables": connection.advice.variables()}).to_string();
    let session = ([(header::CONTENT_TYPE, "application/json")], session);
    let gateway = Arc::new(Gateway::new(
        Arc::new(forward::services(&connection)),
        REQUEST_BYTES_MAX,
    ));
    let calls = any(move |request: Request| gateway.clone().answer(request));
    let pages = axum::Router::new()
        .route(&format!("{}{{*path}}", quorate_gateway::PREFIX), calls)
        .route("/session", get(async move || session))
        .route_layer(middleware::from_fn_with_state(
            guard.clone(),
            guard::check_token,
        ))
        .merge(quorate_console::pages())
        .layer(middleware::from_fn(guard::check_host));

    let (mut signals, phases) = (StopSignals::new()?, PortSignals::default());
    phases.ready.raise();
    // This port has no gRPC services, which would not pass the guard.
    let services = Arc::new(Services::new(Arc::default(), pages));
    let serving = quorate_net::serve(
        listener,
        services,
        Workers::current(),
        phases,
        ServeOptions::default(),
    );
    say(format!(
        "The console is at http://{addr}{}#token={}",
        quorate_console::PATH,
        guard.token()
    ));
    say("Keep this address to yourself. Press Ctrl-C to stop.");
    tokio::select! {
        biased;
        _ = signals.next() => {}
        () = serving => {}
    }
    Ok(())
}

/// Reports wrong flags now, and not in the browser. A missing login is no error, because the page has one. Nor
/// is a missing leader.
async fn check(connection: &Connection) -> Result {
    let anonymous = connection
        .client
        .with(|it| it.credentials = Credentials::None);
    if let Err(status) = anonymous.call(StatusRequest {}).await
        && is_silence(&status)
    {
        let reason = connection.explain(&status);
        return Err(format!(
            "no member answers: {reason}; check --endpoints, --cacert, --cert and --key"
        )
        .into());
    }
    match connection.client.call(StatusRequest {}).await {
        Err(status) if status.message().contains("authentication failed") => {
            Err(format!("{}; check --user", status.message()).into())
        }
        _ => Ok(()),
    }
}
