//! Progress responses, on request and by timer.

use super::{
    harness::{Change, Member, all, key},
    small,
};
use crate::watch::CreateRequest;

#[test]
fn requested_progress_follows_the_events_that_it_covers() {
    let mut member = Member::new(small());
    let stream = member.hub.open();
    member.create(stream, all());
    member.put("a");
    member.hub.request_progress(stream);
    assert_eq!(
        member.drain_text(stream),
        ["0@1: created", "0@2: +a@2", "-1@2:"]
    );
}

#[test]
fn cancelling_a_watcher_keeps_the_events_before_queued_progress() {
    let mut member = Member::new(small());
    let stream = member.hub.open();
    member.create(stream, all());
    member.put("a");
    member.hub.request_progress(stream);
    member.hub.cancel(stream, 0);
    let expected = ["0@1: created", "0@2: +a@2", "-1@2:", "0@2: canceled"];
    assert_eq!(member.drain_text(stream), expected);
}

#[test]
fn answers_each_progress_request() {
    let mut member = Member::new(small());
    let stream = member.hub.open();
    member.create(stream, all());
    member.hub.request_progress(stream);
    member.hub.request_progress(stream);
    assert_eq!(
        member.drain_text(stream),
        ["0@1: created", "-1@1:", "-1@1:"]
    );
}

#[test]
fn a_stream_without_watchers_gets_no_progress() {
    let mut member = Member::new(small());
    let stream = member.hub.open();
    member.hub.request_progress(stream);
    assert!(member.drain(stream).is_empty());
}

#[test]
fn progress_waits_for_a_watcher_with_a_future_start() {
    let mut member = Member::new(small());
    let stream = member.hub.open();
    member.create(stream, all());
    member.create(
        stream,
        CreateRequest {
            start_revision: 2,
            ..key("x")
        },
    );
    member.hub.request_progress(stream);
    member.put("a");
    member.hub.request_progress(stream);
    let responses = member.drain_text(stream);
    assert_eq!(responses[2..], ["0@2: +a@2", "-1@2:"]);
}

#[test]
fn progress_waits_for_a_watcher_that_is_behind() {
    let mut member = Member::new(small());
    let stream = member.hub.open();
    (0..4).for_each(|_| drop(member.put("a")));
    member.create(
        stream,
        CreateRequest {
            start_revision: 2,
            ..all()
        },
    );
    member.hub.request_progress(stream);
    assert_eq!(
        member.drain_text(stream),
        ["0@5: created", "0@4: +a@2 +a@3 +a@4", "0@5: +a@5"]
    );
    member.hub.request_progress(stream);
    assert_eq!(member.drain_text(stream), ["-1@5:"]);
}

#[test]
fn progress_has_the_published_revision_not_the_applied_one() {
    let mut member = Member::new(small());
    let stream = member.hub.open();
    member.create(stream, all());
    let (revision, events) = member.apply(&[Change::Put("a")]);
    member.hub.request_progress(stream);
    member.hub.publish(revision, &events);
    assert_eq!(
        member.drain_text(stream),
        ["0@1: created", "-1@1:", "0@2: +a@2"]
    );
}

#[test]
fn progress_waits_for_a_watcher_created_between_apply_and_publish() {
    let mut member = Member::new(small());
    let stream = member.hub.open();
    let (revision, events) = member.apply(&[Change::Put("a")]);
    member.create(stream, all());
    member.hub.request_progress(stream);
    member.hub.publish(revision, &events);
    member.hub.request_progress(stream);
    assert_eq!(member.drain_text(stream), ["0@2: created", "-1@2:"]);
}

#[test]
fn progress_ignores_watchers_cancelled_by_compaction() {
    let mut member = Member::new(small());
    let stream = member.hub.open();
    (0..4).for_each(|_| drop(member.put("a")));
    member.compact(4);
    member.create(
        stream,
        CreateRequest {
            start_revision: 2,
            ..all()
        },
    );
    member.hub.request_progress(stream);
    assert_eq!(
        member.drain_text(stream),
        ["0@5: created", "0@0: canceled compacted=4"]
    );
    member.create(stream, all());
    member.hub.request_progress(stream);
    assert_eq!(member.drain_text(stream), ["1@5: created", "-1@5:"]);
}

#[test]
fn the_timer_sends_progress_to_idle_watchers_that_asked_for_it() {
    let mut member = Member::new(small());
    let stream = member.hub.open();
    member.create(
        stream,
        CreateRequest {
            progress_notify: true,
            ..key("a")
        },
    );
    member.create(
        stream,
        CreateRequest {
            progress_notify: true,
            ..key("b")
        },
    );
    member.create(stream, all());
    member.hub.tick_progress(stream);
    assert_eq!(member.drain_text(stream)[3..], ["0@1:", "1@1:"]);
    member.put("a");
    member.drain(stream);
    member.hub.tick_progress(stream);
    assert_eq!(member.drain_text(stream), ["1@2:"]);
    member.hub.tick_progress(stream);
    assert_eq!(member.drain_text(stream), ["0@2:", "1@2:"]);
}

#[test]
fn the_timer_skips_watchers_that_have_not_reached_their_start() {
    let mut member = Member::new(small());
    let stream = member.hub.open();
    let request = CreateRequest {
        progress_notify: true,
        ..key("x")
    };
    member.create(
        stream,
        CreateRequest {
            start_revision: 2,
            ..request
        },
    );
    member.hub.tick_progress(stream);
    assert_eq!(member.drain_text(stream), ["0@1: created"]);
    member.put("a");
    member.hub.tick_progress(stream);
    assert_eq!(member.drain_text(stream), ["0@2:"]);
}

#[test]
fn the_timer_queues_at_most_one_response_per_watcher() {
    let mut member = Member::new(small());
    let stream = member.hub.open();
    member.create(
        stream,
        CreateRequest {
            progress_notify: true,
            ..all()
        },
    );
    member.hub.tick_progress(stream);
    member.hub.tick_progress(stream);
    assert_eq!(member.drain_text(stream), ["0@1: created", "0@1:"]);
}
