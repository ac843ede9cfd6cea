//! End-to-end tests of the services: a real member with a disk in memory, and generated clients.
//! Each scenario runs over loopback in the normal build, and between two simulated nodes in the
//! simulated one.

mod authorization;
mod health;
mod http;
mod kv;
mod lease;
mod limits;
mod members;
mod no_leader;
#[cfg(madsim)]
mod peer_port;
mod queues;
mod range_stream;
mod reflection;
mod status;
mod support;
mod watch;

use authorization::quota;
use support::{run, run_one_of_three, run_with_cheap_passwords, run_with_low_limits};

macro_rules! scenarios {
    ($run:ident: $($area:ident::$name:ident),* $(,)?) => {
        $(
            #[test]
            fn $name() {
                $run($area::$name);
            }
        )*
    };
}

scenarios! {
    run:
    kv::headers_contain_the_member_and_the_revision,
    kv::a_put_can_be_read_and_deleted,
    kv::invalid_requests_fail_with_the_errors_of_etcd,
    kv::a_transaction_executes_one_branch_at_one_revision,
    kv::a_read_only_transaction_writes_nothing,
    kv::compaction_removes_old_revisions,
    kv::reads_large_ranges,
    kv::requests_have_a_size_limit,
    kv::accepts_compressed_requests,
    kv::unknown_services_and_methods_are_unimplemented,
    range_stream::merged_chunks_equal_the_range,
    range_stream::the_size_of_chunks_approaches_the_request_limit,
    range_stream::a_stream_reads_one_revision_until_it_is_compacted,
    range_stream::rejects_unsupported_stream_requests,
    queues::a_canceled_call_leaves_the_queue,
    queues::the_next_candidate_wins_when_the_lease_ends,
    queues::a_replaced_key_does_not_get_the_lock,
    queues::stopping_the_server_ends_waiting_calls,
    reflection::describes_all_services,
    reflection::supports_the_older_version,
    health::the_health_is_reported_until_the_server_stops,
    watch::events_follow_the_created_response_in_order,
    watch::watch_ids_are_handled_as_in_etcd,
    watch::history_is_replayed_from_a_revision,
    watch::watching_a_compacted_revision_is_canceled,
    watch::half_close_does_not_end_the_stream,
    watch::supports_filters_and_prev_kv,
    watch::large_responses_are_fragmented_on_request,
    watch::stopping_the_server_ends_streams,
    lease::grants_have_a_minimum_ttl_and_a_generated_id,
    lease::keep_alives_are_answered_in_order,
    lease::revoking_a_lease_deletes_its_keys,
    lease::the_time_to_live_decreases,
    lease::a_lease_that_is_not_kept_alive_expires,
    members::invalid_urls_of_members_are_refused,
    members::a_cluster_does_not_wait_for_a_new_voter,
    status::reports_status_and_members,
    status::raises_lists_and_clears_alarms,
    status::defragmentation_writes_a_checkpoint,
    status::returns_hashes_of_the_state,
    status::unavailable_operations_return_errors,
    http::pages_support_only_get,
    http::a_stalled_log_fails_the_checks_of_health_and_readiness,
    http::unknown_pages_are_not_found,
    http::no_answer_lets_another_origin_read_it,
}

scenarios! {
    run_with_cheap_passwords:
    authorization::permissions_match_the_table,
    quota::only_permitted_writes_can_exceed_the_quota,
}

scenarios! {
    run_with_low_limits:
    limits::large_responses_wait_for_memory,
    limits::transactions_may_compare_few_keys,
}

scenarios! {
    run_one_of_three:
    no_leader::a_member_without_a_leader_serves_serializable_requests,
    no_leader::stopping_the_server_ends_waiting_reads,
}

// Only the simulated build has a fixed peer port.
#[cfg(madsim)]
scenarios! {
    run:
    peer_port::invalid_commands_are_not_written_to_the_log,
}

// These wait for timeouts of several seconds, which take no time in a simulation.
#[cfg(madsim)]
scenarios! {
    run_one_of_three:
    no_leader::clients_are_served_without_a_leader_after_a_delay,
    no_leader::requests_that_need_a_quorum_time_out,
    no_leader::a_stream_that_requires_a_leader_ends_without_one,
}
