"""`quorate console`, for a cluster that needs client certificates, and for etcd."""

import http.client
import subprocess
import urllib.parse

from playwright.sync_api import expect
from runner import clients
from runner.cluster import CERTS
from support import SERVER, Case, eventually, prefix, process

TLS = ["--cacert", CERTS / "ca.crt", "--cert", CERTS / "client.crt", "--key", CERTS / "client.key"]


class Local(Case):
    def serve(self, *flags):
        """Starts the program, and opens the address that it prints."""
        started = self.enterContext(process(SERVER, "console", *flags, stdout=subprocess.PIPE, text=True))
        printed = started.stdout.readline().split()[-1]
        self.url, self.token = printed.split("/console/#token=")
        self.page.goto(printed)

    def status(self, path, **headers):
        connection = http.client.HTTPConnection(urllib.parse.urlsplit(self.url).netloc)
        self.addCleanup(connection.close)
        connection.request("POST" if "v3" in path else "GET", path, "{}" if "v3" in path else None, headers)
        answer = connection.getresponse()
        self.assertIsNone(answer.getheader("Access-Control-Allow-Origin"))
        return answer.status


class WithoutLeader(Local):
    members = 3

    def test_it_starts_and_shows_keys(self):
        self.store.put("kept", "")
        for member in [1, 2]:
            self.cluster.processes[member].kill()
        eventually("no leader", lambda: "leader" not in self.store.call("maintenance/status"))
        self.serve("--endpoints", self.cluster.client_urls[0])
        self.shows("no contact with a leader", "The cluster has no leader")
        self.open("keys")
        self.shows("kept")
        self.follow("kept")
        self.press("Edit")
        self.type("Value", "new")
        self.confirm("Save")
        self.shows("It may have no leader", "The change may still take effect")


class Quorate(Local):
    flags = ("--client-cert-auth",)

    def test_it_acts_as_the_user_of_the_certificate(self):
        self.store.put_all([("/app/a", "1"), ("/secret", "")])
        self.store.add_user("client", ("READWRITE", prefix("/app/")))
        self.store.enable_authentication()
        self.serve("--endpoints", self.cluster.tls_urls[0], *TLS)
        self.shows("client", "Findings need the role root")
        self.assertNotIn("token", self.page.url)
        self.open("keys")
        self.shows("1 key that you may read")
        self.follow("a")
        self.press("Edit")
        self.type("Value", "2")
        self.confirm("Save")
        self.holds("/app/a", b"2")

    def test_it_uses_the_password_of_a_flag_or_of_the_page(self):
        self.store.enable_authentication()
        endpoints = ("--endpoints", self.cluster.client_urls[0])
        self.serve(*endpoints, "--user", "root:root")
        self.shows("No backups are scheduled")
        self.serve("--endpoints", self.cluster.tls_urls[0], *TLS)
        self.log_in("root")
        self.shows("No backups are scheduled")
        self.requests.clear()

    def test_others_cannot_use_it(self):
        self.serve("--endpoints", self.cluster.client_urls[0])
        token = {"X-Console-Token": self.token}
        self.assertEqual(self.status("/v3/maintenance/status", **token), 200)
        for path in ["/v3/maintenance/status", "/session"]:
            self.assertEqual(self.status(path), 403)
            self.assertEqual(self.status(path, **{"X-Console-Token": self.token[:-1]}), 403)
        for path in ["/v3/maintenance/status", "/console/"]:
            self.assertEqual(self.status(path, Host="rebound.example", **token), 421)
        self.assertEqual(self.status("/v3/auth/enable", **token), 403)
        self.shows("Overview")
        self.page.evaluate("localStorage.clear()")
        self.page.reload()
        self.shows("open the address that `quorate console` has printed")


class Etcd(Local):
    def setUp(self):
        try:
            self.server = clients.server_binary("etcd")
        except SystemExit as reason:
            print(f"skipped: console for etcd: {reason}")
            self.skipTest(str(reason))
        super().setUp()

    def test_the_views_that_etcd_supports(self):
        self.store.put_all([(f"/a/{number}", "") for number in range(40)] + [("/b", "old")])
        self.store.put("/b", "new", lease=self.store.grant(ID=255))
        self.store.call("kv/compaction", revision=2)
        self.serve("--endpoints", self.cluster.tls_urls[0], *TLS)
        self.shows("Leader", "Revisions per second", "were not examined")
        self.open("keys")
        expect(self.row("a/")).to_have_text("a/40 keys")
        self.store.delete("/a/7")
        expect(self.row("a/")).to_have_text("a/39 keys")
        self.open("key", key="/b", show="changes")
        expect(self.page.locator("del")).to_have_text("old")
        expect(self.region("History").locator("tbody tr")).to_have_count(2)
        self.follow("ff")
        self.shows("/b", within="Attached keys")
        self.open("leases")
        self.shows("1 lease")
        self.open("locks")
        self.shows("Not available on this cluster")
        self.open("access")
        self.shows("Authentication is off")
        self.open("activity")
        self.row("Deleted").get_by_role("link").click()
        self.press("Undo the deletion")
        self.confirm("Restore")
        self.holds("/a/7", b"")

    def test_a_user_without_the_role_root(self):
        self.store.put_all([("/app/a", "1"), ("/secret", "")])
        self.store.add_user("app", ("READWRITE", prefix("/app/")))
        self.store.enable_authentication()
        self.serve("--endpoints", self.cluster.client_urls[0])
        self.log_in("app")
        self.shows("m1", "Findings need the role root")
        self.open("activity")
        self.shows("/app/a", within="Changes")
        self.open("keys")
        self.shows("1 key that you may read")
        self.follow("a")
        self.shows("Version 1")
