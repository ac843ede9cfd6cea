"""Programs of others find the instances that `quorate register` announces."""

import functools
import http.client
import http.server
import os
import re
import shutil
import signal
import subprocess
import tempfile
import threading
import time
import unittest
from pathlib import Path

from runner import clients
from runner.cluster import Cluster, free_ports

SERVER = clients.server_binary(os.environ["QUORATE"])
SECONDS = 40
HAPROXY = ["haproxy", "liblua5.3-0", "libopentracing-c-wrapper0", "libopentracing1"]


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


class Backend(http.server.BaseHTTPRequestHandler):
    """Answers with its port."""

    def do_GET(self):
        self.send_response(503 if self.path == "/health" and self.server.is_ill else 200)
        self.end_headers()
        self.wfile.write(str(self.server.server_port).encode())

    def log_message(self, *_):
        pass


class Discovery(unittest.TestCase):
    def setUp(self):
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        flags = ("--listen-dns=127.0.0.1:0", "--dns-zones=zone.test,10.in-addr.arpa")
        self.cluster = self.enterContext(Cluster(SERVER, 3, self.directory, flags))
        logs = [(self.directory / f"m{number}.log").read_text() for number in (1, 2, 3)]
        self.ports = [re.search(r'serving DNS.*?127.0.0.1:(\d+)', log)[1] for log in logs]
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

    @unless_unavailable
    def test_dig(self):
        self.register("web", "10.0.0.7:8080", "--tag=blue", "--weight=3")
        self.register("web", "[fd00::8]:8080")
        addresses = sorted(f"10.0.1.{number}" for number in range(100))
        file = self.directory / "many.yaml"
        file.write_text("services:\n" + "".join(f"- {{name: many, address: '{it}:1'}}\n" for it in addresses))
        self.start(SERVER, "register", "--file", file)
        for question, expected in {
            "Web.Service.Quorate": ["10.0.0.7"],
            "web.service.quorate AAAA +tcp": ["fd00::8"],
            "blue.web.service.quorate SRV +noedns": ["1 3 8080 0a000007.addr.quorate."],
            "many.service.quorate": addresses,
        }.items():
            for port in self.ports:
                self.becomes(functools.partial(self.answers, question, port), expected)
        for question, expected in {
            "many.service.quorate +ignore": r"flags: qr aa tc rd;.*udp: 1232",
            "none.service.quorate": r"NXDOMAIN.*AUTHORITY SECTION:\nquorate\..*SOA",
            "web.service.quorate TYPE4000": r"NOERROR.*ANSWER: 0, AUTHORITY: 1",
            "web.service.quorate +edns=1 +noednsnegotiation": r"BADVERS.*EDNS: version: 0",
            "web.service.quorate +ednsopt=100 +dnssec": r"NOERROR.*flags: do;",
            "web.service.quorate +opcode=15": "NOTIMP",
            "other.test": "REFUSED",
        }.items():
            self.assertRegex(self.dig(question), "(?s)" + expected)

    @unless_unavailable
    def test_zones_are_answered_as_by_coredns(self):
        try:
            coredns = clients.output([clients.TREE / "ci/lib/conda-program", "coredns", "coredns=1.8.4"])
        except subprocess.CalledProcessError as error:
            raise clients.Unavailable(error.stdout.strip()) from None
        etcdctl = clients.etcdctl_35().command[-1]
        for key, value in {
            "test/zone/www/1a2b": '{"host":"10.1.0.1","ttl":60,"targetstrip":1}',
            "test/zone/www/3c4d": '{"host":"10.1.0.2","targetstrip":1}',
            "test/zone/www/5e6f": '{"host":"fd00::1","targetstrip":1}',
            "test/zone/a-www/7a8b": '{"text":"\\"heritage=external-dns\\"","targetstrip":1}',
            "test/zone/alias": '{"host":"www.zone.test"}',
            "test/zone/db/1": '{"host":"10.1.0.3","port":5432,"priority":20}',
            "test/zone/mail": '{"host":"www.zone.test","mail":true}',
            "arpa/in-addr/10/1/0/1": '{"host":"www.zone.test."}',
        }.items():
            clients.output([etcdctl, "put", f"/skydns/{key}", value], self.environment)
        port, file = str(free_ports(1)[0]), self.directory / "Corefile"
        plugin = f"etcd zone.test 10.in-addr.arpa {{\nendpoint {self.cluster.client_urls[0]}\n}}"
        file.write_text(f".:{port} {{\nbind 127.0.0.1\n{plugin}\n}}\n")
        self.start(coredns, "-conf", file)
        self.becomes(lambda: self.answers("db.zone.test", port), ["10.1.0.3"])
        names = ["A www", "AAAA www", "A 1a2b.www", "A alias", "CNAME alias", "SRV db", "MX mail"]
        for question in [f"{name}.zone.test" for name in names] + ["-x 10.1.0.1"]:
            expected = self.answers(question, port)
            self.assertTrue(expected, question)
            self.becomes(functools.partial(self.answers, question), expected)
        # This version of CoreDNS does not serve a key without a host.
        self.assertEqual(self.answers("TXT a-www.zone.test"), [r'"\"heritage=external-dns\""'])

    def backend(self):
        server = self.enterContext(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Backend))
        server.is_ill = False
        threading.Thread(target=server.serve_forever).start()
        self.addCleanup(server.shutdown)
        server.agent = self.register("web", f"127.0.0.1:{server.server_port}", "--check=/health", "--ttl=3s")
        return server

    def start_haproxy(self):
        """Uses the configuration of the manual, with addresses on loopback. Returns the port."""
        if not (program := shutil.which("haproxy")):
            root = clients.debian("bookworm", "haproxy", HAPROXY)
            program = root / "usr/sbin/haproxy"
            self.environment["LD_LIBRARY_PATH"] = str(next(root.glob("usr/lib/*/liblua*")).parent)
        text = re.search("(?s)```haproxy\n(.*?)```", (clients.TREE / "docs/service-discovery.md").read_text())[1]
        ports, (port,) = iter(self.ports), free_ports(1)
        text = re.sub(r"(nameserver \S+ (tcp@)?)\S+", lambda it: f"{it[1]}127.0.0.1:{next(ports)}", text)
        (self.directory / "haproxy.cfg").write_text(re.sub("bind .*", f"bind 127.0.0.1:{port}", text))
        self.start(program, "-db", "-f", self.directory / "haproxy.cfg")
        return port

    @unless_unavailable
    def test_haproxy(self):
        port = self.start_haproxy()

        def get():
            connection = http.client.HTTPConnection("127.0.0.1", port, timeout=5)
            try:
                connection.request("GET", "/")
                response = connection.getresponse()
                return int(response.read()) if response.status == 200 else None
            except OSError:
                return None
            finally:
                connection.close()

        def reaches(*backends):
            self.becomes(lambda: {get() for _ in range(12)}, {it.server_port for it in backends} or {None})

        first, second = self.backend(), self.backend()
        reaches(first, second)
        first.is_ill = True
        reaches(second)
        self.cluster.processes[0].kill()
        first.is_ill, third = False, self.backend()
        reaches(first, second, third)
        second.agent.terminate()
        third.agent.kill()
        reaches(first)
        first.is_ill = True
        reaches()
        first.is_ill = False
        reaches(first)

    @unless_unavailable
    def test_grpc_resolver(self):
        clients.need("go")
        go, program = ["go", "-C", clients.TREE / "docs/examples/go"], self.directory / "resolver"
        clients.fetch("the Go modules cannot be downloaded", [*go, "mod", "download"])
        clients.build([*go, "build", "-o", program, "./resolver"], {})

        def reaches(*addresses):
            self.becomes(lambda: set((self.directory / "resolver.out").read_text().splitlines()[-9:]), set(addresses))

        # The members serve as gRPC servers.
        first, second, third = (url.removeprefix("http://") for url in self.cluster.client_urls)
        ill = self.directory / "ill"
        agent = self.register("api", first, "--check=grpc")
        self.register("api", second, "--tag=blue", "--weight=2", f"--check=cmd:test ! -e '{ill}'")
        self.start(program, "register", third)
        self.start(program, "call")
        reaches(first, second, third)
        self.becomes(lambda: len(self.answers("_api._tcp.service.quorate SRV")), 3)
        ill.touch()
        reaches(first, third)
        ill.unlink()
        agent.send_signal(signal.SIGINT)
        reaches(second, third)
