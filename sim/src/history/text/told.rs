//! The text form of reports of members.

use quorate_core::Version;
use quorate_text::parse::{Parsed, number};

use super::{Text, pattern::text_form};
use crate::history::{Fill, GenerationEvent, Poll, Progress, RaftView, Severity, Told};

text_form!(Told {
    Raft(view) = "raft {}",
    Differs { index, text } = "differs {} {}",
    Repeats { proposal, taken_term, applied_term, is_applied }
        = "repeats {} taken={} applied={} done={}",
    Fill(fill) = "holds {}",
    Confirms { witnesses, voters } = "confirms witnesses={} voters={}",
    Relies { is_later } = "relies on the leader asked_later={}",
    Compacts { revision, retention_ms } = "compacts {} retention_ms={}",
    Raises(revision) = "raises @{}",
    Occupies { bytes, limit, excess_max } = "occupies {} limit={} excess_max={}",
    Polled(poll) = "is polled {}",
    Installs = "installs a snapshot",
    HasRoom = "has room",
    Progress(progress) = "has progress {}",
    Expires(ttl_s) = "expires tokens ttl_s={}",
    Supports(version) = "supports {}",
    Adopts(version) = "adopts {}",
    Appends { term, wall_ms } = "appends term={} wall_ms={}",
    Stamps { revision, term, wall_ms, actor, sender } = "stamps {} term={} wall_ms={} actor={} sender={}",
    Unstamped { revision, term } = "leaves {} unstamped term={}",
    Audits { dropped, revisions } = "audits dropped={} {}",
    Prefers(priority) = "has priority {}",
    Quotas(count) = "has quotas count={}",
    Mismarks { is_full, prefix } = "mismarks full={} {}",
    Flooded { writes, window } = "is flooded writes={} window={}",
    Generation(event) = "generation {}",
    Logs { severity, code, text } = "{} {} {}",
});

text_form!(GenerationEvent {
    Starts { wanted, begun } = "starts wanted={} begun={}",
    Continues(generation) = "continues {}",
    Enters(generation) = "enters {}",
    Reads { cluster, revision } = "reads cluster={} revision={}",
    Writes(revision) = "writes revision={}",
    IsDue { bound_ms } = "is due bound_ms={}",
});

text_form!(Severity {
    Warning = "warns",
    Error = "errs",
});

text_form!(struct Poll {
    took_ms, is_ready, is_healthy, applied, last, watched, disk_bytes
} = "took_ms={} ready={} healthy={} applied={} last={} watched={} disk_bytes={}");

text_form!(struct Progress { term, last } = "term={} last={}");

text_form!(struct Fill { name, now, most, limit } = "{} now={} most={} limit={}");

text_form!(struct RaftView {
    process, term, voted_for, is_granted, leads, purged, committed, applied, log
} = "process={} term={} vote={} granted={} leads={} purged={} committed={} applied={} {}");

/// A term with the last index of its entries.
impl Text for (u64, u64) {
    fn text(&self) -> String {
        format!("{}:{}", self.0, self.1)
    }

    fn parse(text: &str) -> Parsed<Self> {
        let (term, last) = text.split_once(':').ok_or("TERM:LAST_INDEX expected")?;
        Ok((number(term)?, number(last)?))
    }
}

impl Text for Version {
    fn text(&self) -> String {
        self.to_string()
    }

    fn parse(text: &str) -> Parsed<Self> {
        text.parse()
            .map_err(|_| "a version like 3.5.4 expected".into())
    }
}
