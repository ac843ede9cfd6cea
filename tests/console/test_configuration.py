"""Times and authors, reverts, the search, imports and exports, the editor, and Secrets."""

import json
import os
import re
import subprocess
import tempfile
import time
from pathlib import Path

from playwright.sync_api import expect
from support import SERVER, Case, Store, eventually, prefix

SECRET = {
    "apiVersion": "v1",
    "kind": "Secret",
    "metadata": {"annotations": {"kubectl.kubernetes.io/last-applied-configuration": '{"data":{"a":"hunter2"}}'}},
    "data": {"a": "hunter2"},
}


class Review(Case):
    def setUp(self):
        super().setUp()
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.dialog = self.page.get_by_role("dialog").last

    def test_files_are_imported_and_a_bad_push_is_found_and_reverted(self):
        for number in range(200):
            (self.directory / f"{number}.conf").write_text(f"port = {number}\n")
        self.store.add_user("bo", ("READWRITE", prefix("/app/")))
        self.store.enable_authentication()
        self.open("keys", prefix="/app/")
        self.log_in("root")
        self.press("Import")
        self.page.get_by_label("Or a directory").set_input_files(self.directory)
        self.confirm("Preview")
        self.shows("200 keys: would create 200", "port = 0")
        self.confirm("Import")
        self.shows("Changed 200 keys at revision 2.")
        expect(self.row("10.conf").first).to_contain_text("port = 10")

        bo = Store(self.url)
        bo.token = bo.call("auth/authenticate", name="bo", password="bo")["token"]
        bo.put_all([("/app/7.conf", "port = -1\n"), ("/app/extra", "")])
        self.follow("History")
        expect(self.row("/app/extra")).to_contain_text("boChanged /app/7.conf")
        self.row("/app/extra").get_by_role("button", name="Revert to before").click()
        expect(self.dialog.locator("ins")).to_have_text("port = 7")
        bo.put("/app/7.conf", "port = -2\n")
        self.confirm("Revert")
        self.shows("Conflict", "Nothing was written")
        self.confirm("Cancel")
        self.row("/app/extra").get_by_role("button", name="Revert to before").click()
        self.confirm("Revert")
        self.holds("/app/7.conf", b"port = 7\n")
        self.assertEqual(self.store.count("/app/"), 200)

    def test_a_time_selects_a_revision(self):
        self.store.put("k", "early")
        chosen = int(time.time()) + 1
        eventually("a later second", lambda: time.time() > chosen + 0.01)
        self.store.put("k", "late")
        self.open("keys")
        self.page.get_by_label("Time").fill(
            time.strftime("%Y-%m-%dT%H:%M:%S", time.localtime(chosen)).removesuffix(":00")
        )
        self.press("Go back in time")
        self.shows("This is the state at revision 2", "early", "anonymous")
        self.page.get_by_label("Time").fill("2999-01-01T00:00")
        self.press("Go back in time")
        self.shows("Choose a time between 1970 and now")

    def test_a_shown_time_selects_its_revision(self):
        self.store.put("k", "good")
        self.open("history")
        shown = self.page.locator("time").inner_text()
        self.store.put("k", "bad")
        self.open("keys")
        # The field takes only the shortest form.
        self.page.get_by_label("Time").fill(re.sub(r"(:00)?\.000$|0+$", "", shown.replace(" ", "T")))
        self.press("Go back in time")
        self.shows("This is the state at revision 2", "good")

    def test_the_whole_store_is_reverted_only_on_request(self):
        self.store.put_all([("/app/a", "good"), ("/app/b", "good")])
        self.store.put_all([("/app/a", "bad"), ("/app/b", "bad"), ("/app/extra", "")])
        self.store.put_all([("/registry/pod", "new"), ("/app/b", "fixed")])
        self.open("history")
        self.row("/app/extra").get_by_role("button", name="Undo this revision").click()
        self.shows("Undo revision 3", "2 keys: would change 1, would delete 1", "1 key changed again later")
        self.confirm("Undo")
        self.shows("Changed 2 keys")
        self.assertEqual(
            [self.store.get(it) for it in ["/app/a", "/app/b", "/registry/pod"]], [b"good", b"fixed", b"new"]
        )

        self.open("keys", revision=2)
        self.press("Revert to this revision")
        self.shows("Revert the whole store")
        self.confirm("Revert")
        consent = self.page.get_by_label("I mean the keys of all applications")
        expect(consent).to_be_focused()
        self.assertEqual(self.store.get("/registry/pod"), b"new")
        consent.check()
        self.confirm("Revert")
        self.holds("/registry/pod", None)

    def test_a_revert_in_a_full_prefix_works_after_its_advice(self):
        self.store.put("/app/a", "good")
        self.store.put("/app/a", "bad" * 1000)
        self.store.set_quota("/app/", 1000)
        eventually("it is full", lambda: self.store.call("quorate/quota/list")["quotas"][0].get("is_full"))
        self.open("history", prefix="/app/")
        self.press("Revert to before")
        self.confirm("Revert")
        self.shows("Raise that of /app/", "destroys the way back")
        self.store.set_quota("/app/", 10_000)
        self.confirm("Revert")
        self.holds("/app/a", b"good")

    def test_a_suggested_command_reaches_this_cluster(self):
        self.open("keys")
        line = self.page.locator("code").filter(has_text="kv put").inner_text()
        os.symlink(SERVER, self.directory / "quorate")
        shell = {"PATH": self.directory, "ETCDCTL_ENDPOINTS": "not a URL"}
        subprocess.run(line, shell=True, check=True, capture_output=True, env=shell)
        self.holds("greeting", b"hello")

    def test_what_an_import_ignores_is_not_deleted(self):
        self.store.put_all([("/app/.env", "1"), ("/app/old", "1")])
        for name in [".env", "new"]:
            (self.directory / name).write_text("2")
        self.open("keys", prefix="/app/")
        self.press("Import")
        self.page.get_by_label("Or a directory").set_input_files(self.directory)
        self.page.get_by_label("Delete the other keys").check()
        self.confirm("Preview")
        self.shows("Not deleted: 1 key")
        self.confirm("Import")
        self.holds("/app/old", None)
        self.assertEqual(self.store.get("/app/.env"), b"1")

    def test_files_are_read_as_by_the_command(self):
        cases = (Path(__file__).parents[2] / "server/tools/src/kv/files/cases.txt").read_text()
        cases = re.findall(r"^== \S+\.json\n(.*?)^=> (.*?)$", cases, re.MULTILINE | re.DOTALL)
        self.assertGreater(len(cases), 10)
        self.open("keys")
        read = """(text) => import('./lib/files.js')
            .then((it) => Object.fromEntries(it.ofFile(new TextEncoder().encode(text), '').entries)).catch(String)"""
        for text, expected in cases:
            found = self.page.evaluate(read, text)
            if expected.startswith("{"):
                self.assertEqual(found, json.loads(expected))
            else:
                self.assertIn(expected, found)
                self.assertNotIn("hunter2", found)

    def test_the_export_is_that_of_the_command(self):
        self.store.put_all([("/p/text", "ü\r\n"), (b"/p/\xff\\", bytes(range(256))), ("/p/", "")])
        self.store.queue("/p/lock")
        self.open("keys", prefix="/p/")
        self.press("Export")
        self.shows("Also 1 key with a lease")
        with self.page.expect_download() as download:
            self.confirm("Download")
        command = [SERVER, "kv", "--endpoints", self.url, "export", "/p/", "--format=json"]
        printed = subprocess.run(command, check=True, capture_output=True).stdout
        self.assertEqual(json.loads(download.value.path().read_bytes()), json.loads(printed))
        self.requests = [url.removeprefix("blob:") for url in self.requests]

        self.open("keys", prefix="/q/")
        self.press("Import")
        for content, text in [
            (b'{"a": null}', "has no value"),
            (b'{"a": "", "a": ""}', "Entry 2: this key appears twice"),
            (b'[{"key": "a", "flags": 1, "value": ""}]', "has flags"),
            (printed, "3 keys: would create 3"),
        ]:
            file = {"name": "keys.json", "mimeType": "application/json", "buffer": content}
            self.page.get_by_label("A JSON file").set_input_files(file)
            self.confirm("Preview")
            self.shows(text)
        self.confirm("Import")
        self.holds(b"/q/\xff\\", bytes(range(256)))

    def test_the_search_finds_only_what_the_user_may_read(self):
        self.store.put_all([("/app/db", "a\nhost = DB-7\nb"), ("/app/db-7", ""), ("/other", "db-7")])
        self.store.add_user("app", ("READ", prefix("/app/")))
        self.store.enable_authentication()
        self.open("keys")
        self.log_in("app")
        self.page.get_by_label("Prefix, or text in names and values").fill("db-7")
        self.press("Search")
        self.shows("2 of 2 keys", "host = DB-7")
        expect(self.page.locator("body")).not_to_contain_text("/other")

    def test_changes_of_leases_are_named_and_locks_are_not_revived(self):
        lease = self.store.grant()
        self.store.put("k", "same", lease=lease)
        self.store.put("k", "same")
        self.open("key", key="k")
        self.press("Undo the last change")
        self.shows(f"The key gets the lease {lease:x}, and expires with it.")

        holder = self.store.queue("/p/lock")
        revision = self.store.put("/p/plain", "")
        self.store.call("kv/deleterange", **prefix("/p/"))
        self.open("keys", prefix="/p/", revision=revision)
        self.press("Restore deleted keys")
        self.shows("Skipped: 1 key with a lease.")
        self.confirm("Restore")
        self.holds("/p/plain", b"")
        self.assertEqual(self.store.count("/p/"), 1)
        self.open("keys", prefix="/p/", revision=revision)
        self.press("Revert to this revision")
        self.page.get_by_label("Also change 1 key").check()
        self.shows("it blocks others")
        self.confirm("Revert")
        self.holds(f"/p/lock/{holder:x}", b"")

    def test_secrets_need_a_click(self):
        self.store.put("/s", json.dumps(SECRET))
        revision = self.store.put("/s", json.dumps(SECRET | {"data": {"a": "hunter3"}}))
        body = self.page.locator("body")
        for view, parameters in [
            ("keys", {}),
            ("search", {"text": "hunter"}),
            ("key", {"key": "/s", "format": "hex"}),
            ("key", {"key": "/s", "show": "changes"}),
            ("keys", {"revision": revision - 1}),
        ]:
            self.open(view, **parameters)
            self.page.reload()
            self.shows("Secret")
            expect(body).not_to_contain_text("hunter")
        self.press("Revert to this revision")
        self.shows("A Secret of Kubernetes")
        expect(body).not_to_contain_text("hunter")
        self.press("Show the Secret")
        self.shows("hunter3")


class Editor(Case):
    def edit(self, key, value):
        self.store.put(key, value)
        self.open("key", key=key)
        self.shows(key)
        self.press("Edit")

    def test_json_is_formatted_and_crlf_is_kept(self):
        self.edit("k", '{"id":12345678901234567890,\r\n"a":[]}')
        self.confirm("Format JSON")
        self.confirm("Save")
        self.holds("k", b'{\r\n  "id": 12345678901234567890,\r\n  "a": []\r\n}')

    def test_escape_asks_before_it_discards_a_draft(self):
        dialog = self.page.get_by_role("dialog")
        self.edit("k", "old")
        self.type("Value", "draft")
        self.page.keyboard.press("Escape")
        expect(dialog).to_contain_text("Discard your changes?")
        self.page.keyboard.press("Escape")
        expect(dialog).to_have_count(0)

    def test_common_mistakes_in_yaml_are_found(self):
        self.edit("app.yaml", "a: 1\n")
        self.type("Value", "a:\n\tb: 1")
        self.confirm("Save")
        self.shows("not valid YAML", "Line 2 is indented with a tab")
        valid = [
            "---\n# c\na:\n- b: 1\n  c: 'it''s' # d: e\n- - x\nf: |\n  g: h: i\n\n  \tj\nk: http://l:1\n---\na: 1",
            'a: {b: [1, "]", c d],\n  e: f}\ng: long\n  text\n"h i": &x\n  <<: *y\nj: !t "k"\r\n',
        ]
        broken = ["a: b: c", "a: 1\n  b: 2", "a:\n    b: 1\n  c: 2", "a: 1\na: 2", 'a: "b', "a: [1\nb: 2", "a: 1\nb"]
        check = "async (text) => (await import('./values/yaml.js')).yamlMistake(text)"
        self.assertEqual([self.page.evaluate(check, it) for it in valid], [None] * len(valid))
        self.assertEqual([it for it in broken if not self.page.evaluate(check, it)], [])


class WithoutLeader(Case):
    members = 3

    def test_all_views_but_leases_work_with_a_banner(self):
        self.store.put("/app/a", "1")
        self.store.put("/other", "")
        self.store.queue("/app/lock")
        self.store.add_user("app", ("READ", prefix("/app/")))
        self.store.enable_authentication()
        self.page.goto(self.url)
        self.log_in("app")
        self.shows("Findings need the role root")
        for member in [1, 2]:
            self.cluster.processes[member].kill()
        self.shows("This member has no contact with a leader.")
        for view, parameters, text in [
            ("overview", {}, "m1"),
            ("keys", {}, "2 keys that you may read"),
            ("key", {"key": "/app/a"}, "Version 1"),
            ("history", {}, "Created /app/a"),
            ("search", {"text": "1"}, "/app/a"),
            ("services", {}, "Services"),
            ("locks", {}, "Holds"),
            ("activity", {}, "Created/app/a"),
            ("access", {}, "You see only your own."),
        ]:
            self.open(view, **parameters)
            self.page.reload()
            expect(self.page.locator(".view").first).to_contain_text(text)
            self.shows("no contact with a leader")
            expect(self.page.locator("body")).not_to_contain_text("/other")
        self.press("Log out")
        self.shows("Log in", "no contact with a leader")
