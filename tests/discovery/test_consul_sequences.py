"""Random registrations, failures and changes of keys give the answers of Consul, and wake the right queries.

`SEQUENCES=200` runs the seeds from 1 to 200. Each instance has a process of `quorate register`, with a file of Consul.
"""

import json
import os
import re
import select
from base64 import b64encode
from http.client import HTTPConnection
from random import Random
from typing import NamedTuple
from urllib.parse import quote

from fixture import SECONDS, SERVER, unless_unavailable
from test_consul import WithConsul, comparable

SEQUENCES = int(os.environ.get("SEQUENCES", "20"))
STEPS = 10

HOSTS = ["10.0.0.1", "10.0.0.2", "10.0.0.3"]
SERVICES = {"pg-master": "pg", "pg-replica": "pg", "web": "Web"}
KEYS = ["a", "a/b c", "a/d/e", "a/d/f", "z"]
# By the exit code of the check.
STATES = ["passing", "warning", "critical"]

PATHS = """
    catalog/services catalog/nodes catalog/node/10.0.0.1 catalog/service/web catalog/service/pg?tag=master
    health/service/pg health/service/pg?passing health/service/web?tag=v1 health/checks/pg health/node/10.0.0.2
    health/state/any health/state/passing health/state/warning health/state/critical
    kv/a kv/a/b%20c?raw kv/a?recurse kv/?keys kv/a/?keys&separator=/
""".split()  # noqa: SIM905
QUESTIONS = [f"{name}.service.quorate {kind}" for name in ["pg", "master.pg", "web", "v1.web"] for kind in ["A", "SRV"]]
QUESTIONS += ["_pg._master.service.quorate SRV", "_web._tcp.service.dc1.quorate SRV"]


class Answer(NamedTuple):
    status: int
    body: bytes
    index: int

    def content(self):
        """Without the fields that are not compared, and in one order."""
        if not self.body.startswith((b"[", b"{", b"null")):
            return self.status, self.body
        return self.status, ordered(comparable(json.loads(self.body)))


def ordered(value):
    if isinstance(value, dict):
        return {name: ordered(value[name]) for name in sorted(value)}
    return sorted(map(ordered, value), key=repr) if isinstance(value, list) else value


class Api(HTTPConnection):
    def __init__(self, address):
        super().__init__(address, timeout=SECONDS)

    def answer(self):
        response = self.getresponse()
        return Answer(response.status, response.read(), int(response.headers.get("X-Consul-Index", "0")))

    def get(self, path):
        self.request("GET", f"/v1/{path}")
        return self.answer()

    def change(self, method, path, body=None):
        self.request(method, path, json.dumps(body) if isinstance(body, dict) else body)
        answer = self.answer()
        assert answer.status == 200, answer


class Reader(Api):
    """Always has a query that waits."""

    def __init__(self, address, path):
        super().__init__(address)
        self.path = path
        self.wait(self.get(path))

    def wait(self, known):
        self.known = known
        self.request("GET", f"/v1/{self.path}{'&' if '?' in self.path else '?'}index={known.index}&wait=10m")

    def has_woken(self, seconds):
        return bool(select.select([self.sock], [], [], seconds)[0])


class Sequences(WithConsul):
    @unless_unavailable
    def test_random_sequences(self):
        self.consul, self.ours = Api(self.start_consul()), Api(self.apis[0])
        self.gateway = Api(self.cluster.client_urls[1].removeprefix("http://"))
        self.becomes(lambda: self.ours.get(PATHS[0]).status, 200)
        self.readers = [Reader(self.apis[0], it) for it in PATHS]
        for connection in [self.consul, self.ours, self.gateway, *self.readers]:
            self.addCleanup(connection.close)
        self.theirs = {it: self.consul.get(it) for it in PATHS}
        # The process and the definition of each instance, by host and ID.
        self.instances, self.maxDiff = {}, None
        for seed in range(1, SEQUENCES + 1):
            random = Random(seed)
            for step in range(STEPS):
                self.check(f"seed {seed}, step {step}", self.change, random, f"v{step}")
                self.becomes(lambda: self.resolve(self.ports[0]), self.resolve(self.consul_dns))
            self.look_up_all_names()
            for place in list(self.instances):
                self.check(f"seed {seed}, end", self.deregister, *place)
            self.check(f"seed {seed}, end", self.delete_keys, "", "\x7f")

    def change(self, random, value):
        kind = random.choice(["register"] * 4 + ["check"] * 3 + ["deregister", "put", "put", "delete", "prune"])
        if kind == "put":
            key = random.choice(KEYS)
            self.consul.change("PUT", f"/v1/kv/{quote(key)}", value)
            self.gateway.change("POST", "/v3/kv/put", {"key": encode(f"/kv/{key}"), "value": encode(value)})
        elif kind in ("delete", "prune"):
            self.delete_keys(random.choice(KEYS), "\0" if kind == "delete" else "\x7f")
        elif kind == "register" or not self.instances:
            self.start_instance(random, random.choice(HOSTS), random.choice(list(SERVICES)), value)
        elif kind == "check":
            self.set_state(*random.choice(list(self.instances)), random.randrange(3))
        else:
            self.deregister(*random.choice(list(self.instances)))

    def delete_keys(self, key, end):
        self.consul.change("DELETE", f"/v1/kv/{quote(key)}" + "?recurse" * (end != "\0"))
        self.gateway.change("POST", "/v3/kv/deleterange", {"key": encode(f"/kv/{key}"), "range_end": encode(f"/kv/{key}{end}")})

    def start_instance(self, random, host, id_, version):
        """An earlier process is killed, and leaves its key."""
        if earlier := self.instances.get((host, id_)):
            earlier[0].kill()
            earlier[0].wait()
        service = {"ID": id_, "Address": random.choice([host, host, "10.0.1" + host[-2:]]), "Port": list(SERVICES).index(id_) + 1}
        service |= {"Tags": random.sample(["master", "v1", "a=b"], random.randrange(3)), "Meta": {"version": version}}
        service["Weights"] = {"Passing": random.randint(1, 3), "Warning": random.randint(0, 2)}
        # A failing instance does not displace a passing one at another address.
        code = 0 if earlier and earlier[1]["Address"] != service["Address"] else random.choice([0, 0, 1, 2])
        check = {"Args": ["sh", str(self.script(host, id_, code))], "Interval": "50ms"}
        file = self.write("service.json", json.dumps({**service, "Name": SERVICES[id_], "Check": check}))
        self.instances[host, id_] = self.start(SERVER, "register", f"--file={file}", f"--node-address={host}"), service
        self.set_state(host, id_, code)

    def script(self, host, id_, code):
        return self.write("script", f"exit {code}").replace(self.directory / f"{id_}@{host}")

    def set_state(self, host, id_, code):
        self.script(host, id_, code)
        name, service = SERVICES[id_], self.instances[host, id_][1]
        check = {"CheckID": f"service:{name}:{id_}", "Name": f"Service '{name}' check", "ServiceID": id_, "Status": STATES[code]}
        check["Output"] = f"command: exit status: {code}" if code else ""
        self.consul.change("PUT", "/v1/catalog/register", {"Node": host, "Address": host, "Service": {**service, "Service": name}, "Check": check})
        path = f"health/service/{name}"
        self.becomes(lambda: self.ours.get(path).content(), self.consul.get(path).content())

    def deregister(self, host, id_):
        process, _ = self.instances.pop((host, id_))
        process.terminate()
        process.wait(SECONDS)
        # Our nodes exist only through their instances.
        has_others = any(it[0] == host for it in self.instances)
        self.consul.change("PUT", "/v1/catalog/deregister", {"Node": host, "ServiceID": id_ if has_others else ""})

    def addresses(self):
        return {place: service["Address"] for place, (_, service) in self.instances.items()}

    def check(self, when, change, *arguments):
        addresses = self.addresses()
        change(*arguments)
        for reader in self.readers:
            path, what = reader.path, f"{when}: {reader.path}"
            ours, theirs, earlier = self.ours.get(path), self.consul.get(path), self.theirs[path]
            self.theirs[path] = theirs
            self.assertEqual(ours.content(), theirs.content(), what)
            is_needed = theirs.content() != earlier.content() or path == "catalog/services" and addresses != self.addresses()
            # The manual: an instance and its check have one ModifyIndex.
            is_due = is_needed or ours.body != reader.known.body
            self.assertEqual(reader.has_woken(SECONDS if is_due else 0), is_due, what)
            if is_due:
                self.assertEqual(reader.answer(), ours, what)
                self.assertGreater(ours.index, reader.known.index, what)
                reader.wait(ours)
            # Consul wakes, too, unless only that ModifyIndex has changed. Its index of a node or a prefix can fall.
            # The manual: it can miss that keys were deleted with a shorter prefix.
            if is_needed and not (path.startswith("kv/a") and theirs.status == 404):
                self.assertNotEqual(theirs.index, earlier.index, what)

    def resolve(self, port):
        """Returns the status and the records for each question. Consul's SRV targets have other names, so their addresses count."""
        answers = self.dig(f"+tcp +noall +comments +answer +additional {' '.join(QUESTIONS)}", port).split("status: ")[1:]
        self.assertEqual(len(answers), len(QUESTIONS))
        found = {}
        for question, text in zip(QUESTIONS, answers, strict=True):
            addresses = re.findall(r"(\S+)\s+\d+\s+IN\s+A\s+(\S+)", text)
            servers = [(it, dict(addresses)[target]) for it, target in re.findall(r"SRV\s+(\d+ \d+ \d+) (\S+)", text)]
            found[question] = text.split(",")[0], sorted(servers or [it[1] for it in addresses])
        return found

    def look_up_all_names(self):
        def get(path):
            answer = self.ours.get(path)
            self.assertTrue(answer.status == 200 and json.loads(answer.body), path)
            return json.loads(answer.body)

        get(f"catalog/node/{get('agent/self')['Config']['NodeName']}?dc={get('catalog/datacenters')[0]}")
        for name, tags in json.loads(self.ours.get("catalog/services").body).items():
            for query in ["", *(f"?tag={quote(it)}" for it in tags)]:
                for instance in get(f"catalog/service/{name}{query}"):
                    node, id_ = instance["Node"], instance["ServiceID"]
                    self.assertIn(node, [it["Node"] for it in get("catalog/nodes")])
                    self.assertIn(id_, get(f"catalog/node/{node}")["Services"])
                    self.assertIn(id_, [it["ServiceID"] for it in get(f"health/node/{node}")])
        for key in json.loads(self.ours.get("kv/?keys").body):
            get(f"kv/{quote(key)}")


def encode(text):
    return b64encode(text.encode()).decode()
