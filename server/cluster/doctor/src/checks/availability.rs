//! Whether the cluster answers, and would go on after a failure.

use quorate_core::members::majority;
use quorate_proto::insight::{Finding, Member, finding::Severity};

use super::{Check, Cluster, State, list, name, state::works};
use crate::units::{counted, time};

/// A member lags if it has not applied this many committed entries.
const LAG_ENTRIES_MIN: u64 = 1000;

/// Elections are frequent if a member has seen this many in the period, as in etcd's alert.
const ELECTIONS_MIN: usize = 4;
const ELECTIONS_PERIOD_S: u64 = 15 * 60;

pub(super) fn check(cluster: &Cluster<'_>) -> Vec<Finding> {
    let members = || cluster.members.iter();
    let mut found: Vec<Finding> = members()
        .filter_map(|it| diverged(cluster, it).or_else(|| absent(it)))
        .collect();
    found.extend(failing_calls(cluster));
    found.extend(leader(cluster));
    found.extend(leader_port(cluster));
    found.extend(stalls(cluster));
    found.extend(members().filter_map(lag));
    found.extend(tolerance(cluster));
    found.extend(elections(cluster));
    found.extend(versions(cluster));
    found
}

pub(super) const WAITING: Check = Check {
    name: "waiting-member",
    cause: "The member has started, but does not take part in its cluster yet.",
    next_step: "Do what the member says in the evidence. Its log has the details.",
};

pub(super) const NO_LEADER: Check = Check {
    name: "no-leader",
    cause: "Without a majority of the members, there is no leader, and all writes and logins fail. The others are stopped or \
            cut off, their disks hang, or an election is in progress.",
    next_step: "Start the missing members with their data directories. If they run, check their peer ports and their disks. Only \
                if a majority is lost for good, stop the rest, and run `quorate member compare` on their directories \
                (docs/recover/lost-quorum.md).",
};

fn diverged(cluster: &Cluster<'_>, member: &Member) -> Option<Finding> {
    const CHECK: Check = Check {
        name: "diverged-member",
        cause: "The other members were rolled back and have lost writes, or this member has applied a write differently. It may \
                have the only copy of some writes.",
        next_step: "Keep its data directory, and save its data with `quorate export DIRECTORY --allow-minority --output FILE`. Then \
                    decide which data counts (docs/recover/diverged.md). With Helm, see \
                    docs/start/helm.md#save-compare-or-salvage-the-data.",
    };
    let told = cluster
        .details()
        .filter(|(_, it)| it.diverged_members.contains(&member.id));
    let evidence = list(told.map(|(name, _)| format!("it has told {name} before it stopped")))?;
    let summary = format!("Member {} has diverged from the cluster", name(member));
    (State::of(member) == State::Unreachable)
        .then(|| CHECK.found(Severity::Failure, summary, evidence))
}

fn absent(member: &Member) -> Option<Finding> {
    const CHECK: Check = Check {
        name: "unreachable-member",
        cause: "It is stopped, was never started, or the network or TLS does not let the call through.",
        next_step: "Start it, and do what its log says. If its data is lost and a majority works, run `quorate member replace NAME` with its usual flags and an empty directory; with Helm, delete its claim and its pod instead.",
    };
    const LEARNER: Check = Check {
        next_step: "Start this learner, and do what its log says. If its data is lost, run `quorate member replace` with --serve-as-learner, or remove it.",
        ..CHECK
    };
    if let Some(found) = super::expired(&member.error) {
        return Some(found);
    }
    let (check, fact) = match State::of(member) {
        State::Unreachable if member.is_learner => (LEARNER, "does not answer"),
        State::Unreachable => (CHECK, "does not answer"),
        State::Waiting => (WAITING, "waits before it serves clients"),
        State::WithoutLeader | State::Running => return None,
    };
    let summary = format!("Member {} {fact}", name(member));
    let mut finding = check.found(Severity::Failure, summary, member.error.clone());
    finding.next_step = finding
        .next_step
        .replace("NAME", &format!("{:x}", member.id));
    Some(finding)
}

fn leader(cluster: &Cluster<'_>) -> Option<Finding> {
    let members = || cluster.members.iter();
    let without = members().filter(|it| State::of(it) == State::WithoutLeader);
    let evidence = list(without.map(|it| format!("{} has no leader", name(it))))?;
    let summary = match members().any(|it| State::of(it) == State::Running) {
        true => "Some members are cut off from the leader",
        false => "The cluster has no leader",
    };
    Some(NO_LEADER.found(Severity::Failure, summary, evidence))
}

fn leader_port(cluster: &Cluster<'_>) -> Option<Finding> {
    const CHECK: Check = Check {
        name: "unreachable-leader",
        cause: "The leader's peer URL is wrong, or a proxy or firewall in front of it has failed. These members \
                serve no writes.",
        next_step: "Repair the leader's peer port. Start missing members, so that another one can lead.",
    };
    let cut_off = cluster.details().filter(|(_, it)| it.is_cut_off);
    let evidence = list(cut_off.map(|(name, _)| format!("{name} cannot call the leader")))?;
    let summary = "The peer port of the leader cannot be reached";
    Some(CHECK.found(Severity::Failure, summary, evidence))
}

fn failing_calls(cluster: &Cluster<'_>) -> Option<Finding> {
    const CHECK: Check = Check {
        name: "failing-peer-calls",
        cause: "The called members are down, or a certificate, a peer URL or a firewall keeps the caller out.",
        next_step: "If the called members run, correct these errors before you replace a member or force a new cluster.",
    };
    let evidence = list(cluster.peer_errors())?;
    Some(CHECK.found(Severity::Failure, "Calls between members fail", evidence))
}

fn stalls(cluster: &Cluster<'_>) -> Option<Finding> {
    const CHECK: Check = Check {
        name: "stalled-member",
        cause: "A disk hangs or is full, or a link is slower than the writes. These members are not ready.",
        next_step: "Repair the disks and start the members that other findings name. If there are none, check the disks and links of these members.",
    };
    let stalled = cluster.details().filter(|(_, it)| !it.stall.is_empty());
    let each = stalled
        .map(|(name, it)| format!("{name}: {}", it.stall.split(';').next().unwrap_or_default()));
    Some(CHECK.found(Severity::Failure, "Writes make no progress", list(each)?))
}

pub(super) fn lags(member: &Member) -> bool {
    member.lag >= LAG_ENTRIES_MIN
}

fn lag(member: &Member) -> Option<Finding> {
    const CHECK: Check = Check {
        name: "lagging-member",
        cause: "It has just started, or its disk, processor or network cannot keep up.",
        next_step: "Look again in a minute. If the lag has not shrunk, check its log, its disk and its peer port.",
    };
    let summary = format!("Member {} lags", name(member));
    let evidence = format!("{} committed entries are not applied", member.lag);
    lags(member).then(|| CHECK.found(Severity::Warning, summary, evidence))
}

fn tolerance(cluster: &Cluster<'_>) -> Option<Finding> {
    const SMALL: Check = Check {
        name: "no-fault-tolerance",
        cause: "With fewer than three voters, a majority needs all of them.",
        next_step: "Add members with `quorate --join PEER_URL` until there are three, on separate machines.",
    };
    const DEGRADED: Check = Check {
        cause: "Only a bare majority of the voters works.",
        next_step: "Bring the other members back before you restart or change one of these.",
        ..SMALL
    };
    let voters = || cluster.members.iter().filter(|member| !member.is_learner);
    let (all, working) = (voters().count(), voters().filter(|it| works(it)).count());
    let check = if all < 3 { SMALL } else { DEGRADED };
    let evidence = format!("{working} of {} working", counted(all as u64, "voter"));
    let summary = "The failure of one member would stop the cluster";
    (working == majority(all)).then(|| check.found(Severity::Warning, summary, evidence))
}

fn elections(cluster: &Cluster<'_>) -> Option<Finding> {
    const CHECK: Check = Check {
        name: "frequent-elections",
        cause: "Members were restarted, also those with a high --leader-priority, or heartbeats are late because of the network or a lack of processor time.",
        next_step: "If nobody restarted members, check the load and the network, or raise --election-timeout.",
    };
    let frequent = cluster.details().filter_map(|(name, details)| {
        let ages = details.election_ages_s.iter();
        let count = ages.filter(|age| **age < ELECTIONS_PERIOD_S).count();
        let period = time(ELECTIONS_PERIOD_S);
        (count >= ELECTIONS_MIN).then(|| format!("{name} has seen {count} new leaders in {period}"))
    });
    Some(CHECK.found(
        Severity::Warning,
        "The leader changes often",
        list(frequent)?,
    ))
}

fn versions(cluster: &Cluster<'_>) -> Option<Finding> {
    const CHECK: Check = Check {
        name: "different-versions",
        cause: "An upgrade is not finished. Until it is, the cluster uses only what all members support.",
        next_step: "Upgrade the remaining members, one after the other.",
    };
    let versions = cluster
        .reports()
        .map(|(name, report)| match &report.details {
            Some(it) => (
                name,
                format!(
                    "Quorate {} with the level {}",
                    crate::release(it),
                    it.cluster_version.trim_start_matches("3.5.")
                ),
            ),
            None => (name, format!("a release with the API {}", report.version)),
        });
    let versions: Vec<(String, String)> = versions.collect();
    let differ = versions
        .iter()
        .any(|(_, version)| *version != versions[0].1);
    let evidence = list(
        versions
            .iter()
            .map(|(name, version)| format!("{name} runs {version}")),
    )?;
    differ.then(|| {
        CHECK.found(
            Severity::Warning,
            "The members run different versions",
            evidence,
        )
    })
}
