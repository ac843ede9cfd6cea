//! Records the internal state of a member: its Raft state whenever it changes, and the queue
//! lengths at the end of a run.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use madsim::time::sleep;
use quorate_core::StateMachine;
use quorate_core::escape;
use quorate_node::{Load, Node};
use quorate_replication::{leadership::Leadership, raft::RaftState};

use super::{options, values};
use crate::{
    history::{Fill, Progress, RaftView, Told, What},
    plan::Plan,
    recorder::Recorder,
};

/// How often to read a member's state.
const POLL: Duration = Duration::from_millis(100);

/// Records the Raft state of member `number` whenever it changes, as long as this process runs.
/// The oracles take a member for the one that it has replaced on the same machine, so such a successor is
/// recorded only when it has the log and a vote.
pub(super) async fn tell(
    number: u64,
    process: u64,
    is_successor: bool,
    node: Arc<Node>,
    recorder: Recorder,
) {
    // Member IDs are hashes. The history uses numbers instead, also for removed members.
    let mut numbers = BTreeMap::new();
    let mut last = None;
    while let Some(state) = node.consensus().state().await {
        let members = node.members();
        let known = members.iter();
        numbers
            .extend(known.filter_map(|other| Some((other.id, options::number(&other.peer_urls)?))));
        let view = view(process, &state, |id| numbers.get(&id).copied());
        let votes = members.voters().any(|id| id == node.member_id().get());
        if last.as_ref() != Some(&view) && (votes || !is_successor) {
            recorder.push(What::Told {
                member: number,
                told: Told::Raft(view.clone()),
            });
            last = Some(view);
        }
        for load in node.load() {
            recorder.fill(number, load.name, load.now as u64);
        }
        if state.leads {
            tell_due_marks(number, &node, &recorder);
        }
        sleep(POLL).await;
    }
}

/// Records each time that member `number` begins to lead, as long as this process runs.
pub(super) async fn tell_terms(number: u64, node: Arc<Node>, recorder: Recorder) {
    let mut known = Leadership::default();
    loop {
        known = node.consensus().leaders.until(|now| now != known).await;
        if known.leader == Some(node.member_id()) {
            recorder.push(What::Leader {
                member: number,
                term: known.term.get(),
            });
        }
    }
}

pub(super) fn progress(node: &Node) -> Told {
    let progress = node.consensus().log.progress();
    Told::Progress(Progress {
        term: progress.term.get(),
        last: progress
            .last
            .map_or((0, 0), |it| (it.term, it.entry_index().get())),
    })
}

/// Has rules of its own, so that it does not share the bugs of the server.
fn tell_due_marks(number: u64, node: &Node, recorder: &Recorder) {
    for (quota, usage) in node.with_state(StateMachine::view).quotas() {
        let is_wrong = match quota.is_full {
            true => usage.bytes < quota.limit_bytes - quota.limit_bytes / 16,
            false => usage.bytes >= quota.limit_bytes,
        };
        if is_wrong || !usage.is_complete {
            let told = Told::Mismarks {
                is_full: quota.is_full,
                prefix: escape(&quota.prefix).into_owned(),
            };
            recorder.told(number, told);
        }
    }
}

fn view(process: u64, state: &RaftState, name: impl Fn(u64) -> Option<u64>) -> RaftView {
    RaftView {
        process,
        term: state.term,
        voted_for: state.voted_for.and_then(name),
        is_granted: state.is_granted,
        leads: state.leads,
        purged: state.purged,
        log: state.log.clone(),
        committed: state.committed,
        applied: state.applied,
    }
}

/// Records the current and maximum length of each queue of member `number`.
pub(super) fn record_queue_lengths(number: u64, node: &Node, plan: &Plan, recorder: &Recorder) {
    for Load { name, now, max } in final_load(node, plan) {
        let now = now as u64;
        let fill = Fill {
            name: name.to_owned(),
            now,
            most: recorder.fill(number, name, now),
            limit: max.map(|max| max as u64),
        };
        recorder.push(What::Told {
            member: number,
            told: Told::Fill(fill),
        });
    }
}

/// What a member must get rid of when there are no more faults and requests.
fn final_load(node: &Node, plan: &Plan) -> impl Iterator<Item = Load> {
    let mut all = node.load();
    // The name server and Consul's API keep a watch each.
    let kept = usize::from(plan.has_dns()) + usize::from(plan.has_consul());
    for load in all.iter_mut().filter(|it| is_watch(it)) {
        load.now = load.now.saturating_sub(kept);
    }
    // A response always fits if it is the only one, even with a value that is larger than the limit.
    let largest = plan.workload.large.map_or(0, |it| it.value_bytes.max());
    for load in all.iter_mut().filter(|it| it.name == "response-bytes") {
        load.max = load.max.map(|limit| limit.saturating_add(largest as usize));
    }
    all.into_iter().chain([Load {
        name: "wasted-value-bytes",
        now: usize::try_from(values::wasted_bytes(node, plan)).unwrap_or(usize::MAX),
        max: None,
    }])
}

/// Whether all queues are empty. Open watches do not count, because clients may still have some.
/// Those of programs do: all have ended, but after a long partition, a member learns that only seconds later.
pub(super) fn is_idle(node: &Node, plan: &Plan) -> bool {
    let mut load = final_load(node, plan);
    load.all(|load| load.now == 0 || (is_watch(&load) && plan.programs.is_none()))
}

fn is_watch(load: &Load) -> bool {
    matches!(load.name, "watchers" | "watch-streams")
}
