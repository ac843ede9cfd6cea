//! A new member finds its place among the members of a running cluster.

use quorate_core::members::{Member, Members};
use quorate_ids::{DirectoryId, MemberId};

/// What a member does that was started with `--join`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step<'a> {
    /// The cluster lists it with this ID. It goes on with its [application](crate::application).
    Listed(MemberId),
    /// It asks the leader to add it.
    Add,
    /// It asks the leader to put it in the place of this member, unless that one answers.
    Replace(&'a Member),
    /// It stops, because the cluster has no member to replace with this name or ID.
    NoSuchMember,
}

/// Decides for a member with these sorted `peer_urls`. `replaced` is the name or ID of a failed member.
pub fn decide<'a>(
    members: &'a Members,
    peer_urls: &[String],
    directory_id: DirectoryId,
    replaced: Option<&str>,
) -> Step<'a> {
    // After an interrupted start, the member was added already. But one with another data directory may
    // have failed, and is to be replaced on the same machine.
    let is_own = |member: &&Member| {
        let known = DirectoryId::unless_zero(member.instance);
        member.peer_urls == peer_urls
            && (replaced.is_none() || known.is_none_or(|it| it == directory_id))
    };
    if let Some(own) = members.iter().find(is_own) {
        return Step::Listed(MemberId(own.id));
    }
    let Some(name) = replaced else {
        return Step::Add;
    };
    let is_meant = |member: &&Member| member.name == name || format!("{:x}", member.id) == name;
    let meant = members.iter().find(is_meant);
    meant.map_or(Step::NoSuchMember, Step::Replace)
}

/// How the members of a cluster differ from `--initial-cluster`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mismatch<'a> {
    /// Their numbers differ.
    Count,
    /// The flag lacks this member.
    NotInFlag(&'a Member),
    /// The cluster lacks the new member.
    NotInCluster,
}

/// Returns the ID of a member that was started with `--initial-cluster-state=existing`. `listed` are the
/// members in its flag, and `is_same` compares their URLs. Names don't matter.
///
/// # Errors
/// The flag does not list exactly the members of the cluster.
pub fn find<'a, T>(
    members: &'a Members,
    listed: &[T],
    is_own: impl Fn(&T) -> bool,
    is_same: impl Fn(&T, &Member) -> bool,
) -> Result<MemberId, Mismatch<'a>> {
    if members.len() != listed.len() {
        return Err(Mismatch::Count);
    }
    let mut own_id = None;
    for member in members.iter() {
        let found = listed.iter().find(|it| is_same(it, member));
        if is_own(found.ok_or(Mismatch::NotInFlag(member))?) {
            own_id = Some(MemberId(member.id));
        }
    }
    own_id.ok_or(Mismatch::NotInCluster)
}

#[cfg(test)]
mod tests {
    use quorate_core::members::{MemberChange, Role};

    use super::*;

    /// The members 0xa and 0xb have the directories 1 and 2.
    fn cluster() -> Members {
        let member = |(id, name, instance): (u64, &str, u64)| Member {
            id,
            role: Role::Voter,
            peer_urls: vec![format!("http://{name}")],
            name: name.to_owned(),
            client_urls: Vec::new(),
            instance,
        };
        let members = [(0xa, "x", 1), (0xb, "y", 2)].map(member).into();
        let found = MemberChange::Found { members };
        Members::default().with(&found).unwrap()
    }

    #[test]
    fn a_member_is_added_or_replaces_another_only_once() {
        let members = cluster();
        let failed = Step::Replace(members.get(0xb).unwrap());
        for (url, directory, replaced, expected) in [
            ("http://z", 3, None, Step::Add),
            ("http://y", 2, None, Step::Listed(MemberId(0xb))),
            ("http://z", 3, Some("y"), failed),
            ("http://z", 3, Some("b"), failed),
            ("http://y", 3, Some("y"), failed),
            ("http://y", 2, Some("y"), Step::Listed(MemberId(0xb))),
            ("http://z", 3, Some("w"), Step::NoSuchMember),
        ] {
            let step = decide(
                &members,
                &[url.to_owned()],
                DirectoryId(directory),
                replaced,
            );
            assert_eq!(step, expected, "{url} {directory} {replaced:?}");
        }
    }

    #[test]
    fn the_flag_must_list_exactly_the_members() {
        let members = cluster();
        let found = |listed: &[&str], own: &str| {
            find(
                &members,
                listed,
                |it| *it == own,
                |it, member| *it == member.name,
            )
        };
        assert_eq!(found(&["y", "x"], "y"), Ok(MemberId(0xb)));
        assert_eq!(found(&["y"], "y"), Err(Mismatch::Count));
        let missing = Mismatch::NotInFlag(members.get(0xa).unwrap());
        assert_eq!(found(&["y", "z"], "y"), Err(missing));
        assert_eq!(found(&["y", "x"], "z"), Err(Mismatch::NotInCluster));
    }
}
