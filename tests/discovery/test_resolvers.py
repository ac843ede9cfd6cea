"""The names work behind unbound and BIND, which minimise their questions and believe each denial."""

import functools

from fixture import Fixture, unless_unavailable
from runner.cluster import free_ports

UNBOUND = ["unbound", "libevent-2.1-7", "libprotobuf-c1", "libpython3.11"]
BIND = ["bind9", "bind9-libs", "libfstrm0", "libjemalloc2", "liblmdb0", "libmaxminddb0", "libprotobuf-c1", "libuv1"]
ZONES = ["quorate", "zone.test", "10.in-addr.arpa"]

KEYS = {
    "test/zone/lb": '{"host":"10.1.0.1"}',
    "test/zone/app/1": '{"host":"lb.zone.test","targetstrip":1}',
    "test/zone/app/www/2": '{"host":"app.zone.test","targetstrip":1}',
    "test/zone/_tcp/_sip/1": '{"host":"lb.zone.test","port":5060}',
    "test/zone/dns/apex": '{"host":"10.1.0.9"}',
    "test/zone/mail": '{"host":"lb.zone.test","mail":true}',
    "test/zone/spf": '{"text":"v=spf1"}',
    "test/zone/far/deep/www": '{"host":"10.1.0.2"}',
    "arpa/in-addr/10/1/0/1": '{"host":"lb.zone.test"}',
}

DB = ["1 1 5432 lb.zone.test."]
ANSWERS = {
    "www.app.zone.test": ["10.1.0.1", "app.zone.test.", "lb.zone.test."],
    "db.service.quorate": ["10.1.0.1", "lb.zone.test."],
    "_db._tcp.service.quorate SRV": DB,
    "_db._tcp.quorate SRV": DB,
    "_db._main.service.dc1.quorate SRV": DB,
    "_sip._tcp.zone.test SRV": ["10 100 5060 lb.zone.test."],
    "-x 10.1.0.1": ["lb.zone.test."],
    "zone.test": ["10.1.0.9"],
    "zone.test MX": ["10 lb.zone.test."],
    "zone.test TXT": ['"v=spf1"'],
    "www.deep.far.zone.test": ["10.1.0.2"],
    "v1.2.web.service.dc1.quorate": ["10.0.0.7"],
    "web.service.quorate SRV": ["1 1 80 0a000007.addr.quorate."],
    "quorate NS": ["ns.dns.quorate."],
    "ns.dns.quorate": ["127.0.0.1"],
}


class Resolvers(Fixture):
    """No configuration leads to another address than loopback."""

    def check(self, port):
        for key, value in KEYS.items():
            self.put(f"/skydns/{key}", value)
        self.register("db", "lb.zone.test:5432", "--tag=main")
        self.register("web", "10.0.0.7:80", "--tag=v1.2,traefik.enable=true")
        for name in ["db.service.quorate", "v1.2.web.service.dc1.quorate"]:
            self.becomes(functools.partial(self.answers, name), ANSWERS[name])
        self.becomes(lambda: self.answers("lb.zone.test", port), ["10.1.0.1"])
        # Members choose among records at random.
        for _ in range(5):
            self.assertEqual({question: self.answers(question, port) for question in ANSWERS}, ANSWERS)
        self.assertIn("NXDOMAIN", self.dig("none.service.quorate", port))

    def unbound(self, kind):
        (port,), member = free_ports(1), f"127.0.0.1@{self.ports[0]}"
        config = f"""server:
            interface: 127.0.0.1@{port}
            outgoing-interface: 127.0.0.1
            do-ip6: no
            do-not-query-localhost: no
            qname-minimisation-strict: yes
            module-config: iterator
            local-zone: test nodefault
            local-zone: 10.in-addr.arpa nodefault
            username: ""
            chroot: ""
            pidfile: ""
            directory: "{self.directory}"
            use-syslog: no
            forward-zone: name: . forward-addr: {member}
        """
        config += "".join(f"{kind}-zone: name: {zone} {kind}-addr: {member}\n" for zone in ZONES)
        self.start(self.debian("unbound", UNBOUND), "-d", "-c", self.write("unbound.conf", config))
        self.check(str(port))

    @unless_unavailable
    def test_unbound_with_stub_zones(self):
        self.unbound("stub")

    @unless_unavailable
    def test_unbound_with_forward_zones(self):
        self.unbound("forward")

    @unless_unavailable
    def test_bind_follows_a_delegation(self):
        (port,) = free_ports(1)
        root = "$TTL 60\n. SOA root. root. 1 60 60 60 60\n. NS root.\nroot. A 127.0.0.1\n"
        root += "".join(f"{zone}. NS ns.dns.{zone}.\nns.dns.{zone}. A 127.0.0.1\n" for zone in ZONES)
        config = f"""options {{
                directory "{self.directory}"; pid-file none; session-keyfile none;
                port {self.ports[0]}; listen-on port {port} {{ 127.0.0.1; }}; listen-on-v6 {{ none; }};
                query-source address 127.0.0.1;
                dnssec-validation no; qname-minimization strict; empty-zones-enable no; notify no;
            }};
            controls {{ }};
            zone "." {{ type primary; file "{self.write("root.zone", root)}"; }};
        """
        self.start(self.debian("named", BIND), "-g", "-4", "-n", "1", "-c", self.write("named.conf", config))
        self.check(str(port))
