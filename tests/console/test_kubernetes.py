"""The fields that the console shows must be those that kube-apiserver shows."""

import json
import re

import kubernetes
from support import Case


class Objects(Case):
    def assert_matches(self, shown, real, given, path):
        """The console may lack fields that were not given, and show further ones that are empty."""
        if isinstance(shown, dict) and isinstance(real, dict):
            given = given if isinstance(given, dict) else {}
            self.assertLessEqual(set(given), set(shown), path)
            for name, value in shown.items():
                if name in real:
                    self.assert_matches(value, real[name], given.get(name), f"{path}.{name}")
                elif not name.startswith("#"):
                    self.assertFalse(value, f"{path}.{name}")
        elif isinstance(shown, list):
            self.assertEqual(len(shown), len(real), path)
            for at, item in enumerate(shown):
                self.assert_matches(item, real[at], given[at] if at < len(given or []) else None, f"{path}[{at}]")
        else:
            self.assertEqual(shown, re.sub(r"(\.\d{3})\d{3}Z$", r"\1Z", real) if isinstance(real, str) else real, path)

    def test_kinds_and_fields(self):
        program = kubernetes.program() or self.skipTest("no kube-apiserver")
        with kubernetes.api_server(program, self.cluster) as send:
            created = [kubernetes.create(send, path, fields) for path, _, fields in kubernetes.OBJECTS]
        for (_, folder, fields), real in zip(kubernetes.OBJECTS, created, strict=True):
            with self.subTest(folder):
                self.open("key", key=f"/registry/{folder}/web", format="json")
                if real["kind"] == "Secret":
                    self.press("Show the Secret")
                self.shows(f"Kubernetes{real['apiVersion']} {real['kind']}", within="Value")
                shown = json.loads("".join(self.page.locator("pre > div").all_text_contents()))
                self.assert_matches(shown, real, {"metadata": {"name": "", "labels": {}}, **fields}, real["kind"])
