"""Copies of a namespace and of volumes, with the commands of docs/start/helm.md."""

import json
import re
import tempfile
from pathlib import Path

from .chart import NAME
from .cluster import Kubernetes, Members, Namespace, namespace
from .tools import expect, refused, run, until

MANUAL = Path(__file__).resolve().parents[3] / "docs/start/helm.md"

# What Velero copies of a release. The Secrets include the records of Helm.
KINDS = "configmaps,secrets,services,poddisruptionbudgets,statefulsets"


def steps(heading: str) -> list[str]:
    """Returns the blocks of commands in a section of the manual."""
    section = MANUAL.read_text().split(f"\n## {heading}\n")[1].split("\n## ")[0]
    return re.findall(r"```sh\n(.*?)```", section, flags=re.DOTALL)


def volume_of(space: Namespace, claim: str) -> str:
    return str(space.get(f"pv/{space.get(f'pvc/{claim}')['spec']['volumeName']}")["spec"]["local"]["path"])


def copy_claims(original: Namespace, copy: Namespace) -> None:
    for claim in original.get("pvc")["items"]:
        name = claim["metadata"]["name"]
        copy.create("PersistentVolumeClaim", name, spec={key: claim["spec"][key] for key in ["accessModes", "resources"]})
        until(lambda it=name: copy.get(f"pvc/{it}")["status"]["phase"] == "Bound", f"{name} gets no volume")
        run("cp", "--archive", f"{volume_of(original, name)}/.", volume_of(copy, name))


def copy_objects(original: Namespace, copy: Namespace) -> None:
    """Changes nothing but the namespace, and what the API server assigns."""
    for item in original.get(KINDS)["items"]:
        item["metadata"] = {key: value for key, value in item["metadata"].items() if key in ["name", "labels", "annotations"]}
        if item["kind"] == "Service" and item["spec"]["clusterIP"] != "None":
            del item["spec"]["clusterIP"], item["spec"]["clusterIPs"]
        if item["metadata"]["name"] != "kube-root-ca.crt":
            copy.kubectl("create", "--filename=-", text=json.dumps(item))


def member_list(members: Members) -> list[dict[str, object]]:
    return list(json.loads(members.inside(0, "member", "list", "--write-out=json"))["members"])


def copied_namespace(kubernetes: Kubernetes) -> None:
    """A release of the previous chart is upgraded, and then copied with its volumes and without them."""
    with namespace(kubernetes, "original") as space, namespace(kubernetes, "drill") as drill:
        members, copied = Members(space, NAME), Members(drill, NAME)
        members.upgrade(chart=kubernetes.previous_chart)
        members.wait(3)
        first = member_list(members)
        with members.writing("upgrade from the previous chart"):
            members.upgrade("founding=false")
            members.wait(3)
        expect(member_list(members) == first, "the upgrade has changed the members or their URLs")
        refused(lambda: members.upgrade("extraArgs={--force-new-cluster}"), "a cluster of its own")
        copied.acknowledged = dict(members.acknowledged)

        copy_claims(space, drill)
        with members.writing("a copy with volumes, and one without"), namespace(kubernetes, "empty") as empty:
            for copy in [drill, empty]:
                copy_objects(space, copy)
                for number in range(3):
                    Members(copy, NAME).waits_for(number, f"a copy of one in the namespace {space.name}")
        expect(member_list(members) == first, "a copy has changed the members")

        with members.writing("the use of the copy"), tempfile.TemporaryDirectory() as work:
            (script,) = steps("Use a copy of the namespace")
            script = script.replace("-n production ", f"-n {space.name} ").replace("-n drill ", "")
            drill.shell(f"CHART={kubernetes.chart}\n{script}", Path(work))
            copied.wait(3)
            copied.has_all_writes(0, 1, 2)
            copied.inside(0, "put", "load/of-the-drill", "x")
        expect("load/of-the-drill" not in members.written_keys(0), "the copy has written to the original")
        expect(member_list(members) == first, "the used copy has changed the members")
        restarts = [it["status"]["containerStatuses"][0]["restartCount"] for it in space.get("pods")["items"]]
        expect(not any(restarts), f"pods of the original have restarted: {restarts}")


def salvage(kubernetes: Kubernetes, program: Path) -> None:
    """Two pods exit because of their damage. The operator copies all volumes, salvages them, and restores the result."""
    with namespace(kubernetes, "salvage") as space, tempfile.TemporaryDirectory() as work:
        members = Members(space, NAME)
        members.upgrade()
        members.wait(3)
        with members.writing("writes"):
            pass
        for number in (0, 1):
            with min(Path(volume_of(space, f"data-{members.pod(number)}")).glob("data/member/log-*")).open("r+b") as log_file:
                log_file.write(b"damaged")
        members.delete_pods(0, 1)
        members.waits_for(0, "copy the data out of the pod")
        log = space.kubectl("logs", members.pod(0))
        expect("--force-new-cluster" not in log and "`quorate" not in log, f"a pod gives advice that it cannot follow: {log}")

        def follow(script: str) -> str:
            prelude = f"CHART={kubernetes.chart}; PATH={program.parent}:$PATH"
            return space.shell(f"{prelude}\n{script.replace('=busybox', f'={kubernetes.busybox}')}", Path(work))

        hold, copy, examine, bring, release = steps("Save, compare or salvage the data")
        follow(hold + copy)
        said = follow(examine.replace("\n", " 2>&1 || true\n"))
        expect((Path(work) / "salvaged.db").exists() and (Path(work) / "pod-2.db").exists(), f"nothing is saved: {said}")
        follow(bring + release)
        members.wait(3)
        members.has_all_writes(0, 1, 2)
