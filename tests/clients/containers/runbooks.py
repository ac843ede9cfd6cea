"""Follows the walk-through of the manual. Then causes the disaster of each runbook, and follows that runbook."""

from collections.abc import Callable
from functools import partial
from pathlib import Path

from .machines import INSTALL, machine
from .pages import Block
from .site import MEMBERS, Site, site
from .tools import Podman, until

DATA = "/var/lib/quorate/default"
CONFIGURATION = "/etc/quorate/quorate.yml"
ADMIN = ["admin"]
STOP = "systemctl stop quorate"
START = "systemctl start --no-block quorate"

# Overwrites a value in the middle of the Raft log.
DAMAGE = f"sed -i s/intact-value/broken-value/ {DATA}/member/log-*"


def wait(site: Site, machines: list[str], script: str) -> None:
    until(partial(site.run, Block("a wait of the test", machines, script, 0, is_check=True)), "a condition does not hold")


def write_to_the_log(site: Site) -> None:
    site.on(ADMIN, "etcdctl put app/victim intact-value; for n in 1 2 3; do etcdctl put app/later $n; done")
    # Without a clean stop, no checkpoint replaces these entries.
    wait(site, MEMBERS, f"grep -q intact-value {DATA}/member/log-*")
    site.on(MEMBERS, "systemctl kill --signal=KILL quorate; systemctl stop quorate")


def offer_a_newer_package(site: Site) -> None:
    """The package has the same program, but a higher version, so that `apt` installs it."""
    unpack = "dpkg-deb --raw-extract quorate_*.deb package; sed -i '/^Version:/s/$/.1/' package/DEBIAN/control"
    site.on(MEMBERS, f"{unpack}; dpkg-deb -Znone --build package quorate_*.deb")


def lose_a_member(site: Site) -> None:
    site.on(["db3"], f"{STOP}; rm -r {DATA}/*")


def damage_a_member(site: Site) -> None:
    write_to_the_log(site)
    site.on(["db3"], f"{DAMAGE}; {START}")


def fill_a_disk(site: Site) -> None:
    site.on(["db3"], "rm -rf /var/lib/quorate/{replaced,before-*}; cat /dev/zero >/var/lib/quorate/archive.tar || true")
    # The member has reserved space for some writes.
    put = "head -c 1000000 /dev/zero | ETCDCTL_ENDPOINTS=https://db1:2379 etcdctl put app/large"
    wait(site, ADMIN, f"for n in $(seq 10); do {put}; done; ! curl --fail --silent http://db3:2381/health")


def exceed_the_quota(site: Site) -> None:
    for name in MEMBERS:
        site.on([name], f"echo 'quota-backend-bytes: 10000000' >>{CONFIGURATION}; systemctl restart quorate")
    wait(site, ADMIN, "head -c 1000000 /dev/zero | etcdctl put app/large 2>&1 | grep 'database space exceeded'")


def expire_the_certificates(site: Site) -> None:
    for name in MEMBERS:
        sign = "-CA certs/ca.crt -CAkey certs/ca.key -not_before 20200101000000Z -not_after 20210101000000Z"
        site.on(ADMIN, f"openssl x509 -in certs/member-{name}.crt {sign} -out old.crt; scp old.crt {name}:/etc/quorate/member.crt")


def lose_the_quorum(site: Site) -> None:
    site.on(["db2", "db3"], f"systemctl disable --now quorate; rm -r {DATA}")


def lose_all_members(site: Site) -> None:
    site.on(ADMIN, "etcdctl put app/last 1")
    wait(site, ADMIN, "quorate kv get app/last --from /mnt/backups/main")
    site.on(MEMBERS, f"systemctl disable --now quorate; rm -r {DATA}")


def damage_the_majority(site: Site) -> None:
    write_to_the_log(site)
    site.on(["db2", "db3"], DAMAGE)
    site.on(MEMBERS, START)


def roll_back_the_majority(site: Site) -> None:
    site.on(MEMBERS, f"{STOP}; cp -a {DATA} /var/lib/quorate/old")
    # As the leader, db3 would remember what the others have acknowledged, and would stop them instead.
    site.on(["db1", "db2"], "systemctl start quorate")
    site.on(["db3"], "systemctl start quorate")
    site.on(ADMIN, "etcdctl put app/orders/1 paid; ETCDCTL_ENDPOINTS=https://db3:2379 etcdctl get app/orders/1")
    site.on(["db3"], STOP)
    site.on(["db1", "db2"], STOP)
    site.on(["db1", "db2"], f"rm -r {DATA}; mv /var/lib/quorate/old {DATA}; systemctl start quorate")
    site.on(ADMIN, "etcdctl put app/orders/2 open")
    # A membership change needs voters that have been connected for five seconds.
    site.on(["db3"], f"sleep 5; {START}")


# Each page begins with the cluster that the page before it has left.
PAGES: dict[str, Callable[[Site], None]] = {
    "operate/upgrade.md": offer_a_newer_package,
    "recover/replace.md": lose_a_member,
    "recover/repair.md": damage_a_member,
    "recover/certificate-expired.md": expire_the_certificates,
    "recover/disk-full.md": fill_a_disk,
    "recover/quota.md": exceed_the_quota,
    "recover/lost-quorum.md": lose_the_quorum,
    "recover/restore.md": lose_all_members,
    "recover/salvage.md": damage_the_majority,
    "recover/diverged.md": roll_back_the_majority,
}


def runbooks(podman: Podman, root: Path, packages: Path, directory: Path) -> None:
    with site(podman, root, packages, directory) as machines:
        machines.follow("start/production.md")
        for page, cause in PAGES.items():
            print(f"  {page}", flush=True)
            # A runbook must not find the messages of an earlier disaster.
            machines.on(MEMBERS, "journalctl --rotate --vacuum-time=1us")
            cause(machines)
            machines.follow(page)


def first_program(podman: Podman, root: Path, packages: Path, directory: Path) -> None:
    with machine(podman, root, packages, directory) as shell:
        shell(f"{INSTALL}; {STOP}; systemd-run quorate dev --port 2379")
        until(lambda: shell("etcdctl get any-key; echo ready"), "the cluster does not serve")
        Site({"your machine": shell}).follow("start/first-program.md")
