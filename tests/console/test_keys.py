"""The tree of keys, values, changes, and their history."""

from playwright.sync_api import expect
from support import Case, b64, eventually


class Browsing(Case):
    def test_the_tree_has_counts_and_follows_changes(self):
        self.open("keys")
        self.shows("The store is empty")
        self.store.put_all([("/a/1", ""), ("/a/2", ""), ("/a/b/3", ""), ("/z", "12345")])
        expect(self.row("a/")).to_have_text("a/3 keys")
        self.row("a/").get_by_role("button").click()
        expect(self.row("b/")).to_have_text("b/1 key")
        self.store.delete("/a/1")
        expect(self.row("a/")).to_have_text("a/2 keys")
        self.follow("z")
        self.shows("12345", within="Value")
        self.store.put("/z", "later")
        self.shows("later", within="Value")

    def test_a_search_finds_a_prefix_and_loads_one_page(self):
        self.store.put_all([(f"/many/{number:03}", "") for number in range(250)] + [("/other", "")])
        self.open("keys")
        self.shows("251 keys")
        self.page.keyboard.press("/")
        self.page.keyboard.type("/many/\n")
        self.shows("250 keys")
        expect(self.page.locator("tbody tr")).to_have_count(100)
        self.follow("Next page")
        self.shows("199")
        self.follow("Next page")
        self.page.reload()
        expect(self.page.locator("tbody tr")).to_have_count(50)
        self.open("keys", prefix="/many/24")
        self.shows("10 keys")

    def test_values_have_four_formats(self):
        self.store.put("k", '{"id":12345678901234567890,"2":[true],"1":{"a":"b: c"}}')
        self.open("key", key="k")
        lines = self.page.locator("pre > div")
        expect(lines.nth(1)).to_have_text('"id": 12345678901234567890,')
        self.follow("YAML")
        expect(lines).to_have_text(["id: 12345678901234567890", '"2":', "- true", '"1":', 'a: "b: c"'])
        self.follow("Hex")
        self.shows("000000  7b 22 69 64", within="Value")
        self.follow("Text")
        expect(lines).to_have_count(1)
        with self.page.expect_download() as download:
            self.press("Download")
        self.assertEqual(download.value.path().read_bytes(), self.store.get("k"))
        self.requests = [url.removeprefix("blob:") for url in self.requests]

    def test_the_keyboard_is_enough(self):
        self.store.put_all([("a/1", "one"), ("b", "")])
        self.open("keys")
        self.page.get_by_role("link", name="a/").focus()
        self.page.keyboard.press("ArrowRight")
        expect(self.page.locator("tbody tr")).to_have_count(3)
        self.page.keyboard.press("ArrowDown")
        self.page.keyboard.press("Enter")
        self.shows("one", within="Value")
        edit = self.page.get_by_role("button", name="Edit")
        eventually(
            "Tab reaches Edit", lambda: self.page.keyboard.press("Tab") or edit.evaluate("it => it.matches(':focus')")
        )
        self.page.keyboard.press("Enter")
        self.page.keyboard.type("n")
        self.page.keyboard.press("Control+Enter")
        self.holds("a/1", b"none")

    def test_the_theme_follows_the_system_unless_one_is_chosen(self):
        self.open("keys")
        body = self.page.locator("body")
        self.page.emulate_media(color_scheme="dark")
        expect(body).to_have_css("background-color", "rgb(14, 16, 21)")
        self.page.get_by_label("Theme").select_option("light")
        self.page.reload()
        expect(body).to_have_css("background-color", "rgb(246, 247, 249)")

    def test_wrong_addresses_are_explained(self):
        for view, parameters, text in [
            ("constructor", {}, "There is no such page"),
            ("key", {}, "The address has no key"),
            ("key", {"key": "nothing"}, "No such key"),
            ("keys", {"revision": 99}, "This revision does not exist yet"),
            ("keys", {"revision": "x"}, "is not a revision"),
            ("leases", {"id": "xyz"}, "This is not the ID of a lease"),
        ]:
            self.open(view, **parameters)
            self.shows(text)


class Editing(Case):
    def test_a_late_answer_does_not_lead_back_to_the_key(self):
        self.store.put("k", "v")
        self.open("key", key="k")
        self.press("Delete")
        held = []
        self.page.route("**/kv/txn", lambda route: held.append(route), times=1)
        self.confirm("Delete")
        self.open("leases")
        expect(self.page.get_by_role("heading", level=1)).to_contain_text("Leases")
        held[0].continue_()
        self.shows("Deleted at revision")
        self.assertIn("#/leases", self.page.url)

    def test_a_key_is_created_edited_and_deleted(self):
        self.open("keys", prefix="/app/")
        self.press("New key")
        self.page.keyboard.type("color")
        self.type("Value", "grün\n")
        self.confirm("Save")
        self.holds("/app/color", "grün\n".encode())
        lease = self.store.grant()
        self.store.put("/app/color", "red", lease=lease)
        self.shows("Version 2")
        self.press("Edit")
        self.type("Value", "blue")
        self.confirm("Save")
        self.holds("/app/color", b"blue")
        self.assertEqual(int(self.store.pair("/app/color")["lease"]), lease)
        self.shows("Version 3 ·")
        self.press("Delete")
        self.confirm("Delete")
        self.holds("/app/color", None)

    def test_a_concurrent_change_is_a_conflict(self):
        self.store.put("k", "first")
        self.open("key", key="k")
        self.press("Edit")
        self.type("Value", "mine")
        self.store.put("k", "theirs")
        self.confirm("Save")
        dialog = self.page.get_by_role("dialog")
        expect(dialog).to_contain_text("Conflict: the key was changed at revision 3")
        expect(dialog.locator("ins")).to_have_text("theirs")
        self.assertEqual(self.store.get("k"), b"theirs")
        self.confirm("Overwrite")
        self.holds("k", b"mine")

        self.shows("Version 3 ·")
        self.press("Delete")
        self.store.put("k", "again")
        self.confirm("Delete")
        expect(dialog).to_contain_text("Conflict")
        self.open("keys")
        self.press("New key")
        self.type("Key", "k")
        self.confirm("Save")
        expect(dialog).to_contain_text("Conflict: the key was created")
        self.assertEqual(self.store.get("k"), b"again")

    def test_a_held_key_does_not_answer_a_conflict(self):
        lease = self.store.grant()
        self.store.put("k", "x" * 12_000, lease=lease)
        self.open("key", key="k")
        self.press("Edit")
        self.store.put("k", "x" * 12_000 + "theirs")
        self.page.keyboard.down("Control")
        self.page.keyboard.down("Enter")
        self.shows("xtheirs", "no longer has its lease")
        expect(self.page.get_by_role("button", name="Overwrite")).to_be_enabled()
        self.page.keyboard.down("Enter")
        self.page.keyboard.up("Control")
        self.confirm("Cancel")
        self.assertTrue(self.store.get("k").endswith(b"theirs"))

    def test_an_edit_keeps_bytes_that_are_no_text(self):
        for number, value in enumerate([b"a\r\nb", b"a\r\nb\n", bytes(range(256)), "\ufeffa".encode()]):
            self.store.put(f"k{number}", value)
            self.open("key", key=f"k{number}")
            self.shows(f"k{number}")
            self.press("Edit")
            self.confirm("Save")
            self.shows("Version 2 ·")
            self.assertEqual(self.store.get(f"k{number}"), value)

    def test_broken_json_needs_a_second_click(self):
        self.store.put("k", '{"a": 1}')
        self.open("key", key="k")
        self.press("Edit")
        self.type("Value", '{"a": 1')
        self.confirm("Save")
        self.shows("not valid JSON")
        self.assertEqual(self.store.get("k"), b'{"a": 1}')
        self.confirm("Save")
        self.holds("k", b'{"a": 1')

    def test_a_prefix_is_counted_deleted_and_restored(self):
        self.store.put_all([(f"/p/{number}", str(number)) for number in range(70)] + [("/p0", "stays")])
        for name in "abc":
            self.store.put(f"/p/large-{name}", name * 700_000)
        lease = self.store.grant()
        self.store.put("/p/leased", "", lease=lease)
        self.open("keys", prefix="/p/")
        self.press("Delete prefix")
        self.shows("74 keys begin with /p/")
        self.store.put("/p/new", "")
        self.confirm("Delete 74 keys")
        self.shows("Conflict", "75 keys begin with /p/")
        self.assertEqual(self.store.count("/p/"), 75)
        self.confirm("Delete anyway")
        self.shows("Deleted 75 keys", "No key has this prefix")
        self.store.call("lease/revoke", ID=lease)
        self.store.put("/p/7", "newer")
        self.press("Undo")
        self.shows("73 keys: would create 73", "Skipped: 1 key with a lease", "This needs 2 transactions")
        self.confirm("Restore")
        self.shows("Changed 73 keys")
        self.assertEqual([self.store.get(key) for key in ["/p/7", "/p/69", "/p0"]], [b"newer", b"69", b"stays"])


class History(Case):
    def test_versions_are_compared_and_restored(self):
        for port in [1, 2, 3]:
            self.store.put("k", f'{{"host":"db","port":{port}}}')
        self.open("key", key="k", show="changes")
        expect(self.page.locator("del")).to_have_text('"port": 2')
        expect(self.page.locator("ins")).to_have_text('"port": 3')
        self.row("Created").get_by_role("link", name="Compare").click()
        expect(self.page.locator("del")).to_have_text('"port": 1')
        self.follow("2")
        self.shows("This is the state at revision 2")
        self.press("Restore this version")
        self.confirm("Restore")
        self.holds("k", b'{"host":"db","port":1}')
        self.shows("Version 4 ·")
        self.press("Undo the last change")
        self.confirm("Restore")
        self.holds("k", b'{"host":"db","port":3}')

    def test_a_deletion_is_undone(self):
        lease = self.store.grant()
        self.store.put("k", "precious", lease=lease)
        self.store.call("lease/revoke", ID=lease)
        self.open("key", key="k")
        self.shows("Deleted at revision 3")
        self.press("Undo the deletion")
        self.shows("has ended. The key gets none")
        self.confirm("Restore")
        self.holds("k", b"precious")

    def test_a_prefix_is_shown_as_it_was(self):
        revision = self.store.put("/a/old", "was here")
        self.store.delete("/a/old")
        self.store.put("/a/new", "")
        self.open("keys", prefix="/a/")
        self.page.get_by_label("Revision").fill(str(revision))
        self.page.keyboard.press("Enter")
        self.follow("old")
        self.shows("was here", within="Value")
        self.store.call("kv/compaction", revision=self.store.put("other", ""))
        self.page.reload()
        self.shows("This revision is compacted")
        self.open("key", key="/a/new")
        self.shows("The history before revision 5 is compacted")

    def test_a_long_history_has_pages(self):
        for number in range(25):
            self.store.call("kv/put", key=b64("k"), value=b64(str(number)))
        self.open("key", key="k")
        expect(self.page.locator("tbody tr")).to_have_count(20)
        self.follow("Older")
        expect(self.page.locator("tbody tr")).to_have_count(5)
