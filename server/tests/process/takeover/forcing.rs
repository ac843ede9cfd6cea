//! A forced takeover beside a member that needs a long time to read the data of etcd.

use std::{net::SocketAddr, num::NonZeroUsize, sync::Arc};

use quorate_net::{GrpcServices, Listener, PortSignals, ServeOptions, Services, serve};
use quorate_proto::{
    peer::{
        StandingRequest, StandingResponse,
        takeover_server::{Takeover, TakeoverServer},
    },
    refusal::Refusal,
};
use quorate_runtime::task::Workers;
use tonic::{Request, Response, Status};

use super::{Etcd, assert_untouched};
use crate::harness::{Member, QUORATE, run};

/// Answers as a member does while it reads. A real member would need gigabytes of data to read for long enough.
struct Reading;

#[tonic::async_trait]
impl Takeover for Reading {
    async fn standing(
        &self,
        _: Request<StandingRequest>,
    ) -> Result<Response<StandingResponse>, Status> {
        Err(Refusal::ReadingEtcd.into())
    }
}

async fn answer_as_reading(port: u16) {
    let listener = Listener::bind(SocketAddr::from(([127, 0, 0, 1], port))).await;
    let grpc = GrpcServices::default().with(TakeoverServer::new(Reading));
    let services = Services::new(Arc::new(grpc), axum::Router::new());
    let signals = PortSignals::default();
    signals.ready.raise();
    let workers = Workers::start(NonZeroUsize::MIN).expect("a thread");
    let (listener, options) = (listener.expect("the port is free"), ServeOptions::default());
    tokio::spawn(serve(listener, services.into(), workers, signals, options));
}

#[test]
fn no_member_is_forced_beside_one_that_is_still_reading() {
    let Some(etcd) = Etcd::find() else { return };
    run(async |directory| {
        let mut cluster = etcd.start(&directory, 3, &[]).await;
        cluster.members.iter_mut().for_each(Member::kill);
        answer_as_reading(cluster.members[1].peer_port()).await;
        let expected = format!("{} is still reading", cluster.members[1].peer_url());

        let forced = &mut cluster.members[0];
        forced.set_program(QUORATE.as_ref());
        forced.add_flags(&["--force-new-cluster"]);
        let said = forced.fails_to_start().await;
        assert!(said.contains(&expected), "{said}");
        assert_untouched(forced);
    });
}

#[test]
fn a_forced_member_does_not_take_itself_for_one_that_is_still_reading() {
    let Some(etcd) = Etcd::find() else { return };
    run(async |directory| {
        let mut cluster = etcd.start(&directory, 3, &[]).await;
        cluster.members.iter_mut().for_each(Member::kill);
        let urls = [0, 1].map(|it| cluster.members[it].peer_url()).join(",");

        let forced = &mut cluster.members[0];
        forced.set_program(QUORATE.as_ref());
        forced.add_flags(&["--force-new-cluster", &format!("--listen-peer-urls={urls}")]);
        forced.start();
        forced.serves().await;
    });
}
