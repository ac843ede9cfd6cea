"""Restores and rollbacks with Helm itself, as in docs/start/helm.md."""

import json
import re

from .chart import NAME
from .cluster import Kubernetes, Members, namespace
from .tools import expect, until


def time_of_backup(members: Members) -> str:
    """Waits for a backup of all writes so far."""
    revision = json.loads(members.inside(0, "get", "a", "--write-out=json"))["header"]["revision"]

    def find() -> re.Match | None:
        listed = members.space.kubectl("exec", members.pod(0), "--", "quorate", "backup", "list", "--all", "/backups/main")
        return re.search(rf"(\S+Z) +{revision} ", listed)

    until(find, "no backup has the last write")
    return find()[1]


def generations(kubernetes: Kubernetes) -> None:
    with namespace(kubernetes, "restores") as space:
        claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
        space.create("PersistentVolumeClaim", "backups", spec=claim)
        members = Members(space, NAME)
        members.upgrade("replicas=1", "backup.claim=backups", "backup.to=/backups/main", "backup.interval=2s")
        members.wait(1)
        with members.writing("growth, a rollback, and growth again"):
            members.upgrade("replicas=3")
            members.wait(3)
            members.roll_back()
            until(lambda: len(space.get("pods")["items"]) == 1, "the rollback keeps the pods")
            members.upgrade("replicas=3")
            members.wait(3)

        second = f"2 backup time={time_of_backup(members)}"
        members.inside(0, "del", "--prefix", "load/")
        time_of_backup(members)
        members.upgrade(f"generation={second}")
        members.waits_for(2, "the source is backup")
        members.roll_back()
        members.wait(3)
        expect(not members.written_keys(2), "the first generation does not go on")
        members.upgrade(f"generation={second}")
        members.waits_for(2, "the source is backup")
        members.delete_pods(0, 1)
        members.wait(3)
        members.has_all_writes(0, 1, 2)
        print("  a rollback in the middle of a restore, and a restore to a time: the deleted keys are back", flush=True)

        with members.writing("a rollback after the restore, and forward again"):
            members.roll_back()
            members.waits_for(2, f"{second}\\\" has begun")
            members.roll_back()
            members.wait(3)

        members.delete_claims(0, 2)
        members.delete_pods(0, 2)
        members.upgrade(f"generation=3 survivor={members.pod(1)}")
        members.waits_for(2, "generation 3")
        members.delete_pods(0, 1)
        members.wait(3)
        members.has_all_writes(0, 1, 2)
        print("  two lost volumes: the survivor has every write", flush=True)

        # The update stops the last pod first, so that pod misses the following writes.
        members.upgrade(f"generation=4 survivor={members.pod(2)}")
        members.waits_for(2, "the source is")
        members.inside(0, "put", "load/late", "x")
        members.acknowledged["load/late"] = 0
        members.delete_pods(0, 1)
        members.waits_for(2, "has a newer log")
        advised = re.findall(r'set the generation to \\"(4 survivor=[^\\]+)', space.kubectl("logs", members.pod(2)))[-1]
        members.upgrade(f"generation={advised}")
        members.delete_pods(0, 1, 2)
        members.wait(3)
        members.has_all_writes(0, 1, 2)
        print("  a stale survivor names a better one, which has every write", flush=True)
