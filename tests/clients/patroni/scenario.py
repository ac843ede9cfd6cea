"""Two changes of PostgreSQL's leader, and a failure of the configuration store's leader, while a client
writes."""

import re
import subprocess
import time
from itertools import pairwise
from pathlib import Path

from runner.cluster import is_healthy

from .nodes import Nodes, until
from .store import Store

WRITER = Path(__file__).parent / "writer.py"
# Longer than Patroni's `retry_timeout`: a leader that cannot reach the store gives up in this time.
STORE_DOWN_SECONDS = 10
# PostgreSQL does not need the store to write, so this is only the delay of a busy machine.
PAUSE_SECONDS_MAX = 5
# Patroni logs this with a traceback when the member that it uses is killed during a request.
LOST_REQUEST = re.compile(r"etcd\.Etcd(Exception: POST \S+ request failed|ConnectionFailed: No more machines .*)")


class Writer:
    """The program that writes, and the writes that PostgreSQL has acknowledged."""

    def __init__(self, nodes: Nodes, directory: Path):
        self.output = directory / "acknowledged.txt"
        ports = ",".join(str(node.port) for node in nodes.all.values())
        with open(self.output, "wb") as output, open(directory / "writer.log", "wb") as log:
            self.process = subprocess.Popen([nodes.setup.python / "python", WRITER, ports], stdout=output, stderr=log)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()

    def acknowledged(self) -> dict[int, float]:
        """Returns the numbers and the times of their acknowledgement."""
        lines = self.output.read_text().splitlines(keepends=True)
        pairs = (line.split() for line in lines if line.endswith("\n"))
        return {int(number): float(time) for number, time in pairs}

    def wait(self):
        """Waits until a write that begins now is acknowledged."""
        writes = len(self.acknowledged())
        until(lambda: len(self.acknowledged()) > writes + 1, "no write is acknowledged")

    def pause(self, begin: float) -> float:
        """Returns the longest time without an acknowledgement since `begin`."""
        times = self.acknowledged().values()
        return max(after - before for before, after in pairwise(times) if after > begin)


def run(store: Store, nodes: Nodes, directory: Path, server: Path):
    """Prints a line after each step. Raises an exception if one fails. If the store runs another
    program than `server`, that takes it over."""
    begin = time.monotonic()

    def report(text: str):
        print(f"{time.monotonic() - begin:5.1f} s: {text}", flush=True)

    first = nodes.settle(timeline=1)
    report(f"{first} leads, two replicas stream")
    with Writer(nodes, directory) as writer:
        writer.wait()
        second = switchover(nodes, writer, first, report)
        third = failover(nodes, writer, second, report)
        if errors := exceptions(nodes):
            raise RuntimeError(f"a log of Patroni has a traceback: {errors[0]}")
        if store.cluster.server != server:
            take_over(store, nodes, writer, third, server, report)
        lose_store_leader(store, nodes, writer, third, report)
        writer.wait()
    check(nodes, writer, report)


def switchover(nodes: Nodes, writer: Writer, leader: str, report) -> str:
    at = time.monotonic()
    candidate = next(member["name"] for member in nodes.all[leader].members() if member["role"] == "sync_standby")
    nodes.switch(leader, candidate)
    if nodes.settle(timeline=2) != candidate:
        raise RuntimeError(f"{candidate} is not the leader after the switchover")
    writer.wait()
    report(f"planned switchover from {leader} to {candidate}: writes were interrupted for {writer.pause(at):.1f} s")
    return candidate


def failover(nodes: Nodes, writer: Writer, leader: str, report) -> str:
    at = time.monotonic()
    nodes.all[leader].kill()
    until(lambda: nodes.leader() not in (None, leader), f"no node has replaced {leader}")
    successor = nodes.leader()
    writer.wait()
    report(f"{leader} was killed, {successor} leads: writes were interrupted for {writer.pause(at):.1f} s")
    nodes.all[leader].start()
    if nodes.settle(timeline=3) != successor:
        raise RuntimeError(f"{successor} does not lead after {leader} has returned")
    report(f"{leader} is a replica again")
    return successor


def take_over(store: Store, nodes: Nodes, writer: Writer, leader: str, server: Path, report):
    at, cluster = time.monotonic(), store.cluster
    cluster.server = server
    for member, process in enumerate(cluster.processes):
        process.terminate()
        process.wait()
        cluster.start(member)
        if member > 0:
            until(lambda: is_healthy(cluster.client_urls[member]), "a switched member is not healthy")
    cluster.settle()
    # Patroni notices a lower term only when it renews its lock.
    since = time.monotonic()
    until(lambda: max(writer.acknowledged().values()) > since + STORE_DOWN_SECONDS, "no write is acknowledged")
    pause = writer.pause(at)
    if nodes.settle(timeline=3) != leader or pause > PAUSE_SECONDS_MAX:
        raise RuntimeError(f"{leader} does not lead after the takeover, or did not write for {pause:.1f} s")
    report(f"the store was taken over: {leader} still leads, longest pause {pause:.1f} s")


def lose_store_leader(store: Store, nodes: Nodes, writer: Writer, leader: str, report):
    at = time.monotonic()
    store.cluster.crash(store.leader(), STORE_DOWN_SECONDS)
    store.cluster.settle()
    writer.wait()
    pause = writer.pause(at)
    # Even if the leader gave up and was elected again, the timeline would change.
    if nodes.settle(timeline=3) != leader:
        raise RuntimeError(f"{leader} does not lead after the store's leader failed")
    if pause > PAUSE_SECONDS_MAX:
        raise RuntimeError(f"{leader} did not write for {pause:.1f} s when the store's leader failed")
    report(f"the store's leader was down for {STORE_DOWN_SECONDS} s: {leader} still leads, longest pause {pause:.1f} s")


def check(nodes: Nodes, writer: Writer, report):
    """Every node must have all acknowledged rows, and no log an unexpected exception."""
    acknowledged = set(writer.acknowledged())
    for name, node in nodes.all.items():
        until(lambda: acknowledged <= node.numbers(), f"{name} does not have all acknowledged rows")
    if errors := [error for error in exceptions(nodes) if not LOST_REQUEST.fullmatch(error)]:
        raise RuntimeError(f"a log of Patroni has a traceback: {errors[0]}")
    report(f"all {len(acknowledged)} acknowledged rows are on all nodes, on timeline 3")


def exceptions(nodes: Nodes) -> list[str]:
    """Returns the last line of each traceback in Patroni's logs."""
    logs = [(node.directory / "patroni.log").read_text(errors="replace") for node in nodes.all.values()]
    # Each entry begins with a date.
    entries = [entry for log in logs for entry in re.split(r"^(?=\d{4}-\d\d-\d\d )", log, flags=re.MULTILINE)]
    # A replica may try to connect to the PostgreSQL that the test has killed.
    entries = [entry for entry in entries if "ERROR: Exception when working with leader" not in entry]
    return [entry.strip().splitlines()[-1] for entry in entries if "Traceback (most recent call last)" in entry]
