//! Describes Raft messages in one line each.

use quorate_proto::peer;

/// Log index as used outside of this module, starting at 1; 0 means "none".
fn position(log_id: Option<&peer::LogId>) -> u64 {
    log_id.map_or(0, |log_id| log_id.index + 1)
}

fn term(vote: Option<&peer::Vote>) -> u64 {
    vote.map_or(0, |vote| vote.term)
}

/// `append term=2 after=11 entries=12..14 commit=11`, or a heartbeat.
pub(super) fn append(request: &peer::AppendRequest) -> String {
    let term = term(request.vote.as_ref());
    let after = position(request.prev_log_id.as_ref());
    let commit = position(request.leader_commit.as_ref());
    match request.entries.len() as u64 {
        0 => format!("heartbeat term={term} after={after} commit={commit}"),
        count => {
            let (first, last) = (after + 1, after + count);
            format!("append term={term} after={after} entries={first}..{last} commit={commit}")
        }
    }
}

/// `appended through=14`, or the reason for a refusal.
pub(super) fn appended(response: &peer::AppendResponse) -> String {
    use peer::append_response::Result as Wire;
    match &response.result {
        Some(Wire::Matched(matched)) => match position(matched.log_id.as_ref()) {
            0 => "appended all".to_owned(),
            through => format!("appended through={through}"),
        },
        Some(Wire::Conflict(log_id)) => format!("refused conflict={}", position(Some(log_id))),
        Some(Wire::HigherVote(vote)) => format!("refused term={}", vote.term),
        None => "appended nothing".to_owned(),
    }
}

/// `vote term=3 last=11`. `kind` distinguishes votes from pre-votes.
pub(super) fn vote(kind: &str, request: &peer::VoteRequest) -> String {
    let term = term(request.vote.as_ref());
    let last = position(request.last_log_id.as_ref());
    format!("{kind} term={term} last={last}")
}

/// `vote-answer granted term=3`.
pub(super) fn voted(kind: &str, response: &peer::VoteResponse) -> String {
    let granted = if response.granted {
        "granted"
    } else {
        "refused"
    };
    let term = term(response.vote.as_ref());
    format!("{kind}-answer {granted} term={term}")
}

/// `snapshot last=20 bytes=4096`.
pub(super) fn snapshot(head: &peer::SnapshotHead) -> String {
    let last = position(head.last_log_id.as_ref());
    let bytes = head.content.as_ref().map_or(0, |content| content.bytes);
    format!("snapshot last={last} bytes={bytes}")
}
