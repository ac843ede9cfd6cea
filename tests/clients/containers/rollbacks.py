"""Checks the rule of docs/start/helm.md: earlier values may be applied again at any time.

One client writes to every pod in turn, ready or not. If two lineages serve, or an older or empty one comes back, it sees
a revision that does not rise.
"""

import json
import re
import shutil
import time
from base64 import b64encode
from collections.abc import Callable
from pathlib import Path
from random import Random
from typing import NamedTuple

from .processes import CLIENT, NAME, StatefulSet
from .rendering import render
from .tools import Failure, expect

STEPS = 5
LIMIT_SECONDS = 90

# Several elections fit into this time, so pods that can serve do.
WATCH_SECONDS = 3

FIRST_VALUES = {
    "peerTls": {"enabled": False},
    "backup": {"claim": "backups", "to": "/backups/main", "interval": "300ms"},
    "extraArgs": ["--heartbeat-interval=50", "--election-timeout=500"],
}


class Write(NamedTuple):
    key: str
    cluster: str
    revision: int


class Release:
    def __init__(self, helm: Path, chart: Path, pods: StatefulSet, seed: int):
        self.helm, self.chart, self.pods, self.random = helm, chart, pods, Random(seed)
        self.values, self.history, self.generation = FIRST_VALUES, [], 1
        # The acknowledged writes that no restore has undone.
        self.writes: list[Write] = []
        self.backups: set[Path] = set()
        # The folders with the backups of drills.
        self.of_drills: set[str] = set()

    def apply(self, values: dict) -> None:
        self.history.append(values)
        self.pods.apply(render(self.helm, self.chart, values, self.pods.namespace, self.pods.version))

    def upgrade(self, **changes: object) -> None:
        self.values = self.values | changes
        self.apply(self.values)

    def write(self, number: int) -> bool:
        key = b64encode(str(time.monotonic_ns()).encode()).decode()
        if answer := self.pods.ask(number, CLIENT, "/v3/kv/put", {"key": key}):
            header = json.loads(answer)["header"]
            write = Write(key, header["cluster_id"], int(header["revision"]))
            for last in self.writes[-1:]:
                expect(write.revision > last.revision, f"another lineage serves: pod {number} has acknowledged {write} after {last}")
            self.writes.append(write)
        return bool(answer)

    def run_until(self, is_done: Callable[[list[bool]], object], problem: str) -> None:
        """The condition gets whether each pod has accepted a write."""
        deadline = time.monotonic() + LIMIT_SECONDS
        while time.monotonic() < deadline:
            self.pods.reconcile()
            if is_done([self.write(it) for it in self.pods.numbers()]):
                return
            time.sleep(0.1)
        raise Failure(problem)

    def watch(self, seconds: float = WATCH_SECONDS) -> None:
        end = time.monotonic() + seconds
        self.run_until(lambda _: time.monotonic() > end, "the clock stands still")

    def settle(self) -> None:
        """Waits until all pods serve the newest values, and a backup has their writes."""
        self.run_until(lambda served: all(served) and not self.pods.outdated() and all(map(self.pods.is_ready, self.pods.numbers())), "not all pods serve")
        revision = self.writes[-1].revision
        self.run_until(lambda _: self.backed_up() >= revision, "no backup is written")

    def backed_up(self) -> int:
        """Returns the highest revision in a backup."""
        found = {it for it in self.pods.backups.rglob("*") if it.suffix in (".db", ".incremental") and self.of_drills.isdisjoint(it.parts)}
        expect(self.backups <= found, f"backups are lost: {self.backups - found}")
        self.backups = found
        return max((int(it.stem.split("_")[-1]) for it in found), default=0)

    def keys(self, number: int) -> set[str]:
        answers = []

        def has_answered(_: object) -> object:
            answers.append(self.pods.ask(number, CLIENT, "/v3/kv/range", {"key": "AA==", "range_end": "AA=="}))
            return answers[-1]

        self.run_until(has_answered, f"pod {number} answers no read")
        return {it["key"] for it in json.loads(answers[-1])["kvs"]}

    def check(self) -> None:
        self.settle()
        for number in self.pods.numbers():
            lost = {it.key for it in self.writes} - self.keys(number)
            expect(not lost, f"pod {number} lacks {len(lost)} acknowledged writes")

    def delete_some_pods(self) -> None:
        share = self.random.choice([0, 0.5, 1, 1])
        self.pods.delete(*(it for it in self.pods.numbers() if self.random.random() < share))

    def change(self) -> None:
        self.upgrade(replicas=3, founding=False, podAnnotations={"change": str(len(self.history))})

    def roll_back(self) -> None:
        """Applies earlier values for a while, and then the newest ones."""
        self.apply(self.random.choice(self.history))
        self.delete_some_pods()
        self.watch()
        self.upgrade()
        self.pods.delete(*self.pods.outdated())

    def lose_one_volume(self) -> None:
        if self.values["replicas"] == 1:
            self.lose_all_volumes()
        else:
            self.pods.lose_volumes(self.random.randrange(3))
            self.roll_back()

    def lose_all_volumes(self) -> None:
        self.pods.lose_volumes(0, 1, 2)
        self.roll_back()
        self.begin("backup", self.backed_up())

    def lose_a_majority(self) -> None:
        survivor, revision = self.random.choice(self.pods.numbers()), self.writes[-1].revision
        self.keys(survivor)
        self.pods.lose_volumes(*{0, 1, 2} - {survivor})
        # The last backup may have a write that the survivor has not received.
        self.begin(f"survivor={NAME}-{survivor} accept-loss", revision)

    def restore_a_revision(self) -> None:
        revision, mistake = self.backed_up(), len(self.writes)
        self.settle()
        undone = self.writes[mistake].key
        self.begin(f"backup revision={revision}", revision)
        expect(undone not in self.keys(0), "the restore has a later write")

    def restore_a_snapshot(self) -> None:
        file = max((it for it in self.backups if it.suffix == ".db"), key=lambda it: it.stat().st_mtime)
        self.begin(f"snapshot=/{file.relative_to(self.pods.directory)}", int(file.stem.split("_")[-1]))

    def begin_empty(self) -> None:
        self.begin("empty", 0)

    def fail_to_restore(self) -> None:
        self.apply(self.values | {"generation": f"{self.generation + 1} backup id=999"})
        self.delete_some_pods()
        self.watch()
        self.upgrade()
        self.pods.delete(*self.pods.outdated())

    def copy_the_namespace(self) -> None:
        """Runs the same objects in another namespace, with copies of some volumes. They must neither serve nor disturb."""
        copy = self.pods.neighbour()
        copy.spec, copy.variables = self.pods.spec, self.pods.variables
        for number in self.pods.numbers():
            if self.random.random() < 0.7:
                self.pods.delete(number)
                shutil.copytree(self.pods.volume(number), copy.volume(number))
        end = time.monotonic() + 2 * WATCH_SECONDS

        def is_over(_: object) -> bool:
            copy.reconcile()
            expect(not any(map(copy.is_ready, copy.numbers())), "a pod of the copy is ready")
            return time.monotonic() > end

        try:
            self.run_until(is_over, "the clock stands still")
        finally:
            copy.delete(*copy.pods)

    def drill(self) -> None:
        """Another release restores the backups, and writes its own to the same location. Later, this one loses its volumes."""
        own, self.generation = self.generation, self.generation + 1
        self.of_drills.add(f"generation-{self.generation}")
        drill = Release(self.helm, self.chart, self.pods.neighbour(), 0)
        try:
            drill.upgrade(**self.values | {"generation": f"{self.generation} backup"})
            drill.settle()
            self.run_until(lambda _: self.has_logged(f"after generation {self.generation} had begun"), "no pod notices the drill")
        finally:
            drill.pods.delete(*drill.pods.pods)
        self.settle()
        revision = self.backed_up()
        self.pods.lose_volumes(0, 1, 2)
        self.upgrade(generation=f"{self.generation + 1} backup")
        advice = rf'{self.generation + 1} (backup of={own} id=[\d.]+)\\" for revision {revision} '
        self.run_until(lambda served: expect(not any(served), "the drill is restored") or self.has_logged(advice), "no advice")
        self.begin(self.has_logged(advice)[-1], revision)

    def has_logged(self, pattern: str) -> list[str]:
        return [found for log in self.pods.directory.glob("*.log") for found in re.findall(pattern, log.read_text())]

    def begin(self, source: str, revision: int) -> None:
        """Begins the next generation, with a rollback in the middle. It must have the writes up to this revision."""
        earlier = {it.cluster for it in self.writes}
        directories = list(self.pods.directory.glob("volume-*/data*/member"))
        self.generation += 1
        self.upgrade(generation=f"{self.generation} {source}")
        self.delete_some_pods()
        self.watch(self.random.uniform(0, WATCH_SECONDS))
        self.roll_back()
        self.settle()
        self.writes = [it for it in self.writes if it.revision <= revision or it.cluster not in earlier]
        expect(all(it.is_dir() for it in directories), "the restore has deleted a data directory")
        # Up to 1.36, the source may stay in the values. Later, and without `lookup`, no upgrade would restart a pod.
        if self.pods.version == "1.37":
            self.upgrade(generation=self.generation)

    def random_steps(self) -> None:
        self.upgrade(replicas=self.random.choice([1, 3, 3]))
        self.check()
        losses = [self.lose_one_volume, self.lose_a_majority, self.lose_all_volumes]
        restores = [self.restore_a_revision, self.restore_a_snapshot, self.begin_empty, self.fail_to_restore]
        copies = [self.copy_the_namespace, self.drill]
        for step in self.random.choices([self.change, self.roll_back] * 2 + losses + restores + copies, k=STEPS):
            print(f"  {step.__name__}", flush=True)
            step()
            self.check()

    def copy_and_drill(self) -> None:
        self.upgrade(replicas=3)
        for step in [self.check, self.copy_the_namespace, self.check, self.drill, self.check]:
            step()

    def reverted_restore(self) -> None:
        """Restores with a new location for backups, and reverts the values while two volumes still have the old data."""
        self.upgrade(replicas=3)
        self.check()
        revision, earlier = self.backed_up(), self.writes[-1].cluster
        restore = {"generation": "2 backup from=/backups/main", "backup": FIRST_VALUES["backup"] | {"to": "/backups/second"}}
        self.apply(self.values | restore)
        self.pods.lose_volumes(0)
        self.pods.delete(1, 2)
        self.settle()
        self.upgrade()
        self.watch()
        self.pods.delete(0, 1, 2)
        self.watch()
        self.upgrade(**restore)
        self.pods.delete(*self.pods.outdated())
        self.writes = [it for it in self.writes if it.revision <= revision or it.cluster != earlier]
        self.check()

    def paused_restore(self) -> None:
        """A restore waits at the last pod while the others are not ready: after a crash, and after a lost quorum."""

        def waits_at_the_last_pod() -> None:
            self.watch(2 * WATCH_SECONDS)
            expect(sorted(self.pods.outdated()) == [0, 1], "the update has gone on by itself")
            expect(not any(self.pods.directory.glob("volume-*/data-2")), "the restore has begun by itself")

        self.upgrade(replicas=3)
        self.check()
        self.apply(self.values | {"generation": "2 empty"})
        self.pods.delete(2)
        self.watch()
        self.pods.crash(1)
        waits_at_the_last_pod()
        self.upgrade()
        self.check()

        source, revision = f"survivor={NAME}-0 accept-loss", self.writes[-1].revision
        self.pods.lose_volumes(1, 2)
        self.run_until(lambda _: not self.pods.is_ready(0), "the survivor stays ready")
        self.apply(self.values | {"generation": f"2 {source}"})
        self.pods.delete(2)
        waits_at_the_last_pod()
        self.begin(source, revision)
        self.check()

    def unlisted_volumes(self) -> None:
        """Restores while two of three volumes have no pod, and goes back to the first values."""
        self.upgrade(replicas=3)
        self.check()
        self.values |= {"replicas": 1}
        self.history.clear()
        self.begin("backup", self.backed_up())
        self.apply(FIRST_VALUES)
        self.watch()
        self.upgrade(replicas=3)
        self.check()

    def second_beginning(self) -> None:
        """Without backups, the only pod of earlier values loses its volume, and begins again. Then the others return."""
        self.upgrade(replicas=3, backup={}, generation="2 empty")
        self.run_until(all, "not all pods serve")
        self.watch()
        kept, self.writes = self.writes, []
        self.upgrade(replicas=1)
        self.pods.lose_volumes(0)
        self.run_until(all, "the pod does not begin again")
        self.upgrade(replicas=3)
        self.watch()
        self.pods.lose_volumes(0)
        self.writes = kept
        self.run_until(all, "the first cluster does not come back")
        expect({it.key for it in self.writes} <= self.keys(0), "it has lost writes")
