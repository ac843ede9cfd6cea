//! The text form of the events of nodes.

use super::pattern::text_form;
use crate::history::NodeEvent;

text_form!(NodeEvent {
    Starts = "starts",
    Finishes = "finishes",
    Exits(error) = "exits {}",
    Crashes = "crashes",
    IsPaused = "is paused",
    Resumes = "resumes",
    IsCutOff = "is cut off",
    IsConnected = "is connected",
    LosesResponses = "loses responses",
    GetsResponses = "gets responses",
    Clock { rate_ppm, wall_ms } = "clock ppm={} wall_ms={}",
    Notes(text) = "notes {}",
    Fails(text) = "fails {}",
    Acquires { queue, token } = "acquires {} token={}",
    Observes { queue, token, value } = "observes {} token={} {}",
    Caches { prefix, revision, kvs } = "caches {} @{} {}",
    Resolves { member, service, took_ns, addresses } = "resolves at n{} {} took_ns={} {}",
    Lists { member, service, is_stale, known, index, took_ns, addresses } =
        "lists at n{} {} stale={} known={} index={} took_ns={} {}",
});
