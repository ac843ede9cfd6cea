//! The configuration of members: addresses, command-line flags, and limits from the plan.

use std::{
    collections::BTreeMap,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    sync::{Arc, Mutex},
    time::Duration,
};

use quorate_config::Config;
use quorate_core::{Version, limits::WatchLimits};
use quorate_member::{Hooks, Tuning};
use quorate_net::ConnectionLimit;
use quorate_storage::{LogOptions, ValueOptions};

use crate::{history::FIRST_LINEAGE, plan::Plan};

/// etcd's default port for clients.
const CLIENT_PORT: u16 = 2379;
/// etcd's default port for members.
const PEER_PORT: u16 = 2380;

const DNS_PORT: u16 = 53;
const CONSUL_PORT: u16 = 8500;

/// Distance between the client ports of two lineages.
const LINEAGE_PORTS: u16 = 10;

/// Maximum number of members in a plan.
const MEMBERS_MAX: u64 = 7;

/// The key that signs tokens. It is a file on the real disk, because the product does not read keys
/// through the simulated one.
const SIGNING_KEY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src/cluster/signing-key.txt");

/// Maximum size of a large request without its value, bytes.
const COMMAND_BYTES: u64 = 4 << 10;

/// Size of the segments that restores and exports create. Filling large ones would take most of a run.
pub const SEGMENT_BYTES: u64 = 64 << 10;

/// What a small write costs in the window of a member.
const WRITE_COST: u64 = 4 << 10;

/// The window of production, for plans that do not lower it.
const WINDOW_WRITES: u64 = 2_560;

/// The longest probation is 64 times this, which is less than the time to recover.
const LEADER_PROBATION: Duration = Duration::from_millis(200);

/// The address of a member.
pub fn ip(number: u64) -> IpAddr {
    let host = u8::try_from(number).expect("plans have fewer than 256 members");
    Ipv4Addr::new(10, 0, 0, host).into()
}

/// The address that a member serves clients on. Each lineage has its own port, so that clients reach
/// only the members of their own.
pub fn client_addr(number: u64, lineage: u64) -> SocketAddr {
    let later = u16::try_from(lineage - FIRST_LINEAGE).expect("plans have few lineages");
    SocketAddr::new(ip(number), CLIENT_PORT + later * LINEAGE_PORTS)
}

/// The address at which a member answers DNS queries.
pub fn dns_addr(number: u64) -> SocketAddr {
    SocketAddr::new(ip(number), DNS_PORT)
}

/// The address at which a member serves Consul's API.
pub fn consul_addr(number: u64) -> SocketAddr {
    SocketAddr::new(ip(number), CONSUL_PORT)
}

/// The address of a member for other members.
pub fn peer_addr(number: u64) -> SocketAddr {
    SocketAddr::new(ip(number), PEER_PORT)
}

/// Its URL.
pub fn peer_url(number: u64) -> String {
    format!("http://{}", peer_addr(number))
}

/// Returns the number of the member with these peer URLs.
pub fn number(peer_urls: &[String]) -> Option<u64> {
    (1..=MEMBERS_MAX).find(|number| peer_urls.contains(&peer_url(*number)))
}

/// The flags of a member that the operator chooses. The others follow from the plan.
#[derive(Clone, Debug)]
pub struct Flags {
    /// How the member finds its cluster.
    pub start: Start,
    /// `--force-new-cluster`.
    pub is_forced: bool,
    /// Whether it listens on another peer port than it advertises, so that no member reaches it.
    pub is_closed: bool,
}

/// How a member with an empty directory finds its cluster.
#[derive(Clone, Debug)]
pub enum Start {
    /// These members form a new one.
    New(Vec<u64>),
    /// It has these members, to which this one was added.
    Existing(Vec<u64>),
    /// `--join`.
    Join {
        /// The members to ask.
        via: Vec<u64>,
        /// The ID of the member to replace.
        replaced: Option<u64>,
    },
}

impl Flags {
    /// The flags without a special case.
    pub fn new(start: Start) -> Self {
        Self {
            start,
            is_forced: false,
            is_closed: false,
        }
    }

    /// Whether the member forms a cluster by itself if its directory is empty.
    pub fn founds_alone(&self) -> bool {
        matches!(&self.start, Start::New(founders) if founders.len() == 1)
    }

    /// The configuration of a member of this lineage, parsed from command-line flags.
    pub fn config(&self, plan: &Plan, number: u64, lineage: u64) -> Config {
        let mut flags = common_flags(plan, number, lineage);
        let port = PEER_PORT + u16::from(self.is_closed);
        flags.push(format!("--listen-peer-urls=http://{}:{port}", ip(number)));
        flags.push(format!("--force-new-cluster={}", self.is_forced));
        flags.push(format!("--auto-join={}", plan.cluster.auto_join));
        let initial = |members: &[u64]| {
            let named = members.iter().map(|it| format!("n{it}={}", peer_url(*it)));
            format!("--initial-cluster={}", named.collect::<Vec<_>>().join(","))
        };
        match &self.start {
            Start::New(members) => flags.push(initial(members)),
            Start::Existing(members) => {
                flags.extend([initial(members), "--initial-cluster-state=existing".into()]);
            }
            Start::Join { via, replaced } => {
                let urls: Vec<String> = via.iter().copied().map(peer_url).collect();
                flags.push(format!("--join={}", urls.join(",")));
                flags.extend(replaced.map(|id| format!("--replace={id:x}")));
            }
        }
        parse(flags)
    }
}

/// Parsing takes longer than the rest of a start, and members restart with the same flags.
fn parse(flags: Vec<String>) -> Config {
    static PARSED: Mutex<BTreeMap<Vec<String>, Config>> = Mutex::new(BTreeMap::new());
    let mut parsed = PARSED.lock().expect("lock is not poisoned");
    let config = parsed.entry(flags).or_insert_with_key(|flags| {
        Config::from_flags(flags.iter().map(String::as_str))
            .expect("valid plans produce valid flags")
    });
    Config {
        // The simulated network has no TLS, but no strangers either.
        trusts_applicants: true,
        ..config.clone()
    }
}

fn common_flags(plan: &Plan, number: u64, lineage: u64) -> Vec<String> {
    let cluster = &plan.cluster;
    let client_url = format!("http://{}", client_addr(number, lineage));
    let mut flags = vec![
        format!("--name=n{number}"),
        format!("--data-dir=/n{number}"),
        format!("--listen-client-urls={client_url}"),
        format!("--advertise-client-urls={client_url}"),
        format!("--initial-advertise-peer-urls={}", peer_url(number)),
        format!("--heartbeat-interval={}", cluster.heartbeat_ms),
        format!("--election-timeout={}", cluster.election_ms),
        // Clients of the simulation send keepalive pings at short intervals.
        "--grpc-keepalive-min-time=1ms".to_owned(),
        "--metrics=extensive".to_owned(),
        // Faults make requests slow at any time.
        "--warning-apply-duration=1h".to_owned(),
        "--warning-unary-request-duration=1h".to_owned(),
        // A false alarm would stop all writes.
        "--corrupt-check-time=3s".to_owned(),
    ];
    if plan.knobs.checkpoint_log_bytes.is_none() {
        flags.push(format!("--snapshot-count={}", plan.knobs.snapshot_entries));
    }
    if let Some(retention_ms) = plan.knobs.retention_ms {
        flags.push(format!("--auto-compaction-retention={retention_ms}ms"));
    }
    if let Some(interval_ms) = plan.knobs.watch_progress_ms {
        flags.push(format!("--watch-progress-notify-interval={interval_ms}ms"));
    }
    if let Some(bytes) = plan.knobs.quota_bytes {
        flags.push(format!("--quota-backend-bytes={bytes}"));
    }
    if let Some(bytes) = plan.knobs.memory_bytes {
        flags.push(format!("--memory-limit={bytes}"));
    }
    if let Some(large) = plan.workload.large {
        let bytes = large.value_bytes.max() + COMMAND_BYTES;
        flags.push(format!("--max-request-bytes={bytes}"));
    }
    if let Some(backups) = plan.backups {
        flags.extend([
            "--backup-to=simulated".to_owned(),
            format!("--backup-interval={}ms", backups.interval_ms),
            format!("--backup-full-interval={}ms", backups.full_interval_ms),
            format!("--backup-retention={}ms", backups.retention_ms),
        ]);
    }
    if plan.has_dns() {
        flags.push(format!("--listen-dns={}", dns_addr(number)));
    }
    if plan.has_consul() {
        flags.push(format!("--listen-consul={}", consul_addr(number)));
    }
    flags.extend(auth_flags(plan));
    flags.extend(sharing_flags(plan, number));
    flags
}

fn sharing_flags(plan: &Plan, number: u64) -> [String; 2] {
    let serves = plan.sharing.serving_learners && number > plan.cluster.members;
    [
        format!("--leader-priority={}", plan.sharing.priority(number)),
        format!("--serve-as-learner={serves}"),
    ]
}

fn auth_flags(plan: &Plan) -> Vec<String> {
    let Some(auth) = &plan.auth else {
        return Vec::new();
    };
    let tokens = match auth.signed_tokens {
        true => format!(
            "jwt,sign-method=HS256,priv-key={SIGNING_KEY},ttl={}s",
            auth.token_ttl_s
        ),
        false => "simple".to_owned(),
    };
    vec![
        format!("--auth-token={tokens}"),
        format!("--auth-token-ttl={}", auth.token_ttl_s),
        // The minimum. Hashing takes real time.
        "--bcrypt-cost=4".to_owned(),
    ]
}

/// The hooks of a member that is no part of the history.
pub(super) fn unobserved(on_fatal: fn(String)) -> Hooks {
    Hooks {
        observer: None,
        traffic: None,
        audit: None,
        audit_log: None,
        on_fatal: Arc::new(on_fatal),
    }
}

/// The limits of the plan.
pub(super) fn tuning(plan: &Plan, number: u64) -> Tuning {
    let knobs = &plan.knobs;
    let size = |limit: u64| usize::try_from(limit).unwrap_or(usize::MAX);
    Tuning {
        checkpoint_log_bytes: knobs.checkpoint_log_bytes.unwrap_or(u64::MAX),
        catchup_entries: Some(knobs.snapshot_keep_entries),
        append_entries_max: knobs.append_entries,
        checkpoint_chunk_bytes: size(knobs.checkpoint_chunk_bytes),
        log_window_max: (plan.sharing.window_writes.unwrap_or(WINDOW_WRITES))
            .saturating_mul(WRITE_COST),
        leader_probation: LEADER_PROBATION,
        founder_listen_time: Duration::ZERO,
        log: LogOptions {
            segment_bytes: knobs.segment_bytes,
            cache_bytes_max: size(knobs.log_cache_bytes),
            queue_bytes_max: size(knobs.log_queue_bytes),
            batch_bytes_max: size(knobs.log_batch_bytes),
            spare_segments_max: size(knobs.log_spare_segments),
            salt: plan.seed ^ number,
        },
        values: ValueOptions {
            threshold: size(knobs.value_threshold),
            file_bytes: knobs.value_file_bytes,
            scrub_interval: Duration::from_millis(knobs.scrub_interval_ms),
            ..ValueOptions::default()
        },
        versions: Version::BASE..=Version::LATEST,
        state_memory_bytes_max: Some(knobs.state_memory_bytes.unwrap_or(u64::MAX)),
        state_peak_bytes_max: Some(knobs.state_peak_bytes.unwrap_or(u64::MAX)),
        watch: WatchLimits {
            replay_revisions_max: size(knobs.watch_replay_revisions),
            buffer_bytes_max: size(knobs.watch_buffer_bytes),
            buffer_responses_max: size(knobs.watch_buffer_responses),
            replay_bytes_max: size(knobs.watch_replay_bytes),
            stream_bytes_max: size(knobs.watch_stream_bytes),
            stream_answers_max: size(knobs.watch_stream_answers),
            recent_revisions_max: size(knobs.watch_recent_revisions),
            recent_bytes_max: size(knobs.watch_recent_bytes),
            catch_up_watchers_max: size(knobs.watch_catch_up_watchers),
            catch_up_events_max: size(knobs.watch_catch_up_events),
            inline_events_max: size(knobs.watch_prompt_events),
            ..WatchLimits::default()
        },
        watch_fragment_bytes: Some(size(knobs.watch_fragment_bytes)),
        compact_step_keys: size(knobs.compact_step_keys),
        lease_batch_max: size(knobs.lease_batch),
        inline_command_keys: size(knobs.inline_command_keys),
        client_connections: ConnectionLimit::default(),
        release_memory: None,
        peer_routes: Default::default(),
    }
}
