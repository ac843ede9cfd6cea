//! Generates the gRPC messages, servers and clients from `proto/` in pure Rust, without `protoc`.
//! Also writes the descriptors of the client services, which the server returns by reflection.

use std::{env, error::Error, fs, path::Path};

use prost_build::{Service, ServiceGenerator};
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
    let tonic = tonic_prost_build::configure()
        // The generated code does not depend on a transport, so that both the production and the
        // simulated build can use it.
        .build_transport(false)
        .codec_path("crate::MessageCodec")
        .service_generator();
    prost_build::Config::new()
        .service_generator(Box::new(SharedUnary(tonic)))
        .bytes(["."])
        .compile_fds(descriptors)?;
    Ok(())
}

/// tonic's generator, with unary calls redirected to `src/unary.rs`. The service `KV` gets most requests, so
/// it keeps tonic's code.
struct SharedUnary(Box<dyn ServiceGenerator>);

impl ServiceGenerator for SharedUnary {
    fn generate(&mut self, service: Service, out: &mut String) {
        const CODEC: &str = "let codec = crate::MessageCodec::default();";
        const CLIENT: &str = "self.inner.unary(req, path, codec)";
        const SERVER: &str = "grpc.unary(method, req)";
        if service.proto_name == "KV" {
            return self.0.generate(service, out);
        }
        let methods = service.methods.iter();
        let unary = methods
            .filter(|it| !it.client_streaming && !it.server_streaming)
            .count();
        let mut code = String::new();
        self.0.generate(service, &mut code);
        // Each method creates a codec, and then makes one call with it.
        let mut parts = code.split(CODEC);
        out.extend(parts.next());
        let mut redirected = 0;
        for part in parts {
            if part.contains(CLIENT) {
                out.push_str(
                    &part.replace(CLIENT, "crate::unary::call(&mut self.inner, req, path)"),
                );
                redirected += 1;
            } else if part.contains(SERVER) {
                out.extend(["let (method, codec) = crate::unary::erase(method);", part]);
                redirected += 1;
            } else {
                out.extend([CODEC, part]);
            }
        }
        // Programs that use the client may have another version of tonic. Its own code works, too.
        if redirected != 2 * unary {
            println!(
                "cargo:warning=tonic generates other code; adapt SharedUnary for a faster build"
            );
        }
    }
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
