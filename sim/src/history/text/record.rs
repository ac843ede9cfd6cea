//! The text form of records.

use std::fmt::{self, Display, Formatter};

use quorate_core::kv::Event;
use quorate_text::{
    parse::{Parsed, Words, number},
    write::Line,
};

use super::{Text, incident, pattern::text_form};
use crate::{
    history::{Beginning, Bounds, LeaseChange, Procedure, Record, WatchEnd, WatchOpen, What},
    plan::{Duty, Expectation, Pace, Target},
};

impl Display for Record {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let (seconds, rest) = (self.at_ns / 1_000_000_000, self.at_ns % 1_000_000_000);
        // Messages may have several lines.
        let what = Words::split(&self.what.text()).rest();
        write!(f, "{seconds}.{rest:09} {what}")
    }
}

/// Parses a line: a time in seconds with up to nine decimals, and what was observed.
pub(super) fn parse(line: &str) -> Parsed<(u64, What)> {
    let (time, what) = line.split_once(' ').ok_or("TIME RECORD expected")?;
    let refuse = || format!("{time:?} is not a time in seconds");
    let (seconds, decimals) = time.split_once('.').unwrap_or((time, ""));
    if decimals.len() > 9 {
        return Err(refuse());
    }
    let digits = format!("{seconds}{decimals:0<9}");
    let at_ns = digits.parse().map_err(|_| refuse())?;
    Ok((at_ns, What::parse(what)?))
}

text_form!(What(write, read) {
    Node { node, event } = "node {} {}",
    Invoke { op, client, member, request } = "op{} c{} n{} {}",
    Return { op, outcome } = "op{} {}",
    Token { client, login } = "c{} token {}",
    Observes { client, seen } = "c{} {}",
    WatchCreated { watch, revision } = "watch{} created @{}",
    WatchProgress { watch, revision } = "watch{} progress @{}",
    WatchEnd { watch, why } = "watch{} {}",
    AuthChanged { index, change } = "auth {} {}",
    Restored { promised, revision, kvs } = "restored @{} as @{} {}",
    NotRestored { text } = "not-restored {}",
    Disputed { index, text } = "disputed {} {}",
    Applied { member, index, term, revision, state_hash } = "n{} applied {} term={} @{} hash={}",
    Started { member } = "n{} starts",
    Leader { member, term } = "n{} leads term={}",
    Clock { member, rate_ppm } = "n{} clock ppm={}",
    ClockSkip { member, by_ms } = "n{} skips ms={}",
    Crossed { member, from, lineage } = "n{} accepts n{} of history {}",
    Told { member, told } = "n{} {}",
    Arrived { message } = "message{} arrived",
    Sent { message, from, to, text } = "message{} n{} to n{} {}",
    Lineage { number } = "history {}",
    Begins(beginning) = "begins {}",
    Bounds(bounds) = "bounds {}",
    Expects(expectation) = "expects {}",
    Pace(pace) = "pace {}",
    Directories(members) = "directories {}",
    Lacks(keys) = "lacks {}",
    Inherits(change) = "inherits {}",
    Abandoned = "abandoned",
    Passed { point, times } = "passed {} times={}",
    Panic { text } = "panic {}",
});

text_form!(struct Beginning { how, parent, promised, revision, kvs } = "{} from={} @{} as @{} {}");

text_form!(struct Pace { request_ms, event_ms, return_ms, renewal_ms, start_ms, work_ms, has_cpu_limit } =
    "request_ms={} event_ms={} return_ms={} renewal_ms={} start_ms={} work_ms={} cpu_limit={}");

text_form!(struct Bounds { serve_ms, catch_up_ms, disk_bytes } = "serve_ms={} catch_up_ms={} disk_bytes={}");

text_form!(struct Expectation { that, at_ms, within_ms, until_ms, except } =
    "{} at_ms={} within_ms={} until_ms={} except {}");

text_form!(Duty {
    Healthy = "healthy",
    Service = "service",
    Ready = "ready",
    NoElection = "no-election",
    Expiry = "expiry",
    Answers = "answers",
    Renewals = "renewals",
    NoGap = "no-gap",
});

text_form!(Target {
    Leader = "leader",
    Follower = "follower",
    Member(member) = "n{}",
});

text_form!(Procedure {
    TakenOver = "taken-over",
    RestoredByDefault = "default-restored",
    Restored = "restored",
    Salvaged = "salvaged",
    SalvagedWhole = "wholly-salvaged",
    Forced = "forced",
    Founded(member) = "founded-by-n{}",
});

text_form!(WatchEnd {
    Closed = "closed",
    Broken = "broken",
    Compacted(revision) = "compacted @{}",
    Cancelled(reason) = "cancelled {}",
    Denied = "denied",
});

text_form!(LeaseChange {
    Granted { lease, ttl_s } = "grant {} ttl={}",
    Renewed { lease } = "renew {}",
    Ended { lease } = "end {}",
    Settled = "settled",
    Unsettled = "unsettled",
});

fn write(what: &What) -> String {
    match what {
        What::Cluster { members } => format!("cluster{}", names(members)),
        What::Quiet { bound_ms, lost } => {
            let words = if lost.is_empty() { "" } else { " lost" };
            format!("quiet bound_ms={bound_ms}{words}{}", names(lost))
        }
        What::Members {
            index,
            voters,
            others,
        } => {
            let words = if others.is_empty() {
                ""
            } else {
                " without-vote"
            };
            format!("members {index}{}{words}{}", names(voters), names(others))
        }
        What::Fault(incident) => format!("fault {}", incident.text()),
        What::WatchOpen(open) => write_open(open),
        What::WatchEvents {
            watch,
            revision,
            fragment,
            events,
        } => {
            let part = if *fragment { " part" } else { "" };
            format!("watch{watch} events @{revision}{part} {}", events.text())
        }
        What::Committed {
            index,
            term,
            revision,
            events,
            leases,
        } => {
            let changes = events.iter().map(Text::text);
            let changes = changes.chain(leases.iter().map(Text::text));
            let changes = changes.collect::<Vec<_>>().text();
            format!("log {index} term={term} @{revision} {changes}")
        }
        _ => unreachable!("other records have a pattern"),
    }
}

fn read(text: &str) -> Option<Parsed<What>> {
    let mut words = Words::split(text);
    let subject = words.next_word();
    let what = match (subject, words.peek()) {
        // The names and notes of nodes may have any words.
        ("node", _) => return None,
        ("cluster", _) => members(&mut words).map(|members| What::Cluster { members }),
        ("quiet", _) => read_quiet(&mut words),
        ("fault", _) => Ok(What::Fault(incident::parse(&words.rest()))),
        ("log", _) => read_log(&mut words),
        ("members", _) => read_members(&mut words),
        (_, "events") => read_events(subject, &mut words),
        _ if text.split(' ').nth(3) == Some("open") => read_open(subject, &mut words),
        _ => return None,
    };
    Some(what.and_then(|what| words.end().map(|()| what)))
}

/// Returns ` n1 n2 …`.
fn names(members: &[u64]) -> String {
    let names = members.iter().map(|member| format!(" n{member}"));
    names.collect()
}

/// Parses `n1 n2 …` up to the end of the line.
fn members(words: &mut Words<'_>) -> Parsed<Vec<u64>> {
    let mut members = Vec::new();
    while let Some(member) = words.optional("n")? {
        members.push(member);
    }
    Ok(members)
}

fn read_quiet(words: &mut Words<'_>) -> Parsed<What> {
    let bound_ms = words.prefixed("bound_ms=")?;
    words.take("lost");
    let lost = members(words)?;
    Ok(What::Quiet { bound_ms, lost })
}

fn read_members(words: &mut Words<'_>) -> Parsed<What> {
    let (index, voters) = (words.number("a log index")?, members(words)?);
    words.take("without-vote");
    let others = members(words)?;
    Ok(What::Members {
        index,
        voters,
        others,
    })
}

fn read_log(words: &mut Words<'_>) -> Parsed<What> {
    let (index, term) = (words.number("a log index")?, words.prefixed("term=")?);
    let revision = words.prefixed("@")?;
    let changes = Vec::<String>::parse(&words.rest())?;
    let is_event = |change: &&String| change.starts_with("put ") || change.starts_with("del ");
    let events = changes.iter().take_while(is_event);
    let events = events.map(|event| Event::parse(event));
    let events = events.collect::<Parsed<Vec<Event>>>()?;
    let leases = changes[events.len()..].iter();
    let leases = leases.map(|change| LeaseChange::parse(change));
    Ok(What::Committed {
        index,
        term,
        revision,
        leases: leases.collect::<Parsed<_>>()?,
        events,
    })
}

fn watch_number(subject: &str) -> Parsed<u64> {
    number(subject.strip_prefix("watch").unwrap_or_default())
}

fn read_events(subject: &str, words: &mut Words<'_>) -> Parsed<What> {
    words.next_word();
    Ok(What::WatchEvents {
        watch: watch_number(subject)?,
        revision: words.prefixed("@")?,
        fragment: words.take("part"),
        events: Vec::parse(&words.rest())?,
    })
}

fn write_open(open: &WatchOpen) -> String {
    let (watch, client, member) = (open.watch, open.client, open.member);
    let line = Line::of(&format!("watch{watch} c{client} n{member} open"))
        .keys(&open.keys)
        .number("from", open.start_revision)
        .flag("prev_kv", open.prev_kv)
        .flag("no_put", open.no_put)
        .flag("no_delete", open.no_delete);
    line.text()
}

fn read_open(subject: &str, words: &mut Words<'_>) -> Parsed<What> {
    let (client, member) = (words.prefixed("c")?, words.prefixed("n")?);
    words.next_word();
    Ok(What::WatchOpen(WatchOpen {
        watch: watch_number(subject)?,
        client,
        member,
        start_revision: words.option_number("from")?,
        prev_kv: words.flag("prev_kv"),
        no_put: words.flag("no_put"),
        no_delete: words.flag("no_delete"),
        keys: words.keys("open KEYS")?,
    }))
}
