"""Programs of others find the instances that `quorate register` announces."""

import functools
import http.client
import re
import signal

from fixture import SERVER, Fixture, conda, unless_unavailable
from runner import clients
from runner.cluster import free_ports

HAPROXY = ["haproxy", "liblua5.3-0", "libopentracing-c-wrapper0", "libopentracing1"]


class Discovery(Fixture):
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
        coredns = conda("coredns", "1.8.4")
        for key, value in {
            "test/zone/www/1a2b": '{"host":"10.1.0.1","ttl":60,"targetstrip":1}',
            "test/zone/www/3c4d": '{"host":"10.1.0.2","targetstrip":1}',
            "test/zone/www/5e6f": '{"host":"fd00::1","targetstrip":1}',
            "test/zone/a-www/7a8b": '{"text":"\\"heritage=external-dns\\"","targetstrip":1}',
            "test/zone/alias": '{"host":"www.zone.test"}',
            "test/zone/db/1": '{"host":"10.1.0.3","port":5432,"priority":20}',
            "test/zone/mail": '{"host":"www.zone.test","mail":true}',
            "test/zone/dns/apex/1": '{"host":"10.1.0.9"}',
            "test/zone/dns/ns/1": '{"host":"10.1.0.53"}',
            "test/zone/app/1": '{"host":"www.zone.test","targetstrip":1}',
            "test/zone/app/www/2": '{"host":"app.zone.test","targetstrip":1}',
            "arpa/in-addr/10/1/0/1": '{"host":"www.zone.test."}',
        }.items():
            self.put(f"/skydns/{key}", value)
        port, file = str(free_ports(1)[0]), self.directory / "Corefile"
        plugin = f"etcd zone.test 10.in-addr.arpa {{\nendpoint {self.cluster.client_urls[0]}\n}}"
        file.write_text(f".:{port} {{\nbind 127.0.0.1\n{plugin}\n}}\n")
        self.start(coredns, "-conf", file)
        self.becomes(lambda: self.answers("db.zone.test", port), ["10.1.0.3"])
        names = ["A www", "AAAA www", "A 1a2b.www", "A alias", "CNAME alias", "SRV db", "MX mail"]
        names += ["A app", "A www.app", "A ns.dns"]
        for question in [f"{name}.zone.test" for name in names] + ["-x 10.1.0.1", "A zone.test", "MX zone.test"]:
            expected = self.answers(question, port)
            self.assertTrue(expected, question)
            self.becomes(functools.partial(self.answers, question), expected)
        # This version of CoreDNS does not serve a key without a host.
        self.assertEqual(self.answers("TXT a-www.zone.test"), [r'"\"heritage=external-dns\""'])

    def start_haproxy(self):
        """Uses the configuration of the manual, with addresses on loopback. Returns the port."""
        program = self.debian("haproxy", HAPROXY)
        text = re.search("(?s)```haproxy\n(.*?)```", (clients.TREE / "docs/develop/service-discovery.md").read_text())[1]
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
