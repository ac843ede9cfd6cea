"""Follows "Replace the CA" in docs/operate/tls.md beside Go clients, which read their files only when they start."""

import shutil
import time
from pathlib import Path

from runner import clients
from runner.cluster import Cluster

from .program import program

# Members check their files every second.
RELOAD_SECONDS = 3


def run(server: Path, directory: Path) -> None:
    command = [*clients.old_go_clientv3("3.7.4").command, "puts"]
    old, new, members, client = (directory / name for name in ["old", "new", "members", "client"])
    for authority in old, new:
        for arguments in ["init"], ["member", "a=127.0.0.1"], ["client", "app"]:
            clients.output([server, "cert", *arguments, f"--dir={authority}"])
    both = (old / "ca.crt").read_text() + (new / "ca.crt").read_text()

    def install(source: Path, name: str, target: Path) -> None:
        target.mkdir(exist_ok=True)
        for suffix in "crt", "key":
            shutil.copy(source / f"{name}.{suffix}", target / f"{target.name}.{suffix}")

    for name, target in ("member-a", members), ("client-app", client):
        install(old, name, target)
        shutil.copy(old / "ca.crt", target)
    flags = (f"--cert-file={members}/members.crt", f"--key-file={members}/members.key", f"--trusted-ca-file={members}/ca.crt")
    with Cluster(server, 1, directory, flags) as cluster:
        environment = cluster.environment | {"CERTS": str(client)}
        with program("a client that is not restarted", command, environment) as forgotten:
            forgotten.says("ok", "at first")
            (members / "ca.crt").write_text(both)
            time.sleep(RELOAD_SECONDS)
            install(new, "client-app", client)
            (client / "ca.crt").write_text(both)
            with program("the restarted client", command, environment) as restarted:
                restarted.says("ok", "after step 2")
                install(new, "member-a", members)
                cluster.restart(0)
                restarted.says("ok", "after step 3")
                forgotten.says("deadline exceeded", "after step 3")
                shutil.copy(new / "ca.crt", members)
                cluster.restart(0)
                restarted.says("ok", "after step 4")
