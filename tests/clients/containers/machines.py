"""Follows docs/start/install.md: the image in a container, and the other packages under systemd."""

import re
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

from .tools import Podman, expect, run, until

MANUAL = Path(__file__).resolve().parents[3] / "docs/start/install.md"


def image(podman: Podman, name: str) -> None:
    command = ["etcd", "--listen-client-urls=http://0.0.0.0:2379", "--advertise-client-urls=http://localhost:2379"]
    with podman.container("--volume=quorate:/var/lib/etcd", name, *command) as first:
        until(lambda: podman("exec", first, "etcdctl", "put", "greeting", "hello"), "no put succeeds")
    with podman.container("--volume=quorate:/var/lib/etcd", name, *command) as second:
        until(lambda: "hello" in podman("exec", second, "etcdctl", "get", "greeting"), "the key is missing")
        podman("exec", second, "etcdctl", "snapshot", "save", "/tmp/snapshot.db")
        podman("exec", second, "etcdutl", "snapshot", "status", "/tmp/snapshot.db")
        version = podman("exec", second, "etcd", "--version").split()[2]
        expect(name.split(":")[1].startswith(f"{version}-"), f"the tag of {name} does not begin with {version}")


def steps(heading: str) -> list[str]:
    """Returns the blocks of commands in a section of the manual."""
    section = MANUAL.read_text().split(f"\n## {heading}\n")[1].split("\n## ")[0]
    return re.findall(r"```sh\n(.*?)```", section, flags=re.DOTALL)


@contextmanager
def machine(podman: Podman, root: Path, packages: Path, directory: Path) -> Iterator[Callable[[str], str]]:
    """Boots a copy of a Debian system. Returns a shell in a directory with the packages."""
    run("cp", "--archive", root, directory)
    run("cp", *packages.glob("*.deb"), *packages.glob("*.tar.gz"), directory / "srv")
    (directory / "etc/apt/apt.conf.d/90tests").write_text("APT::Get::Assume-Yes true;\nAPT::Install-Recommends false;\n")
    # Without this capability, systemd would silently run the unit without its sandbox.
    # Where AppArmor is active, as on Ubuntu, podman's own profile would deny the mounts of that sandbox.
    rights = ["--cap-add=SYS_ADMIN", "--security-opt=apparmor=unconfined"]
    boot = ["--systemd=always", *rights, "--rootfs", directory, "/usr/lib/systemd/systemd"]
    with podman.container(*boot) as name:

        def shell(script: str) -> str:
            return podman("exec", "--workdir=/srv", "--env=SYSTEMD_PAGER=", name, "bash", "-e", "-c", script)

        until(lambda: shell("systemctl is-active multi-user.target"), "systemd does not start")
        yield shell


def has_greeting(shell: Callable[[str], str], program: str) -> None:
    until(lambda: "hello" in shell("etcdctl get greeting"), f"{program} does not serve the key")
    running = shell("cat /proc/$(systemctl show --property=MainPID --value etcd quorate | grep '[1-9]' | head -1)/cmdline")
    expect(running.split("\0")[0] == program, f"{running!r} runs in place of {program}")


def has_audit_log(shell: Callable[[str], str]) -> None:
    """Gives the unit the flags of docs/operate/audit-log.md."""
    flags = (MANUAL.parents[1] / "operate/audit-log.md").read_text().split("```sh\nquorate ")[1].split("\n")[0]
    shell(f"""echo 'DAEMON_ARGS="{flags}"' >>/etc/default/quorate; systemctl restart quorate; etcdctl put audited 1""")
    until(lambda: "audited" in shell(f"cat {flags.split()[1]}"), "the audit log lacks the put")


def debian_package(podman: Podman, root: Path, packages: Path, directory: Path) -> None:
    with machine(podman, root, packages, directory) as shell:
        shell(steps("Debian package")[0])
        shell("systemctl reload quorate; echo ETCD_LOG_LEVEL=warn >>/etc/default/quorate; systemctl restart quorate")
        has_greeting(shell, "/usr/bin/quorate")
        has_audit_log(shell)
        shell("apt remove quorate; test -d /var/lib/quorate/default; apt purge quorate; test ! -e /var/lib/quorate")

        shell("apt install etcd-server; etcdctl put greeting hello")
        there, back = steps("Replacing etcd's Debian package")
        install, move = there.split("\n", 1)
        stays_off = "if systemctl is-active quorate || systemctl is-enabled quorate; then exit 1; fi"
        expect("has the data of etcd" in shell(f"{install}\n{stays_off}"), "the package gives no advice")
        shell(f"{install} --reinstall\n{stays_off}\n{move}")
        has_greeting(shell, "/usr/bin/quorate")
        shell("etcdctl put later 1")
        shell(back)
        has_greeting(shell, "/usr/bin/etcd")
        expect("1" in shell("etcdctl get later"), "etcd lacks what was written to Quorate")
        shell(f"etcdctl put last 1\n{install}\n{stays_off}\n{move}")
        until(lambda: "1" in shell("etcdctl get last"), "Quorate serves its outdated directory")


def archive(podman: Podman, root: Path, packages: Path, directory: Path) -> None:
    with machine(podman, root, packages, directory) as shell:
        shell(steps("Archive")[0])
        shell("etcdctl put greeting hello; systemctl restart quorate")
        has_greeting(shell, "/usr/local/bin/quorate")
