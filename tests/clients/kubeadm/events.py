"""Floods the API server with events until their prefix reaches its quota, and waits for them to expire."""

import itertools
import time
from pathlib import Path

from .api import Api
from .nodes import Node, until

# Events expire and are compacted within seconds.
API_SERVER_FLAGS = ["--event-ttl=15s", "--etcd-compaction-interval=3s", "--lease-reuse-duration-seconds=1"]
CORE = "/api/v1/namespaces/default"
LEASES = "/apis/coordination.k8s.io/v1/namespaces/default/leases"
POD = {"containers": [{"name": "main", "image": "none"}]}
WRITES_WHILE_FULL = 20


def flood(node: Node, api: Api, server: Path) -> None:
    node.etcdctl(server, "quota", "set", "/registry/events/", "100KiB")
    numbers = itertools.count()

    def named(kind: str) -> dict[str, object]:
        return {"metadata": {"name": f"{kind}-{next(numbers)}"}}

    def send_event() -> tuple[int, str]:
        event = {"involvedObject": {"kind": "Pod", "namespace": "default", "name": "a"}, "message": "x" * 1000}
        return api.request("POST", f"{CORE}/events", named("event") | event)

    until(lambda: "a prefix has reached its quota: /registry/events/" in send_event()[1], "no event is refused")
    began, accepted = time.monotonic(), next(numbers) - 1
    # There is no controller that would create it.
    api.call("POST", f"{CORE}/serviceaccounts", {"metadata": {"name": "default"}})
    for _ in range(WRITES_WHILE_FULL):
        for path, body in [(f"{CORE}/pods", named("pod") | {"spec": POD}), (LEASES, named("lease"))]:
            status, text = api.request("POST", path, body)
            if status != 201:
                raise RuntimeError(f"{path} while events are refused: {status} {text}")
    if send_event()[0] == 201:
        raise RuntimeError("events were accepted again before they expired")
    if node.probe("/readyz")[0] != 200 or not api.call("GET", "/readyz"):
        raise RuntimeError("the member and the API server must stay ready")
    until(lambda: send_event()[0] == 201, "events are still refused")
    took = time.monotonic() - began
    print(f"quota: refused after {accepted} events, pods and leases written, events accepted after {took:.0f} s")
