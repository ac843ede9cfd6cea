//! Compares the log of a survivor with those of the other members.
//!
//! As in an election, the log with the latest term and index has every write that these members have acknowledged. The
//! survivor compares before each of its steps, because the earlier generation can serve again until all have recorded the
//! new one. At its last step, the logs are final.

use super::{Notice, Reply, Waiting};
use crate::{
    OriginState,
    lineage::{self, Relation},
    takeover::Mark,
};

/// A member's log of the generation that a survivor continues.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum OldLog {
    /// The source is no survivor.
    #[default]
    NotReported,
    /// The member reads it when all members have the same flag.
    Unread,
    /// The member has no such data.
    Missing,
    /// The number of that generation, and the end of the log. The error says why the end is unknown.
    Read(u32, Result<LogEnd, String>),
}

/// The end of a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogEnd {
    /// Only logs of one lineage can be compared.
    pub origin: OriginState,
    /// The last entry.
    pub last: Mark,
    /// Whether the member may have acknowledged writes that this end does not stand for, because its log is damaged, or
    /// because it has diverged from its cluster.
    pub is_unreliable: bool,
}

/// Returns why the survivor with this notice must not go on without the operator's consent.
pub(super) fn possible_loss(own: &Notice, replies: &[Reply]) -> Option<Waiting> {
    // Without a log of its own, the survivor fails to restore, and says why.
    let OldLog::Read(number, Ok(own_end)) = &own.old_log else {
        return None;
    };
    let (mut newest, mut doubt) = (None, None);
    for (name, notice) in replies
        .iter()
        .filter_map(|it| Some((&it.0, it.1.as_ref().ok()?)))
    {
        let reason = match &notice.old_log {
            OldLog::Unread => return Some(Waiting::Busy(name.clone())),
            OldLog::Missing => continue,
            OldLog::Read(other, _) if other != number => continue,
            OldLog::NotReported => "its release does not report its log",
            OldLog::Read(_, Err(error)) => error,
            OldLog::Read(_, Ok(end)) if !is_same_lineage(end.origin, own_end.origin) => {
                "its data is of another cluster"
            }
            OldLog::Read(..) if own_end.is_unreliable => {
                "this member has a damaged log, or has diverged"
            }
            OldLog::Read(_, Ok(end)) if end.is_unreliable => {
                "its log is damaged, or it has diverged"
            }
            OldLog::Read(_, Ok(end)) => {
                let best = newest.map_or(own_end.last, |(_, best)| best);
                if (end.last.term, end.last.index) > (best.term, best.index) {
                    newest = Some((name, end.last));
                }
                continue;
            }
        };
        doubt = Some(Waiting::UncomparedLog(name.clone(), reason.to_owned()));
    }
    // The source of a generation that has begun cannot change.
    let next = own.wanted.number.max(own.begun.number + 1);
    let newer = newest.map(|(name, last)| Waiting::NewerLog {
        name: name.clone(),
        revisions: (last.revision, own_end.last.revision),
        generation: format!("{next} survivor={name} of={number}"),
    });
    newer.or(doubt)
}

fn is_same_lineage(one: OriginState, other: OriginState) -> bool {
    one == other || lineage::judge(one, other) == Relation::Same
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::generation::{Generation, Stored};

    fn read(number: u32, origin: &str, term: u64, index: u64) -> OldLog {
        let end = LogEnd {
            origin: origin.parse().unwrap(),
            last: Mark {
                term,
                index,
                revision: index.cast_signed(),
            },
            is_unreliable: index == 0,
        };
        OldLog::Read(number, Ok(end))
    }

    fn notice(old_log: OldLog) -> Notice {
        Notice {
            wanted: Generation {
                number: 3,
                source: "survivor=a".to_owned(),
            },
            begun: Generation::FIRST,
            stored: Stored::default(),
            old_log,
        }
    }

    #[test]
    fn only_a_log_that_is_known_to_be_no_newer_lets_the_survivor_go_on() {
        let own = notice(read(2, "empty/1", 5, 9));
        for (other, expected) in [
            (read(2, "empty/1", 5, 9), ""),
            (read(2, "empty/1", 4, 20), ""),
            (read(1, "empty/2", 9, 20), ""),
            (OldLog::Missing, ""),
            (OldLog::Unread, "is up to b"),
            (read(2, "empty/1", 5, 10), "\"3 survivor=b of=2\""),
            (read(2, "empty/1", 6, 3), "\"3 survivor=b of=2\""),
            (read(2, "empty/2", 1, 1), "another cluster"),
            (read(2, "empty/1", 1, 0), "has diverged"),
            (OldLog::Read(2, Err("unreadable".to_owned())), "unreadable"),
            (OldLog::NotReported, "its release"),
        ] {
            let replies = [("b".to_owned(), Ok(notice(other.clone())))];
            let said = possible_loss(&own, &replies).map_or(String::new(), |it| it.to_string());
            assert!(
                said.contains(expected) && said.is_empty() == expected.is_empty(),
                "{other:?}: {said}"
            );
        }
    }
}
