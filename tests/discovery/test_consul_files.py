"""Consul's agent and `quorate register` read the same files, and come to the same result."""

import http.server
import json
import threading

from fixture import SERVER, unless_unavailable
from test_consul import WithConsul, comparable, fetch

STATES = ["passing", "warning", "critical"]


class Target(http.server.BaseHTTPRequestHandler):
    """Answers with the first part of the path as its status, and redirects to the rest."""

    def do_GET(self):
        status, _, rest = self.path[1:].partition("/")
        self.send_response(int(status))
        self.send_header("Location", f"/{rest or status}")
        self.end_headers()

    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        self.path = "/200" if (body, self.headers.get_all("X-A")) == (b"text", ["1", "2"]) else "/500"
        self.do_GET()

    def log_message(self, *_):
        pass


def cases(address):
    """Returns lists of checks, each with the state of its service."""
    by_path = {"200": 0, "204": 0, "429": 1, "503": 2, "304": 2, "301/200": 0, "302/503": 2, "307/429": 1, "302": 2}
    return [
        *(([{"http": f"http://{address}/{path}"}], state) for path, state in by_path.items()),
        *(([{"args": ["sh", "-c", f"exit {code}"]}], code) for code in range(3)),
        ([{"http": f"http://{address}/500", "method": "POST", "body": "text", "header": {"X-A": ["1", "2"]}}], 0),
        ([{"tcp": address[address.index(":") :]}, {"args": ["false"]}], 1),
        ([{"args": ["sleep", "9"], "timeout": "100ms", "status": "passing"}], 2),
        ([{"tcp": address, "success_before_passing": 999}], 0),
        ([{"http": f"http://{address}/503", "status": "passing", "failures_before_critical": 999}], 2),
        ([], 0),
    ]


class Files(WithConsul):
    @unless_unavailable
    def test_checks_mean_the_same(self):
        server = self.enterContext(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Target))
        threading.Thread(target=server.serve_forever).start()
        self.addCleanup(server.shutdown)
        files, expected, self.maxDiff = self.directory / "consul.d", {}, None
        files.mkdir()
        for port, (checks, state) in enumerate(cases(f"127.0.0.1:{server.server_port}"), start=1):
            service = {"name": "web", "id": f"i{port}", "address": "10.0.0.1", "port": port, "checks": [{**it, "interval": "1s"} for it in checks]}
            service |= [{}, {"weights": {"passing": 5, "warning": 2}, "tags": ["a,b"]}, {"weights": {"passing": 3}, "meta": {"A_b": "c"}}][port % 3]
            (files / f"{port}.json").write_text(json.dumps({"service": service} if port % 2 else {"services": [service]}))
            expected[port] = STATES[state]
        consul = self.start_consul("-enable-local-script-checks", f"-config-dir={files}")
        self.start(SERVER, "register", f"--file={files}", "--node-address=127.0.0.1")

        def look(api, part):
            status, body, _ = fetch(f"{api}/v1/health/service/web")
            return status == 200 and {it["Service"]["Port"]: part(it) for it in json.loads(body)}

        def state(entry):
            return max((it["Status"] for it in entry["Checks"]), key=STATES.index)

        def definition(entry):
            return entry["Node"]["Address"], comparable({**entry["Service"], "TaggedAddresses": None})

        self.becomes(lambda: [look(consul, state), look(self.apis[0], state)], [expected] * 2)
        self.assertEqual(look(self.apis[0], definition), look(consul, definition))
        theirs = [it.replace(".dc1", "") for it in self.answers("+tcp web.service.quorate SRV", self.consul_dns)]
        self.assertEqual(self.answers("+tcp web.service.quorate SRV"), theirs)
