//! Checks the times and authors of revisions. That all members keep the same ones, also in checkpoints, follows
//! from `replica_equality`.
//!
//! * The time is one that the wall clock of the entry's leader has shown when it appended an entry. For a
//!   client's write, that was after the request.
//! * The author is that of the entry, and for a client with a token, the user of its login.
//! * When a leader has begun to stamp revisions, it stamps all.

use std::collections::{BTreeMap, BTreeSet};

use super::Finding;
use crate::history::{History, Operation, Request, Told};

pub(super) fn check(history: &History) -> Result<(), Finding> {
    let operations = history.operations();
    let by_id: BTreeMap<u64, &Operation<'_>> = operations.iter().map(|it| (it.id, it)).collect();
    let writes = operations.iter().filter_map(|op| {
        let (_, response) = op.acknowledged().filter(|(_, it)| it.body.wrote())?;
        Some((response.revision, op))
    });
    let writes: BTreeMap<i64, &Operation<'_>> = writes.collect();
    let (mut appends, mut stamping) = (BTreeMap::new(), BTreeSet::new());
    for (record, _, _, told) in history.reports() {
        match told {
            Told::Appends { term, wall_ms } => drop(appends.insert((*term, *wall_ms), record)),
            Told::Unstamped { revision, term } if stamping.contains(term) => {
                let text =
                    format!("revision {revision} has no stamp, unlike earlier ones of its term");
                return Finding::err(text, [record]);
            }
            Told::Stamps {
                revision,
                term,
                wall_ms,
                actor,
                sender,
            } => {
                stamping.insert(*term);
                let write = writes.get(revision);
                let earliest = write.map_or(0, |it| it.invoke_record);
                let login = write.and_then(|it| by_id.get(&it.login?));
                let user = login.and_then(|it| match it.request {
                    Request::Login { user, .. } => Some(user.as_str()),
                    _ => None,
                });
                let is_other = user
                    .zip(actor.strip_prefix("user:"))
                    .is_some_and(|(a, b)| a != b);
                let wrong = match appends.get(&(*term, *wall_ms)) {
                    Some(at) if *at >= earliest && actor == sender && !is_other => continue,
                    Some(at) if *at >= earliest => {
                        format!("the author {actor}, who has not written it")
                    }
                    _ => {
                        format!("the time {wall_ms}, which its leader's clock has not shown for it")
                    }
                };
                let records = write.map_or(Vec::new(), |it| it.records());
                let text = format!("revision {revision} has {wrong}");
                return Finding::err(text, records.into_iter().chain([record]));
            }
            _ => {}
        }
    }
    Ok(())
}
