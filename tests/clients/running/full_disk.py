"""The clients of a member whose disk fills up move to the other members."""

import subprocess
from contextlib import ExitStack
from pathlib import Path

from patroni.store import Store, encoded
from runner import clients
from runner.cluster import Cluster

from .program import program

HERE = Path(__file__).parent

# The last release that uses only the first endpoint which it can dial.
JETCD = "0.7.7"

# The log needs 64 MiB from the start, and the puts have more than the rest.
DISK_MIB = 72
PUTS, VALUE = 150, encoded("x" * (512 << 10))


def run(server: Path, directory: Path) -> None:
    python = clients.virtual_environment(clients.PROGRAMS / "patroni") / "python"
    libraries = clients.jetcd_libraries(JETCD)
    disk = directory / "m1.etcd"
    disk.mkdir()
    if subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={DISK_MIB}m", "tmpfs", disk], check=False).returncode:
        raise clients.Unavailable("no permission to mount a tmpfs")
    with ExitStack() as stack:
        stack.callback(subprocess.run, ["umount", "-l", disk], check=False)
        cluster = stack.enter_context(Cluster(server, 3, directory))
        store, urls = Store(cluster, is_secure=False), cluster.client_urls

        def put(key: str, value: str) -> None:
            store.call("kv/put", {"key": encoded(key), "value": value}, member=1)

        # Puts could fail while the full member hands over its leadership.
        second = store.call("maintenance/status", {}, member=1)["header"]["member_id"]
        store.call("maintenance/transfer-leadership", {"targetID": second}, member=store.leader())
        put("/service/db/leader", encoded("old"))
        first = urls[0].removeprefix("http://")
        patroni = stack.enter_context(program("Patroni", [python, "-I", HERE / "leader.py", first]))
        jetcd = stack.enter_context(program("jetcd", ["java", "-cp", f"{libraries}/*", HERE / "Puts.java", *urls]))
        patroni.says("old", "at first")
        jetcd.says("ok", "at first")
        for number in range(PUTS):
            put(f"filler/{number}", VALUE)
        put("/service/db/leader", encoded("new"))
        patroni.says("new", "with a full disk")
        jetcd.says("ok", "with a full disk")
        if "the other members go on without this one" not in (directory / "m1.log").read_text():
            raise RuntimeError("the disk is not full")
