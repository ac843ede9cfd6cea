"""A namespace of a Kubernetes cluster, the members in it, and a client that writes to them."""

import json
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from itertools import cycle, pairwise
from pathlib import Path

from .tools import Failure, expect, run, until

# The namespaces that the tests create and delete have this prefix.
PREFIX = "quorate-test-"

OF_RELEASE = "-l=app.kubernetes.io/instance=store"

# How many volumes a case may use on the private node, which has no provisioner.
VOLUMES = 16


@dataclass
class Kubernetes:
    """What the cases need."""

    kubectl: Path
    helm: Path
    context: str
    chart: Path
    # The images with Quorate and with etcd.
    quorate: str
    etcd: str
    # The image with a shell and tar.
    busybox: str
    # The chart of the previous release.
    previous_chart: Path
    # The chart as it behaves on Kubernetes 1.37.
    chart_on_1_37: Path
    # The directory of the private node; `None` in another cluster.
    node: Path | None


class Namespace:
    """Runs kubectl and helm in a namespace."""

    def __init__(self, kubernetes: Kubernetes, name: str):
        self.kubernetes, self.name = kubernetes, PREFIX + name

    def kubectl(self, *arguments: object, text: str = "") -> str:
        own = self.kubernetes
        return run(own.kubectl, f"--context={own.context}", f"--namespace={self.name}", *arguments, text=text)

    def helm(self, *arguments: object) -> str:
        own = self.kubernetes
        return run(own.helm, f"--kube-context={own.context}", f"--namespace={self.name}", *arguments)

    def shell(self, script: str, directory: Path) -> str:
        """Runs commands of the manual, in which kubectl and helm mean this namespace."""
        own = self.kubernetes
        kubectl = f'kubectl() {{ {own.kubectl} --context={own.context} --namespace={self.name} "$@"; }}'
        helm = f'helm() {{ {own.helm} --kube-context={own.context} --namespace={self.name} "$@"; }}'
        return run("bash", "-euo", "pipefail", "-c", "\n".join([kubectl, helm, f"cd {directory}", script]))

    def create(self, kind: str, name: str, **fields: object) -> None:
        created = {"apiVersion": "v1", "kind": kind, "metadata": {"name": name}, **fields}
        self.kubectl("create", "--filename=-", text=json.dumps(created))

    def get(self, what: str) -> dict:
        return json.loads(self.kubectl("get", what, "--output=json"))

    def add_volumes(self, directory: Path) -> None:
        on_node = {"key": "kubernetes.io/hostname", "operator": "Exists"}
        for name in (f"{self.name}-{number}" for number in range(VOLUMES)):
            (directory / name).mkdir()
            volume = {
                "capacity": {"storage": "8Gi"},
                "accessModes": ["ReadWriteOnce"],
                "local": {"path": str(directory / name)},
                "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [on_node]}]}},
            }
            self.create("PersistentVolume", name, spec=volume)


@contextmanager
def namespace(kubernetes: Kubernetes, name: str) -> Iterator[Namespace]:
    """Prints the pods and their logs after a failure."""
    space = Namespace(kubernetes, name)
    space.create("Namespace", space.name)
    try:
        space.kubectl("label", "namespace", space.name, "pod-security.kubernetes.io/enforce=restricted")
        if kubernetes.node:
            space.add_volumes(kubernetes.node)
        yield space
    except Failure:
        print(space.kubectl("get", "pods,pvc", "--output=wide"))
        print(space.kubectl("logs", OF_RELEASE, "--prefix", "--tail=15", "--ignore-errors"))
        raise
    finally:
        space.kubectl("delete", "namespace", space.name, "--wait=false")


class Members:
    """The StatefulSet of a release."""

    def __init__(self, space: Namespace, name: str, flags: tuple[str, ...] = ()):
        self.space, self.name, self.flags = space, name, flags
        self.acknowledged: dict[str, float] = {}

    def upgrade(self, *values: str, chart: Path | None = None, reuse: str = "--reset-then-reuse-values") -> None:
        """Installs Quorate's chart, or changes values."""
        own = self.space.kubernetes
        image = "image.repository={},image.tag={}".format(*own.quorate.split(":"))
        # Chart 0.4.0 does not know this value.
        access = () if chart else ("auth.allowOpen=true",)
        sets = (f"--set={value}" for value in (image, "resources.requests.cpu=10m", *access, *values))
        others = reuse if self.is_ours() else "--reset-values"
        self.space.helm("upgrade", "--install", others, "store", chart or own.chart, *sets)

    def strategy(self) -> str:
        return str(self.space.get(f"statefulset/{self.name}")["spec"]["updateStrategy"]["type"])

    def roll_back(self) -> None:
        """Goes to the previous revision. A second call undoes the first."""
        self.space.helm("rollback", "store")

    def is_ours(self) -> bool:
        return any(it["chart"].startswith("quorate-") for it in json.loads(self.space.helm("list", "--output=json")))

    def pod(self, number: int) -> str:
        return f"{self.name}-{number}"

    def inside(self, number: int, *arguments: object) -> str:
        """Runs etcdctl in the pod of a member."""
        return self.space.kubectl("exec", self.pod(number), "--container=etcd", "--", "etcdctl", *self.flags, *arguments)

    def ids(self, number: int = 0) -> dict[str, int]:
        members = json.loads(self.inside(number, "member", "list", "--write-out=json"))["members"]
        return {member.get("name", ""): member["ID"] for member in members}

    def wait(self, count: int) -> None:
        """Waits until this many pods are up to date and ready."""

        def is_ready() -> bool:
            found = self.space.kubectl("get", "statefulsets,pods", OF_RELEASE, "--output=json")
            members, *pods = json.loads(found)["items"]
            status = members["status"]
            is_current = status.get("observedGeneration") == members["metadata"]["generation"]
            return is_current and len(pods) == count and all(serves(pod, status["updateRevision"]) for pod in pods)

        until(is_ready, f"{self.name} does not have {count} ready pods")

    def waits_for(self, number: int, reason: str) -> None:
        """Waits until a member says why it is not ready."""
        until(lambda: reason in self.space.kubectl("logs", self.pod(number)), f"{self.pod(number)} does not say {reason!r}")

    def delete_pods(self, *numbers: int) -> None:
        """Waits until these pods are gone. kubectl's own wait can take a new pod of the same name for the old one."""
        names = [self.pod(number) for number in numbers]

        def uids() -> set[str]:
            return {it["metadata"]["uid"] for it in self.space.get("pods")["items"] if it["metadata"]["name"] in names}

        old = uids()
        self.space.kubectl("delete", "pod", "--wait=false", *names)
        until(lambda: not old & uids(), f"{', '.join(names)} are not deleted")

    def delete_claims(self, *numbers: int) -> None:
        """A claim goes when no pod uses it."""
        self.space.kubectl("delete", "pvc", "--wait=false", *(f"data-{self.pod(number)}" for number in numbers))

    def restart(self) -> float:
        """Returns the duration of a rolling restart."""
        begin = time.monotonic()
        self.space.kubectl("rollout", "restart", f"statefulset/{self.name}")
        self.wait(3)
        return time.monotonic() - begin

    def has_all_writes(self, *numbers: int) -> None:
        for number in numbers:
            lost = self.acknowledged.keys() - self.written_keys(number)
            expect(not lost, f"{self.pod(number)} lacks {len(lost)} acknowledged writes")

    def written_keys(self, number: int) -> set[str]:
        """Returns the first answer. A ready pod gives none while DNS has an old address of its new leader."""
        answers: list[str] = []

        def has_answered() -> bool:
            answers.append(self.inside(number, "get", "--prefix", "--keys-only", "load/"))
            return True

        until(has_answered, f"{self.pod(number)} does not answer a read")
        return set(answers[0].split())

    @contextmanager
    def writing(self, what: str) -> Iterator[None]:
        """Writes before, during and after a procedure, and checks that the first three members have every key."""
        is_over, first = threading.Event(), len(self.acknowledged)

        def write() -> None:
            # It uses the pods in turn, as a Service would, and does not depend on DNS.
            numbers = cycle(range(3))
            while not is_over.wait(0.3):
                key = f"load/{time.monotonic_ns()}"
                try:
                    self.inside(next(numbers), "put", key, "x", "--dial-timeout=1s", "--command-timeout=1s")
                except Failure:
                    continue
                self.acknowledged[key] = time.monotonic()

        def goes_on() -> None:
            count = len(self.acknowledged)
            until(lambda: len(self.acknowledged) > count, "no write is acknowledged")

        writer = threading.Thread(target=write)
        writer.start()
        try:
            goes_on()
            begin = time.monotonic()
            yield
            took = time.monotonic() - begin
            goes_on()
        finally:
            is_over.set()
            writer.join()
        self.has_all_writes(0, 1, 2)
        times = list(self.acknowledged.values())[first:]
        pause = max(after - before for before, after in pairwise(times))
        print(f"  {what}: {took:.0f} s, {len(times)} writes kept, longest pause {pause:.0f} s", flush=True)


def serves(pod: dict, revision: str) -> bool:
    is_ready = any(it["type"] == "Ready" and it["status"] == "True" for it in pod["status"].get("conditions", []))
    metadata = pod["metadata"]
    return is_ready and metadata["labels"]["controller-revision-hash"] == revision and "deletionTimestamp" not in metadata
