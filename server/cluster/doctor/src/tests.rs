//! The limits of the checks. Tests of the server cause the findings in running clusters.

use std::{cell::Cell, future::ready};

use futures_util::FutureExt as _;
use quorate_proto::{etcdserverpb::ResponseHeader, insight::*};

use super::*;

/// The report of a healthy member. The first one leads.
fn healthy(id: u64, hash_revision: i64) -> ReportResponse {
    let backups = Backups {
        interval_s: 60.0,
        age_s: (id == 1).then_some(5),
        ..Backups::default()
    };
    ReportResponse {
        header: Some(ResponseHeader {
            member_id: id,
            revision: 5000,
            ..Default::default()
        }),
        leader: 1,
        committed_index: 5000,
        applied_index: 5000,
        size_bytes: 10,
        quota_bytes: 100,
        hash: (hash_revision > 0).then_some(Hash {
            revision: hash_revision,
            compact_revision: 0,
            hash: 7,
        }),
        details: Some(Details {
            backups: Some(backups),
            ..Default::default()
        }),
        ..Default::default()
    }
}

fn findings(ask: impl Fn(u64, i64) -> Answer) -> String {
    let members = (1..=3).map(|id| Member {
        id,
        ..Default::default()
    });
    let overview = examine(members.collect(), true, |id, revision| {
        ready(ask(id, revision))
    });
    let overview = overview.now_or_never().expect("all answers are ready");
    let found = overview.findings.iter();
    let found = found.map(|it| format!("{} {}", it.severity().as_str_name(), it.check));
    found.collect::<Vec<_>>().join(", ")
}

fn details(report: &mut ReportResponse) -> &mut Details {
    report.details.get_or_insert_default()
}

fn backup(report: &mut ReportResponse, age_s: u64, failures: u64) {
    details(report).backups = Some(Backups {
        interval_s: 60.0,
        age_s: Some(age_s),
        failures,
        ..Backups::default()
    });
}

fn certificate(report: &mut ReportResponse, days: i64) {
    details(report).certificates = vec![Certificate {
        expires_at_s: days * 86_400,
        ..Default::default()
    }];
}

fn prefix(report: &mut ReportResponse, used_bytes: u64, is_full: bool) {
    let quota = Quota {
        limit_bytes: 100,
        used_bytes,
        is_full,
        ..Default::default()
    };
    report.applied_index += 1;
    details(report).tight_quotas = [quota].into_iter().filter(is_tight).collect();
}

fn history(report: &mut ReportResponse, revision: i64, compacted: i64, keys: u64) {
    report.header.get_or_insert_default().revision = revision;
    (details(report).compact_revision, details(report).keys) = (compacted, keys);
}

#[test]
fn each_check_begins_at_its_limit() {
    type Change = fn(&mut ReportResponse);
    #[rustfmt::skip]
    let cases: &[(Change, &str)] = &[
        (|_| {}, ""),
        (|it| it.applied_index = 4001, ""),
        (|it| it.applied_index = 4000, "WARNING lagging-member"),
        (|it| it.leader = 0, "FAILURE no-leader, WARNING no-fault-tolerance"),
        (|it| it.size_bytes = 79, ""),
        (|it| it.size_bytes = 80, "WARNING little-space"),
        (|it| it.size_bytes = 95, "FAILURE little-space"),
        (|it| (it.size_bytes, it.quota_bytes) = (95, 0), ""),
        (|it| prefix(it, 79, false), ""),
        (|it| prefix(it, 80, false), "WARNING prefix-quota"),
        (|it| prefix(it, 1, true), "FAILURE prefix-quota"),
        (|it| details(it).flows = vec![Flow { waiting: 99, ..Default::default() }], ""),
        (|it| details(it).flows = vec![Flow { waiting: 100, ..Default::default() }], "NOTE busy-clients"),
        (|it| details(it).sync_s = 0.09, ""),
        (|it| details(it).sync_s = 0.1, "WARNING slow-disk"),
        (|it| details(it).disk_trouble = "stalled".to_owned(), "FAILURE slow-disk"),
        (|it| (details(it).sync_s, details(it).is_disk_full) = (9.0, true), "FAILURE full-disk"),
        (|it| details(it).election_ages_s = vec![1, 2, 3, 900], ""),
        (|it| details(it).election_ages_s = vec![1, 2, 3, 899], "WARNING frequent-elections"),
        (|it| details(it).cluster_version = "3.5.5".to_owned(), "WARNING different-versions"),
        (|it| it.details = None, "WARNING different-versions, NOTE not-examined"),
        (|it| it.hash.iter_mut().for_each(|it| it.hash = 8), "FAILURE different-hashes"),
        (|it| it.hash.iter_mut().for_each(|it| (it.hash, it.compact_revision) = (8, 2)), "NOTE hashes-not-compared"),
        (|it| details(it).is_cut_off = true, "FAILURE unreachable-leader"),
        (|it| details(it).peer_errors = vec!["b: refused".to_owned()], "FAILURE failing-peer-calls"),
        (|it| (it.leader, details(it).peer_errors) = (0, vec!["b: origin mismatch".to_owned()]), "FAILURE separate-clusters"),
        (|it| details(it).hash_mismatches = 1, "WARNING members-differed"),
        (|it| backup(it, 180, 1), ""),
        (|it| backup(it, 181, 1), "FAILURE old-backup"),
        (|it| backup(it, 780, 0), ""),
        (|it| backup(it, 781, 0), "WARNING old-backup"),
        (|it| certificate(it, 30), ""),
        (|it| certificate(it, 29), "WARNING certificate-expiry"),
        (|it| certificate(it, -1), "FAILURE certificate-expiry"),
        (|it| { certificate(it, -1); details(it).certificates[0].has_successor = true; }, "WARNING certificate-expiry"),
        (|it| history(it, 10_000, -1, 1), ""),
        (|it| history(it, 10_000, -1, 0), "WARNING uncompacted-history"),
        (|it| history(it, 1_000_000, 1, 0), ""),
        (|it| history(it, 1_000_001, 1, 0), "WARNING uncompacted-history"),
    ];
    for (number, (change, expected)) in cases.iter().enumerate() {
        let found = findings(|id, hash_revision| {
            let mut report = healthy(id, hash_revision);
            if id == 1 {
                change(&mut report);
            }
            Ok(report)
        });
        assert_eq!(found, *expected, "case {number}");
    }
}

#[test]
fn a_member_that_answers_first_does_not_lag() {
    let index = Cell::new(0);
    let found = findings(|id, hash_revision| {
        index.set(index.get() + 5000);
        let (committed_index, applied_index) = (index.get(), index.get());
        Ok(ReportResponse {
            committed_index,
            applied_index,
            ..healthy(id, hash_revision)
        })
    });
    assert_eq!(found, "");
}

#[test]
fn a_silent_member_is_asked_once() {
    let asked = Cell::new(0);
    let found = findings(|id, hash_revision| {
        asked.set(asked.get() + u8::from(id == 3));
        if id == 3 {
            Err(NoReport::Failed("refused".to_owned()))
        } else {
            Ok(healthy(id, hash_revision))
        }
    });
    assert_eq!(
        found,
        "FAILURE unreachable-member, WARNING no-fault-tolerance"
    );
    assert_eq!(asked.get(), 1);
}

#[test]
fn a_member_of_another_cluster_is_not_taken_for_failed() {
    let refusal = || NoReport::Failed("its peer port: cluster ID mismatch".to_owned());
    let found = findings(|id, hash_revision| match id {
        3 => Err(refusal()),
        _ => Ok(healthy(id, hash_revision)),
    });
    assert_eq!(found, "FAILURE separate-clusters");
}

#[test]
fn a_symptom_follows_only_from_a_cause_on_the_same_member() {
    let lagging_caused_by = |lagging_id| {
        let members = (1..=3).map(|id| Member {
            id,
            ..Default::default()
        });
        let overview = examine(members.collect(), false, |id, _| {
            let mut report = healthy(id, 0);
            details(&mut report).is_disk_full = id == 2;
            report.applied_index = if id == lagging_id { 1 } else { 5000 };
            ready(Ok(report))
        });
        let overview = overview.now_or_never().expect("all answers are ready");
        assert_eq!(
            overview.verdict,
            "A member takes no writes; 3 of 3 members are running."
        );
        let mut findings = overview.findings.into_iter();
        findings
            .find(|it| it.check == "lagging-member")
            .expect("it lags")
            .caused_by
    };
    assert_eq!([2, 3].map(lagging_caused_by), ["full-disk", ""]);
}

#[test]
fn quantities_have_fitting_units() {
    assert_eq!(
        [1023, 1536, 2 << 30].map(units::bytes),
        ["1023 B", "1.5 KiB", "2.0 GiB"]
    );
    assert_eq!(
        [1, 119, 7200].map(units::time),
        ["1 second", "119 seconds", "2 hours"]
    );
}
