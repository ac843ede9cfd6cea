//! Measures the calls of the KV service, for the charts of the console.

use std::sync::Arc;

use quorate_net::{CallObserver, EndedCall};
use quorate_node::NodeMetrics;

pub(crate) struct RequestTimes(pub(crate) Arc<NodeMetrics>);

impl CallObserver for RequestTimes {
    fn ended(&self, call: &EndedCall<'_>) {
        let times = match call.path.strip_prefix("/etcdserverpb.KV/") {
            Some("Range") => &self.0.requests.reads,
            Some(_) => &self.0.requests.writes,
            None => return,
        };
        times.observe_time(call.ended - call.begun);
    }
}
