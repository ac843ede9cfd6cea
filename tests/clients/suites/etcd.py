"""etcd's end-to-end tests, in the packages `common` and `e2e`."""

import re
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from runner import clients

from .tools import Results, Trial, etcd_programs, go_test, go_tests

MODULE = clients.TREE / "tests/etcd"
TESTS = "go.etcd.io/etcd/tests/v3"
TEST_SECONDS = 600
# The first reads a file that is not in the module. The others name addresses outside loopback.
LEFT_OUT = ["TestEtcdExampleConfig", "TestEtcdPeerLocalAddr", "TestCtlV3MemberAddAsLearnerWithOneMemberDown"]
# These wait without a limit for two of three empty members to serve. Quorate bootstraps only when all three answer.
LEFT_OUT += ["TestEtcdPeerCNAuth", "TestEtcdPeerMultiCNAuth", "TestEtcdPeerNameAuth"]
# These parse the log, which would be text on their terminal.
NEED_JSON = ["TestNoErrorLogsDuringNormalOperations", "TestServerJsonLogging"]


def run(trial: Trial) -> Results:
    tools = etcd_programs()
    sources = Path(clients.output(["go", "-C", MODULE, "list", "-m", "-f", "{{.Dir}}", TESTS]))
    # The tests expect etcd's repository around their directory.
    links = {"bin/etcd": trial.server, "tests/fixtures": sources / "fixtures"}
    for link, target in (links | {f"bin/{it}": tools / it for it in ("etcdctl", "etcdutl")}).items():
        (trial.directory / link).parent.mkdir(exist_ok=True)
        (trial.directory / link).symlink_to(target)

    def one(program: Path, name: str) -> Results:
        directory = trial.directory / f"tests/{program.stem}-{name}"
        directory.mkdir()
        environment = {"EXPECT_DEBUG": "1"} | ({"ETCD_LOG_FORMAT": "json"} if name in NEED_JSON else {})
        with tempfile.TemporaryDirectory() as scratch:
            results = go_test(program, name, directory, environment | {"TMPDIR": scratch}, TEST_SECONDS)
        return {f"{program.stem}/{test}": result for test, result in results.items()}

    packages = [go_tests(MODULE, f"{TESTS}/{package}", "-tags=e2e") for package in ("common", "e2e")]
    with ThreadPoolExecutor(trial.jobs) as pool:
        runs = [
            pool.submit(one, program, name)
            for program, names in packages
            for name in names
            if name not in LEFT_OUT and re.search(trial.only, f"{program.stem}/{name}")
        ]
    return {test: result for it in runs for test, result in it.result().items()}
