//! A client that sends many writes at once, on one connection.

use std::time::Duration;

use futures_util::future::join_all;
use quorate_core::request::PutRequest;
use quorate_proto::core_requests;

use super::{
    Session,
    keys::{pause, without_effect},
};
use crate::{
    history::{Request, Told},
    plan::{Span, Stream},
};

/// Far more than may overtake another client.
const WRITES: u64 = 200;

/// Long enough for all of them.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Runs until the quiet phase begins. `window` is that of the plan.
pub(super) async fn flood(mut session: Session, mut stream: Stream, gap_ms: Span, window: u64) {
    session.set_timeout(TIMEOUT);
    // It changes nothing, so the history does not need it.
    let write = without_effect(PutRequest::new("flood", ""));
    loop {
        pause(
            &mut stream,
            Span(gap_ms.min() * 1_000, gap_ms.max() * 1_000),
        )
        .await;
        if session.recorder().is_quiet() {
            return;
        }
        session.go_on();
        // This one logs in, and shows whether a token is needed.
        session.execute(Request::Txn(write.clone())).await;
        let told = Told::Flooded {
            writes: WRITES,
            window,
        };
        session.recorder().told(session.member(), told);
        let library = session.library();
        join_all((0..WRITES).map(|_| library.call(core_requests::txn(write.clone())))).await;
    }
}
