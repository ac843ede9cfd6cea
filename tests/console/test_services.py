"""Services and their instances."""

import json

from playwright.sync_api import expect
from support import SERVER, Case, prefix, process

INSTANCE = json.dumps({"Addr": "10.0.0.7:80"})


class Services(Case):
    def test_it_follows_the_health_of_an_instance(self):
        self.open("services")
        self.shows("No instance is registered")
        well = self.cluster.directory / "well"
        check = f"--check=cmd:echo '<img src=x>'; test -e '{well}'"
        flags = ["--address=10.0.0.7:80", "--tag=blue", "--interval=50ms", check, f"--endpoints={self.url}"]
        with process(SERVER, "register", "web", *flags):
            self.shows("10.0.0.7:80", "blue", "exit status: 1: <img src=x>", within="Failing")
            self.shows("1 instance, 1 failing")
            well.touch()
            self.shows("Passing", within="Registered")
            self.shows("1 instance, 0 failing")

    def test_it_shows_a_warning(self):
        self.store.put_all([("/services/web/1", json.dumps({"Addr": "10.0.0.7:80", "Quorate": {"warning": "<b>busy"}}))])
        self.open("services")
        self.shows("Warning", "<b>busy", within="Registered")

    def test_it_searches_and_marks_malformed_values(self):
        self.store.put_all((f"/apps/api/{number}", INSTANCE) for number in range(130))
        self.store.put_all([(b"/apps/web/<b>\xff", b"\xff"), ("/apps/web/any", '{"Addr":"0.0.0.0:1"}')])
        self.open("services", prefix="/apps")
        self.shows("132 instances", "and 32 more")
        self.page.get_by_label("Service", exact=True).fill("we")
        self.press("Search")
        expect(self.row("Malformed")).to_have_count(2)
        self.shows(r"<b>\xff")

    def test_a_user_sees_only_readable_services(self):
        self.store.put_all((f"/services/{name}/1", INSTANCE) for name in ["web", "db", ".failing/web", ".failing/db"])
        self.store.add_user("web", ("READ", prefix("/services/web/")), ("READ", prefix("/services/.failing/web/")))
        self.store.enable_authentication()
        self.open("services")
        self.log_in("web")
        self.shows("2 instances, 1 failing")
