"""What `ci/examples` does to each program of docs/examples, and what it expects to see."""

import base64
import http.client
import itertools
import json
import os
import re
import signal
import subprocess
import threading
import time
import urllib.request
from collections.abc import Callable
from pathlib import Path
from typing import Any, Self, TypeVar

from runner.cluster import Cluster, free_ports, is_healthy

# Maximum time to wait for a condition. The slowest one is the expiry of a lease of ten seconds.
PATIENCE_SECONDS = 60

T = TypeVar("T")
Json = dict[str, Any]


class Failure(Exception):
    """An example does not behave as documented."""


def expect(is_true: bool, otherwise: str) -> None:
    if not is_true:
        raise Failure(otherwise)


def encoded(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def below(prefix: str) -> Json:
    """The range of the keys with a prefix that ends with a slash."""
    return {"key": encoded(prefix), "range_end": encoded(prefix[:-1] + "0")}


class Program:
    """A running example. Its output goes to a file."""

    def __init__(self, command: list[str], endpoints: list[str], log: Path) -> None:
        self.log = log
        self.may_exit = False
        environment = {**os.environ, "ETCD_ENDPOINTS": ",".join(endpoints)}
        with log.open("wb") as out:
            self.process = subprocess.Popen(
                command, stdin=subprocess.PIPE, stdout=out, stderr=out, env=environment, bufsize=0
            )

    def said(self, pattern: str) -> list[str]:
        """The complete lines that match, or the pattern's group in each."""
        return re.findall(f"^{pattern}\n", self.log.read_text(errors="replace"), re.MULTILINE)

    def last(self, pattern: str) -> str | None:
        return next(reversed(self.said(pattern)), None)

    def enter(self, line: str) -> None:
        assert self.process.stdin
        self.process.stdin.write(f"{line}\n".encode())

    def pause(self) -> None:
        self.process.send_signal(signal.SIGSTOP)

    def resume(self) -> None:
        self.process.send_signal(signal.SIGCONT)

    def end(self, how: signal.Signals) -> None:
        self.may_exit = True
        self.process.send_signal(how)


class Stage:
    """A cluster, and the processes of one example. The test itself uses the JSON gateway."""

    def __init__(self, cluster: Cluster, command: list[str], stopping: threading.Event) -> None:
        self.cluster = cluster
        self.command = command
        self.stopping = stopping
        self.programs: list[Program] = []
        self.running = list(cluster.client_urls)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        for program in self.programs:
            program.process.kill()
            program.process.communicate()

    def start(self, name: str, *arguments: str, only: str | None = None) -> Program:
        """Starts the example with the URLs of all members, or with only one."""
        endpoints = [only] if only else self.cluster.client_urls
        self.programs.append(Program([*self.command, *arguments], endpoints, self.cluster.directory / f"{name}.log"))
        return self.programs[-1]

    def until(self, what: str, condition: Callable[[], T | None]) -> T:
        """Polls until the condition returns a true value, and returns it."""
        deadline = time.monotonic() + PATIENCE_SECONDS
        while not (value := condition()):
            for program in self.programs:
                expect(program.may_exit or program.process.poll() is None, f"{program.log.stem} has exited")
            expect(time.monotonic() < deadline, f"not within {PATIENCE_SECONDS} s: {what}")
            expect(not self.stopping.wait(0.1), "interrupted")
        return value

    def ask(self, url: str, method: str, request: Json) -> Json | None:
        """Returns the response of a member, or None after any error."""
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        try:
            with opener.open(f"{url}/v3/{method}", json.dumps(request).encode(), timeout=10) as response:
                return dict(json.load(response))
        except (OSError, http.client.HTTPException):
            return None

    def call(self, method: str, **request: object) -> Json:
        """Repeats a request, which must be idempotent, until a member accepts it."""
        urls = itertools.cycle(self.running)
        return self.until(f"a response to {method}", lambda: self.ask(next(urls), method, request))

    def write(self, prefix: str, values: dict[str, str | None]) -> None:
        """Puts keys, and deletes those without a value, in one transaction."""
        operations = [
            {"request_delete_range": {"key": encoded(prefix + key)}}
            if value is None
            else {"request_put": {"key": encoded(prefix + key), "value": encoded(value)}}
            for key, value in values.items()
        ]
        self.call("kv/txn", success=operations)

    def keys(self, prefix: str) -> list[Json]:
        """The keys below a prefix, the oldest first."""
        found = self.call("kv/range", **below(prefix)).get("kvs", [])
        return sorted(found, key=lambda kv: int(kv["create_revision"]))

    def revoke(self, lease: str) -> None:
        def is_gone() -> bool:
            self.ask(self.running[0], "lease/revoke", {"ID": lease})
            return self.remaining(lease) < 0

        self.until("a lease is revoked", is_gone)

    def remaining(self, lease: str) -> int:
        return int(self.call("lease/timetolive", ID=lease).get("TTL", 0))

    def until_renewed(self, prefix: str) -> None:
        """Waits until the lease of the oldest key ends later than it did at first."""
        seen: dict[str, float] = {}

        def is_renewed() -> bool:
            for kv in self.keys(prefix)[:1]:
                before = time.monotonic()
                left = self.remaining(kv["lease"])
                # The time to live is rounded, so the end must move by more than two seconds.
                if before + left > seen.setdefault(kv["lease"], time.monotonic() + left) + 2:
                    return True
            return False

        self.until("the lease is renewed", is_renewed)

    def leader(self) -> str:
        def find() -> str | None:
            for url in self.running:
                status = self.ask(url, "maintenance/status", {})
                if status and status.get("leader") == status["header"]["member_id"]:
                    return url
            return None

        return self.until("the members have a leader", find)

    def kill(self, url: str) -> None:
        """Kills a member (SIGKILL), and waits until the others serve without it."""
        process = self.cluster.processes[self.cluster.client_urls.index(url)]
        assert process
        process.kill()
        process.wait()
        self.running.remove(url)
        self.until("the other members are healthy", lambda: all(map(is_healthy, self.running)))

    def restart(self, url: str) -> None:
        self.cluster.start(self.cluster.client_urls.index(url))
        self.until("the restarted member is healthy", lambda: is_healthy(url))
        self.running.append(url)


def discovery(stage: Stage) -> None:
    prefix = "/examples/services/web/"
    watcher = stage.start("watcher", "watch")

    def until_listed(what: str, *addresses: str) -> None:
        stage.until(what, lambda: watcher.last(r"instances: \[(.*)\]") == ", ".join(sorted(addresses)))

    # Keys appear while the watcher starts. One that falls between its read and its watch would be missing.
    early: list[str] = []

    def has_started() -> bool:
        early.append(f"early{len(early)}")
        stage.write(prefix, {early[-1]: ""})
        return len(watcher.said("instances: .*")) > 1

    stage.until("the watcher starts", has_started)
    until_listed("the watcher misses no key at its start", *early)
    stage.call("kv/deleterange", **below(prefix))
    a, b = stage.start("a", "register", "a:80"), stage.start("b", "register", "b:80")
    until_listed("both instances are listed", "a:80", "b:80")

    stage.kill(stage.leader())
    b.end(signal.SIGKILL)
    until_listed("the dead instance disappears, and the other stays", "a:80")
    stage.until_renewed(prefix)

    lost = stage.until("the instance has a key", lambda: stage.keys(prefix))[0]["lease"]
    stage.revoke(lost)
    stage.until("the instance registers again", lambda: any(kv["lease"] != lost for kv in stage.keys(prefix)))
    until_listed("the instance is listed again", "a:80")
    a.end(signal.SIGTERM)
    stage.until("the instance exits", lambda: a.process.poll() is not None)
    expect(not stage.keys(prefix), "an instance that was stopped has left its key behind")
    until_listed("the list is empty")


def config(stage: Stage) -> None:
    prefix = "/examples/config/"
    victim = stage.leader()
    # One reader can change to another member. The other cannot, so its watch is certain to break.
    free, tied = stage.start("free"), stage.start("tied", only=victim)

    def until_applied(what: str, settings: str, *readers: Program) -> None:
        stage.until(what, lambda: all(reader.last("settings: (.*)") == settings for reader in readers))

    until_applied("the defaults apply", "greeting=hello workers=1", free, tied)
    stage.write(prefix, {"greeting": "hi", "workers": "2"})
    until_applied("a change arrives", "greeting=hi workers=2", free, tied)
    stage.write(prefix, {"greeting": "invalid", "workers": "many"})
    stage.until("invalid settings are reported", lambda: free.said("ignored: .*") and tied.said("ignored: .*"))

    stage.kill(victim)
    stage.write(prefix, {"greeting": "hey", "workers": "3"})
    until_applied("a change after the kill arrives", "greeting=hey workers=3", free)
    stage.restart(victim)
    until_applied("a broken watch resumes with the missed change", "greeting=hey workers=3", tied)
    expect(len(tied.said(".*loaded revision .*")) == 1, "a reader has reloaded although it could resume")

    tied.pause()
    stage.kill(victim)
    stage.write(prefix, {"greeting": None, "workers": "4"})
    stage.write("/elsewhere/", {"key": ""})
    revision = stage.call("kv/range", **below(prefix))["header"]["revision"]

    def is_compacted() -> bool:
        # A repeated compaction fails, so the error of a read is what tells.
        stage.ask(stage.running[0], "kv/compaction", {"revision": revision})
        past = stage.ask(stage.running[0], "kv/range", {**below(prefix), "revision": int(revision) - 1})
        return past is None and is_healthy(stage.running[0])

    stage.until("the history is compacted", is_compacted)
    stage.restart(victim)
    tied.resume()
    until_applied("a reader reloads after a compaction", "greeting=hello workers=4", free, tied)
    stage.write(prefix, {"workers": "5"})
    until_applied("a change after the reload arrives", "greeting=hello workers=5", free, tied)
    written = {("hello", 1), ("hi", 2), ("hey", 3), ("hello", 4), ("hello", 5)}
    valid = {f"greeting={greeting} workers={workers}" for greeting, workers in written}
    wrong = {*free.said("settings: (.*)"), *tied.said("settings: (.*)")} - valid
    expect(not wrong, f"invalid settings or half of a transaction were applied: {wrong}")


def election(stage: Stage) -> None:
    prefix = "/examples/election/"
    candidates = {name: stage.start(name, name) for name in "ab"}

    def leads(name: str) -> bool:
        return candidates[name].last(f"{name} (leads|stopped leading)") == "leads"

    def queue() -> list[str]:
        return [base64.b64decode(kv["value"]).decode() for kv in stage.keys(prefix)]

    def settled() -> list[str] | None:
        """The leader and the other candidate, if both have a key and only the owner of the older one leads."""
        names = queue()
        return names if sorted(names) == ["a", "b"] and leads(names[0]) and not leads(names[1]) else None

    stage.until("exactly one candidate leads", settled)
    stage.kill(stage.leader())
    stage.until_renewed(prefix)
    first, second = stage.until("exactly one candidate leads after the kill", settled)

    candidates[first].pause()
    stage.until("the other candidate replaces a paused leader", lambda: leads(second))
    candidates[first].resume()
    stage.until("the old leader stops, and is a candidate again", lambda: settled() == [second, first])

    # A candidate whose lease ends while it waits must not lead when its turn comes.
    steps = f"{first} (is a candidate|leads)"
    before = len(candidates[first].said(steps))
    for kv in reversed(stage.keys(prefix)):
        stage.revoke(kv["lease"])
    step = stage.until("the candidate notices its lost lease", lambda: candidates[first].said(steps)[before:])[0]
    expect(step != "leads", "a candidate has led without a lease")
    first, second = stage.until("exactly one candidate leads with a new lease", settled)

    candidates[first].end(signal.SIGTERM)
    stage.until("the leader exits", lambda: candidates[first].process.poll() is not None)
    expect(not leads(first) and first not in queue(), "a leader that was stopped has not resigned")
    stage.until("the last candidate leads", lambda: leads(second))


def lock(stage: Stage) -> None:
    prefix = "/examples/lock/"
    port = str(free_ports(1)[0])
    storage = stage.start("storage", "storage", port)
    stage.until("the storage listens", lambda: storage.said("listening on .*"))
    writers = [stage.start(name, "write", port) for name in "ab"]

    def token(writer: Program) -> str | None:
        """The token of a writer that believes that it holds the lock."""
        return writer.last(r"(?:locked with token (\d+);.*|waiting for the lock|accepted|rejected: .*)")

    def settled() -> list[Program] | None:
        """The holder and the other writer, if both have a key and only the owner of the older one has a token."""
        keys = stage.keys(prefix)
        holder, waiter = sorted(writers, key=lambda writer: not token(writer))
        is_settled = len(keys) == 2 and token(holder) == keys[0]["create_revision"] and not token(waiter)
        return [holder, waiter] if is_settled else None

    def write(writer: Program, line: str) -> str:
        answer = "(accepted|rejected).*"
        before = len(writer.said(answer))
        writer.enter(line)
        return stage.until(f"the storage answers {line!r}", lambda: writer.said(answer)[before:])[0]

    holder, waiter = stage.until("exactly one writer holds the lock", settled)
    expect(write(holder, "before") == "accepted", "the holder's write was rejected")
    stage.until("the lock passes on", lambda: settled() == [waiter, holder])

    stage.kill(stage.leader())
    stage.until_renewed(prefix)
    holder, waiter = stage.until("exactly one writer holds the lock after the kill", settled)
    holder.pause()
    stage.until("the other writer replaces a paused holder", lambda: token(waiter))
    expect(write(waiter, "after") == "accepted", "the new holder's write was rejected")
    holder.resume()
    expect(write(holder, "stale") == "rejected", "the write of a holder that was replaced was accepted")
    holder, _ = stage.until("both writers want the lock again", settled)
    expect(write(holder, "again") == "accepted", "a write with a new token was rejected")
    stored = storage.said(r"stored with token \d+: (.*)")
    expect(stored == ["before", "after", "again"], f"the storage has {stored}")


CASES: dict[str, Callable[[Stage], None]] = {
    "discovery": discovery,
    "config": config,
    "election": election,
    "lock": lock,
}
