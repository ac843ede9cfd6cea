"""A cluster with DNS and Consul's API, and the programs around it."""

import functools
import http.server
import os
import re
import shutil
import subprocess
import tempfile
import threading
import time
import unittest
from pathlib import Path

from runner import clients
from runner.cluster import Cluster

SERVER = clients.server_binary(os.environ["QUORATE"])
SECONDS = 40


def unless_unavailable(test):
    @functools.wraps(test)
    def run(self):
        try:
            clients.need("dig")
            test(self)
        except clients.Unavailable as reason:
            print(f"\nskipped: {test.__name__}: {reason}", flush=True)
            self.skipTest(str(reason))

    return run


def conda(name, version):
    try:
        return clients.output([clients.TREE / "ci/lib/conda-program", name, f"{name}={version}"])
    except subprocess.CalledProcessError as error:
        raise clients.Unavailable(error.stdout.strip()) from None


class Backend(http.server.BaseHTTPRequestHandler):
    """Answers with its port."""

    def do_GET(self):
        self.send_response(503 if self.path == "/health" and self.server.is_ill else 200)
        self.end_headers()
        self.wfile.write(str(self.server.server_port).encode())

    def log_message(self, *_):
        pass


class Fixture(unittest.TestCase):
    def setUp(self):
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        flags = (
            "--listen-dns=127.0.0.1:0",
            "--dns-zones=zone.test,10.in-addr.arpa,deep.far.zone.test",
            "--listen-consul=127.0.0.1:0",
            "--consul-kv-prefix=/kv/",
        )
        self.cluster = self.enterContext(Cluster(SERVER, 3, self.directory, flags))
        logs = [(self.directory / f"m{number}.log").read_text() for number in (1, 2, 3)]
        self.ports = [re.search(r'serving DNS.*?127.0.0.1:(\d+)', log)[1] for log in logs]
        self.apis = [re.search(r"serving Consul.*?(127.0.0.1:\d+)", log)[1] for log in logs]
        endpoints = ",".join(self.cluster.client_urls)
        self.environment = {**os.environ, "ETCDCTL_ENDPOINTS": endpoints, "ETCD_ENDPOINTS": endpoints}

    def start(self, *command):
        log = self.enterContext(open(self.directory / f"{Path(command[0]).name}.out", "a"))
        process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=self.environment)
        self.addCleanup(lambda: (process.kill(), process.wait()))
        return process

    def register(self, name, address, *flags):
        return self.start(SERVER, "register", name, "--address", address, "--interval=100ms", *flags)

    def becomes(self, look, expected):
        deadline = time.monotonic() + SECONDS
        while (found := look()) != expected and time.monotonic() < deadline:
            time.sleep(0.05)
        self.assertEqual(found, expected)

    def dig(self, question, port=None):
        command = ["dig", "-r", "@127.0.0.1", "-p", port or self.ports[0], "+tries=1", *question.split()]
        return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=False).stdout

    def answers(self, question, port=None):
        return sorted(self.dig(f"+short {question}", port).splitlines())

    def backend(self, *flags):
        server = self.enterContext(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Backend))
        server.is_ill = False
        threading.Thread(target=server.serve_forever).start()
        self.addCleanup(server.shutdown)
        server.address = f"127.0.0.1:{server.server_port}"
        server.agent = self.register("web", server.address, "--check=/health", "--ttl=3s", *flags)
        return server

    def debian(self, name, packages):
        """Returns an installed program, or one from these packages."""
        if program := shutil.which(name):
            return program
        root = clients.debian("bookworm", name, packages)
        self.environment["LD_LIBRARY_PATH"] = str(next(root.glob("usr/lib/*/lib*.so*")).parent)
        return root / "usr/sbin" / name

    def put(self, key, value):
        clients.output([SERVER, "kv", "put", key, value], self.environment)

    def write(self, name, text):
        (self.directory / name).write_text(text)
        return self.directory / name
