//! Checks `/readyz`, `/health`, and the streams that require a leader.
//!
//! * A member that has pending entries, and applies none for too long, fails both pages.
//! * If others have applied those entries, it also ends the streams.
//! * A member without a trouble passes both pages. So does a leader whose links are merely slow.

use super::{MS, Polled, bounds, committed, is_throttled, latest, leader, polls_of};
use crate::{
    history::{History, Told, What},
    oracles::{
        Finding, Tally, seconds,
        troubles::{Cause, Troubles},
    },
};

/// Five election timeouts by a slow clock, and the time to notice it.
const STALL_NS: u64 = 9_000_000_000;

pub(in crate::oracles) fn check(history: &History, tally: &mut Tally) -> Result<(), Finding> {
    let Some(bounds) = bounds(history) else {
        return Ok(());
    };
    let troubles = Troubles::of(history);
    for &member in history.members() {
        let polls = polls_of(history, member);
        for same in polls.chunk_by(|one, next| one.poll.applied == next.poll.applied) {
            let behind = same
                .iter()
                .find(|it| committed(history, it.at_ns) > it.poll.applied);
            let pending = same
                .iter()
                .find(|it| it.poll.last > it.poll.applied)
                .or(behind);
            for now in same {
                // Bytes may flow, and a fault may have just ended.
                let is_due = |since: &&Polled| {
                    let period = since.at_ns..=now.at_ns;
                    let limit_ns =
                        STALL_NS + bounds.catch_up_ns * u64::from(is_throttled(&troubles, &period));
                    now.at_ns > since.at_ns + limit_ns
                        && polls
                            .iter()
                            .any(|it| it.at_ns > now.at_ns && it.poll.applied == now.poll.applied)
                };
                let passes = now.poll.is_ready || now.poll.is_healthy;
                let mut frozen = behind.filter(is_due).filter(|_| now.poll.watched.is_some());
                if frozen
                    .take_if(|_| has_new_leader(history, &troubles, member, same, now))
                    .is_some()
                {
                    tally.excuse(Cause::Election.name(), 1);
                }
                let lie = (pending
                    .filter(is_due)
                    .filter(|_| passes)
                    .map(|it| (it, "passes a health check")))
                .or(frozen.map(|it| (it, "keeps a watch open")));
                if let Some((since, what)) = lie {
                    let text = format!(
                        "n{member} {what}, but has not applied its pending entries for {}",
                        seconds(now.at_ns - since.at_ns)
                    );
                    return Finding::err(text, [since.record, now.record]);
                }
                if pending.filter(is_due).is_none() {
                    check_readiness(history, &troubles, member, now, tally)?;
                }
            }
        }
    }
    Ok(())
}

fn check_readiness(
    history: &History,
    troubles: &Troubles,
    member: u64,
    now: &Polled,
    tally: &mut Tally,
) -> Result<(), Finding> {
    if now.poll.is_ready && now.poll.is_healthy {
        return Ok(());
    }
    let period = now.at_ns..=now.at_ns + now.poll.took_ms * MS;
    let is_only_busy = leader(history, now.at_ns) == Some(member)
        && troubles.deposing(period.clone()).is_none()
        && troubles
            .faults(period.clone())
            .all(|it| it.cause == Cause::Throttle);
    // A member that stays the busiest one after its hand-over is still throttled, and finds its syncs slow.
    let mut reports = history
        .reports()
        .filter(|it| it.1 <= now.at_ns && it.2 == member);
    let is_throttled = now.poll.is_healthy
        && history.pace().is_some_and(|it| it.has_cpu_limit)
        && reports.any(|it| matches!(it.3, Told::Logs { code, .. } if code == "disk-slow"));
    let cause = troubles.slowing(member, period).filter(|_| !is_only_busy);
    match cause.or(is_throttled.then_some(Cause::SlowDisk)) {
        Some(cause) => {
            tally.excuse(cause.name(), 1);
            Ok(())
        }
        None => Finding::err(
            format!("n{member} fails a health check without a reason"),
            [now.record],
        ),
    }
}

/// Whether a leader was just elected, before which the member was cut off from the last one, or had ended its streams
/// during these polls. It has then not known of pending entries for long.
fn has_new_leader(
    history: &History,
    troubles: &Troubles,
    own: u64,
    polls: &[Polled],
    now: &Polled,
) -> bool {
    let before_ns = now.at_ns.saturating_sub(STALL_NS);
    let [before, current] = [before_ns, now.at_ns].map(|at_ns| {
        latest(history, at_ns, |it| match *it {
            What::Leader { member, term } => Some((member, term)),
            _ => None,
        })
    });
    let was_cut_off = before.is_some_and(|(leader, _)| {
        troubles
            .faults(before_ns..=before_ns)
            .any(|it| it.cause == Cause::Network && it.scope.separates(own, leader))
    });
    let mut earlier = polls.iter().take_while(|it| it.at_ns < now.at_ns);
    before != current && (was_cut_off || earlier.any(|it| it.poll.watched.is_none()))
}
