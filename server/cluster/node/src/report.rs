//! Reports on this member, and collects the reports of the others, for the console and `quorate doctor`.

use std::{
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};

use futures_util::future::join_all;
use quorate_core::{StateMachine, View, alarm::AlarmKind};
use quorate_doctor::{Answer, NoReport};
use quorate_ids::MemberId;
use quorate_proto::{
    etcdserverpb::ResponseHeader,
    insight::{
        Backups, Certificate, Details, Hash, Member, OverviewResponse, ReportRequest,
        ReportResponse,
    },
};
use quorate_runtime::{clock, task};
use quorate_tls::Tls;

use super::{Aspect, Node, Trouble, quotas_to_wire};

/// Time limit for the report of another member, without and with a hash.
const REPORT_TIMEOUT: Duration = Duration::from_secs(1);
const HASH_TIMEOUT: Duration = Duration::from_secs(60);

/// A report does not wait longer for a stalled disk.
const DISK_TIMEOUT: Duration = Duration::from_millis(200);

/// Number of damaged values that a report names.
const DAMAGED_NAMED_MAX: usize = 5;

impl Node {
    /// Returns the state of this member. It has a hash if the revision is positive and can be read.
    pub async fn report(&self, hash_revision: i64) -> ReportResponse {
        // Only the hash needs the keys, which are absent while a snapshot is installed.
        let view = match hash_revision > 0 {
            true => self.view().await,
            false => self.with_state(StateMachine::view),
        };
        let status = self.status();
        let alarms = view.alarms().map(|alarm| match alarm.kind {
            AlarmKind::Corrupt => "CORRUPT".to_owned(),
            AlarmKind::NoSpace => "NOSPACE".to_owned(),
        });
        ReportResponse {
            header: Some(ResponseHeader {
                cluster_id: self.cluster_id().get(),
                member_id: self.member_id().get(),
                revision: view.revision(),
                raft_term: status.term.get(),
            }),
            leader: MemberId::or_zero(status.leader),
            committed_index: status.committed_index.get(),
            applied_index: status.applied_index.get(),
            size_bytes: status.db_size_bytes,
            quota_bytes: status.quota_bytes.unwrap_or(0),
            alarms: alarms.collect::<Vec<_>>(),
            version: self.options.reported.etcd.to_owned(),
            details: Some(self.details(&view).await),
            hash: hash(view.clone(), hash_revision).await,
            is_etcd: false,
        }
    }

    /// Records for the doctor that a member has stopped because it has diverged.
    pub fn note_diverged(&self, id: MemberId) {
        self.peers.note_diverged(id);
    }

    /// How often another member had a different running hash.
    pub fn hash_mismatches(&self) -> u64 {
        self.replica.running_hash.mismatches.get()
    }

    async fn details(&self, view: &View) -> Details {
        let requests = &self.metrics.requests;
        let leadership_status = self.consensus.leaders.status();
        let election_ages = leadership_status.elections.iter().map(|at| at.elapsed());
        let mut details = Details {
            version: self.options.reported.quorate.to_owned(),
            commit: self.options.reported.commit.unwrap_or_default().to_owned(),
            cluster_version: self.options.versions.end().to_string(),
            now_s: i64::try_from(clock::wall().as_secs()).unwrap_or(i64::MAX),
            keys: view.live_keys() as u64,
            compact_revision: view.compact_revision(),
            compacts_itself: self.options.retention.is_some(),
            memory_bytes: self.replica.memory_bytes(),
            memory_limit_bytes: self.options.state_memory_bytes_max,
            hash_mismatches: self.hash_mismatches(),
            diverged_members: self
                .peers
                .diverged()
                .into_iter()
                .map(MemberId::get)
                .collect(),

            damaged_values: self.values().usage().damaged as u64,
            first_damaged: (self.values().damaged().take(DAMAGED_NAMED_MAX))
                .map(|it| self.values().unreadable(it).name())
                .collect(),

            election_ages_s: election_ages.map(|age| age.as_secs()).collect(),
            backups: self.backups(),
            has_authentication: view.auth_enabled(),
            bounds_s: requests.reads.bounds(),
            reads: requests.reads.counts(),
            writes: requests.writes.counts(),
            leader_priority: Some(self.consensus.leaders.status().priority),
            is_serving_learner: self.options.serves_as_learner && self.is_learner(),
            ..self.troubles()
        };
        details.flows = self.busiest_flows();
        details.tight_quotas = quotas_to_wire(view);
        details.tight_quotas.retain(quorate_doctor::is_tight);
        let around = &self.surroundings;
        let free = clock::timeout(DISK_TIMEOUT, around.log.free_bytes()).await;
        details.disk_free_bytes = free.ok().and_then(Result::ok);
        details.sync_s = around.log.pace().last_known().as_secs_f64();
        details.uptime_s = around.started.elapsed().as_secs();
        details.is_peer_port_open = around.is_peer_port_open;
        details.is_client_port_open = around.is_client_port_open;
        details.has_root_password_file = around.has_root_password_file;
        details.is_local = around.is_local;
        details.certificates = around.certificates.iter().flat_map(certificates).collect();
        details
    }

    /// The details that follow from the condition.
    fn troubles(&self) -> Details {
        let condition = self.condition();
        let text = |trouble: Option<&Trouble>| trouble.map(Trouble::to_string).unwrap_or_default();
        let is_cut_off = condition.has(&Trouble::CutOff);
        Details {
            disk_trouble: text(
                condition
                    .trouble_with(Aspect::Disk)
                    .filter(|it| matches!(it, Trouble::Disk(_))),
            ),
            stall: text(condition.trouble_with(Aspect::Progress)),
            is_cut_off,
            is_disk_full: condition.has(&Trouble::DiskFull),
            is_out_of_space: self.surroundings.space.is_out(),
            automatic_alarms: self.space.automatic_alarms(),
            peer_errors: match is_cut_off || !condition.has_leader() {
                true => self.peers.errors(),
                false => Vec::new(),
            },
            ..Details::default()
        }
    }

    fn backups(&self) -> Option<Backups> {
        let metrics = &self.metrics.backups;
        let interval = Duration::from_millis(metrics.interval_ms.load(Relaxed));
        let succeeded_at_s = Some(metrics.succeeded_at_s.load(Relaxed)).filter(|it| *it > 0);
        let last_full = metrics.findings().last_full.clone();
        let is_shared = metrics.findings().is_shared;
        (!interval.is_zero()).then(|| Backups {
            interval_s: interval.as_secs_f64(),
            age_s: succeeded_at_s.map(|at| clock::wall().as_secs().saturating_sub(at)),
            failures: metrics.failures.get(),
            doubts: metrics.doubts(),
            last_full,
            is_shared,
        })
    }

    /// Asks the other members about their backups. Those that do not answer are left out.
    pub async fn backups_of_others(&self) -> Vec<Backups> {
        let members = self.members();
        let others = members
            .iter()
            .map(|it| MemberId(it.id))
            .filter(|it| *it != self.member_id());
        let reports = join_all(others.map(|id| self.report_of(id, 0))).await;
        reports
            .into_iter()
            .filter_map(|it| it.ok()?.details?.backups)
            .collect()
    }

    /// Returns the name of a running member that sets root's password from a file at each start.
    pub async fn member_with_root_password_file(&self) -> Option<String> {
        let members = self.members();
        let reports = join_all(members.iter().map(|it| self.report_of(MemberId(it.id), 0))).await;
        let mut all = members.iter().zip(reports);
        all.find_map(|(member, report)| {
            let has_file = report.ok()?.details?.has_root_password_file;
            has_file.then(|| member.name.clone())
        })
    }

    /// Examines all members. Needs no leader.
    pub async fn overview(&self, compares_hashes: bool) -> OverviewResponse {
        let members = self.members();
        let members = members.iter().map(|member| Member {
            id: member.id,
            name: member.name.clone(),
            client_urls: member.client_urls.clone(),
            is_learner: !member.is_voter(),
            ..Member::default()
        });
        let ask = |id, hash_revision| self.report_of(MemberId(id), hash_revision);
        quorate_doctor::examine(members.collect(), compares_hashes, ask).await
    }

    async fn report_of(&self, id: MemberId, hash_revision: i64) -> Answer {
        if id == self.member_id() {
            return Ok(self.report(hash_revision).await);
        }
        let failed = |error: &str| NoReport::Failed(format!("its peer port: {error}"));
        let mut rpc = self.peers.get(id).ok_or_else(|| failed("unknown"))?.rpc();
        let limit = if hash_revision > 0 {
            HASH_TIMEOUT
        } else {
            REPORT_TIMEOUT
        };
        match clock::timeout(limit, rpc.report(ReportRequest { hash_revision })).await {
            Ok(Ok(report)) => Ok(report.into_inner()),
            Ok(Err(status)) => Err(failed(status.message())),
            Err(_) => Err(failed(&format!("no answer in {limit:?}"))),
        }
    }
}

async fn hash(view: View, revision: i64) -> Option<Hash> {
    if revision <= 0 {
        return None;
    }
    let hash = task::run_blocking(move || view.hash_kv(revision))
        .await
        .ok()?;
    Some(Hash {
        revision,
        compact_revision: hash.compact_revision,
        hash: hash.hash,
    })
}

fn certificates((port, tls): &(&'static str, Arc<Tls>)) -> Vec<Certificate> {
    let all = tls.certificates();
    let is_authority =
        |it: &&quorate_tls::Certificate| tls.options().trusted_ca_file.as_ref() == Some(&it.file);
    let last = all
        .iter()
        .filter(is_authority)
        .map(|it| it.valid_until)
        .max();
    let described = all.iter().map(|it| Certificate {
        port: (*port).to_owned(),
        file: it.file.display().to_string(),
        expires_at_s: it.valid_until.unix_timestamp(),
        has_successor: is_authority(&it) && Some(it.valid_until) < last,
    });
    described.collect()
}
