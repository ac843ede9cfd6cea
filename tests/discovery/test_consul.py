"""Consul's API answers as Consul does, and its readers follow the instances."""

import json
import os
import re
import subprocess
import urllib.error
import urllib.parse
import urllib.request

from fixture import Fixture, conda, unless_unavailable
from runner import clients
from runner.cluster import free_ports

# The service, ID, host, port, tags, metadata, weight, and the output of a check that fails.
INSTANCES = [
    ("web", "a", "10.0.0.2", 80, ["blue", "x=1,2"], {"Version": "1.10"}, 3, ""),
    ("web", "b", "10.0.0.1", 80, ["blue", "v1.2"], {}, 1, "command: exit status: 1"),
    ("web", "c", "fd00::1", 81, [], {}, 1, ""),
    ("Db", "d", "10.0.0.1", 5432, ["main"], {}, 1, ""),
    ("cache", "e", "cache.zone.test", 6379, [], {}, 1, ""),
]
KEYS = {"a": "1", "a/b c": "\u00e9\n", "a/d/e": "", "a/d/f": "3", "z": "{}"}
PATHS = """
    catalog/datacenters catalog/nodes catalog/services catalog/services?stale catalog/services?dc=dc1&cached
    catalog/service/web catalog/service/db catalog/service/web?tag=BLUE&tag=v1.2 catalog/service/none catalog/service/
    catalog/node/10.0.0.1 catalog/node/none catalog/services?dc=dc2 catalog/services?index=x catalog/services?wait=5
    catalog/services?stale&consistent catalog/services?index=999999&wait=10ms catalog/services?max_stale=5s
    health/service/web health/service/web?passing health/service/web?passing=false health/service/web?passing=x
    health/service/WEB?tag=x%3D1%2C2&consistent health/service/cache?near=_agent health/service/none health/service/
    health/checks/web health/checks/none health/node/10.0.0.1 health/state/any health/state/passing
    health/state/critical health/state/warning health/state/
    kv/a kv/a?raw kv/a/b%20c kv/a/b%20c?raw kv/a/d/e kv/a?recurse kv/a/?recurse kv/?recurse kv/?keys kv/a/?keys&separator=/
    kv/?keys&separator=/ kv/a?keys&separator=/d kv/none kv/none?recurse kv/none?keys kv/
    kv//a kv/a//d/./f?raw kv/a?separator=/ kv/a?recurse&separator=/&filter=x kv/?keys&seperator=/ health//service/web
    health/service/web?recurse&other=1 catalog/service/web?passing health/checks/web?tag=none health/state/unknown
    health/node/10.0.0.1?node-meta=a:b catalog/datacenters?dc=dc2&index=x health/service/web?tag=
""".split()  # noqa: SIM905

# Revisions are no indexes of Raft, and there is no service mesh.
NOT_COMPARED = {"CreateIndex", "ModifyIndex", "Proxy", "Connect", "ServiceProxy", "ServiceConnect"}

# The node of Consul's own server.
SERVER_NODE = "server"

CONSUL_TEMPLATE = "github.com/hashicorp/consul-template@v0.41.1"
TEMPLATE = """{{range datacenters}}{{.}}{{end}} {{with node}}{{.Node.Address}}{{end}}
{{range services}}{{if ne .Name "consul"}}{{.Name}} {{.Tags}}{{range service .Name "any"}}
  {{.Node}} {{.ID}} {{.Address}}:{{.Port}} {{.Status}} {{.Tags}} {{.ServiceMeta}} {{.Weights}}{{end}}
{{end}}{{end}}
blue {{range service "blue.web@dc1"}}{{.ID}}{{end}}
nodes {{range nodes}}{{if ne .Node "server"}}{{.Node}} {{.Address}} {{end}}{{end}}
node {{with node "10.0.0.1"}}{{range .Services}}{{.ID}} {{.Service}} {{.Port}} {{end}}{{end}}
key {{if keyExists "z"}}{{key "/z"}}{{end}} {{keyOrDefault "none" "default"}}
ls {{range ls "a"}}{{.Key}}={{.Value}} {{end}}
tree {{range tree "a"}}{{.Key}}={{.Value}} {{end}}
"""


def fetch(url, data=None, headers=None):
    """Returns the status, the body and the headers."""
    request = urllib.request.Request(f"http://{url}", data, headers or {}, method="GET" if data is None else "PUT")
    try:
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=10) as response:
            return response.status, response.read().decode(), response.headers
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode(), error.headers
    except OSError:
        return None, "", {}


def comparable(value):
    """Go has null for an empty list or map."""
    if isinstance(value, dict):
        fields = {name: comparable(it) for name, it in value.items() if name not in NOT_COMPARED | {"consul"}}
        return fields or None
    if isinstance(value, list):
        return [comparable(it) for it in value if not (isinstance(it, dict) and it.get("Node") == SERVER_NODE)] or None
    return value


def answer(api, path):
    status, body, headers = fetch(f"{api}/v1/{path}")
    if status not in (200, 404):
        return status, body.split(":")[0].strip()
    if "json" in headers.get("Content-Type", ""):
        body = json.loads(body)
        # Consul has no order for the tags of a service, for checks, and after `?passing`.
        if path.startswith("catalog/services"):
            body = {name: sorted(tags) for name, tags in body.items()}
        elif path.startswith(("health/state", "health/node")):
            body.sort(key=lambda it: it["CheckID"])
        elif path.startswith("health/") and path.endswith("?passing"):
            body.sort(key=lambda it: it["Service"]["ID"])
        body = comparable(body)
    return status, body, [name in headers for name in ("X-Consul-Index", "X-Consul-KnownLeader", "X-Consul-LastContact")]


class WithConsul(Fixture):
    def start_consul(self, *flags):
        http, lan, server, dns = free_ports(4)
        ports = {"http": http, "serf_lan": lan, "server": server, "dns": dns, "serf_wan": -1, "grpc": -1}
        config = {"bind_addr": "127.0.0.1", "disable_update_check": True, "node_name": SERVER_NODE, "ports": ports}
        file = self.write("c.json", json.dumps({**config, "domain": "quorate", "log_level": "warn"}))
        self.start(conda("consul", "1.7.3"), "agent", "-dev", "-config-file", file, *flags)
        self.becomes(lambda: fetch(f"127.0.0.1:{http}/v1/catalog/node/{SERVER_NODE}")[1].startswith("{"), True)
        self.consul_dns = str(dns)
        return f"127.0.0.1:{http}"


class Consul(WithConsul):
    def fill(self, consul):
        for name, id_, host, port, tags, meta, weight, output in INSTANCES:
            service = {"ID": id_, "Service": name, "Address": host, "Port": port, "Tags": tags, "Meta": meta}
            check = {"CheckID": f"service:{name}:{id_}", "Name": f"Service '{name}' check", "ServiceID": id_}
            registration = {
                "Node": host,
                "Address": host,
                "Service": {**service, "Weights": {"Passing": weight, "Warning": 1}},
                "Check": {**check, "Status": "critical" if output else "passing", "Output": output},
            }
            self.assertEqual(fetch(f"{consul}/v1/catalog/register", json.dumps(registration).encode())[0], 200)
            flags = [f"--literal-tag={it}" for it in tags] + [f"--meta={key}={it}" for key, it in meta.items()]
            flags += [f"--id={id_}", f"--weight={weight}", f"--check=cmd:{'false' if output else 'true'}"]
            self.register(name, f"[{host}]:{port}" if ":" in host else f"{host}:{port}", *flags)
        for key, value in KEYS.items():
            self.assertEqual(fetch(f"{consul}/v1/kv/{urllib.parse.quote(key)}", value.encode())[0], 200)
            self.put(f"/kv/{key}", value)
        self.becomes(lambda: fetch(f"{self.apis[0]}/v1/health/state/any")[1].count("CheckID"), len(INSTANCES))

    @unless_unavailable
    def test_answers_are_those_of_consul(self):
        consul, self.maxDiff = self.start_consul(), None
        self.assertEqual(answer(self.apis[0], "kv/?keys"), answer(consul, "kv/?keys"))
        self.fill(consul)
        for path in PATHS:
            with self.subTest(path):
                self.assertEqual(answer(self.apis[0], path), answer(consul, path))

        def run(api, command):
            environment = {**os.environ, "CONSUL_HTTP_ADDR": api}
            arguments = [conda("consul", "1.7.3"), *command.split()]
            done = subprocess.run(arguments, env=environment, capture_output=True, text=True, check=False)
            return done.returncode, [it.split() for it in done.stdout.splitlines() if not it.startswith("consul")]

        for command in [
            "catalog datacenters",
            "catalog services -tags",
            "catalog services -node=10.0.0.1",
            "catalog nodes -service=web",
            "kv get a",
            "kv get none",
            "kv get -recurse a/",
            "kv get -keys a/",
            "kv export",
        ]:
            with self.subTest(command):
                self.assertEqual(run(self.apis[0], command), run(consul, command))

    @unless_unavailable
    def test_consul_template(self):
        """Each function of the manual gives the same text as with Consul, and follows a change."""
        clients.need("go")
        clients.fetch("consul-template cannot be built", ["go", "install", CONSUL_TEMPLATE], {"GOBIN": str(self.directory)})
        consul, self.maxDiff = self.start_consul(), None
        listed = re.search(r"consul-template \| (.*?) \|", (clients.TREE / "docs/develop/consul-api.md").read_text())[1]
        for function in re.findall(r"\w+", listed):
            self.assertRegex(TEMPLATE, rf"[{{ ]{function}[ }}]")
        template, outputs = self.write("template", TEMPLATE), [self.write(it, "") for it in ("ours", "theirs")]
        for api, output in zip([self.apis[0], consul], outputs, strict=True):
            self.start(self.directory / "consul-template", f"-consul-addr={api}", f"-template={template}:{output}")
        self.becomes(lambda: [it.read_text()[:13] for it in outputs], ["dc1 127.0.0.1"] * 2)
        self.fill(consul)
        self.becomes(lambda: "key {}" in outputs[1].read_text(), True)
        self.becomes(lambda: set(outputs[0].read_text().splitlines()) ^ set(outputs[1].read_text().splitlines()), set())
        self.assertIn("10.0.0.2:80 passing", outputs[0].read_text())

    def follows(self, start, look):
        """`start` starts a reader of the given API, and `look` returns the passing addresses that it knows."""

        def reaches(*backends):
            self.becomes(look, {it.address for it in backends})

        def backend():
            return self.backend("--tag=traefik.enable=true", "--literal-tag=traefik.http.routers.web.entrypoints=a,b")

        leader = json.loads(fetch(f"{self.apis[0]}/v1/status/leader")[1])
        leader = self.cluster.peer_urls.index(f"http://{leader}")
        api, first = self.apis[leader - 1], backend()
        reader = start(api)
        reaches(first)
        second = backend()
        reaches(first, second)
        first.is_ill = True
        reaches(second)
        self.cluster.processes[leader].kill()
        first.is_ill, third = False, backend()
        reaches(first, second, third)
        second.agent.terminate()
        reaches(first, third)
        reader.kill()
        reader.wait()
        fourth = backend()
        start(api)
        reaches(first, third, fourth)
        third.agent.kill()
        reaches(first, fourth)
        first.agent.terminate()
        fourth.agent.terminate()
        reaches()

    def prometheus(self, kind):
        """Uses the configuration of the manual."""
        program, (port,) = conda("prometheus", "2.34.0"), free_ports(1)
        config = self.manual("scrape_configs")

        def start(api):
            file = self.write("prometheus.yml", re.sub(r"\b\d+s\b", "1s", config).replace("10.0.0.1:8500", api))
            data = self.directory / "data"
            flags = [f"--config.file={file}", f"--web.listen-address=127.0.0.1:{port}", f"--storage.tsdb.path={data}"]
            return self.start(program, *flags)

        def look():
            status, body, _ = fetch(f"127.0.0.1:{port}/api/v1/targets")
            labels = [it["labels"] for it in json.loads(body)["data"]["activeTargets"]] if status == 200 else None
            return labels if labels is None else {it["instance"] for it in labels if it["job"] == kind}

        self.follows(start, look)

    def manual(self, beginning):
        return re.search(f"(?s)```yaml\n({beginning}.*?)```", (clients.TREE / "docs/develop/consul-api.md").read_text())[1]

    @unless_unavailable
    def test_prometheus_as_with_consul(self):
        self.prometheus("consul")

    @unless_unavailable
    def test_prometheus_with_http_sd(self):
        self.prometheus("http")

    @unless_unavailable
    def test_traefik(self):
        """Uses the configuration of the manual. Only its watch can be in time."""
        program, (port, other) = conda("traefik", "3.7.1"), free_ports(2)
        config = self.manual("providers") + "    refreshInterval: 1h\n"
        config += f"entryPoints: {{a: {{address: '127.0.0.1:{port}'}}, b: {{address: '127.0.0.1:{other}'}}}}\n"
        config += "global: {checkNewVersion: false, sendAnonymousUsage: false}\n"

        def start(api):
            return self.start(program, "--configFile", self.write("traefik.yml", config.replace("10.0.0.1:8500", api)))

        def look():
            answers = [fetch(f"127.0.0.1:{other}/", headers={"Host": "web"}) for _ in range(12)]
            return {f"127.0.0.1:{body}" for status, body, _ in answers if status != 404}

        self.follows(start, look)

    def last_line(self, name):
        lines = (self.directory / name).read_text().splitlines() if (self.directory / name).exists() else []
        return lines[-1] if lines else None

    @unless_unavailable
    def test_consul_watch(self):
        def start(api):
            handler = f"(cat | tr -d '\\n'; echo) > {self.directory}/new && mv {self.directory}/new {self.directory}/seen"
            flags = [f"-http-addr={api}", "-type=service", "-service=web", "-passingonly=true"]
            return self.start(conda("consul", "1.7.3"), "watch", *flags, handler)

        def look():
            line = self.last_line("seen")
            return line and {"{Address}:{Port}".format(**it["Service"]) for it in json.loads(line)}

        self.follows(start, look)

    @unless_unavailable
    def test_go_client(self):
        clients.need("go")
        go, program = ["go", "-C", clients.TREE / "tests/discovery/consul-client"], self.directory / "reader"
        clients.fetch("the Go modules cannot be downloaded", [*go, "mod", "download"])
        clients.build([*go, "build", "-o", program, "."], {})

        def look():
            line = self.last_line("reader.out") or ""
            return set(line.split()[1:]) if line.startswith("passing") else None

        self.follows(lambda api: self.start(program, api), look)
