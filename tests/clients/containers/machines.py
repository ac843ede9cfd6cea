"""Follows docs/start/install.md: the image in a container, and the other packages under systemd."""

import re
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from .tools import Podman, expect, run, until

MANUAL = Path(__file__).resolve().parents[3] / "docs/start/install.md"

INSTALL = "apt install ./quorate_*.deb"
STAYS_OFF = "if systemctl is-active quorate || systemctl is-enabled quorate; then exit 1; fi"

# How etcd gets a data directory that the default settings do not name, that directory, and how Quorate gets the settings.
SETUPS = [
    (
        """printf 'name: main\\ndata-dir: "/srv/etcd" # the large disk\\n# data-dir: /old\\n' >/etc/etcd.yml
        echo ETCD_CONFIG_FILE=/etc/etcd.yml >>/etc/default/etcd""",
        "/srv/etcd",
        """sed 's|/srv/etcd|/var/lib/quorate/default|' /etc/etcd.yml >/etc/quorate.yml
        echo ETCD_CONFIG_FILE=/etc/quorate.yml >>/etc/default/quorate""",
    ),
    (
        """mkdir /etc/systemd/system/etcd.service.d
        printf '[Service]\\nEnvironment=ETCD_DATA_DIR=/var/lib/etcd\\n' >/etc/systemd/system/etcd.service.d/data.conf""",
        "/var/lib/etcd",
        "rm -r /etc/systemd/system/etcd.service.d",
    ),
]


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


@dataclass
class Shell:
    """Runs scripts on a machine, in a directory with the packages."""

    podman: Podman
    container: str

    def __call__(self, script: str) -> str:
        return self.podman("exec", "--workdir=/srv", "--env=SYSTEMD_PAGER=", self.container, "bash", "-e", "-c", script)

    def wait_for_boot(self) -> None:
        until(lambda: self("systemctl is-active multi-user.target"), "systemd does not start")

    def reboot(self) -> None:
        self.podman("restart", "--time=60", self.container)
        self.wait_for_boot()


@contextmanager
def machine(podman: Podman, root: Path, packages: Path, directory: Path, *options: str, network: str = "none") -> Iterator[Shell]:
    """Boots a copy of a Debian system. The options are those of `podman run`."""
    run("cp", "--archive", root, directory)
    run("cp", *packages.glob("*.deb"), *packages.glob("*.tar.gz"), directory / "srv")
    (directory / "etc/apt/apt.conf.d/90tests").write_text("APT::Get::Assume-Yes true;\nAPT::Install-Recommends false;\n")
    # Without this capability, systemd would silently run the unit without its sandbox.
    # Where AppArmor is active, as on Ubuntu, podman's own profile would deny the mounts of that sandbox.
    rights = ["--cap-add=SYS_ADMIN", "--security-opt=apparmor=unconfined"]
    boot = ["--systemd=always", *rights, *options, "--rootfs", directory, "/usr/lib/systemd/systemd"]
    with podman.container(*boot, network=network) as name:
        shell = Shell(podman, name)
        shell.wait_for_boot()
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


def stays_down_when_cut_off(shell: Callable[[str], str]) -> None:
    """A shell stands in for the member. systemd restarts it after a failure, but not after the status of a cut-off member."""
    drop_in = "/run/systemd/system/quorate.service.d"
    for status, state in [(1, "auto-restart"), (3, "failed")]:
        shell(f"""systemctl stop quorate; systemctl reset-failed; mkdir -p {drop_in}
            printf '[Service]\\nExecStart=\\nExecStart=/bin/sh -c "exit {status}"\\n' >{drop_in}/exit.conf
            systemctl daemon-reload; systemctl start --no-block quorate""")
        wanted = {f"ExecMainStatus={status}", f"SubState={state}", "Result=exit-code"}
        until(lambda it=wanted: it <= set(shell("systemctl show quorate").split()), f"the unit does not have {wanted}")
    expect(shell("systemctl show --property=NRestarts --value quorate").strip() == "0", "a cut-off member is restarted")
    shell(f"rm -r {drop_in}; systemctl daemon-reload; systemctl reset-failed quorate; systemctl start quorate")


def purge_keeps_the_data(shell: Callable[[str], str]) -> None:
    """Leaves the machine without the package and its directory."""
    said = shell("apt remove quorate; apt purge quorate; test ! -e /etc/default/quorate")
    expect("stays in /var/lib/quorate" in said, f"the purge does not say where the data is: {said}")
    shell(INSTALL)
    has_greeting(shell, "/usr/bin/quorate")
    said = shell("systemctl stop quorate; rm -r /var/lib/quorate/default; apt purge quorate; test ! -e /var/lib/quorate")
    expect("stays in" not in said, f"the purge speaks of data that does not exist: {said}")


def debian_package(podman: Podman, root: Path, packages: Path, directory: Path) -> None:
    with machine(podman, root, packages, directory) as shell:
        shell(steps("Debian package")[0])
        shell("systemctl reload quorate; echo ETCD_LOG_LEVEL=warn >>/etc/default/quorate; systemctl restart quorate")
        has_greeting(shell, "/usr/bin/quorate")
        has_audit_log(shell)
        stays_down_when_cut_off(shell)
        purge_keeps_the_data(shell)

        shell("apt install etcd-server; etcdctl put greeting hello")
        there, back = steps("Replacing etcd's Debian package")
        install, move = there.split("\n", 1)
        expect("has the data of etcd" in shell(f"{install}\n{STAYS_OFF}"), "the package gives no advice")
        shell.reboot()
        shell(STAYS_OFF)
        shell(f"{install} --reinstall\n{STAYS_OFF}\n{move}")
        has_greeting(shell, "/usr/bin/quorate")
        shell("etcdctl put later 1")
        shell(back)
        shell.reboot()
        has_greeting(shell, "/usr/bin/etcd")
        expect("1" in shell("etcdctl get later"), "etcd lacks what was written to Quorate")
        shell(f"etcdctl put last 1\n{install}\n{STAYS_OFF}\n{move}")
        until(lambda: "1" in shell("etcdctl get last"), "Quorate serves its outdated directory")


def debian_setups(podman: Podman, root: Path, packages: Path, directory: Path) -> None:
    """Follows the advice that the package prints over other set-ups of etcd, and upgrades a member that has no majority."""
    with machine(podman, root, packages, directory) as shell:
        for configure_etcd, data, configure_quorate in SETUPS:
            shell(f"apt install etcd-server; install -d -o etcd {data}; {configure_etcd}")
            shell("systemctl daemon-reload; systemctl restart etcd; etcdctl put greeting hello")
            advice = shell(f"{INSTALL}\n{STAYS_OFF}")
            expect(f"because {data} has the data" in advice, f"the package names another directory than {data}: {advice}")
            shell.reboot()
            # As if somebody had not read the advice at first.
            shell(f"{STAYS_OFF}\nsystemctl start quorate || true\n{configure_quorate}")
            shell("\n".join(re.findall(r"^  ((?:systemctl|mkdir|mv|chown) .*)", advice, flags=re.MULTILINE)))
            has_greeting(shell, "/usr/bin/quorate")
            shell.reboot()
            has_greeting(shell, "/usr/bin/quorate")
            shell("apt purge quorate etcd-server; rm -r /var/lib/quorate")

        shell(f"{INSTALL}; systemctl stop quorate; rm -r /var/lib/quorate/default")
        shell("echo ETCD_INITIAL_CLUSTER=$(hostname)=http://localhost:2380,absent=http://127.0.0.1:1 >>/etc/default/quorate")
        said = shell(f"timeout 120 {INSTALL} --reinstall; systemctl show --property=ActiveState quorate")
        expect("is not ready yet" in said and "activating" in said, f"the package does not say why it has waited: {said}")


def archive(podman: Podman, root: Path, packages: Path, directory: Path) -> None:
    with machine(podman, root, packages, directory) as shell:
        shell(steps("Archive")[0])
        shell("etcdctl put greeting hello; systemctl restart quorate")
        has_greeting(shell, "/usr/local/bin/quorate")
