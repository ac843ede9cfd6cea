//! Tests of the server binary: they start, kill and restart processes, and send requests to their
//! ports on the loopback interface. `harness` contains the shared parts.

#![cfg(not(madsim))]

mod api;
mod beside_etcd;
mod catch_up;
mod config_files;
mod connections;
mod corruption;
mod dev;
mod differential;
mod discovery;
mod doctor;
mod durability;
mod etcdctl;
mod failover;
mod flags;
mod full_disk;
mod gateway;
mod grpc;
mod harness;
mod hashes;
mod heavy_commands;
mod inspect;
mod large_values;
mod late_answers;
mod leader_change;
mod lease_times;
mod local_cluster;
mod lost_directory;
mod membership;
mod monitoring;
mod no_quorum;
mod old_copy;
mod quota;
mod recipes;
mod repair;
mod request_times;
mod resets;
mod scenarios;
mod second_founding;
mod services;
mod silent_clients;
mod snapshot_count;
mod snapshots;
mod srv_records;
mod start_errors;
mod storage_faults;
mod supervised;
mod syncs;
mod takeover;
mod tls;
mod token_keys;
mod tokens;
mod upgrade;
mod wire_only;
