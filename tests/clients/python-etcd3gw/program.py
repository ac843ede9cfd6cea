"""Tests etcd servers with OpenStack's Python library etcd3gw, which uses the JSON gateway.

The library accepts a single address, and parses each HTTP chunk of a watch as one message. A watch that has lost its
connection stays silent, so the program watches again after each restart. It does not renew leases by itself.
"""

import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import etcd3gw
import harness
from etcd3gw.exceptions import Etcd3Exception
from etcd3gw.watch import Watcher
from harness import CERTS, ENDPOINTS, SHORT_TTL_SECONDS, TLS_ENDPOINTS, equal, until

LEASE_TTL_SECONDS = 6


def connect(endpoint=ENDPOINTS[0], **options):
    host, port = endpoint.split(":")
    connected = etcd3gw.client(host, int(port), timeout=5, **options)
    # Proxies and CAs from the environment would take precedence.
    connected.session.trust_env = False
    return connected


client = connect()


def put(key, value):
    """Returns the revision."""
    client.put(key, value)
    return int(client.get(key, metadata=True)[0][1]["mod_revision"])


def error_of(call, *arguments, **options):
    """Returns the text of the error, or an empty one."""
    try:
        call(*arguments, **options)
    except Etcd3Exception as error:
        return f"{error!r} {error.detail_text}"
    return ""


@contextmanager
def watching(key, revision):
    """Gives a function that waits for so many events, and returns them as (revision, version, value)."""
    pairs = []
    watcher = Watcher(client, key, lambda event: pairs.append(event["kv"]), start_revision=revision)

    def events(count):
        until(lambda: len(pairs) >= count, f"{count} events")
        return [(int(kv["mod_revision"]), int(kv.get("version", 0)), kv.get("value")) for kv in pairs]

    try:
        yield events
    finally:
        watcher.stop()


def kv():
    first = put("kv/a", "1")
    client.put("kv/b", "2")
    client.put("kv/a", "3")
    equal([value for value, _ in client.get_prefix("kv/", sort_order="descend")], [b"2", b"3"], "values")
    equal(client.get("kv/a", revision=first), [b"1"], "past value")
    assert "is a future revision" in error_of(client.get, "kv/a", revision=first + 99)
    equal([client.delete_prefix("kv/"), client.delete("kv/a")], [True, False], "deletions")


def txn():
    equal([client.create("txn", "1"), client.create("txn", "2")], [True, False], "creations")
    equal([client.replace("txn", "2", "3"), client.replace("txn", "1", "4")], [False, True], "replacements")
    equal(client.get("txn"), [b"4"], "value")


def watch():
    first = put("watch", "1")
    with watching("watch", first) as events:
        client.delete("watch")
        equal(events(2), [(first, 1, b"1"), (first + 1, 0, None)], "past and new events")


def burst():
    first = put("burst", "0")
    for is_live in (True, False):
        with watching("burst", first) as events:
            if is_live:
                harness.ask("burst")
            harness.check_burst([event[1:] for event in events(harness.BURST_EVENTS)])


def watch_kill():
    last = put("crash", "0")
    for member in range(1, len(ENDPOINTS) + 1):
        harness.kill(member)
        harness.settle()
        with watching("crash", last) as events:
            expected = [(last, member), (last := put("crash", "1"), member + 1)]
            equal([event[:2] for event in events(2)], expected, "events")


def lease():
    revoked, expiring = client.lease(60), client.lease(SHORT_TTL_SECONDS)
    client.put("lease/a", "1", revoked)
    client.put("lease/b", "2", expiring)
    equal((revoked.refresh(), revoked.keys()), (60, [b"lease/a"]), "renewed lease")
    revoked.revoke()
    equal(client.get("lease/a"), [], "key of a revoked lease")
    until(lambda: not client.get("lease/b"), "expiry")


def lease_kill():
    kept = client.lease(LEASE_TTL_SECONDS)
    client.put("kept", "1", kept)
    ends = time.monotonic() + LEASE_TTL_SECONDS + 1
    with ThreadPoolExecutor(1) as pool:
        steps = [pool.submit(harness.kill, member + 1) for member in range(len(ENDPOINTS))]
        steps.append(pool.submit(harness.settle))
        until(lambda: not error_of(kept.refresh) and steps[-1].done() and time.monotonic() > ends, "restarts", 120)
    equal(client.get("kept"), [b"1"], "key of a renewed lease")
    until(lambda: not client.get("kept"), "expiry")


def lock():
    first, second = client.lock("door"), client.lock("door")
    steps = [first.acquire(), second.acquire(), first.release(), second.acquire(), second.release()]
    equal(steps, [True, False, True, True, True], "steps")


def election():
    raise harness.Skipped("the library has no elections")


def auth():
    raise harness.Skipped("the library cannot log in")


def tls():
    options = {"protocol": "https", "ca_cert": f"{CERTS}/ca.crt", "api_path": "/v3/"}
    secure = connect(TLS_ENDPOINTS[0], cert_cert=f"{CERTS}/client.crt", cert_key=f"{CERTS}/client.key", **options)
    secure.put("tls", "1")
    equal(secure.get("tls"), [b"1"], "value")
    assert error_of(connect(TLS_ENDPOINTS[0], **options).get, "tls"), "a client without a certificate was served"


FEATURES = [kv, txn, watch, burst, watch_kill, lease, lease_kill, lock, election, auth, tls]
harness.run({feature.__name__.replace("_", "-"): feature for feature in FEATURES})
