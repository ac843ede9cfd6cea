//! Compares `--initial-cluster` with the members of a running cluster.

use std::cell::Cell;

use quorate_config::{InitialCluster, InitialMember};
use quorate_core::members::{Member, Members};
use quorate_founding::joining::{self, Mismatch};
use quorate_ids::MemberId;
use quorate_net::url::{UnresolvedHost, Url};

use super::JoinError;
use crate::start::lookups::LookupWait;

/// Returns the ID that the cluster has for this member. Waits while a mismatch may be due to a name without an address.
pub(super) async fn own_id(
    listed: &InitialCluster,
    members: &Members,
) -> Result<MemberId, JoinError> {
    let mut wait = LookupWait::default();
    loop {
        match compare(listed, members) {
            (Ok(id), _) => return Ok(id),
            (Err(mismatch), None) => return Err(mismatch_error(mismatch, members)),
            (Err(_), Some(unresolved)) => {
                let reason = format!(
                    "{unresolved}; correct the name or its DNS record, or write the peer URLs in --initial-cluster as \
                     `etcdctl member list` shows them"
                );
                wait.pause(&reason).await;
            }
        }
    }
}

/// Also returns a lookup that has failed.
fn compare<'a>(
    listed: &InitialCluster,
    members: &'a Members,
) -> (Result<MemberId, Mismatch<'a>>, Option<UnresolvedHost>) {
    let unresolved = Cell::new(None);
    let is_own = |entry: &InitialMember| entry.id == listed.member_id;
    let is_same = |entry: &InitialMember, member: &Member| {
        // Equal URLs need no lookup, so the name of a member that is down need not resolve.
        let has_twin = listed.members.iter().any(|it| is_equal(it, member))
            || members.iter().any(|it| is_equal(entry, it));
        if has_twin {
            return is_equal(entry, member);
        }
        all_urls(entry, member, |url| {
            url.is_among(&entry.peer_urls).unwrap_or_else(|error| {
                unresolved.set(Some(error));
                false
            })
        })
    };
    let found = joining::find(members, &listed.members, is_own, is_same);
    (found, unresolved.take())
}

fn is_equal(entry: &InitialMember, member: &Member) -> bool {
    all_urls(entry, member, |url| {
        entry.peer_urls.iter().any(|it| it.is_equivalent(url))
    })
}

/// Whether the member has as many URLs as the entry in the flag, and each of them `is_listed`.
fn all_urls(entry: &InitialMember, member: &Member, is_listed: impl Fn(&Url) -> bool) -> bool {
    let mut urls = member.peer_urls.iter().map(|url| Url::parse(url));
    urls.len() == entry.peer_urls.len() && urls.all(|url| url.is_ok_and(|it| is_listed(&it)))
}

fn mismatch_error(mismatch: Mismatch<'_>, members: &Members) -> JoinError {
    let urls = members.iter().map(|member| member.peer_urls.join(","));
    let members = urls.collect::<Vec<_>>().join(" ");
    let urls = match mismatch {
        Mismatch::Count => return JoinError::Count { members },
        Mismatch::NotInFlag(member) => member.peer_urls.join(","),
        Mismatch::NotInCluster => "this one".to_owned(),
    };
    JoinError::Unknown { members, urls }
}
