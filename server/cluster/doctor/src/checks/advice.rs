//! Next steps for etcd and for `quorate dev`, where those for a usual cluster would fail.

use quorate_proto::insight::Finding;

use super::Cluster;

/// Returns the finding with a next step that works for this cluster, or `None` if it does not apply.
pub(super) fn adapt(cluster: &Cluster<'_>, mut finding: Finding) -> Option<Finding> {
    if cluster.reports().any(|(_, it)| it.is_etcd) {
        if let Some(next_step) = for_etcd(&finding) {
            finding.next_step = next_step.to_owned();
        }
    } else if cluster.details().any(|(_, it)| it.is_local) {
        finding.next_step = for_dev(&finding)?;
    }
    Some(finding)
}

fn for_etcd(finding: &Finding) -> Option<&'static str> {
    Some(match finding.check.as_str() {
        "unreachable-member" => {
            "Start it, and do what its log says. If its data is lost, run `etcdctl member remove` and `member add`, \
             and start it with the flags that this prints."
        }
        "no-leader" => {
            "If it lasts, start the missing members, and check their peer ports. If a majority is gone for good, \
             restore a snapshot with `etcdutl`."
        }
        "no-fault-tolerance" if finding.next_step.contains("--join") => {
            "Run `etcdctl member add`, and start the new member with the flags that this prints, until there are \
             three, on separate machines."
        }
        "alarm" if finding.evidence.contains("NOSPACE") => {
            "Delete keys and run `etcdctl compaction --physical`, or raise --quota-backend-bytes. Then run \
             `etcdctl defrag --cluster` and `etcdctl alarm disarm`."
        }
        "little-space" => {
            "Delete keys, and run `etcdctl compaction --physical` and `etcdctl defrag --cluster`; or raise \
             --quota-backend-bytes."
        }
        "certificate-expiry" => "Replace the files. After a change of the CA, restart the members.",
        _ => return None,
    })
}

fn for_dev(finding: &Finding) -> Option<String> {
    Some(match finding.check.as_str() {
        "no-backups" => return None,
        "no-fault-tolerance" if finding.next_step.contains("--join") => {
            "Start `quorate dev` with --members 3, and without an old --data-dir.".to_owned()
        }
        "unreachable-member" | "no-leader" | "frequent-elections" => {
            "Start `quorate dev` without --faults; with --verbose, it prints the logs.".to_owned()
        }
        _ if finding.next_step.contains(" --") => {
            format!(
                "{} `quorate dev` takes such flags after `--`.",
                finding.next_step
            )
        }
        _ => finding.next_step.clone(),
    })
}
