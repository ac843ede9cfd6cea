//! The program `quorate-load`: `run` applies one load, `bench` runs the benchmark.

use std::process::ExitCode;

use clap::{Parser, Subcommand};
use quorate_load::{Load, Outcome, Target, bench};
use serde_json::{Value, json};

/// The generator shares the CPU with the servers. The system's allocator would take a fifth of its time.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Load generator for servers with etcd's v3 API
#[derive(Parser)]
#[command(name = "quorate-load", max_term_width = 100)]
struct Options {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Apply a load to running servers and print the results as one line of JSON
    Run {
        #[command(flatten)]
        load: Box<Load>,
        /// Host and port of each server; connections are distributed over them
        #[arg(long, value_delimiter = ',', default_value = "127.0.0.1:2379")]
        endpoints: Vec<String>,
        /// Process ids of the servers, to measure their resource usage
        #[arg(long, value_delimiter = ',')]
        pids: Vec<u32>,
    },
    /// Compare Quorate with a peer and print tables; usually called by `ci/bench`
    #[command(args_override_self = true)]
    Bench(Box<bench::Options>),
}

fn main() -> ExitCode {
    let result = match Options::parse().command {
        Command::Run {
            load,
            endpoints,
            pids,
        } => {
            let target = Target { endpoints, pids };
            quorate_load::run(&target, &load).map(|outcome| json_of(&outcome).to_string())
        }
        Command::Bench(options) => bench::bench(&options),
    };
    match result {
        Ok(text) => {
            println!("{text}");
            ExitCode::SUCCESS
        }
        Err(error) => {
            eprintln!("quorate-load: {error}");
            ExitCode::FAILURE
        }
    }
}

fn json_of(outcome: &Outcome) -> Value {
    let (quiet, usage) = (&outcome.quiet, &outcome.usage);
    json!({
        "ops_s": outcome.operations_per_s(),
        "items_s": quiet.items as f64 / usage.seconds,
        "p50_us": quiet.quantile_us(0.50),
        "p90_us": quiet.quantile_us(0.90),
        "p99_us": quiet.quantile_us(0.99),
        "p999_us": quiet.quantile_us(0.999),
        "max_us": quiet.max_us(),
        "errors": quiet.errors,
        "first_error": quiet.first_error,
        "seconds": usage.seconds,
        "client_cpu_s": usage.client_cpu_s,
        "server_cpu_s": usage.server_cpu_s,
        "other_cpu_s": usage.other_cpu_s,
        "server_written_bytes": usage.written_bytes,
        "server_resident_bytes": usage.resident_bytes,
    })
}
