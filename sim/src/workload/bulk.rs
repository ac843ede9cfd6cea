//! The client of [`Bulk`].

use std::time::Duration;

use madsim::time::{TimeHandle, sleep};
use quorate_core::{
    kv::KeyRange,
    request::{DeleteRangeRequest, PutRequest},
};

use super::Session;
use crate::{
    history::{Outcome, Request},
    plan::Bulk,
};

/// After this time, the client moves to another member.
const TIMEOUT: Duration = Duration::from_secs(3);

/// Pause after a failed put.
const FAILURE_PAUSE: Duration = Duration::from_millis(300);

pub(super) async fn write(mut session: Session, bulk: Bulk) {
    // A crowd keeps its puts in flight, and a delete may take long.
    if bulk.writers == 1 && !bulk.deletes {
        session.set_timeout(TIMEOUT);
    }
    sleep(Duration::from_millis(bulk.during_ms.min())).await;
    let until = Duration::from_millis(bulk.during_ms.max());
    for number in 1..=bulk.puts {
        if session.recorder().is_quiet() || TimeHandle::current().elapsed() > until {
            return;
        }
        let mut value = format!("c{}-{number}", session.client()).into_bytes();
        value.resize(value.len().max(bulk.value_bytes as usize), b'+');
        let put = PutRequest::new(format!("large{}", number % bulk.keys), value);
        if !matches!(session.execute(Request::Put(put)).await, Outcome::Ok(_)) {
            session.go_on();
            sleep(FAILURE_PAUSE).await;
        } else if number % bulk.keys == 0 {
            session.execute(Request::Compact(session.newest())).await;
        }
        sleep(Duration::from_millis(bulk.gap_ms)).await;
    }
    if bulk.deletes {
        let range = KeyRange::with_prefix(b"large");
        let delete = DeleteRangeRequest {
            range,
            prev_kv: false,
        };
        session.execute(Request::Delete(delete)).await;
    }
}
