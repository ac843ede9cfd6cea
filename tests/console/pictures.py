"""Saves a picture of each view, with the data of Kubernetes and of some services."""

import json
import random
import sys
import threading
from pathlib import Path

import kubernetes
from support import Store, address, browser, cluster, prefix

FLAGS = ("--backup-to={directory}/backups", "--backup-interval=30s", "--warning-unary-request-duration=40ms")
DATABASE = {
    "host": "db-1.internal",
    "port": 5432,
    "pool": {"size": 20, "timeout_ms": 500},
    "replicas": ["db-2", "db-3"],
}


def fill(store, running):
    if program := kubernetes.program():
        with kubernetes.api_server(program, running) as send:
            for path, _, fields in kubernetes.OBJECTS:
                for name in ["web", "cart", "search"]:
                    kubernetes.create(send, path, fields, name)
    for change in [{}, {"port": 6432}, {"host": "db-2.internal", "port": 6432, "replicas": ["db-1", "db-3"]}]:
        store.put("/config/shop/database", json.dumps(DATABASE | change))
    store.put("/config/shop/features", "checkout:\n  enabled: true\n  rollout: 25\nsearch: classic\n")
    store.put_all((f"/sessions/eu/{number:08x}", "x" * 200) for number in range(4000))
    store.set_quota("/sessions/", 4 << 20)
    for number, name in enumerate(["cart", "cart", "search", "web", "web", "web"]):
        lease = store.grant(120 + 60 * number)
        store.put(
            f"/services/{name}/10.0.0.{number + 7}", json.dumps({"Addr": f"10.0.0.{number + 7}:8080"}), lease=lease
        )
    failing = {"Addr": "10.0.0.21:8080", "Metadata": {"tags": ["canary"]}, "Output": "GET /health: 503: no database"}
    store.put("/services/.failing/web/10.0.0.21", json.dumps(failing))
    for name, value in [
        ("/elections/scheduler", "node-a"),
        ("/elections/scheduler", "node-c"),
        ("/locks/migration", ""),
        ("/locks/migration", ""),
        ("/locks/migration", ""),
    ]:
        store.queue(name, value)
    store.add_user("shop", ("READWRITE", prefix("/config/shop/")), ("READ", prefix("/services/")))
    store.add_user("monitor", ("READ", prefix("/")))
    store.enable_authentication()


def keep_busy(store, seed, stop):
    dice = random.Random(seed)
    while not stop.wait(dice.random() / 30):
        key = (
            dice.choice(["/sessions/eu/", "/sessions/eu/", "/sessions/us/", "/jobs/queue/"])
            + f"{dice.randrange(300):08x}"
        )
        store.put(key, "x" * 200) if dice.random() < 0.3 else store.get(key)


def take(page, url, directory, running):
    def save(name, fragment=None, seconds=1.5):
        if fragment:
            page.goto(f"{url}/console/{fragment}")
        page.wait_for_timeout(seconds * 1000)
        page.screenshot(path=directory / f"{name}.png", full_page=name == "activity")

    save("login", address("overview"))
    page.get_by_label("User", exact=True).fill("root")
    page.get_by_label("Password").fill("root")
    page.keyboard.press("Enter")
    save("overview", seconds=30)
    save("kubernetes", address("key", key="/registry/deployments/default/web"))
    save("services", address("services"))
    save("leases", address("leases"))
    save("locks", address("locks"))
    save("access", address("access", user="shop", key="/services/cart"))
    save("error", address("keys", revision=10**9))
    save("keys", address("keys", prefix="/"), 0.5)
    for name in ["config/", "services/"]:
        page.get_by_role("row").filter(has_text=name).first.get_by_role("button").click()
    save("keys")
    save("search", address("search", text="db-2"))
    shop = Store(url)
    shop.token = shop.call("auth/authenticate", name="shop", password="shop")["token"]
    shop.put_all([("/config/shop/database", json.dumps(DATABASE | {"port": 0})), ("/config/shop/debug", "true")])
    save("revisions", address("history", prefix="/config/"))
    page.get_by_role("button", name="Revert to before").first.click()
    save("revert")
    page.emulate_media(color_scheme="dark")
    save("activity", address("activity"))
    save("history", address("key", key="/config/shop/database", show="changes"))
    page.get_by_role("button", name="Edit").click()
    running.store.put("/config/shop/database", json.dumps(DATABASE))
    page.get_by_role("button", name="Save").click()
    save("conflict")
    running.processes[2].kill()
    page.set_viewport_size({"width": 1360, "height": 1100})
    save("failure", address("overview"), 5)
    page.set_viewport_size({"width": 420, "height": 860})
    save("narrow", address("keys"))


def main(directory):
    directory.mkdir(parents=True, exist_ok=True)
    with cluster(3, FLAGS) as running, browser().new_context(viewport={"width": 1360, "height": 860}) as context:
        store = running.store = Store(running.client_urls[0])
        fill(store, running)
        stop = threading.Event()
        clients = [threading.Thread(target=keep_busy, args=[store, seed, stop]) for seed in range(2)]
        for client in clients:
            client.start()
        try:
            take(context.new_page(), store.url, directory, running)
        finally:
            stop.set()
            for client in clients:
                client.join()


if __name__ == "__main__":
    main(Path(sys.argv[1]))
