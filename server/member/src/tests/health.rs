//! `grpc.health.v1.Health`.

use quorate_proto::health::{
    HealthCheckRequest, health_check_response::ServingStatus, health_client::HealthClient,
};
use quorate_runtime::task;
use tonic::Code;

use super::support::{Member, assert_refused};

fn of(service: &str) -> HealthCheckRequest {
    HealthCheckRequest {
        service: service.to_owned(),
    }
}

pub(super) async fn the_health_is_reported_until_the_server_stops(member: Member) {
    let mut health = HealthClient::new(member.channel());
    let checked = health.check(of("")).await.expect("an answer").into_inner();
    assert_eq!(checked.status(), ServingStatus::Serving);
    let unknown = health.check(of("etcdserverpb.KV")).await;
    assert_refused(unknown, Code::NotFound, "unknown service");

    let mut all = health.watch(of("")).await.expect("a stream").into_inner();
    let mut unknown = health.watch(of("x")).await.expect("a stream").into_inner();
    for (stream, status) in [
        (&mut all, ServingStatus::Serving),
        (&mut unknown, ServingStatus::ServiceUnknown),
    ] {
        let first = stream.message().await.expect("no error").expect("a status");
        assert_eq!(first.status(), status);
    }
    let stopped = task::spawn(member.server.stop());
    let last = all.message().await.expect("no error").expect("a status");
    assert_eq!(last.status(), ServingStatus::NotServing);
    for mut stream in [all, unknown] {
        let text = "etcdserver: server stopped";
        assert_refused(stream.message().await, Code::Unavailable, text);
    }
    stopped.await.expect("the server stops");
}
