"""Moves only the events from etcd to Quorate, and back, as in docs/move/kubernetes.md."""

import json
import re
import subprocess
from pathlib import Path

from .api import Api
from .events import CORE
from .nodes import Node, output, until

MANUAL = Path(__file__).resolve().parents[3] / "docs/move/kubernetes.md"


def there_and_back(node: Node, api: Api, server: Path, etcdctl: Path) -> None:
    page = MANUAL.read_text().replace("10.0.0.1", node.address)
    page = page.replace("$PKI", str(node.pki / "etcd")).replace("/var/lib", str(node.directory))
    flags = re.findall(r"(?s)\nquorate (--name events.*?)```", page)[0].replace("\\", "").split()
    override = re.findall(r"- (--etcd-servers-overrides=.*)", page)[0]
    usual_flags = node.apiserver.flags
    tls = [f"--{flag}={node.pki / 'etcd' / file}" for flag, file in [("cacert", "ca.crt"), ("cert", "peer.crt"), ("key", "peer.key")]]

    def restart(*more: str) -> None:
        node.apiserver.kill()
        node.apiserver.flags = [*usual_flags, *more]
        node.apiserver.start()
        api.wait_until_ready()

    def write(name: str, visible: set[str]) -> None:
        event = {"metadata": {"name": name}, "involvedObject": {"kind": "Pod", "namespace": "default", "name": "a"}}
        until(lambda: api.request("POST", f"{CORE}/events", event)[0] in (201, 409), "no event is accepted")
        until(lambda: api.create(name), "no ConfigMap is accepted")
        listed = json.loads(api.request("GET", f"{CORE}/events?fieldSelector=involvedObject.name=a")[1])["items"]
        if (names := {it["metadata"]["name"] for it in listed}) != visible:
            raise RuntimeError(f"the events are {names} instead of {visible}")

    write("before", {"before"})
    with open(node.directory / "events.log", "wb") as log, subprocess.Popen([server, *flags], stderr=log) as member:
        try:
            restart(override)
            write("during", {"during"})
            keys = output(etcdctl, f"--endpoints={override.split('#')[1]}", *tls, "get", "/", "--prefix", "--keys-only").split()
        finally:
            member.kill()
    if "/registry/events/default/during" not in keys or not all(key.startswith("/registry/events/") for key in keys):
        raise RuntimeError(f"Quorate must have only the events, but has {keys}")
    until(lambda: api.create("without-events"), "other objects need Quorate")
    restart()
    write("after", {"before", "after"})
    if not {"before", "during", "without-events", "after"} <= api.names():
        raise RuntimeError("ConfigMaps are missing")
    print("events moved to Quorate and back; the other objects stayed in etcd", flush=True)
