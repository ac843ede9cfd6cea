"""The overview, leases, locks and activity."""

import re
import socket
import urllib.parse

from playwright.sync_api import expect
from support import Case, Store, b64, eventually


class Overview(Case):
    members, flags = 3, ("--backup-to={directory}/backups", "--backup-interval=1s")

    def leader(self):
        statuses = [Store(url).call("maintenance/status") for url in self.cluster.client_urls]
        return next(at for at, it in enumerate(statuses) if it["header"]["member_id"] == it["leader"])

    def kill(self, member):
        self.cluster.processes[member].kill()
        self.cluster.processes[member].wait()

    def test_it_shows_a_healthy_cluster(self):
        self.assertIn(f"the console is at {self.url}/console/", (self.cluster.directory / "m1.log").read_text())
        self.page.goto(f"{self.url}/console")
        self.shows("Healthy", "Nothing is wrong")
        self.shows(f"m{self.leader() + 1}", within="Leader")
        self.shows("of 2.0 GiB quota", within="Size")
        self.shows("s ago", within="Last backup")
        self.shows("years", within="Certificates")
        chart = self.region("Requests per second")
        eventually("writes appear", lambda: self.store.put("k", "") and re.search(r"Writes [1-9]", chart.inner_text()))
        self.press("Compare hashes")
        self.shows("The members that answer have the same keys.")

    def test_it_follows_the_death_of_the_leader(self):
        leader = self.leader()
        self.url = self.cluster.client_urls[leader - 1]
        self.open("overview")
        self.shows(f"m{leader + 1}", within="Leader")
        self.kill(leader)
        expect(self.row(f"m{leader + 1}")).to_contain_text("Unreachable")
        self.shows(f"Member m{leader + 1} does not answer", "would stop the cluster", within="Findings")
        expect(self.region("Leader")).not_to_contain_text(re.compile(f"None|m{leader + 1}"))
        self.kill(leader - 2)
        self.shows("The cluster has no leader", within="Findings")
        self.shows("Quorum is lost: 1 of 3 members is running.", "1 failure")
        expect(self.page.locator(".finding").filter(has_text="does not answer")).to_have_count(1)
        self.cluster.start(leader)
        self.cluster.start((leader - 2) % 3)
        self.shows("Healthy")

    def test_a_page_outlives_the_leader_that_serves_it(self):
        leader = self.leader()
        self.url = self.cluster.client_urls[leader]
        self.store.put("before", "")
        self.open("keys")
        self.shows("before")
        self.kill(leader)
        self.shows("This page is out of date", "before")
        Store(self.cluster.client_urls[leader - 1]).put("meanwhile", "")
        self.cluster.start(leader)
        self.shows("meanwhile")
        expect(self.page.locator("body")).not_to_contain_text("out of date")


class Leases(Case):
    def test_leases_have_times_and_keys(self):
        self.open("leases")
        self.shows("No leases")
        for number in range(1, 53):
            self.store.grant(100, ID=number)
        for name in "abc":
            self.store.put(f"key-{name}", "", lease=1)
        self.shows("52 leases")
        expect(self.row("key-a")).to_have_text(re.compile(r"1\d\d s100 skey-akey-band 1 more"))
        self.follow("Next page")
        expect(self.page.locator("tbody tr")).to_have_count(2)
        self.open("leases", id="1")
        self.shows("key-c")
        self.press("Revoke")
        self.shows("This deletes 3 keys")
        self.store.put("key-d", "", lease=1)
        self.confirm("Revoke")
        self.shows("This deletes 4 keys")
        self.confirm("Revoke anyway")
        self.shows("This lease has ended")
        self.assertEqual(self.store.count("key-"), 0)

    def test_locks_show_who_holds_and_who_waits(self):
        self.open("locks")
        self.shows("Nobody holds a lock")
        first = self.store.queue("/leader", "one")
        second = self.store.queue("/leader", "two")
        holder = int(self.store.call("lease/grant", TTL=60)["ID"])
        self.store.call("lock/lock", name=b64("/mutex"), lease=holder)
        self.store.put("/service/abc", "no queue", lease=holder)
        self.shows("2 queues")
        expect(self.row("one")).to_contain_text("Leads")
        expect(self.row("two")).to_contain_text("Waits, no. 1")
        expect(self.row(f"{holder:x}")).to_contain_text("Holds")
        self.open("locks", prefix=f"/leader/{second:x}")
        self.shows("0 queues")
        self.open("locks", prefix="/leader/")
        self.store.call("lease/revoke", ID=first)
        expect(self.row("two")).to_contain_text("Leads")


class Activity(Case):
    flags = ("--warning-unary-request-duration=1us",)

    def test_it_shows_changes_and_statistics(self):
        self.store.put_all([("/big/files/1", "x" * 10_000)] + [(f"/hot/counters/{it}", "") for it in range(9)])
        self.open("activity")
        expect(self.region("Largest prefixes").locator("tbody tr").first).to_have_text("/big/files/19.9 KiB")
        expect(self.region("Busiest prefixes").locator("tbody tr").first).to_have_text("/hot/counters/90 %")
        self.store.delete("/hot/counters/3")
        expect(self.region("Changes").locator("tbody tr").first).to_contain_text("Deleted/hot/counters/3")
        self.shows("KV/DeleteRange /hot/counters/3", within="Slow requests")
        self.press("Pause")
        self.store.put("/during/pause", "")
        self.shows("/during/", within="Busiest prefixes")
        expect(self.region("Changes")).not_to_contain_text("/during/")
        self.press("Resume")
        self.follow("/during/pause")
        self.shows("Created at revision")

    def test_it_shows_quotas(self):
        self.store.put_all([("/big/files/1", "x" * 10_000), ("/small/1", "")])
        for text, limit in [("/big/files/", 1024), ("/unused/", 2048)]:
            self.store.set_quota(text, limit)
        eventually("it is full", lambda: self.store.call("quorate/quota/list")["quotas"][0].get("is_full"))
        self.open("activity")
        rows = self.region("Largest prefixes").locator("tbody tr")
        expect(rows.nth(-2)).to_have_text("/big/files/9.9 KiBFull 990 % of 1.0 KiB")
        expect(rows.last).to_have_text("/unused/0 B0 % of 2.0 KiB")

    def test_it_shows_a_watcher_that_does_not_read(self):
        self.open("activity")
        self.shows("No watcher lags")
        body = f'{{"create_request":{{"key":"{b64("/unread")}"}}}}'
        reader = self.enterContext(socket.create_connection(("127.0.0.1", urllib.parse.urlsplit(self.url).port)))
        reader.sendall(f"POST /v3/watch HTTP/1.1\r\nHost: a\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
        self.assertIn(b"200 OK", reader.recv(100))
        lagging = self.region("Watchers that lag")
        eventually(
            "it lags", lambda: self.store.put("/unread", "x" * 500_000) and "/unread" in lagging.inner_text(), 60
        )
