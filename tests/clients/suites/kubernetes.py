"""The tests of Kubernetes' store `etcd3`, with one member and with three."""

import re
from concurrent.futures import ThreadPoolExecutor

from runner import clients

from .tools import GO, HERE, Results, Trial, go_test, go_tests

MODULE = HERE / "apiserver"
TEST_SECONDS = 900


def run(trial: Trial) -> Results:
    program, names = go_tests(MODULE, "k8s.io/apiserver/pkg/storage/etcd3")
    clients.build(["gofmt", "-d", MODULE], GO)
    clients.build(["go", "-C", MODULE, "vet", "go.etcd.io/etcd/server/v3/embed"], GO)

    def one(members: str, name: str) -> Results:
        directory = trial.directory / f"{members}-{name}"
        directory.mkdir()
        results = go_test(program, name, directory, {"SERVER": str(trial.server), "MEMBERS": members}, TEST_SECONDS)
        # A test that has started no member says nothing about the server.
        is_relevant = (directory / "members.log").exists() or "fail" in results.values()
        return {f"{members}/{test}": result for test, result in results.items() if is_relevant}

    tests = [(members, name) for members in ("1", "3") for name in names]
    with ThreadPoolExecutor(trial.jobs) as pool:
        runs = [pool.submit(one, *test) for test in tests if re.search(trial.only, "/".join(test))]
    return {test: result for it in runs for test, result in it.result().items()}
