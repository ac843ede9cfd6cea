"""Replaces etcd below a running API server, and then backs up and restores as Kubernetes' documentation says."""

import json
import shutil
import time
from contextlib import ExitStack
from itertools import pairwise
from pathlib import Path

from . import events, overrides
from .api import Api, Load
from .nodes import (
    ADDRESSES,
    Node,
    Programs,
    add_addresses,
    initial_cluster,
    output,
    until,
)


def run(server: Path, programs: Programs, etcdctl: Path, directory: Path) -> None:
    """Prints a line after each step. Raises an exception if one fails."""
    add_addresses()
    nodes = [Node(number, programs, directory) for number in range(1, len(ADDRESSES) + 1)]
    with ExitStack() as running:
        for node in nodes:
            running.callback(node.etcd.kill)
            running.callback(node.apiserver.kill)
        start_etcd(nodes, etcdctl)
        # Each API server uses only the member on its node. This one completes the majority.
        nodes[1].apiserver.start()
        api = Api(nodes[1])
        api.wait_until_ready()
        print("kube-apiserver runs on three members of etcd", flush=True)
        overrides.there_and_back(nodes[1], api, server, etcdctl)
        switch(nodes, api, server)
        # They take effect when `restore` starts it again.
        nodes[1].apiserver.flags += events.API_SERVER_FLAGS
        restore(nodes, api, etcdctl, directory / "snapshot.db")
        events.flood(nodes[1], api, server)


def start_etcd(nodes: list[Node], etcdctl: Path) -> None:
    """Like kubeadm, adds each member as a learner, and promotes it."""

    def succeeds(*arguments: object) -> bool:
        try:
            nodes[0].etcdctl(etcdctl, "member", *arguments)
        except RuntimeError:
            return False
        return True

    def join(node: Node) -> None:
        until(lambda: succeeds("add", node.name, "--learner", f"--peer-urls={node.peer_url}"), "etcd adds no member")
        node.etcd.start()
        members = json.loads(nodes[0].etcdctl(etcdctl, "member", "list", "--write-out=json"))["members"]
        learner = next(member["ID"] for member in members if member.get("isLearner"))
        until(lambda: succeeds("promote", f"{learner:x}"), "etcd promotes no member")

    nodes[0].etcd.start()
    nodes[0].wait_until_ready()
    for node in nodes[1:]:
        join(node)
        node.wait_until_ready()


def switch(nodes: list[Node], api: Api, server: Path) -> None:
    load, lists = Load(api), api.lists()
    for node in nodes:
        load.wait()
        begin = time.monotonic()
        node.etcd.stop()
        stopped = time.monotonic()
        node.etcd.program = server
        node.etcd.start()
        if node is nodes[0]:
            until(lambda: "still missing" in nodes[0].probe("/readyz")[1], "node1 does not say whom it waits for")
            if (nodes[0].probe("/livez")[0], nodes[0].probe("/readyz")[0]) != (200, 503):
                raise RuntimeError("the waiting member must be live, but not ready")
        else:
            node.wait_until_ready()
        print(f"{node.name}: etcd stopped in {stopped - begin:.1f} s, Quorate started in {time.monotonic() - stopped:.1f} s")
    load.wait()
    load.stop()
    if lost := load.acknowledged.keys() - api.names():
        raise RuntimeError(f"{len(lost)} acknowledged ConfigMaps are missing")
    if api.lists() != lists:
        raise RuntimeError("kube-apiserver has listed all ConfigMaps again")
    pause = max(after - before for before, after in pairwise(load.acknowledged.values()))
    print(f"switched: {len(load.acknowledged)} writes kept and watched, no new list, longest pause {pause:.1f} s")


def restore(nodes: list[Node], api: Api, etcdctl: Path, file: Path) -> None:
    expected = api.names()
    nodes[0].etcdctl(etcdctl, "snapshot", "save", file)
    etcdutl = nodes[0].programs.etcd / "etcdutl"
    output(etcdutl, "snapshot", "status", file)
    until(lambda: api.create("after-the-backup"), "no write is acknowledged")
    nodes[1].apiserver.kill()
    for node in nodes:
        node.etcd.stop()
    begin = time.monotonic()
    for node in nodes:
        shutil.rmtree(node.data_dir)
        member = [f"--name={node.name}", f"--initial-advertise-peer-urls={node.peer_url}"]
        cluster = [f"--initial-cluster={initial_cluster(len(nodes))}", "--bump-revision=1000000000", "--mark-compacted"]
        output(etcdutl, "snapshot", "restore", file, f"--data-dir={node.data_dir}", *member, *cluster)
        node.etcd.start()
    for node in nodes:
        node.wait_until_ready()
    took = time.monotonic() - begin
    nodes[1].apiserver.start()
    api.wait_until_ready()
    if api.names() != expected or not api.create("after-the-restore"):
        raise RuntimeError("the restored cluster has other ConfigMaps than the snapshot, or accepts no write")
    print(f"restored with etcdutl: {len(expected)} ConfigMaps, ready after {took:.1f} s")
