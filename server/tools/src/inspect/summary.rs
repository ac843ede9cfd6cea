//! `quorate inspect PATH summary`.

use quorate_api::browse;
use quorate_doctor::units::{bytes, counted};

use super::source::Content;
use crate::{
    say,
    text::{columns, escape},
};

pub(super) fn print(content: &Content) {
    let state = &content.state;
    let total = browse::sizes(state, b"", 0).total.unwrap_or_default();
    let switch = if state.auth_enabled() { "on" } else { "off" };
    let (users, roles) = (state.users().count() as u64, state.roles().count() as u64);
    let mut facts = content.facts.clone();
    facts.extend([
        ("revision", state.revision().to_string()),
        (
            "oldest revision",
            state.compact_revision().max(1).to_string(),
        ),
        ("keys", format!("{}, {}", total.keys, bytes(total.bytes))),
        ("history", bytes(total.history_bytes)),
        ("leases", state.lease_count().to_string()),
        (
            "authentication",
            format!(
                "{switch}, {}, {}",
                counted(users, "user"),
                counted(roles, "role")
            ),
        ),
    ]);
    facts.extend(
        state
            .cluster_version()
            .map(|it| ("cluster version", format!("Quorate's level {}", it.patch))),
    );
    facts.extend(
        state
            .alarms()
            .map(|it| ("alarm", format!("{:?} of {:x}", it.kind, it.member_id))),
    );
    facts.extend(state.quota_limits().iter().map(|(prefix, limit_bytes)| {
        (
            "quota",
            format!("{} {}", escape(prefix), bytes(*limit_bytes)),
        )
    }));
    facts.extend(state.members().iter().map(|member| {
        let text = format!(
            "{} ({:x}) {}",
            member.name,
            member.id,
            member.peer_urls.join(",")
        );
        (
            if member.is_voter() {
                "voter"
            } else {
                "learner"
            },
            escape(text.as_bytes()),
        )
    }));
    say(columns(
        facts.into_iter().map(|(name, value)| [name.into(), value]),
    ));
}
