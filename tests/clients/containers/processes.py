"""Runs the pods of a rendered StatefulSet as plain processes on loopback addresses."""

import json
import re
import shutil
import socket
import subprocess
import time
from contextlib import ExitStack
from dataclasses import dataclass
from http.client import HTTPConnection, HTTPException
from pathlib import Path

NAME = "store-quorate"
CLIENT, PEER, METRICS = 2379, 2380, 2381
RESTART_SECONDS = 0.5

# The namespace of the release, and that of copies and drills. Each has its own addresses.
NAMESPACES = ["default", "drill"]

# The versions of Kubernetes whose rolling updates differ. The second one has MaxUnavailableStatefulSet.
VERSIONS = ["1.36", "1.37"]


def address(number: int, namespace: str) -> str:
    return f"127.0.{87 + NAMESPACES.index(namespace)}.{number + 1}"


@dataclass
class Pod:
    template: dict
    process: subprocess.Popen | None = None
    started: float = 0


class StatefulSet:
    """Does what the controller and the kubelet do, one step in each `reconcile`."""

    def __init__(self, server: Path, directory: Path, version: str, namespace: str = "default"):
        self.server, self.directory, self.version, self.namespace = server, directory, version, namespace
        self.backups = directory / "backups"
        self.pods: dict[int, Pod] = {}
        self.spec, self.variables = {}, {}
        with ExitStack() as held:
            free = (held.enter_context(socket.create_server((address(0, namespace), 0))).getsockname()[1] for _ in range(3))
            self.ports = dict(zip([CLIENT, PEER, METRICS], free, strict=True))

    def neighbour(self) -> "StatefulSet":
        """Returns one in another namespace, with empty volumes, and with the same ports and backups."""
        shutil.rmtree(self.directory / "drill", ignore_errors=True)
        (self.directory / "drill").mkdir()
        other = StatefulSet(self.server, self.directory / "drill", self.version, "drill")
        other.ports, other.backups = self.ports, self.backups
        return other

    def apply(self, objects: dict[str, dict]) -> None:
        self.spec, self.variables = objects["StatefulSet"]["spec"], objects["ConfigMap"]["data"]
        self.delete(*self.pods.keys() - set(self.numbers()))

    def numbers(self) -> range:
        return range(self.spec["replicas"])

    def reconcile(self) -> None:
        template = self.spec["template"]
        for number in self.numbers():
            pod = self.pods.setdefault(number, Pod(template))
            if (not pod.process or pod.process.poll() is not None) and time.monotonic() > pod.started + RESTART_SECONDS:
                self.start(number, pod)
        if self.spec["updateStrategy"]["type"] == "RollingUpdate" and self.outdated():
            self.delete(*self.due_for_update())

    def due_for_update(self) -> set[int]:
        outdated, unready = set(self.outdated()), {it for it in self.numbers() if not self.is_ready(it)}
        if self.version == "1.37" and unready:
            # All outdated pods that are not ready go at once. The others wait until every pod is ready.
            return outdated & unready
        # The update goes down from the last pod, and stops at one that is not ready.
        return outdated & {max(outdated | unready)}

    def start(self, number: int, pod: Pod) -> None:
        (container,) = pod.template["spec"]["containers"]
        variables = self.variables | {it["name"]: it["value"] for it in container["env"] if "value" in it}
        command = [self.server, *(self.localize(number, it) for it in container["command"][1:] + container["args"])]
        self.volume(number).mkdir(exist_ok=True)
        with self.log(number).open("a") as log:
            environment = {name: self.localize(number, value) for name, value in variables.items()}
            pod.process, pod.started = subprocess.Popen(command, env=environment, stdout=log, stderr=log), time.monotonic()

    def localize(self, number: int, text: str) -> str:
        own = address(number, self.namespace)
        text = text.replace("$(POD_NAME)", f"{NAME}-{number}").replace("$(POD_NAMESPACE)", self.namespace)
        text = text.replace("$(POD_IP)", own).replace("0.0.0.0", own)
        text = re.sub(rf"{NAME}-(\d+)\.[\w-]+\.(\w+)\.[\w.-]+", lambda host: address(int(host[1]), host[2]), text)
        text = re.sub(r":(2379|2380|2381)\b", lambda port: f":{self.ports[int(port[1])]}", text)
        return text.replace("/backups/", f"{self.backups}/").replace("/var/lib/etcd", str(self.volume(number)))

    def volume(self, number: int) -> Path:
        return self.directory / f"volume-{number}"

    def log(self, number: int) -> Path:
        return self.directory / f"{number}.log"

    def delete(self, *numbers: int) -> None:
        for number in self.pods.keys() & numbers:
            self.crash(number)
            del self.pods[number]

    def crash(self, number: int) -> None:
        """The pod stays, and starts again with its own template."""
        if process := self.pods[number].process:
            process.kill()
            process.wait()

    def lose_volumes(self, *numbers: int) -> None:
        self.delete(*numbers)
        for number in numbers:
            shutil.rmtree(self.volume(number), ignore_errors=True)

    def outdated(self) -> list[int]:
        return [number for number, pod in self.pods.items() if pod.template != self.spec["template"]]

    def is_ready(self, number: int) -> bool:
        return self.ask(number, METRICS, "/readyz") is not None

    def ask(self, number: int, port: int, path: str, body: dict | None = None) -> bytes | None:
        """Returns the answer of a pod, if it is a success."""
        connection = HTTPConnection(address(number, self.namespace), self.ports[port], timeout=0.5)
        try:
            connection.request("POST" if body else "GET", path, body and json.dumps(body))
            response = connection.getresponse()
            return response.read() if response.status == 200 else None
        except (OSError, HTTPException):
            return None
        finally:
            connection.close()
