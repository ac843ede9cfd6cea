"""The procedures of docs/start/helm.md."""

import json
import re

from .cluster import Kubernetes, Members, namespace
from .tools import expect, refused, until

NAME = "store-quorate"
CA = "--cacert=/etc/quorate/tls/ca.crt"

# How long DNS may give the old address of a pod. A rolling restart of etcd waits for that once.
DNS_SECONDS = 30


def life(kubernetes: Kubernetes) -> None:
    """A release of the previous chart with the default values is upgraded, restarted, repaired, grown and shrunk."""
    with namespace(kubernetes, "life") as space:
        members = Members(space, NAME)
        members.upgrade(chart=kubernetes.previous_chart)
        members.wait(3)
        first = members.ids()
        with members.writing("helm upgrade"):
            # A StatefulSet without a storage class cannot get one, so the chart must ignore the global class.
            changes = ["founding=false", "extraArgs={--auto-compaction-retention=1h}", "global.storageClass=other"]
            members.upgrade(*changes, reuse="--reuse-values")
            members.wait(3)
        with members.writing("rolling restart"):
            took = members.restart()
        expect(took < DNS_SECONDS, "the restart has waited for DNS")
        expect(members.ids() == first, "a restart has changed the members")

        with members.writing("lost volume"):
            members.delete_claims(1)
            members.delete_pods(1)
            members.wait(3)
        changed = {name for name, _ in members.ids().items() ^ first.items()}
        expect(changed == {members.pod(1)}, f"these members have new IDs: {changed}")

        with members.writing("five members"):
            members.upgrade("replicas=5")
            members.wait(5)
        members.has_all_writes(3, 4)
        refused(lambda: members.upgrade("peerTls.enabled=false"), "set peerTls.enabled=true")
        refused(lambda: members.upgrade("clusterDomain=other"), "keep clusterDomain")
        refused(lambda: members.upgrade("nameOverride=other"), "by an empty store-other")
        refused(lambda: members.upgrade("replicas=3"), "etcdctl member remove")
        with members.writing("three members"):
            for member_id in [members.ids()[members.pod(number)] for number in (4, 3)]:
                until(lambda it=member_id: members.inside(0, "member", "remove", f"{it:x}"), "no member is removed")
            members.upgrade("replicas=3", "shrinkTo=3")
            members.wait(3)
        expect(len(members.ids()) == 3, "the cluster has not shrunk")
        leftover = f"kubectl delete pvc data-{NAME}-3 data-{NAME}-4"
        refused(lambda: members.upgrade("storage.size=9Gi"), "--cascade=orphan")
        members.upgrade("replicas=0")
        members.wait(0)
        refused(lambda: members.upgrade("replicas=1", "shrinkTo=0"), "set replicas=3")

        # With --wait, Helm 4.2.0 can fail long before its time limit, while the pods are still stopping.
        space.helm("uninstall", "store", "--cascade=foreground")
        until(lambda: not space.get("statefulsets,services,pods")["items"], "the release is not deleted")
        refused(members.upgrade, leftover)
        members.delete_claims(3, 4)
        until(lambda: len(space.get("pvc")["items"]) == 3, "the claims are not deleted")
        members.upgrade()
        members.wait(3)
        members.has_all_writes(0, 1, 2)


def old_recovery(kubernetes: Kubernetes) -> None:
    """An upgrade is refused until the previous chart has finished a recovery with its value `recovery`."""
    with namespace(kubernetes, "old-recovery") as space:
        members = Members(space, NAME)
        members.upgrade(chart=kubernetes.previous_chart)
        members.wait(3)
        with members.writing("writes"):
            pass
        members.upgrade("recovery.member=0", chart=kubernetes.previous_chart)
        members.delete_pods(0)
        members.wait(1)
        refused(members.upgrade, f"a recovery from {members.pod(0)} is in progress")
        refused(lambda: members.upgrade("recovery=null"), "helm get notes store")
        expect("claims of the other pods" in space.helm("get", "notes", "store"), "the notes lack the next step")
        members.delete_claims(1, 2)
        members.upgrade("recovery.member=null", chart=kubernetes.previous_chart)
        members.wait(3)
        with members.writing("upgrade after the recovery"):
            members.upgrade()
            members.wait(3)


def losses(kubernetes: Kubernetes) -> None:
    """A cluster with TLS, users, backups and DNS loses all volumes, and after the restore two of them."""
    with namespace(kubernetes, "losses") as space:
        space.create("Secret", "root", stringData={"root-password": "secret"})
        claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
        space.create("PersistentVolumeClaim", "backups", spec=claim)
        members = Members(space, NAME, (CA, "--user=root:secret"))
        backups = ["backup.claim=backups", "backup.to=/backups/first", "backup.interval=1s"]
        members.upgrade("tls.enabled=true", "auth.secret=root", "dns.enabled=true", "dns.user=root", *backups)
        members.wait(3)
        members.upgrade("founding=false")
        members.upgrade("founding=null")  # As after an upgrade that forgets the values; founding stays forbidden.
        anonymous = Members(space, NAME, (CA,))
        refused(lambda: anonymous.inside(0, "put", "a", "1"), "user name is empty")
        members.waits_for(0, "8053")
        other = f"--endpoints=https://{members.pod(1)}.{NAME}-headless.{space.name}.svc.cluster.local:2379"
        until(lambda: members.inside(0, other, "get", "a", "--write-out=json"), "the certificate lacks the name of a pod")

        with members.writing("writes"):
            pass
        revision = json.loads(members.inside(0, "get", "a", "--write-out=json"))["header"]["revision"]
        listing = ["exec", members.pod(0), "--", "quorate", "backup", "list", "/backups/first"]
        until(lambda: re.search(rf"\b{revision}\b", space.kubectl(*listing)), "no backup has the last write")
        members.delete_claims(0, 1, 2)
        members.delete_pods(0, 1, 2)
        members.waits_for(0, "/backups/first has backups")
        members.upgrade("generation=2 backup from=/backups/first", "backup.to=/backups/second")
        members.delete_pods(0, 1, 2)
        members.wait(3)
        members.has_all_writes(0, 1, 2)
        print("  all volumes lost: no founding, and the backup has every write", flush=True)

        with members.writing("a restart, which must not repeat the restore"):
            members.delete_pods(0, 1, 2)
            members.wait(3)

        with members.writing("two lost volumes"):
            members.delete_claims(0, 1)
            members.delete_pods(0, 1)
            members.waits_for(0, "has no leader")
            # With the wrong survivor, the way back must not cost the last volume.
            members.upgrade(f"generation=3 survivor={members.pod(0)}")
            members.waits_for(2, "name another survivor")
            members.roll_back()
            members.upgrade(f"generation=3 survivor={members.pod(2)}")
            members.delete_pods(0, 1, 2)
            members.wait(3)
