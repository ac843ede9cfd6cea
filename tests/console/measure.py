"""Measures the views with a million keys, and what an open console costs. Prints Markdown tables."""

import contextlib
import os
import statistics
import subprocess
import threading
import time
from pathlib import Path

from support import SERVER, Store, address, b64, browser, cluster, process

LOAD = SERVER.with_name("quorate-load")
ROUNDS = 9
KEY = "/registry/kind-07/namespace-13/object-0123"

# The address, and what must be on the page.
VIEWS = {
    "overview": (address("overview"), "tbody tr"),
    "keys, at the root": (address("keys"), "tbody tr"),
    "keys, in a folder of 1,000": (address("keys", prefix=KEY[:-11]), "tbody tr"),
    "keys, at an old revision": (address("keys", revision=500), "tbody tr"),
    "one key with its history": (address("key", key=KEY), "pre"),
    "leases": (address("leases"), "tbody tr"),
    "locks": (address("locks"), "tbody tr"),
    "activity, with the largest prefixes": (address("activity"), "[aria-label='Largest prefixes'] tbody tr"),
    "users and roles": (address("access"), "tbody tr"),
}
LIVE = [
    "overview",
    "keys, at the root",
    "one key with its history",
    "leases",
    "locks",
    "activity, with the largest prefixes",
]

# Resolves after the frame in which the element is drawn, with the milliseconds since `begun`.
SHOWN = """([selector, begun]) => new Promise((done) => {
  const look = () => document.querySelector(selector)
    ? requestAnimationFrame(() => setTimeout(() => done(performance.now() - begun))) : setTimeout(look, 2);
  look();
})"""

LONGEST_FRAME = """(ms) => new Promise((done) => {
  let [last, longest] = [performance.now(), 0];
  const end = last + ms;
  const frame = () => {
    [longest, last] = [Math.max(longest, performance.now() - last), performance.now()];
    last < end ? requestAnimationFrame(frame) : done(longest);
  };
  requestAnimationFrame(frame);
})"""


def fill(store):
    value = b64("x" * 256)
    for folder in range(1000):
        keys = (f"/registry/kind-{folder // 50:02}/namespace-{folder % 50:02}/object-{it:04}" for it in range(1000))
        store.call("kv/txn", success=[{"request_put": {"key": b64(key), "value": value}} for key in keys])
    for number in range(1000):
        store.queue(f"/locks/{number % 100}")
    store.add_user("user")


@contextlib.contextmanager
def changing(url, rate):
    flags = ["--endpoints", url.removeprefix("http://"), "--rate", rate, "--seconds", 3600, "--clients", 16]
    with process(LOAD, "run", "put", *flags, stdout=subprocess.DEVNULL) as load:
        time.sleep(1)
        yield
        assert load.poll() is None, "the load has ended"


@contextlib.contextmanager
def changing_in_batches(store):
    """1,000 changes per second. As single puts, the noise of their cost would hide that of the console."""
    stop = threading.Event()

    def change():
        due = time.monotonic()
        while not stop.wait(max(0, due - time.monotonic())):
            store.put_all((f"{KEY[:-2]}{number:02}", "x" * 256) for number in range(100))
            due += 0.1

    writer = threading.Thread(target=change)
    writer.start()
    try:
        yield
    finally:
        stop.set()
        writer.join()


def spread(values, digits=0):
    return f"{statistics.median(values):.{digits}f} ({min(values):.{digits}f} to {max(values):.{digits}f})"


def appearance(page, console):
    print("| view | after a click, ms | in a new tab, ms |\n|---|--:|--:|")
    for name, (fragment, selector) in VIEWS.items():
        clicked, loaded = [], []
        for _ in range(ROUNDS):
            page.goto("about:blank")
            page.goto(console + fragment, wait_until="commit")
            loaded.append(page.evaluate(SHOWN, [selector, 0]))
            page.goto(console + address("nothing"))
            page.get_by_text("There is no such page").wait_for()
            change = f"([to, selector]) => {{ location.hash = to; return ({SHOWN})([selector, performance.now()]); }}"
            clicked.append(page.evaluate(change, [fragment, selector]))
        print(f"| {name} | {spread(clicked)} | {spread(loaded)} |", flush=True)


def cpu_percent(pid, page, seconds=3):
    def used():
        fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK"), time.monotonic()

    before, begun = used()
    page.wait_for_timeout(seconds * 1000)
    after, ended = used()
    return 100 * (after - before) / (ended - begun)


def under_load(page, console, url, pid):
    def show(name):
        page.goto(console + VIEWS[name][0])
        page.evaluate(SHOWN, [VIEWS[name][1], 0])

    frames, costs = {}, {name: [] for name in LIVE}
    with changing(url, 5000):
        for name in LIVE:
            show(name)
            frames[name] = page.evaluate(LONGEST_FRAME, 10_000)
    with changing_in_batches(Store(url)):
        for _ in range(ROUNDS):
            page.goto("about:blank")
            without = cpu_percent(pid, page)
            for name in LIVE:
                show(name)
                costs[name].append(cpu_percent(pid, page) - without)
    print(
        "\n| open view | longest frame at 5,000 changes/s, ms | added CPU at 1,000 changes/s, % of a core |\n|---|--:|--:|"
    )
    for name in LIVE:
        print(f"| {name} | {frames[name]:.0f} | {spread(costs[name], 1)} |")


def main():
    with cluster(1, ("--max-txn-ops=1000",)) as running, browser().new_context() as context:
        url, page = running.client_urls[0], context.new_page()
        fill(Store(url))
        appearance(page, f"{url}/console/")
        under_load(page, f"{url}/console/", url, running.processes[0].pid)


if __name__ == "__main__":
    main()
