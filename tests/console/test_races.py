"""Another writer acts before each call of a command, in each range that it reads. The result is exact, or the
command says what is left. `quorate kv` and the console get the same cases."""

import base64
import contextlib
import itertools
import json
import random
import re
import select
import socket
import subprocess
import tempfile
from pathlib import Path

from playwright.sync_api import expect
from support import SECONDS, SERVER, Case, prefix, process

# Numbers and sizes of values that need one transaction, a nested one, and several.
SHAPES = [(2, 1), (130, 1), (3, 150_000)]
# The keys of p/ and q/ that a command changes first and last, deletes, creates and keeps, and a new one.
NAMES = ["000", "last", "extra", "missing", "same", "000-new"]
WRITES = 3
CALLS_MAX = 12


def states(count, size):
    """Returns the good and the bad keys of a prefix."""
    changed = [f"{number:03}" for number in range(count - 1)] + ["last"]
    good = dict.fromkeys(changed, "good" * size) | {"same": "1", "missing": "1"}
    return good, dict.fromkeys(changed, "evil" * size) | {"same": "1", "extra": "1"}


def below(folder, keys):
    return {folder + name: value for name, value in keys.items()}


def exact(command, state, good):
    """What a command makes of a state if nothing else happens."""
    own = {key[2:]: value for key, value in state.items() if key.startswith("p/")}
    rest = {key: value for key, value in state.items() if key.startswith("q/")}
    results = {"del": rest, "cp": state | below("q/", own), "mv": rest | below("q/", own)}
    return results.get(command, rest | below("p/", good))


class Races:
    def setUp(self):
        super().setUp()
        self.file = Path(self.enterContext(tempfile.TemporaryDirectory())) / "good.json"

    def test_the_result_is_exact_or_the_command_says_what_is_left(self):
        outcomes = set()
        for command, shape in itertools.product(self.commands, SHAPES):
            folders = ["p/", "q/"] if command in ["cp", "mv"] else ["p/"]
            writes = list(itertools.product([it + name for it in folders for name in NAMES], ["theirs", None]))
            for write in random.Random(f"{command} {shape}").sample(writes, WRITES):
                with self.subTest(command=command, shape=shape, write=write):
                    races = (self.race(command, shape, write, moment) for moment in range(CALLS_MAX))
                    outcomes.update(itertools.takewhile(bool, races))
        self.assertEqual(outcomes, {"exact", "conflict", "left"})

    def test_busy_keys_do_not_stop_a_large_change(self):
        good, bad = states(200, 1)
        lease = self.store.grant()
        for busy, is_at_once in [(lambda _: "p/100-beat", True), (lambda call: f"p/{100 + call}-lock", False)]:
            revision = self.fill("p/", good)
            self.fill("p/", bad)
            said = self.run_command(
                "revert", revision, lambda call, _, busy=busy: self.store.put(busy(call), "", lease=lease)
            )
            self.assertEqual({key: value for key, value in self.state().items() if value}, below("p/", good))
            self.assertEqual("transactions" not in said, is_at_once, said)

    def race(self, command, shape, write, moment):
        """Returns the outcome, or None if the command has made fewer calls."""
        (good, bad), (key, value), acts = states(*shape), write, []
        self.file.write_text(json.dumps(good))
        self.fill("q/", dict.fromkeys(good, "1"))
        revision = self.fill("p/", good)
        self.fill("p/", bad)
        before = self.state()

        def meanwhile(call, was_shown):
            if call == moment:
                self.store.put(key, value) if value else self.store.delete(key)
                acts.append(was_shown)

        def with_write(state):
            return {name: it for name, it in (state | {key: value}).items() if it}

        said, after = self.run_command(command, revision, meanwhile), self.state()
        planned, context = exact(command, before, good), f"before call {moment}: {said}"
        if not acts:
            self.assertTrue(after == planned, context)
            return None
        if acts[0] and (value or key in before):
            self.assertTrue(after.get(key) == value, f"overwritten unseen {context}")
        if re.search("has changed these keys|Conflict", said):
            if re.search("[Nn]othing was", said):
                self.assertTrue(after == with_write(before), context)
            self.assertTrue(
                all(after.get(it) in (before.get(it), planned.get(it)) for it in before | after if it != key), context
            )
            return "conflict"
        if "Left as it is" in said:
            self.assertTrue(after == with_write(planned) and f"beginning with {key}" in said, context)
            return "left"
        self.assertTrue(
            after == exact(command, with_write(before), good) or after == planned == with_write(planned), context
        )
        return "exact"

    def fill(self, folder, keys):
        self.store.call("kv/deleterange", **prefix(folder))
        pairs = list(below(folder, keys).items())
        for part in [pairs[:1], pairs[1:]]:
            self.store.put_all(part)
        return self.store.delete("nothing")

    def state(self):
        pairs = self.store.call("kv/range", key="AA==", range_end="AA==").get("kvs", [])
        return {base64.b64decode(it["key"]).decode(): base64.b64decode(it.get("value", "")).decode() for it in pairs}


class CommandLine(Races, Case):
    commands = ("revert", "import", "del", "cp", "mv")

    def run_command(self, command, revision, meanwhile):
        more = {"revert": ["--to", revision], "import": [self.file, "--prune"], "del": []}.get(command, ["q/"])
        log = self.file.with_name("output")
        with socket.create_server(("127.0.0.1", 0)) as proxy, log.open("w") as output:
            proxy.settimeout(SECONDS)
            flags = ["--brief", "--command-timeout=30s", f"--endpoints=127.0.0.1:{proxy.getsockname()[1]}"]
            with process(
                SERVER, "kv", command, "p/", *more, *flags, stdout=output, stderr=subprocess.STDOUT
            ) as running:
                for call, _ in enumerate(self.relay(proxy.accept()[0])):
                    meanwhile(call, log.stat().st_size > 0)
                running.wait(SECONDS)
        return log.read_text()

    def relay(self, client):
        """Passes HTTP/2 on, and yields before each HEADERS frame of the client."""
        with client, socket.create_connection(("127.0.0.1", int(self.url.rsplit(":")[-1]))) as server:
            for end in [client, server]:
                end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            server.sendall(client.recv(24, socket.MSG_WAITALL))
            with contextlib.suppress(ConnectionError):
                while ready := select.select([client, server], [], [], SECONDS)[0]:
                    if server in ready and (answer := server.recv(1 << 20)):
                        client.sendall(answer)
                        continue
                    if not (head := client.recv(9, socket.MSG_WAITALL)):
                        return
                    if head[3] == 1:
                        yield
                    server.sendall(head + client.recv(int.from_bytes(head[:3]), socket.MSG_WAITALL))


class Console(Races, Case):
    commands = ("revert", "import", "del")

    def run_command(self, command, revision, meanwhile):
        self.open("keys", prefix="p/", revision=revision if command == "revert" else 0)
        self.page.reload()
        self.shows("000")
        calls, dialog, was_shown = itertools.count(), self.page.get_by_role("dialog").last, False
        self.page.route(re.compile("/v3/kv/"), lambda route: (meanwhile(next(calls), was_shown), route.continue_()))
        self.press({"revert": "Revert to this revision", "import": "Import", "del": "Delete prefix"}[command])
        if command == "import":
            self.page.get_by_label("A JSON file").set_input_files(self.file)
            self.page.get_by_label("Delete the other keys").check()
            self.confirm("Preview")
        expect(submit := dialog.locator("button.danger")).to_be_enabled()
        was_shown = True
        submit.click()
        said = self.page.locator(".toast, dialog [role=alert] .notice").inner_text()
        if "cannot be done at once" in said:
            submit.click()
            said += self.page.locator(".toast").inner_text()
        self.page.unroute_all(behavior="wait")
        return said
