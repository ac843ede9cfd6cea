//! Blocking queries of Consul's API: each service has a reader, and one instance after the other changes.

use std::{
    error::Error,
    net::SocketAddr,
    sync::mpsc::{self, Sender},
    thread,
    time::{Duration, Instant},
};

use bytes::Bytes;
use http::{Request, header::HOST};
use http_body_util::{BodyExt as _, Empty};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use tokio::{net::TcpStream, runtime::Builder, sync::oneshot};

use super::{
    INSTANCES_EACH, SERVICES,
    delays::{VISIBLE_MAX, VISIBLE_MEDIAN},
    servers::{Consul, NameServer, instances},
};
use crate::{
    LoadError,
    bench::{
        results::{CPU, RESIDENT, Section, Side},
        trial::{SETTLE, Trial, megabytes},
    },
    usage::{Usage, resident_bytes},
};

pub(in crate::bench) const BLOCKING: &str = "until a blocking query has the change, beside Consul";

const ANSWER_LIMIT: Duration = Duration::from_secs(30);

/// The service whose reader has got an answer, and when; or why a reader has failed.
type Woken = Result<(String, Instant), String>;

pub(in crate::bench) fn blocking_queries(trial: &mut Trial<'_>) -> Result<(), LoadError> {
    let server = match trial.program.side {
        Side::Quorate => NameServer::quorate(trial, 1)?,
        Side::Peer => NameServer::consul(trial, Consul::Durable)?,
    };
    let (sender, woken) = mpsc::channel();
    let _readers = start_readers(server.api.expect("it is served"), sender)?;
    let next = || {
        let woken = woken.recv_timeout(ANSWER_LIMIT);
        woken
            .unwrap_or_else(|_| Err("a reader gets no answer".into()))
            .map_err(LoadError)
    };
    for _ in 0..SERVICES {
        next()?;
    }
    thread::sleep(SETTLE);

    let (before, mut times) = (Usage::totals(&server.target.pids), Vec::new());
    for instance in instances().step_by(INSTANCES_EACH) {
        let since = Instant::now();
        server.change(&instance)?;
        let woken_at = loop {
            match next()? {
                (service, at) if service == instance.0 => break at,
                _ => {}
            }
        };
        times.push((woken_at - since).as_secs_f64() * 1e3);
    }
    let usage = Usage::totals(&server.target.pids).since(before);
    times.sort_by(f64::total_cmp);
    let sample = [
        (VISIBLE_MEDIAN, times[SERVICES / 2]),
        (VISIBLE_MAX, times[SERVICES - 1]),
        (CPU, usage.server_cpu_s * 1e6 / SERVICES as f64),
        (RESIDENT, megabytes(resident_bytes(server.target.pids[0]))),
    ];
    trial.add(Section::Dns, BLOCKING, &sample);
    Ok(())
}

/// The readers run until the result is dropped.
fn start_readers(api: SocketAddr, woken: Sender<Woken>) -> Result<oneshot::Sender<()>, LoadError> {
    let runtime = Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(LoadError::system("start a runtime"))?;
    for (service, ..) in instances().step_by(INSTANCES_EACH) {
        let woken = woken.clone();
        runtime.spawn(async move {
            if let Err(error) = keep_reading(api, &service, &woken).await {
                let _ = woken.send(Err(format!("the reader of {service}: {error}")));
            }
        });
    }
    let (running, dropped) = oneshot::channel();
    thread::spawn(move || runtime.block_on(dropped));
    Ok(running)
}

async fn keep_reading(
    api: SocketAddr,
    service: &str,
    woken: &Sender<Woken>,
) -> Result<(), Box<dyn Error + Send + Sync>> {
    let stream = TokioIo::new(TcpStream::connect(api).await?);
    let (mut sender, connection) = http1::handshake(stream).await?;
    tokio::spawn(connection);
    let mut index = "0".to_owned();
    loop {
        let request = Request::get(format!("/v1/health/service/{service}?index={index}"));
        let request = request.header(HOST, api.to_string());
        sender.ready().await?;
        let response = sender
            .send_request(request.body(Empty::<Bytes>::new())?)
            .await?;
        let header = response.headers().get("x-consul-index");
        let header = header.filter(|_| response.status().is_success());
        index = header
            .ok_or(response.status().to_string())?
            .to_str()?
            .into();
        response.into_body().collect().await?;
        woken.send(Ok((service.to_owned(), Instant::now())))?;
    }
}
