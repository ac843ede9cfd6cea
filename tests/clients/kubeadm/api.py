"""A writer and a watcher of ConfigMaps."""

import base64
import http.client
import json
import re
import ssl
import threading
import time

from .nodes import Node, until

CONFIG_MAPS = "/api/v1/namespaces/default/configmaps"
FAILURES = (OSError, http.client.HTTPException)


class Api:
    """The API server of a node, as its administrator."""

    def __init__(self, node: Node):
        self.address = node.address
        credentials = node.directory / "admin.pem"
        kubeconfig = (node.directory / "super-admin.conf").read_text()
        parts = re.findall(r"client-(?:certificate|key)-data: (\S+)", kubeconfig)
        credentials.write_bytes(b"".join(base64.b64decode(part) for part in parts))
        self.context = ssl.create_default_context(cafile=node.pki / "ca.crt")
        self.context.load_cert_chain(credentials)

    def connect(self, timeout: float | None) -> http.client.HTTPSConnection:
        return http.client.HTTPSConnection(self.address, 6443, timeout=timeout, context=self.context)

    def request(self, method: str, path: str, body: object = None) -> tuple[int, str]:
        """Returns the status and the body of the response. The status is 0 if there is none."""
        connection = self.connect(timeout=30)
        try:
            connection.request(method, path, body and json.dumps(body), {"Content-Type": "application/json"})
            response = connection.getresponse()
            return response.status, response.read().decode()
        except FAILURES:
            return 0, ""
        finally:
            connection.close()

    def call(self, method: str, path: str, body: object = None) -> str | None:
        """Returns the body of the response, or `None` after a failure."""
        status, text = self.request(method, path, body)
        return text if 0 < status < 300 else None

    def create(self, name: str) -> bool:
        return self.call("POST", CONFIG_MAPS, {"metadata": {"name": name}, "data": {"text": name * 100}}) is not None

    def wait_until_ready(self) -> None:
        until(lambda: self.call("GET", "/readyz") and self.call("GET", CONFIG_MAPS), "kube-apiserver is not ready")

    def names(self) -> set[str]:
        return {item["metadata"]["name"] for item in json.loads(self.call("GET", CONFIG_MAPS) or "{}")["items"]}

    def lists(self) -> int:
        """How often the API server has filled its cache of ConfigMaps."""
        pattern = r'^apiserver_watch_cache_initializations_total\{.*resource="configmaps"\} (\d+)$'
        return int(re.findall(pattern, self.call("GET", "/metrics") or "", flags=re.MULTILINE)[0])


class Load:
    """Creates ConfigMaps one after the other, and watches them with a single request."""

    def __init__(self, api: Api):
        self.api = api
        # The times of the acknowledgements.
        self.acknowledged: dict[str, float] = {}
        self.seen: set[str] = set()
        self.is_stopped = threading.Event()
        self.writer = threading.Thread(target=self.write, daemon=True)
        self.watcher = threading.Thread(target=self.watch, daemon=True)
        self.watcher.start()
        self.writer.start()

    def write(self) -> None:
        number = 0
        while not self.is_stopped.wait(0.01):
            number += 1
            if self.api.create(f"load-{number}"):
                self.acknowledged[f"load-{number}"] = time.monotonic()

    def watch(self) -> None:
        connection = self.api.connect(timeout=None)
        try:
            connection.request("GET", f"{CONFIG_MAPS}?watch=true")
            for line in connection.getresponse():
                event = json.loads(line)
                if event["type"] == "ERROR":
                    return
                self.seen.add(event["object"]["metadata"]["name"])
        except FAILURES:
            return

    def wait(self) -> None:
        """Waits for some further writes."""
        enough = len(self.acknowledged) + 20
        until(lambda: len(self.acknowledged) >= enough, "no write is acknowledged")

    def stop(self) -> None:
        """Checks that the watcher has seen every acknowledged write."""
        self.is_stopped.set()
        self.writer.join()
        until(lambda: self.acknowledged.keys() <= self.seen or not self.watcher.is_alive(), "the watcher is behind")
        if not self.watcher.is_alive():
            raise RuntimeError("the watch has ended")
