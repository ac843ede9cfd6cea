"""The search field, the editor's pane, phones, and what the overview and the sizes sum up."""

import re

from playwright.sync_api import expect
from support import Case


class Search(Case):
    def test_one_field_finds_prefixes_and_texts_and_leads_into_the_list(self):
        self.store.put_all([("db/host", "one"), ("web", "uses db/host"), ("zone", "north")])
        self.open("keys")
        field = self.page.get_by_role("searchbox")
        expect(field).to_have_count(1)
        field.fill("north")
        field.press("Enter")
        self.shows("1 of 3 keys")
        field.press("ArrowDown")
        expect(self.page.get_by_role("link", name="zone")).to_be_focused()
        self.page.keyboard.press("ArrowUp")
        expect(field).to_be_focused()
        field.fill("db/")
        field.press("Enter")
        self.shows("These keys begin with db/")
        self.follow("Search for this text in all names and values")
        self.shows("2 of 3 keys")


class Editor(Case):
    def test_it_fills_the_window_and_numbers_its_lines(self):
        self.store.put("k", "\n".join(f"line {it}" for it in range(200)))
        self.open("key", key="k")
        self.press("Edit")
        text, numbers = self.page.locator("textarea"), self.page.locator(".numbers")
        box, window = text.bounding_box(), self.page.viewport_size
        self.assertGreater(box["width"], 0.8 * window["width"])
        self.assertGreater(box["height"], 0.5 * window["height"])
        expect(text).to_have_js_property("scrollTop", 0)
        text.press("Control+End")
        text.press("Enter")
        expect(numbers).to_have_text(re.compile(r"^1\s+2\s.*\s201$", re.DOTALL))
        self.assertGreater(text.evaluate("it => it.scrollTop"), 0)
        expect(numbers).to_have_js_property("scrollTop", text.evaluate("it => it.scrollTop"))


class Revisions(Case):
    def test_a_phone_shows_the_changed_keys_and_undo(self):
        self.store.put("/a/rather/long/name/of/a/key/that/needs/more/than/one/line/on/a/phone", "")
        self.page.set_viewport_size({"width": 360, "height": 740})
        self.open("history")
        for part in [self.page.locator(".changes a"), self.page.get_by_role("button", name="Undo this revision")]:
            box = part.bounding_box()
            self.assertLessEqual(box["x"] + box["width"], 360)

    def test_a_long_revision_has_no_separators_and_fits_its_tile(self):
        def raise_revisions(route):
            text = re.sub(r'"revision":"\d+"', '"revision":"99900000000057"', route.fetch().text())
            route.fulfill(body=text, content_type="application/json")

        self.page.route("**/quorate/overview", raise_revisions)
        self.page.set_viewport_size({"width": 360, "height": 740})
        self.open("overview")
        value = self.region("Revision").locator("strong")
        expect(value).to_have_text("99900000000057")
        self.assertTrue(value.evaluate("it => it.scrollWidth <= it.clientWidth && it.clientHeight < 40"))
        self.page.unroute_all(behavior="ignoreErrors")


class Sums(Case):
    def test_prefixes_rank_by_what_the_quota_counts(self):
        self.store.put_all([("/large/1", "x" * 5000)] + [(f"/many/{it:03}", "") for it in range(100)])
        self.open("activity")
        expect(self.region("Largest prefixes").locator("tbody tr").first).to_contain_text("/many/")
        self.shows("The quota counts 18.4 KiB", within="Largest prefixes")
        self.open("overview")
        self.shows("18.4 KiB", within="Size")
