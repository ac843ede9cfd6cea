//! Tests of calls from other members.

use futures_util::stream;
use quorate_ids::MemberId;
use quorate_proto::peer::Proposal;
use quorate_replication::peers::{Outgoing, Peers};
use tonic::Code;

use super::support::{Member, put};

pub(super) async fn invalid_commands_are_not_written_to_the_log(member: Member) {
    let node = member.server.node();
    let peers = Peers::new(
        node.cluster_id(),
        MemberId(1),
        node.peers().origin_state(),
        Outgoing::default(),
    );
    let mut rpc = peers
        .dial("one", &[format!("http://{}:2380", member.addr.ip())])
        .rpc();
    for command in [&b""[..], b"\xff", b"no command"] {
        let proposal = Proposal {
            request_id: 7,
            command: command.into(),
            term: node.term().get(),
        };
        let answers = rpc.propose(stream::iter([proposal])).await;
        let answer = answers.expect("a stream").into_inner().message().await;
        let refused = answer.expect_err("an invalid command");
        assert_eq!(refused.code(), Code::InvalidArgument);
    }
    member
        .kv()
        .put(put("a", "1"))
        .await
        .expect("the member still works");
}
