"""The four machines of docs/start/production.md, on a network of their own."""

import os
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path

from .machines import Shell, machine
from .pages import DOCS, Block, blocks
from .tools import LIMIT_SECONDS, Podman, run, until

MEMBERS = ["db1", "db2", "db3"]
ADDRESSES = {"db1": "10.0.0.1", "db2": "10.0.0.2", "db3": "10.0.0.3", "admin": "10.0.0.9"}

# Large enough for the copies that the runbooks keep, and small enough to be filled.
DISK_SIZE = "2g"


class Site:
    """Runs commands as root, as after a login."""

    def __init__(self, shells: dict[str, Shell]):
        self.shells = shells

    def on(self, machines: list[str], script: str, code: int = 0) -> None:
        self.run(Block("the test's own commands", machines, script, code, is_check=False))

    def follow(self, page: str) -> None:
        for block in blocks(page):
            if block.is_check:
                until(partial(self.run, block), "a check of the manual fails")
            else:
                self.run(block)

    def run(self, block: Block) -> bool:
        """Uses all machines of the block at once, because a member may wait for the others."""
        with ThreadPoolExecutor() as pool:
            results = list(pool.map(partial(self.execute, block.script), block.machines))
        for number, done in enumerate(results):
            block.compare(done.returncode, done.stdout, shows_output=number == 0)
        return True

    def execute(self, script: str, name: str) -> subprocess.CompletedProcess[str]:
        shell = self.shells[name]
        login = ["timeout", str(LIMIT_SECONDS), "bash", "--login", "-c", f"exec 2>&1; cd; set -e\n{script}"]
        command = [*shell.podman.command, "exec", "--env=SYSTEMD_PAGER=", shell.container, *login]
        return subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)


@contextmanager
def namespace(name: str) -> Iterator[str]:
    unique = f"quorate-{os.getpid()}-{name}"
    run("ip", "netns", "add", unique)
    try:
        yield unique
    finally:
        run("ip", "netns", "delete", unique)


def plug_in(switch: str, host: str, name: str) -> None:
    """Connects the network namespace of a machine to the bridge in that of the switch."""
    run("ip", "-n", switch, "link", "add", name, "master", "bridge0", "up", "type", "veth", "peer", "eth0", "netns", host)
    run("ip", "-n", host, "address", "add", f"{ADDRESSES[name]}/24", "dev", "eth0")
    for link in ["lo", "eth0"]:
        run("ip", "-n", host, "link", "set", link, "up")


@contextmanager
def site(podman: Podman, root: Path, packages: Path, directory: Path) -> Iterator[Site]:
    """Provides what the walk-through lists under "What you need"."""
    (directory / "backups").mkdir(parents=True)
    shared = [f"--volume={directory}/backups:/mnt/backups", f"--mount=type=tmpfs,dst=/var/lib/quorate,tmpfs-size={DISK_SIZE}"]
    shared += [f"--add-host={name}:{address}" for name, address in ADDRESSES.items()]
    with ExitStack() as stack:
        switch, shells = stack.enter_context(namespace("switch")), {}
        run("ip", "-n", switch, "link", "add", "bridge0", "up", "type", "bridge")
        for name in ADDRESSES:
            host = stack.enter_context(namespace(name))
            plug_in(switch, host, name)
            booted = machine(podman, root, packages, directory / name, f"--hostname={name}", *shared, network=f"ns:/run/netns/{host}")
            shells[name] = stack.enter_context(booted)
            run("cp", *packages.glob("*.deb"), DOCS / "monitoring/alerts.yml", directory / name / "root")
        key = shells["admin"]("ssh-keygen -q -t ed25519 -N '' -f ~/.ssh/id_ed25519; cat ~/.ssh/id_ed25519.pub")
        (directory / "admin/root/.ssh/config").write_text("StrictHostKeyChecking accept-new\nLogLevel ERROR\n")
        for name in MEMBERS:
            (directory / name / "root/.ssh/authorized_keys").write_text(key)
        yield Site(shells)
