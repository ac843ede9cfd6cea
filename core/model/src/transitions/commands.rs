//! Random log entries.

use proptest::{prelude::*, sample::select};
use quorate_core::{
    Command, Entry, Valid, Version,
    alarm::{Alarm, AlarmAction, AlarmKind},
    command::{MemberAttributes, Renewal},
    members::{Member, MemberChange, Role},
    quota::{Quota, QuotaChange},
    request::{DeleteRangeRequest, PutRequest, TxnRequest},
};

use super::{
    auth::{self, Who},
    requests::{self, lease},
};
use crate::Model;

/// The IDs of members are less than this.
pub(crate) const MEMBER_IDS: u64 = 4;

/// The prefixes of quotas. Some are nested, and the first is invalid.
const PREFIXES: &[&[u8]] = &[b"", b"b", b"b", b"b\0", b"b\0", b"\xff"];

/// The parts of an entry that do not depend on the current state.
#[derive(Clone, Debug)]
pub struct Proposed {
    /// Difference to the time of the previous entry, milliseconds.
    pub later_ms: i64,
    /// Whether the entry starts a new term.
    pub new_term: bool,
    /// The author of the entry.
    pub who: Who,
    /// The command. Some of its numbers are subtracted from the current ones: the time of renewals,
    /// the term of expiries, and the auth revision of an authentication.
    pub command: Command,
}

impl Proposed {
    /// Creates the next entry after those that the model has applied.
    pub fn entry(&self, model: &Model, term: u64) -> Entry {
        let term = term + u64::from(self.new_term);
        let time_ms = model.time_ms().saturating_add_signed(self.later_ms);
        let mut command = self.command.clone();
        match &mut command {
            Command::LeaseRenew { renewals } => {
                for Renewal { renewed_at_ms, .. } in renewals {
                    // Values below 1000 lead to a time in the future.
                    *renewed_at_ms = (time_ms + 1000).saturating_sub(*renewed_at_ms);
                }
            }
            Command::Authenticate { auth_revision, .. } => {
                *auth_revision = model.auth_revision().saturating_sub(*auth_revision);
            }
            Command::LeaseExpire { term: proposed, .. }
            | Command::LeaseRenewalsFlushed { term: proposed } => {
                *proposed = term.saturating_sub(*proposed)
            }
            _ => {}
        }
        Entry {
            index: model.applied_index() + 1,
            term,
            time_ms,
            author: self.who.author(model),
            command,
        }
    }
}

pub(super) fn proposed(revision: i64) -> impl Strategy<Value = Proposed> {
    let new_term = prop::bool::weighted(0.02);
    (-500..2000_i64, new_term, auth::who(), command(revision)).prop_map(
        |(later_ms, new_term, who, command)| Proposed {
            later_ms,
            new_term,
            who,
            command,
        },
    )
}

/// Generates commands for a store at about `revision`.
pub fn command(revision: i64) -> impl Strategy<Value = Command> {
    let put = requests::valid(requests::put(), Valid::<PutRequest>::check);
    let delete = requests::valid(requests::delete_range(), Valid::<DeleteRangeRequest>::check);
    let check = |txn| Valid::<TxnRequest>::check(txn, requests::OPS_MAX);
    let txn = requests::valid(requests::txn(revision), check);
    let bounded = requests::valid(requests::txn(revision), check);
    let bounded_txn = (bounded, 0..5_u64)
        .prop_map(|(request, keys_max)| Command::BoundedTxn { request, keys_max });
    prop_oneof![
        26 => put.prop_map(Command::Put),
        7 => delete.prop_map(Command::DeleteRange),
        15 => txn.prop_map(Command::Txn),
        3 => bounded_txn,
        3 => compact(revision),
        12 => of_leases(),
        2 => alarm(),
        7 => auth::request().prop_map(Command::Auth),
        1 => authenticate(),
        4 => of_members(),
        4 => quota().prop_map(Command::Quota),
    ]
}

/// Returns a put that always has the same key, which other steps use often, too.
pub(super) fn put_often() -> Command {
    let put = PutRequest::new("a", "often");
    Command::Put(Valid::<PutRequest>::check(put).expect("it has a key"))
}

fn compact(revision: i64) -> impl Strategy<Value = Command> {
    prop_oneof![
        1 => -1..revision + 2,
        2 => revision - 6..revision + 1,
    ]
    .prop_map(|revision| Command::Compact { revision })
}

fn of_leases() -> impl Strategy<Value = Command> {
    let ttl_s = prop_oneof![
        10 => -1..30_i64,
        1 => select(&[9_000_000_000, 9_000_000_001, i64::MAX]),
    ];
    let renewal = (lease(), 0..20_000_u64);
    let renewal = renewal.prop_map(|(id, renewed_at_ms)| Renewal { id, renewed_at_ms });
    let terms_ago = prop_oneof![3 => Just(0), 1 => 1..3_u64];
    let ids = prop::collection::vec(lease(), 0..5);
    prop_oneof![
        6 => (lease(), ttl_s).prop_map(|(id, ttl_s)| Command::LeaseGrant { id, ttl_s }),
        2 => lease().prop_map(|id| Command::LeaseRevoke { id }),
        2 => prop::collection::vec(renewal, 0..4)
            .prop_map(|renewals| Command::LeaseRenew { renewals }),
        2 => (terms_ago.clone(), ids).prop_map(|(term, ids)| Command::LeaseExpire { term, ids }),
        1 => terms_ago.prop_map(|term| Command::LeaseRenewalsFlushed { term }),
    ]
}

fn authenticate() -> impl Strategy<Value = Command> {
    let revisions_ago = prop_oneof![4 => Just(0), 1 => 1..3_u64];
    (auth::user(), revisions_ago).prop_map(|(user, auth_revision)| Command::Authenticate {
        user,
        auth_revision,
        secret: "secret".to_owned(),
    })
}

/// Alarms are cleared more often than raised, because most commands are refused while one is
/// raised.
fn alarm() -> impl Strategy<Value = Command> {
    let action = prop_oneof![
        1 => Just(AlarmAction::Activate),
        5 => Just(AlarmAction::Deactivate),
    ];
    let kind = select(&[AlarmKind::NoSpace, AlarmKind::Corrupt]);
    let member_id = prop_oneof![9 => Just(1), 1 => 0..3_u64];
    (action, kind, member_id).prop_map(|(action, kind, member_id)| {
        let alarm = Alarm { kind, member_id };
        Command::Alarm { action, alarm }
    })
}

/// There are few limits, so that marks often have the current one.
fn quota() -> impl Strategy<Value = QuotaChange> {
    let prefix = select(PREFIXES);
    let limit = select(&[0, 1, 2, 2, 2]);
    (0..7, prefix, limit).prop_map(|(kind, prefix, limit_bytes)| {
        let prefix = prefix.into();
        match kind {
            0 => QuotaChange::Delete { prefix },
            1..=2 => QuotaChange::Set {
                prefix,
                limit_bytes,
            },
            _ => QuotaChange::Mark(Quota {
                prefix,
                limit_bytes,
                is_full: kind > 3,
            }),
        }
    })
}

fn of_members() -> impl Strategy<Value = Command> {
    let current = select(&["3.4.0", "3.5.0", "3.5.1"]).prop_map(version);
    let target = select(&["3.3.0", "3.4.0", "3.5.0"]).prop_map(version);
    let attributes = (0..MEMBER_IDS, name(), urls(), 0..2_u64);
    prop_oneof![
        3 => member_change().prop_map(Command::Members),
        2 => attributes.prop_map(|(member_id, name, client_urls, instance)| {
            Command::MemberAttributes(MemberAttributes {
                member_id,
                name,
                client_urls,
                instance,
            })
        }),
        1 => current.prop_map(|version| Command::ClusterVersion { version }),
        1 => prop::option::of(target).prop_map(|target| Command::Downgrade { target }),
    ]
}

fn version(text: &str) -> Version {
    text.parse().expect("a version")
}

fn name() -> impl Strategy<Value = String> {
    select(&["", "one", "two"]).prop_map(str::to_owned)
}

fn urls() -> impl Strategy<Value = Vec<String>> {
    let url = select(&["", "http://one:2379", "http://two:2379"]).prop_map(str::to_owned);
    prop::collection::vec(url, 0..3)
}

fn member_change() -> impl Strategy<Value = MemberChange> {
    let id = 0..MEMBER_IDS;
    let role = select(&[Role::Learner, Role::Joining, Role::Voter]);
    let member = (id.clone(), role, urls(), name(), 0..2_u64);
    let member = member.prop_map(|(id, role, peer_urls, name, instance)| Member {
        id,
        role,
        peer_urls,
        name,
        client_urls: Vec::new(),
        instance,
    });
    let added = (id.clone(), urls(), any::<bool>());
    prop_oneof![
        prop::collection::vec(member, 0..4).prop_map(|members| MemberChange::Found { members }),
        added.prop_map(|(id, peer_urls, is_learner)| MemberChange::Add {
            id,
            peer_urls,
            is_learner,
        }),
        id.clone().prop_map(|id| MemberChange::Remove { id }),
        (id.clone(), id.clone(), urls()).prop_map(|(removed, id, peer_urls)| {
            MemberChange::Replace {
                removed,
                id,
                peer_urls,
            }
        }),
        (id.clone(), urls()).prop_map(|(id, peer_urls)| MemberChange::Update { id, peer_urls }),
        id.clone().prop_map(|id| MemberChange::Promote { id }),
        id.clone().prop_map(|id| MemberChange::GrantVote { id }),
        id.prop_map(|id| MemberChange::RemoveOthers { id }),
    ]
}
