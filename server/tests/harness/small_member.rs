//! A single member in the process of a test, with so small limits that a few entries create all kinds of files.

use std::{path::Path, sync::Arc, time::Duration};

use quorate_config::Config;
use quorate_member::{Hooks, RunningMember, StartError, Tuning};
use quorate_runtime::{clock, disk::RealDisk};
use quorate_storage::{LogOptions, ValueOptions};
use quorate_waiting::eventually;

/// Small, so that a few entries fill several segments.
const SEGMENT_BYTES: u64 = 4096;

/// Length of the log after which a checkpoint is written.
const CHECKPOINT_LOG_BYTES: u64 = 3000;

/// Longer values are stored in files, also those of samples that have none.
const THRESHOLD_BYTES: usize = 40;

const FLAGS: &[&str] = &[
    "--listen-client-urls=http://127.0.0.1:0",
    "--advertise-client-urls=http://clients:2379",
    "--listen-peer-urls=http://127.0.0.1:0",
    "--initial-advertise-peer-urls=http://one:2380",
    "--initial-cluster=default=http://one:2380",
    "--heartbeat-interval=20",
    "--election-timeout=100",
];

const LIMIT: Duration = Duration::from_secs(60);

/// Starts a member with this data directory, runs `f`, and stops the member.
pub(crate) fn with_member<T>(
    data_dir: &Path,
    f: impl AsyncFnOnce(&RunningMember) -> T,
) -> Result<T, StartError> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    let disk = Arc::new(RealDisk::open(data_dir).expect("open the data directory"));
    let result = runtime.expect("build a runtime").block_on(async {
        let config = Config::from_flags(FLAGS.iter().copied()).expect("valid flags");
        let tuning = Tuning {
            checkpoint_log_bytes: CHECKPOINT_LOG_BYTES,
            catchup_entries: Some(0),
            log: LogOptions {
                segment_bytes: SEGMENT_BYTES,
                ..LogOptions::new(1)
            },
            values: ValueOptions {
                threshold: THRESHOLD_BYTES,
                ..ValueOptions::default()
            },
            ..Tuning::production().expect("random numbers are available")
        };
        let hooks = Hooks {
            observer: None,
            traffic: None,
            audit: None,
            audit_log: None,
            on_fatal: Arc::new(|reason| panic!("{reason}")),
        };
        let server = quorate_member::start(&config, disk.clone(), tuning, hooks).await?;
        let done = async {
            eventually("a leader", LIMIT, async || {
                server.node().leader().ok_or("none")
            })
            .await;
            f(&server).await
        };
        let done = clock::timeout(LIMIT, done).await.expect("finish in time");
        server.stop().await;
        Ok(done)
    });
    // A process that another test is starting may have a copy of the descriptor.
    disk.unlock();
    result
}
