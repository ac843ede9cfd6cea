//! TLS on both ports. Most tests also run with etcd if it is available.

mod addresses;
pub(crate) mod certs;
mod expiry;
mod handshakes;
mod http_urls;
pub(crate) mod kinds;
mod listeners;
mod matrix;
mod rotation;
mod start;
mod users;
mod visitor;

use std::path::Path;

use crate::harness::{Member, MemberSpec, Port};

/// Creates a single member that runs in `directory`. In `flags`, `CLIENT` and `PEER` are replaced
/// by the addresses of its ports.
fn single_member(program: &Path, directory: &Path, name: &str, flags: &str) -> Member {
    let (client_port, peer_port) = (Port::free(), Port::free());
    let addr = |port: &Port| port.url().replace("http://", "");
    let (client, peer) = (addr(&client_port), addr(&peer_port));
    let flag = |flag: &str| flag.replace("CLIENT", &client).replace("PEER", &peer);
    let spec = MemberSpec {
        program: program.to_owned(),
        name: name.to_owned(),
        directory: directory.to_owned(),
        initial_cluster: format!("{name}={}", peer_port.url()),
        flags: flags.split_whitespace().map(flag).collect(),
    };
    let mut member = Member::new(spec, client_port, peer_port);
    // The flags contain relative paths.
    member.run_in(directory);
    member
}
