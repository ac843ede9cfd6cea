//! Checks that each change and each refusal of the table has one line in the audit log, with its user and subject.

use quorate_auth::audit::{Call, Event, Line};
use serde_json::Value;

use super::{
    needs::Verdict,
    users::{Standing, User},
};
use crate::tests::support::Member;

const MARK: &str = "mark";

/// The calls whose requests name nothing.
const WITHOUT_SUBJECT: &[&str] = &[
    "Auth/AuthStatus",
    "Auth/RoleList",
    "Auth/UserList",
    "Cluster/MemberList",
    "Cluster/MemberList linearizable",
    "Insight/Access",
    "Insight/Access names",
    "Insight/Activity",
    "Insight/Leases",
    "Insight/List empty interval",
    "Insight/Overview",
    "Insight/Report",
    "Insight/Sizes",
    "KV/Txn empty",
    "KV/Txn nested empty",
    "Lease/LeaseGrant",
    "Lease/LeaseLeases",
    "Maintenance/Alarm GET",
    "Maintenance/Defragment",
    "Maintenance/Hash",
    "Maintenance/HashKV",
    "Maintenance/Snapshot",
    "Maintenance/Status",
    "Quotas/List",
];

/// Separates the lines of a call from the others. Returns what a logged change would alter.
pub(super) fn mark(member: &Member) -> impl PartialEq + use<> {
    let (node, call) = (
        member.server.node(),
        Call {
            method: MARK,
            ..Call::default()
        },
    );
    node.replica()
        .audit_log
        .as_ref()
        .unwrap()
        .record(&Line::call(0, Event::Admin, call, 0));
    node.with_state(|it| {
        let revisions = (it.revision(), it.compact_revision(), it.auth_revision());
        (
            revisions,
            it.quota_limits(),
            it.members().len(),
            it.alarms().count(),
        )
    })
}

/// For each call, its row and user in the table, and the events that its line may have. Without any, it needs no line.
#[derive(Default)]
pub(super) struct Expected(Vec<(&'static str, &'static User, &'static [&'static str])>);

impl Expected {
    pub(super) fn add(
        &mut self,
        path: &'static str,
        user: &'static User,
        verdict: Verdict,
        has_changed: bool,
    ) {
        let events: &[&str] = match verdict {
            Verdict::Allowed if has_changed => &["change", "admin"],
            Verdict::Allowed => &[],
            _ => &["refusal"],
        };
        self.0.push((path, user, events));
    }

    pub(super) async fn check(self, member: &Member) {
        member
            .server
            .node()
            .replica()
            .audit_log
            .as_ref()
            .unwrap()
            .close()
            .await;
        let text = member.audit_file.0.lock().unwrap();
        let lines = serde_json::Deserializer::from_slice(&text).into_iter();
        let lines: Vec<Value> = lines.map(Result::unwrap).collect();
        let found: Vec<_> = lines
            .split(|it| it["call"] == MARK)
            .skip(1)
            .step_by(2)
            .collect();
        assert_eq!(found.len(), self.0.len());
        let mut wrong = Vec::new();
        for ((path, user, events), lines) in self.0.into_iter().zip(found) {
            let name =
                matches!(user.standing, Standing::User | Standing::Root).then_some(user.name);
            let is_right = |line: &Value| {
                events.iter().any(|it| line["event"] == *it)
                    && line["user"].as_str() == name
                    && (line["keys"].is_array() || line["subject"].is_string())
                        != WITHOUT_SUBJECT.contains(&path)
            };
            if !events.is_empty() && !matches!(lines, [line] if is_right(line)) {
                wrong.push(format!("{path} by {}: {}", user.name, Value::from(lines)));
            }
        }
        assert!(wrong.is_empty(), "\n{}", wrong.join("\n"));
    }
}
