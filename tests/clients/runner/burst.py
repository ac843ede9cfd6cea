"""The puts for the feature `burst`."""

import base64
import json
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from http.client import HTTPConnection

from .cluster import Cluster

LARGE_BYTES = 200_000
SMALL_BYTES = 250
WRITERS = 20
# Together more than the 1,000 revisions that one response replays.
PUTS_PER_WRITER = 60
PUT_SECONDS = 30


def write(cluster: Cluster) -> None:
    """Puts a large value under the key `burst`, and then many small ones at once."""
    host = cluster.client_urls[0].removeprefix("http://")
    put(host, LARGE_BYTES, 1)
    with ThreadPoolExecutor(WRITERS) as pool:
        list(pool.map(lambda _: put(host, SMALL_BYTES, PUTS_PER_WRITER), range(WRITERS)))


def put(host: str, size: int, count: int) -> None:
    body = json.dumps({"key": base64.b64encode(b"burst").decode(), "value": base64.b64encode(b"x" * size).decode()})
    with closing(HTTPConnection(host, timeout=PUT_SECONDS)) as connection:
        for _ in range(count):
            connection.request("POST", "/v3/kv/put", body)
            if "header" not in (answer := json.load(connection.getresponse())):
                raise RuntimeError(f"a put has failed: {answer}")
