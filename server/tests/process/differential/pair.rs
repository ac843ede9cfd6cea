//! Sends the same requests to Quorate and etcd at the same time.

use std::{collections::BTreeSet, mem::discriminant, path::Path};

use quorate_tests::{
    differential::Admission,
    scenario::{Block, Request, Settings, Step, WatchRequest},
};
use tonic::Status;

use crate::{
    grpc::{Program, Session, comparable},
    harness::{FAST_ALONE, Peers},
};

/// A command with different answers.
pub(super) struct Difference {
    /// Index of the command in the script.
    pub(super) at: usize,
    pub(super) command: Block,
    /// Both answers.
    pub(super) answers: String,
}

impl Difference {
    /// Whether both probably have the same cause, because they occur at the same kind of command.
    pub(super) fn is_like(&self, other: &Self) -> bool {
        let kind = |difference: &Self| match &difference.command.steps[0] {
            step @ Step::Call(request) => (discriminant(step), Some(discriminant(request))),
            step => (discriminant(step), None),
        };
        kind(self) == kind(other)
    }
}

/// Runs a script on two new servers, up to the first command with different answers.
pub(super) async fn compare(
    script: &[Block],
    peers: &Peers,
    directory: &Path,
) -> Result<(), Difference> {
    let settings = Settings::default();
    let etcd = Program::Etcd(peers.clone());
    // The test does not need durability.
    let etcd_flags = [FAST_ALONE, &["--unsafe-no-fsync"]].concat();
    let (mut quorate, mut etcd) = tokio::join!(
        Session::start(&Program::Quorate, directory, &settings, FAST_ALONE),
        Session::start(&etcd, directory, &settings, &etcd_flags),
    );
    let mut user = None;
    let mut streams = BTreeSet::new();
    let mut admission = Admission::default();
    for (at, command) in script.iter().enumerate() {
        for step in &command.steps {
            match step {
                Step::As(name) => user.clone_from(name),
                Step::Watch(stream, _) => _ = streams.insert(stream.clone()),
                _ => {}
            }
            admission.admit(step);
            streams.retain(|stream| !admission.has_lost_permission(stream));
            let disturbed = disturbed(step, &streams).map(Step::Receive);
            for step in disturbed.chain([step.clone()]) {
                let user = user.as_deref();
                let (quorate, etcd) =
                    tokio::join!(run(&mut quorate, user, &step), run(&mut etcd, user, &step));
                if quorate != etcd && !(peers.is_3_7 && is_known_of_3_7(command, &quorate, &etcd)) {
                    return Err(Difference {
                        at,
                        command: command.clone(),
                        answers: format!(" Quorate: {quorate}\n etcd: {etcd}\n"),
                    });
                }
            }
        }
    }
    Ok(())
}

/// Whether two answers differ only as "From etcd 3.7" in `docs/internals/details.md` says.
fn is_known_of_3_7(command: &Block, quorate: &str, etcd: &str) -> bool {
    const NO_VALUE: &str = "value: b\"\", lease: ";
    let without_leases = |answer: &str| {
        let mut parts = answer.split(NO_VALUE);
        let first = parts.next().unwrap_or_default().to_owned();
        let is_number = |it: char| it.is_ascii_digit() || it == '-';
        parts.fold(first, |all, part| {
            all + NO_VALUE + part.trim_start_matches(is_number)
        })
    };
    let of_puts = ["key not found", "requested lease not found"];
    let of_reads = ["is a future revision", "has been compacted"];
    let has_several_faults = command.text.starts_with("txn")
        && of_puts.iter().any(|it| quorate.ends_with(it))
        && of_puts.iter().chain(&of_reads).any(|it| etcd.ends_with(it));
    has_several_faults
        || command.text.contains("keys_only") && without_leases(quorate) == without_leases(etcd)
}

/// Returns the streams that must be read before this step, because etcd's result would depend on
/// timing: when a watcher is canceled, pending events may or may not be sent; and previous values
/// are only looked up when an event is sent, after a compaction may have removed them.
fn disturbed(step: &Step, open: &BTreeSet<String>) -> impl Iterator<Item = String> + use<> {
    let is_disturbed = |stream: &&String| match step {
        Step::Call(Request::Compact { .. }) => true,
        Step::Watch(canceled, WatchRequest::Cancel(_)) => canceled == *stream,
        _ => false,
    };
    let disturbed: Vec<String> = open.iter().filter(is_disturbed).cloned().collect();
    disturbed.into_iter()
}

/// Runs a step. Returns the answer, without the fields that always differ between two servers.
async fn run(session: &mut Session, user: Option<&str>, step: &Step) -> String {
    let answer = match step {
        Step::Call(request) => {
            let reply = session.call(user, request.clone()).await;
            reply.map(|reply| reply.message)
        }
        Step::Watch(stream, request) => {
            session.watch(user, stream, request.clone());
            receive(session, stream).await
        }
        Step::Receive(stream) => receive(session, stream).await,
        _ => Ok(String::new()),
    };
    answer.unwrap_or_else(|status| format!("{:?}: {}", status.code(), status.message()))
}

/// Sorts the responses by watcher, because those of different watchers have no order.
async fn receive(session: &mut Session, stream: &str) -> Result<String, Status> {
    let mut responses = session.receive(stream).await?;
    responses.sort_by_key(|response| response.watch_id);
    let responses = responses.iter();
    let lines = responses.map(|one| format!("\n    {}", comparable(one, &one.header)));
    Ok(lines.collect())
}
