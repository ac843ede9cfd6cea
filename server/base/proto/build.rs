//! Generates the gRPC messages, servers and clients from `proto/` in pure Rust, without `protoc`.
//! Also writes the descriptors of the client services, which the server returns by reflection.

use std::{env, error::Error, fs, path::Path};

use protox::prost::Message as _;

/// The services for clients.
const CLIENT_PROTOS: &[&str] = &[
    "proto/kv.proto",
    "proto/auth.proto",
    "proto/rpc.proto",
    "proto/lock.proto",
    "proto/election.proto",
    "proto/health.proto",
    "proto/quota.proto",
    "proto/insight.proto",
];

/// The services for other members, the one to which traces are exported, and etcd's log entries.
const OTHER_PROTOS: &[&str] = &[
    "proto/peer.proto",
    "proto/traces.proto",
    "proto/etcd_log.proto",
];

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo:rerun-if-changed=proto");
    describe_client_services()?;
    let descriptors = protox::compile(CLIENT_PROTOS.iter().chain(OTHER_PROTOS), ["proto"])?;
    tonic_prost_build::configure()
        // The generated code does not depend on a transport, so that both the production and the
        // simulated build can use it.
        .build_transport(false)
        .codec_path("crate::MessageCodec")
        .bytes(".")
        .compile_fds(descriptors)?;
    Ok(())
}

/// Writes the descriptors, without comments and source locations.
fn describe_client_services() -> Result<(), Box<dyn Error>> {
    let mut compiler = protox::Compiler::new(["proto"])?;
    compiler.include_imports(true).include_source_info(false);
    let descriptors = compiler.open_files(CLIENT_PROTOS)?.file_descriptor_set();
    let path = Path::new(&env::var("OUT_DIR")?).join("client_services.binpb");
    fs::write(path, descriptors.encode_to_vec())?;
    Ok(())
}
