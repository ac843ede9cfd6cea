//! Checks that the data is intact and can be restored.

use std::collections::BTreeSet;

use quorate_proto::insight::{Finding, Hash, finding::Severity};

use super::{Check, Cluster, failure_if, list};
use crate::units::{counted, time};

/// A backup is due after this many intervals. Unless one has failed, it may take this much longer, because
/// full backups of large stores are slow.
const BACKUP_INTERVALS_MAX: f64 = 3.0;
const BACKUP_TIME_MAX_S: f64 = 600.0;

pub(super) fn check(cluster: &Cluster<'_>) -> Vec<Finding> {
    let mut found = alarms(cluster);
    found.extend(hashes(cluster));
    found.extend(mismatches(cluster));
    found.extend(damaged_values(cluster));
    found.extend(full_disks(cluster));
    found.extend(missing_backups(cluster));
    found.extend(old_backup(cluster));
    found.extend(doubtful_backups(cluster));
    found
}

fn alarms(cluster: &Cluster<'_>) -> Vec<Finding> {
    const NO_SPACE: Check = Check {
        name: "alarm",
        cause: "The data has reached the quota, or a member lacks disk space or memory.",
        next_step: "Delete keys and compact, or give the member more room. `etcdctl alarm list` names it. \
                    If a client has raised the alarm, run `etcdctl alarm disarm`.",
    };
    const CORRUPT: Check = Check {
        cause: "The members have found that their keys differ.",
        next_step: "Keep a copy of each data directory: a member that differs may have the only copy of some writes. \
                    Then see docs/recover/troubleshooting.md#clear-the-corrupt-alarm.",
        ..NO_SPACE
    };
    let raised: BTreeSet<&String> = cluster.reports().flat_map(|(_, it)| &it.alarms).collect();
    let finding = |alarm: &String| {
        let check = if alarm == "NOSPACE" {
            NO_SPACE
        } else {
            CORRUPT
        };
        let evidence = format!("the alarm {alarm} is raised");
        check.found(Severity::Failure, "Writes are refused", evidence)
    };
    raised.into_iter().map(finding).collect()
}

/// Only hashes with the same compact revision can be compared.
fn hashes(cluster: &Cluster<'_>) -> Option<Finding> {
    const DIFFERENT: Check = Check {
        name: "different-hashes",
        cause: "Faulty memory, a faulty disk, a bug, or members that started with empty or old directories.",
        next_step: "Stop the member that differs from the majority, and keep its directory: it may have the only copy of \
                    some writes. Look at its keys with `quorate inspect` before you replace it.",
    };
    const UNCOMPARED: Check = Check {
        name: "hashes-not-compared",
        cause: "A member lags or has a full disk, a compaction came in between, or this user does not have the role root.",
        next_step: "Try again when no member lags or is full. With authentication, use the role root.",
    };
    let hashes = cluster
        .reports()
        .filter_map(|(name, report)| Some((name, report.hash?)));
    let hashes: Vec<(String, Hash)> = hashes.collect();
    let rivals = |one: Hash| {
        let all = hashes.iter().map(|(_, other)| other);
        all.filter(move |other| other.compact_revision == one.compact_revision)
    };
    if hashes
        .iter()
        .any(|(_, one)| rivals(*one).any(|other| other.hash != one.hash))
    {
        let each = hashes
            .iter()
            .map(|(name, it)| format!("{name} has {} at revision {}", it.hash, it.revision));
        return Some(DIFFERENT.found(
            Severity::Failure,
            "The keys of the members differ",
            list(each)?,
        ));
    }
    let compared = hashes
        .iter()
        .map(|(_, one)| rivals(*one).count())
        .max()
        .unwrap_or(0);
    let all = cluster.reports().count();
    let evidence = format!("{compared} of {all} hashes are comparable");
    let summary = "The keys of some members were not compared";
    let is_incomplete = cluster.compares_hashes && all > 1 && compared < all;
    is_incomplete.then(|| UNCOMPARED.found(Severity::Note, summary, evidence))
}

fn mismatches(cluster: &Cluster<'_>) -> Option<Finding> {
    const CHECK: Check = Check {
        name: "members-differed",
        cause: "Faulty memory, a data directory that was rolled back, or a bug. A member that differs from a majority stops.",
        next_step: "Do what the log of the member that has stopped says. Its files may have the only copy of some \
                    writes: save them with `quorate export` before you replace it. This warning stays until the \
                    members that it names are restarted.",
    };
    let noticed = cluster.details().filter(|(_, it)| it.hash_mismatches > 0);
    let each =
        noticed.map(|(name, _)| format!("{name} has seen another running hash since its start"));
    Some(CHECK.found(
        Severity::Warning,
        "A member has diverged: the members had different data",
        list(each)?,
    ))
}

fn damaged_values(cluster: &Cluster<'_>) -> Option<Finding> {
    const CHECK: Check = Check {
        name: "damaged-values",
        cause: "A disk has changed or lost data, and no other member has sent these values yet.",
        next_step: "Check the disk, and start the other members. If none has the values, overwrite or delete their keys, and compact.",
    };
    let damaged = cluster.details().filter(|(_, it)| it.damaged_values > 0);
    let each = damaged.map(|(name, it)| {
        let count = counted(it.damaged_values, "value");
        match it.first_damaged.join(", ") {
            first if first.is_empty() => format!("{name} lacks {count}"),
            first => format!("{name} lacks {count} ({first})"),
        }
    });
    Some(CHECK.found(Severity::Failure, "Some values cannot be read", list(each)?))
}

fn full_disks(cluster: &Cluster<'_>) -> Option<Finding> {
    const CHECK: Check = Check {
        name: "full-disk",
        cause: "The other members have space, so they go on. If it is a voter, they tolerate fewer failures.",
        next_step: "Free space on that disk or extend it, or replace the member.",
    };
    const NEEDED: Check = Check {
        cause: "The other members cannot do without it, so it raises NOSPACE.",
        next_step: "Free space on that disk or extend it, and start the members that are down.",
        ..CHECK
    };
    let is_needed = cluster
        .details()
        .any(|(_, it)| it.is_out_of_space && !it.is_disk_full);
    let check = if is_needed { NEEDED } else { CHECK };
    let full = cluster
        .details()
        .filter(|(_, it)| it.is_disk_full || it.is_out_of_space);
    let evidence = list(full.map(|(name, _)| format!("the disk of {name} is full")))?;
    Some(check.found(Severity::Failure, "A member takes no writes", evidence))
}

fn missing_backups(cluster: &Cluster<'_>) -> Option<Finding> {
    const CHECK: Check = Check {
        name: "no-backups",
        cause: "Only the leader writes backups, so each member needs the flag. Replication does not undo mistakes.",
        next_step: "Start all members with --backup-to, unless you save snapshots in another way.",
    };
    let without = cluster.details().filter(|(_, it)| it.backups.is_none());
    let evidence = list(without.map(|(name, _)| format!("{name} has no --backup-to")))?;
    let summary = match cluster.details().all(|(_, it)| it.backups.is_none()) {
        true => "No backups are scheduled",
        false => "Backups stop while some members lead",
    };
    Some(CHECK.found(Severity::Warning, summary, evidence))
}

fn doubtful_backups(cluster: &Cluster<'_>) -> Option<Finding> {
    const CHECK: Check = Check {
        name: "backups-in-doubt",
        cause: "In an emergency, a restore would stop and ask which backup is meant, or the newest backups would be on a lost machine.",
        next_step: "Do what the evidence says. docs/recover/backup.md#when-backups-are-in-doubt explains each case.",
    };
    let doubts = cluster.details().flat_map(|(name, it)| {
        let doubts = it.backups.iter().flat_map(|it| &it.doubts);
        doubts.map(move |doubt| format!("{name}: {doubt}"))
    });
    Some(CHECK.found(Severity::Warning, "The backups are in doubt", list(doubts)?))
}

fn old_backup(cluster: &Cluster<'_>) -> Option<Finding> {
    const CHECK: Check = Check {
        name: "old-backup",
        cause: "The location is unreachable, slow, full or forbidden, or has newer data than the cluster.",
        next_step: "Search the leader's log for \"backup failed\". `quorate backup list` shows what can be restored.",
    };
    let mut reports = cluster.reports();
    let (name, leader) =
        reports.find(|(_, it)| it.header.is_some_and(|own| own.member_id == it.leader))?;
    let details = leader.details.as_ref()?;
    let own = details.backups.as_ref()?;
    let newest = cluster
        .details()
        .filter_map(|(_, it)| it.backups.as_ref()?.age_s)
        .min();
    let leading_s = details
        .election_ages_s
        .first()
        .copied()
        .unwrap_or(details.uptime_s);
    let has_failed = own.failures > 0;
    let slack_s = if has_failed { 0.0 } else { BACKUP_TIME_MAX_S };
    // A backup of an earlier leader is unknown if that member has restarted.
    let age_s = newest.unwrap_or(leading_s);
    let last = match newest {
        Some(_) => format!("the last backup was {} ago", time(age_s)),
        None => format!("no backup in {}", time(age_s)),
    };
    let failures = counted(own.failures, "failure");
    let evidence = format!(
        "{last}; the interval is {} s; {name} has had {failures}",
        own.interval_s
    );
    let is_due = age_s as f64 > own.interval_s * BACKUP_INTERVALS_MAX + slack_s;
    is_due.then(|| {
        CHECK.found(
            failure_if(has_failed),
            "The backup is out of date",
            evidence,
        )
    })
}
