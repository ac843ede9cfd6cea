"""Logins and permissions, and that what users store stays text."""

import urllib.error

from playwright.sync_api import expect
from support import OPENER, Case, b64, prefix

MARKUP = "<img src=x onerror=alert(1)><script>alert(2)</script>"


class Permissions(Case):
    def setUp(self):
        super().setUp()
        self.store.put_all([("/app/a", "1"), ("/shared/b", "2"), ("/secret/c", "hidden"), ("/single", "3")])
        self.store.queue("/app/lock")
        self.store.queue("/secret/lock")
        permissions = [("READWRITE", prefix("/app/")), ("READ", prefix("/shared/")), ("READ", {"key": b64("/single")})]
        self.store.add_user("app", *permissions)
        self.store.add_user("nobody")
        self.store.enable_authentication()

    def test_a_user_sees_only_the_permitted_keys(self):
        self.open("key", key="/app/a")
        self.log_in("app", "wrong")
        self.shows("The name or the password is wrong.")
        self.log_in("app")
        self.press("Edit")
        self.type("Value", "mine")
        self.confirm("Save")
        self.holds("/app/a", b"mine")
        for view, texts in [
            ("keys", ["4 keys that you may read", "app/", "shared/", "single"]),
            ("overview", ["Findings need the role root", "m1"]),
            ("leases", ["You may not list the leases"]),
            ("locks", ["1 queue", "/app/lock"]),
            ("activity", ["Statistics need the role root", "/shared/b"]),
            ("access", ["You see only your own.", "Read, write/app/"]),
        ]:
            self.open(view)
            self.shows(*texts)
            self.assertNotIn("secret", self.page.content())
        self.open("key", key="/shared/b")
        self.shows("Version 1")
        expect(self.page.get_by_role("button", name="Edit")).to_have_count(0)
        self.open("key", key="/secret/c")
        self.shows("Permission denied")
        self.open("keys")
        self.shows("4 keys that you may read")
        self.press("Log out")
        self.log_in("nobody")
        self.shows("No keys that you may read")

    def test_a_changed_password_ends_the_login(self):
        self.open("keys")
        self.log_in("app")
        self.shows("4 keys")
        self.store.call("auth/user/changepw", name="app", password="other")
        self.shows("Your login has expired")
        expect(self.page.locator("body")).not_to_contain_text("shared/")

    def test_an_edit_outlasts_the_login(self):
        self.open("key", key="/app/a")
        self.log_in("app")
        self.press("Edit")
        self.type("Value", "long work")
        self.store.call("auth/user/changepw", name="app", password="other")
        self.log_in("app", "other")
        self.confirm("Save")
        self.holds("/app/a", b"long work")

    def test_the_answer_on_a_permission_is_that_of_the_server(self):
        self.open("access")
        self.log_in("root")
        self.shows("3 users, 3 roles")
        self.page.get_by_role("combobox", name="User").select_option("app")
        self.page.get_by_label("Key", exact=True).fill("/shared/x")
        self.press("Check")
        self.shows("app may read /shared/x, because the role app covers /shared/", "app may not write /shared/x")
        self.store.token = self.store.call("auth/authenticate", name="app", password="app")["token"]
        for key in ["/app", "/app/", "/app0", "/single", "/single/", "/secret/c"]:
            try:
                self.store.get(key)
                verdict = "may read"
            except RuntimeError:
                verdict = "may not read"
            self.open("access", user="app", key=key)
            self.shows(f"app {verdict} {key},")


class Text(Case):
    flags = ("--warning-unary-request-duration=1us",)

    def shows_as_text(self, view, text, **parameters):
        self.open(view, **parameters)
        self.shows(text)
        expect(self.page.locator("main img, main script")).to_have_count(0)

    def test_keys_and_values(self):
        for given, shown in [
            (MARKUP.replace("/", "").encode(), MARKUP.replace("/", "")),
            (b"a\x00\x1b[2J\r\x7fz", r"a\x00\x1b[2J\x0d\x7fz"),
            (b"a\xff\xc3(\xed\xa0\x80z", r"a\xff\xc3(\xed\xa0\x80z"),
            ("ü\u202e&=#%41?z".encode(), r"ü\xe2\x80\xae&=#%41?z"),
        ]:
            # A member keeps ten slow requests each second, and here those of an open page are slow, too.
            self.page.goto("about:blank")
            self.page.wait_for_timeout(1100)
            lease = self.store.queue(given, given)
            self.store.put(given, given, lease=lease)
            self.shows_as_text("activity", "KV/Put " + shown)
            self.shows(shown + "/", within="Largest prefixes")
            self.shows_as_text("locks", shown + " Election")
            self.shows_as_text("leases", shown, id=f"{lease:x}")
            self.shows_as_text("keys", shown)
            self.follow(shown)
            self.follow("Text")
            expect(self.page.get_by_role("heading", level=1)).to_have_text("Keys" + shown)
            expect(self.page.locator("pre")).to_have_text(shown)
            self.follow("Changes")
            expect(self.page.locator("ins")).to_have_text(shown)
            self.press("Delete")
            self.confirm("Delete")
            self.holds(given, None)
            self.open("keys")
            self.press("New key")
            self.type("Key", shown)
            self.confirm("Save")
            self.holds(given, b"")

    def test_structured_values(self):
        self.store.put("k", f'{{"kind":"{MARKUP}","apiVersion":"\\u001b","{MARKUP}":"\u202e"}}')
        for name in ["json", "yaml"]:
            self.shows_as_text("key", f'"{MARKUP}": "\\xe2\\x80\\xae"', key="k", format=name)
        for number, value in enumerate([b"k8s\0\xff", b"k8s\0\x0a\x7f", b"[" * 50_000 + b"]" * 50_000, b"\n" * 10**6]):
            self.store.put(f"k{number}", value)
            self.shows_as_text("key", f"k{number}", key=f"k{number}")
            expect(self.page.locator("pre")).to_be_visible()

    def test_names(self):
        name = MARKUP + "\x1b\u202e"
        self.store.add_user(name, ("READ", prefix(b"\xff" + MARKUP.encode())))
        self.shows_as_text(
            "access",
            f"the role {MARKUP}\\x1b\\xe2\\x80\\xae covers \\xff{MARKUP}",
            user=name,
            key=b"\xff" + MARKUP.encode(),
        )
        self.shows_as_text("access", r"There is no user \xff", user=b"\xff", key="k")
        self.store.call("cluster/member/add", peerURLs=["http://127.0.0.1:1"], isLearner=True)
        self.cluster.flags = (f"--name={name.replace('=', ':')}",)
        self.cluster.restart(0)
        self.shows_as_text("overview", MARKUP.replace("=", ":") + r"\x1b\xe2\x80\xae")


class Policy(Case):
    def test_markup_cannot_be_added_and_the_page_cannot_be_framed(self):
        self.open("keys")
        self.shows("The store is empty")
        failure = self.page.evaluate("try { document.body.innerHTML = '<b>'; } catch (error) { error.message }")
        self.assertIn("TrustedHTML", failure)
        self.page.goto(f"{self.url}/version")
        self.page.evaluate("document.body.append(Object.assign(document.createElement('iframe'), {src: 'console/'}))")
        self.page.wait_for_event("console", lambda message: "frame-ancestors" in message.text)
        self.problems.clear()

    def test_flags_turn_it_off(self):
        for flag in ["--enable-console=false", "--enable-grpc-gateway=false"]:
            self.cluster.flags = (flag,)
            self.cluster.restart(0)
            with self.assertRaises(urllib.error.HTTPError) as refused:
                OPENER.open(f"{self.url}/console/")
            with refused.exception as answer:
                self.assertEqual(answer.code, 404)
