"""Starts clusters and the browser, and calls the JSON gateway."""

import atexit
import base64
import contextlib
import functools
import json
import os
import subprocess
import tempfile
import time
import unittest
import urllib.error
import urllib.parse
import urllib.request
from pathlib import Path

from playwright.sync_api import expect, sync_playwright
from runner.cluster import Cluster

SERVER = Path(os.environ["QUORATE"])
SECONDS = 20
OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}))
expect.set_options(timeout=SECONDS * 1000)


@functools.cache
def browser():
    playwright = sync_playwright().start()
    flags = ["--disable-gpu", "--disable-quic", "--no-proxy-server", "--host-resolver-rules=MAP *.test 127.0.0.1"]
    launched = playwright.chromium.launch(executable_path=os.environ["CHROMIUM"], args=flags)
    atexit.register(playwright.stop)
    atexit.register(launched.close)
    return launched


@contextlib.contextmanager
def cluster(members=1, flags=(), server=SERVER):
    with tempfile.TemporaryDirectory() as directory:
        given = tuple(flag.format(directory=directory) for flag in flags)
        with Cluster(server, members, Path(directory), given) as started:
            yield started


@contextlib.contextmanager
def process(*command, **options):
    started = subprocess.Popen([str(part) for part in command], stdin=subprocess.DEVNULL, **options)
    with started:
        try:
            yield started
        finally:
            started.kill()


def eventually(what, look, seconds=SECONDS):
    deadline = time.monotonic() + seconds
    while not (found := look()):
        if time.monotonic() > deadline:
            raise AssertionError(f"not in {seconds} s: {what}")
        time.sleep(0.05)
    return found


def raw(text):
    return text.encode() if isinstance(text, str) else text


def b64(text):
    return base64.b64encode(raw(text)).decode()


def address(view, **parameters):
    query = "&".join(
        f"{name}={urllib.parse.quote(value if isinstance(value, bytes) else str(value))}"
        for name, value in parameters.items()
    )
    return f"#/{view}?{query}"


def prefix(text):
    text = raw(text)
    return {"key": b64(text), "range_end": b64(text[:-1] + bytes([text[-1] + 1]))}


class Store:
    """A client of one member."""

    def __init__(self, url):
        self.url, self.token = url, None

    def call(self, path, **request):
        headers = {"Authorization": self.token} if self.token else {}
        sent = urllib.request.Request(f"{self.url}/v3/{path}", json.dumps(request).encode(), headers)
        try:
            with OPENER.open(sent, timeout=SECONDS) as answer:
                return json.load(answer)
        except urllib.error.HTTPError as error:
            with error:
                raise RuntimeError(f"{path}: {error.read().decode()}") from None

    def put(self, key, value, **options):
        return int(self.call("kv/put", key=b64(key), value=b64(value), **options)["header"]["revision"])

    def put_all(self, pairs):
        puts = [{"request_put": {"key": b64(key), "value": b64(value)}} for key, value in pairs]
        for start in range(0, len(puts), 100):
            self.call("kv/txn", success=puts[start : start + 100])

    def delete(self, key):
        return int(self.call("kv/deleterange", key=b64(key))["header"]["revision"])

    def pair(self, key):
        return self.call("kv/range", key=b64(key)).get("kvs", [None])[0]

    def get(self, key):
        pair = self.pair(key)
        return pair and base64.b64decode(pair.get("value", ""))

    def count(self, text):
        return int(self.call("kv/range", count_only=True, **prefix(text)).get("count", 0))

    def grant(self, ttl=600, **options):
        return int(self.call("lease/grant", TTL=ttl, **options)["ID"])

    def queue(self, name, value=""):
        """Joins a lock or an election as etcd's clients do. Returns the lease."""
        lease = self.grant()
        self.put(raw(name) + f"/{lease:x}".encode(), value, lease=lease)
        return lease

    def set_quota(self, text, limit):
        """A new cluster refuses this until it has its version."""

        def is_set():
            with contextlib.suppress(RuntimeError):
                return self.call("quorate/quota/set", prefix=b64(text), limit_bytes=limit)

        eventually("the quota is set", is_set)

    def add_user(self, name, *permissions):
        """Adds a user and a role with this name, which is also the password."""
        self.call("auth/user/add", name=name, password=name)
        self.call("auth/role/add", name=name)
        self.call("auth/user/grant", user=name, role=name)
        for kind, keys in permissions:
            self.call("auth/role/grant", name=name, perm={"permType": kind, **keys})

    def enable_authentication(self):
        self.add_user("root")
        self.call("auth/enable")
        self.token = self.call("auth/authenticate", name="root", password="root")["token"]


class Case(unittest.TestCase):
    """A cluster and a browser tab. A test fails if a script fails, or the page asks another host."""

    members, flags, server = 1, (), SERVER

    def setUp(self):
        self.cluster = self.enterContext(cluster(self.members, self.flags, self.server))
        self.url = self.cluster.client_urls[0]
        self.store = Store(self.url)
        self.page = self.enterContext(browser().new_context()).new_page()
        self.page.set_default_timeout(SECONDS * 1000)
        self.problems, self.requests = [], []
        self.page.on("pageerror", lambda error: self.problems.append(error))
        self.page.on("dialog", lambda dialog: (self.problems.append(dialog.message), dialog.dismiss()))
        self.page.on("console", self.note)
        self.page.on("request", lambda request: self.requests.append(request.url))

    def note(self, message):
        if message.type == "error" and not message.text.startswith("Failed to load resource"):
            self.problems.append(message.text)

    def tearDown(self):
        self.assertEqual(self.problems, [])
        self.assertEqual([url for url in self.requests if not url.startswith(self.url)], [])

    def open(self, view, **parameters):
        self.page.goto(f"{self.url}/console/{address(view, **parameters)}")

    def shows(self, *texts, within=None):
        place = self.region(within) if within else self.page.locator("body")
        for text in texts:
            expect(place).to_contain_text(text)

    def region(self, name):
        return self.page.get_by_role("region", name=name, exact=True)

    def row(self, text):
        return self.page.get_by_role("row").filter(has_text=text)

    def follow(self, name):
        self.page.get_by_role("main").get_by_role("link", name=name, exact=True).first.click()

    def press(self, name):
        self.page.get_by_role("button", name=name, exact=True).first.click()

    def confirm(self, name):
        self.page.get_by_role("dialog").get_by_role("button", name=name, exact=True).click()

    def type(self, label, text):
        self.page.get_by_role("dialog").get_by_label(label, exact=True).fill(text)

    def holds(self, key, value):
        eventually(f"{key} has the value {value}", lambda: self.store.get(key) == value)

    def log_in(self, user, password=None):
        self.page.get_by_label("User", exact=True).fill(user)
        self.page.get_by_label("Password").fill(password or user)
        self.page.keyboard.press("Enter")
