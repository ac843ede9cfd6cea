"""Control plane nodes without a kubelet: their static pods run as processes.

All nodes share one network namespace. Each has an address of its own on the loopback interface.
"""

import json
import re
import shutil
import subprocess
import time
import urllib.error
import urllib.request
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

ADDRESSES = ["10.77.0.1", "10.77.0.2", "10.77.0.3"]
LIMIT_SECONDS = 120


@dataclass
class Programs:
    """The directories with the programs of Kubernetes and of etcd."""

    kubernetes: Path
    etcd: Path


def until(is_done: Callable[[], object], problem: str) -> None:
    deadline = time.monotonic() + LIMIT_SECONDS
    while not is_done():
        if time.monotonic() > deadline:
            raise RuntimeError(f"after {LIMIT_SECONDS} s, {problem}")
        time.sleep(0.05)


def output(*command: object, environment: dict[str, str] | None = None) -> str:
    done = subprocess.run([str(part) for part in command], capture_output=True, text=True, env=environment, check=False)
    if done.returncode != 0:
        raise RuntimeError(f"{command[0]} {command[1]}: {done.stderr.strip()}")
    return done.stdout


def add_addresses() -> None:
    output("ip", "link", "set", "lo", "up")
    for address in ADDRESSES:
        output("ip", "address", "add", f"{address}/32", "dev", "lo")


class Pod:
    """The command of a manifest."""

    def __init__(self, manifest: Path, program: Path, number: int):
        commands = re.findall(r"^    - (--.*)$", manifest.read_text(), flags=re.MULTILINE)
        self.flags = [flag.replace("127.0.0.1", f"127.0.0.{number}") for flag in commands]
        self.program = program
        self.log = manifest.with_suffix(".log")
        self.process: subprocess.Popen[bytes] | None = None

    def start(self) -> None:
        with open(self.log, "ab") as log:
            self.process = subprocess.Popen([self.program, *self.flags], stdout=log, stderr=log)

    def stop(self) -> None:
        if self.process:
            self.process.terminate()
            self.process.wait(LIMIT_SECONDS)

    def kill(self) -> None:
        if self.process:
            self.process.kill()
            self.process.wait()


class Node:
    """The certificates and manifests that kubeadm generates for the node with this number."""

    def __init__(self, number: int, programs: Programs, parent: Path):
        self.number, self.programs = number, programs
        self.name, self.address = f"node{number}", ADDRESSES[number - 1]
        self.directory = parent / self.name
        self.pki, self.data_dir = self.directory / "pki", self.directory / "etcd"
        self.peer_url = f"https://{self.address}:2380"
        (self.pki / "etcd").mkdir(parents=True)
        if number > 1:
            for name in ["ca.crt", "ca.key"]:
                shutil.copy(parent / "node1/pki/etcd" / name, self.pki / "etcd")
        (self.directory / "kubeadm.yaml").write_text(self.configuration())
        self.kubeadm("certs", "all")
        self.kubeadm("kubeconfig", "super-admin", "--kubeconfig-dir", self.directory)
        self.kubeadm("etcd", "local", "--dry-run")
        self.kubeadm("control-plane", "apiserver", "--dry-run")
        manifests = self.directory / "manifests"
        self.etcd = Pod(manifests / "etcd.yaml", programs.etcd / "etcd", number)
        self.apiserver = Pod(manifests / "kube-apiserver.yaml", programs.kubernetes / "kube-apiserver", number)

    def configuration(self) -> str:
        """As after `kubeadm join`, the flags of a member list only the earlier ones."""
        etcd_version = output(self.programs.etcd / "etcd", "--version").split()[2]
        local = {
            "dataDir": str(self.data_dir),
            "imageTag": f"{etcd_version}-0",
            "serverCertSANs": [f"127.0.0.{self.number}"],
            # A connection to an address of the same host comes from that address.
            "peerCertSANs": ADDRESSES,
            "extraArgs": [
                {"name": "initial-cluster", "value": initial_cluster(self.number)},
                {"name": "initial-cluster-state", "value": "new" if self.number == 1 else "existing"},
            ],
        }
        node = {
            "kind": "InitConfiguration",
            "nodeRegistration": {"name": self.name, "criSocket": f"unix://{self.directory}/none.sock"},
            "localAPIEndpoint": {"advertiseAddress": self.address},
        }
        cluster = {
            "kind": "ClusterConfiguration",
            # Without a version, kubeadm would look up the newest one.
            "kubernetesVersion": re.findall(r"v\d+\.\d+\.\d+", self.version())[0],
            "certificatesDir": str(self.pki),
            "etcd": {"local": local},
        }
        return "\n---\n".join(json.dumps({"apiVersion": "kubeadm.k8s.io/v1beta4", **it}) for it in [node, cluster])

    def version(self) -> str:
        return output(self.programs.kubernetes / "kubeadm", "version", "--output=short")

    def kubeadm(self, *arguments: object) -> None:
        command = [self.programs.kubernetes / "kubeadm", "init", "phase", *arguments]
        environment = {"KUBEADM_INIT_DRYRUN_DIR": str(self.directory / "manifests")}
        output(*command, "--config", self.directory / "kubeadm.yaml", environment=environment)

    def etcdctl(self, program: Path, *arguments: object) -> str:
        certificates = self.pki / "etcd"
        return output(
            program,
            *arguments,
            f"--endpoints=https://{self.address}:2379",
            f"--cacert={certificates / 'ca.crt'}",
            f"--cert={certificates / 'healthcheck-client.crt'}",
            f"--key={certificates / 'healthcheck-client.key'}",
        )

    def probe(self, path: str) -> tuple[int, str]:
        """Asks the member as the kubelet does. The status is 0 if it does not answer."""
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        try:
            with opener.open(f"http://127.0.0.{self.number}:2381{path}", timeout=5) as answer:
                return answer.status, answer.read().decode()
        except urllib.error.HTTPError as error:
            return error.code, error.read().decode()
        except OSError:
            return 0, ""

    def wait_until_ready(self) -> None:
        until(lambda: self.probe("/readyz")[0] == 200, f"the member on {self.name} is not ready")


def initial_cluster(count: int) -> str:
    return ",".join(f"node{number}=https://{ADDRESSES[number - 1]}:2380" for number in range(1, count + 1))
