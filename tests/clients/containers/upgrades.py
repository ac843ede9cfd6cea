"""Upgrades while pods are down, as in docs/start/helm.md."""

from .chart import NAME
from .cluster import Kubernetes, Members, namespace
from .tools import expect, refused, until

MORE_MEMORY = "resources.requests.memory=257Mi"


def wait_for_ready(members: Members, count: int) -> None:
    name = f"statefulset/{members.name}"
    until(lambda: members.space.get(name)["status"].get("readyReplicas", 0) == count, f"not exactly {count} pods are ready")


def break_pod(members: Members, number: int, remaining: int) -> None:
    """Gives a pod an image without Quorate. It stays unready until it is deleted."""
    members.space.kubectl("set", "image", f"pod/{members.pod(number)}", f"etcd={members.space.kubernetes.busybox}")
    wait_for_ready(members, remaining)


def kept_pods(members: Members) -> set[str]:
    """Returns the UIDs of the pods that remain when the controller has seen the last upgrade."""

    def is_seen() -> bool:
        found = members.space.get(f"statefulset/{members.name}")
        return bool(found["status"].get("observedGeneration") == found["metadata"]["generation"])

    until(is_seen, "the controller does not see the upgrade")
    return {it["metadata"]["uid"] for it in members.space.get("pods")["items"] if "deletionTimestamp" not in it["metadata"]}


def with_pods_down(kubernetes: Kubernetes) -> None:
    with namespace(kubernetes, "upgrades") as space:
        members = Members(space, NAME)
        members.upgrade()
        members.wait(3)
        with members.writing("an upgrade while the first pod is down"):
            break_pod(members, 0, remaining=2)
            first = kept_pods(members)
            refused(lambda: members.upgrade(MORE_MEMORY), f"not ready: {members.pod(0)};")
            refused(lambda: members.upgrade("podAnnotations.a=b"), f"would restart {members.pod(2)}")
            members.upgrade("founding=false")
            members.upgrade(MORE_MEMORY, "manualRestarts=true")
            refused(lambda: members.upgrade("manualRestarts=false"), f"not ready: {members.pod(0)};")
            expect(kept_pods(members) == first, "an upgrade has stopped a pod")
            members.delete_pods(0)
            wait_for_ready(members, 3)
            members.upgrade("manualRestarts=false")
            members.wait(3)

        with members.writing("the repair of a stuck update"):
            members.upgrade("extraArgs={--no-such-flag}")
            members.waits_for(2, "no-such-flag")
            members.upgrade("extraArgs=null")
            members.wait(3)

        break_pod(members, 0, remaining=2)
        members.upgrade(f"generation=2 survivor={members.pod(1)}")
        members.waits_for(2, "generation 2")
        members.delete_pods(0, 1)
        members.wait(3)
        members.has_all_writes(0, 1, 2)
        print("  a restore while the first pod is down", flush=True)

        def upgrade_on_1_37(*values: str) -> str:
            members.upgrade(*values, chart=kubernetes.chart_on_1_37)
            return members.strategy()

        second = kept_pods(members)
        expect(upgrade_on_1_37(f"generation=3 survivor={members.pod(0)} accept-loss") == "OnDelete", "a restore would not wait")
        expect(kept_pods(members) == second, "the restore has stopped a pod")
        members.delete_pods(2)
        members.waits_for(2, "generation 3")
        expect(upgrade_on_1_37() == "OnDelete", "another upgrade would end the wait")
        members.delete_pods(0, 1)
        members.wait(3)
        members.has_all_writes(0, 1, 2)
        expect(upgrade_on_1_37() == "RollingUpdate", "upgrades after a restore restart no pod")
        print("  a restore as on Kubernetes 1.37", flush=True)

        members.upgrade("replicas=5")
        members.wait(5)
        break_pod(members, 0, remaining=4)
        break_pod(members, 1, remaining=3)
        refused(lambda: members.upgrade("generation=3"), f"not ready: {members.pod(0)}, {members.pod(1)};")
        members.delete_pods(1)
        wait_for_ready(members, 4)
        with members.writing("an upgrade while one of five pods is down"):
            members.upgrade("generation=3")
            members.wait(5)
