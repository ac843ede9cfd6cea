//! Checks what clients see in the periods in which members owe them service. At other times, any request may fail.

mod requests;
mod watches;

use super::{Finding, seconds, stall};
use crate::{
    history::{History, Operation, Request},
    plan::Pace,
};

const MS: u64 = 1_000_000;

pub(super) fn check(history: &History) -> Result<(), Finding> {
    if let Some(pace) = history.pace() {
        check_periods(history, pace)?;
    }
    check_end(history)
}

fn check_periods(history: &History, pace: Pace) -> Result<(), Finding> {
    let mut operations = history.operations();
    // Calls that wait for a lock or an election last as long as their clients want.
    operations.retain(|it| !matches!(it.request, Request::Queue(_)));
    requests::check_service(history, &operations, pace)?;
    requests::check_silence(history, &operations, pace)?;
    requests::check_gaps(history, &operations)?;
    requests::check_full_members(history, &operations)?;
    requests::check_answers(history, &operations, pace)?;
    watches::check_service(history, pace)
}

/// After the last fault, a write, and a linearizable read at each member, must succeed in time.
pub(super) fn check_end(history: &History) -> Result<(), Finding> {
    let is_judged =
        !history.members().is_empty() && !history.is_abandoned() && history.panic().is_none();
    let Some(quiet) = history.quiet().filter(|_| is_judged) else {
        return Ok(());
    };
    let mut in_time = history.operations();
    in_time.retain(|it| {
        let is_prompt = it
            .acknowledged()
            .is_some_and(|end| end.0 <= quiet.since_ns + quiet.bound_ns);
        is_prompt && it.invoke_ns >= quiet.since_ns && it.is_linearizable()
    });
    let has_read = |member| {
        in_time
            .iter()
            .any(|it| it.member == member && matches!(it.request, Request::Range(_)))
    };
    let what = match history.core().into_iter().find(|it| !has_read(*it)) {
        _ if !in_time.iter().any(Operation::wrote) => "no write was acknowledged".to_owned(),
        Some(member) => format!("n{member} answered no linearizable read"),
        None => return Ok(()),
    };
    let (bound, since, state) = (
        seconds(quiet.bound_ns),
        seconds(quiet.since_ns),
        stall::describe(history),
    );
    Finding::err(
        format!("{what} within {bound} of the last fault at {since} ({state})"),
        [],
    )
}
