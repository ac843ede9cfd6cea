//! Services that `etcdctl` does not use. Quorate and etcd must give exactly the same answers, which
//! are recorded in the tests. If etcd is not available, only Quorate is tested.

mod elections;
mod fields;
mod locks;
mod maintenance;
mod metrics;
mod pages;
mod permissions;
mod refusals;
mod websockets;

use quorate_proto::etcdserverpb::ResponseHeader;
use tonic::Status;

use crate::harness::{Client, Cluster, FAST, programs, run, version_flags};

/// Requests with their answers, one per line.
#[derive(Default)]
struct Transcript(Vec<String>);

impl Transcript {
    fn note(&mut self, line: impl Into<String>) {
        self.0.push(line.into());
    }

    /// Adds an answer, formatted by `shown`, or the error.
    fn answer<T>(
        &mut self,
        asked: &str,
        answer: Result<T, Status>,
        shown: impl FnOnce(T) -> String,
    ) {
        let answer = match answer {
            Ok(answer) => shown(answer),
            Err(status) => format!("{:?}: {}", status.code(), status.message()),
        };
        self.note(format!("{asked}: {answer}"));
    }
}

/// The revision of a header. The other fields differ between clusters and must only be set.
fn at(header: Option<ResponseHeader>) -> String {
    header.map_or("no header".to_owned(), |header| {
        assert!(header.cluster_id != 0 && header.member_id != 0 && header.raft_term != 0);
        format!("@{}", header.revision)
    })
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// Runs a session on a new member of etcd and on one of Quorate, and compares both transcripts with
/// `expected`.
fn compare(expected: &str, session: impl AsyncFn(&Client, &mut Transcript)) {
    for (name, program) in programs() {
        run(async |directory| {
            let own = ["--log-level=error", "--cors=*"];
            let flags = [FAST, &own, version_flags(name)].concat();
            let cluster = Cluster::start_program(&program, &directory, 1, &flags).await;
            let mut transcript = Transcript::default();
            session(cluster.members[0].client(), &mut transcript).await;
            let transcript = transcript.0.join("\n");
            let expected = expected.trim();
            assert!(
                transcript == expected,
                "--- {name}\n{transcript}\n--- expected\n{expected}\n"
            );
        });
    }
}
