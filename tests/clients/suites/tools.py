"""What the suites share: isolation, Go's tests, and the verdict."""

import os
import re
import subprocess
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from runner import clients

HERE = Path(__file__).resolve().parent
BUILD = clients.BUILD.resolve() / "suites"
GO = {"CGO_ENABLED": "0", "GOFLAGS": "-buildvcs=false"}

# "pass", "fail" or "skip", by the name of the test.
Results = dict[str, str]


@dataclass
class Trial:
    server: Path
    # A regular expression for the names of the tests to run.
    only: str
    jobs: int
    # An empty directory for logs.
    directory: Path


def isolated(command: Sequence[str | Path], directory: Path, environment: dict[str, str], seconds: int) -> str:
    """Runs a command that can reach only its own loopback interface, as a user other than root. All its processes end
    with it. Returns its output, which is also in `output.log`."""
    outer = ["timeout", "--foreground", "--signal=KILL", str(seconds), "unshare", "-rinpf", "--kill-child", "--mount-proc"]
    inner = 'ip link set lo up && unshare --map-user=65534 --map-group=65534 "$@"; exit'
    inherited = {name: value for name, value in os.environ.items() if not name.lower().endswith("_proxy")}
    log = directory / "output.log"
    with log.open("wb") as output:
        subprocess.run(
            [*outer, "sh", "-c", inner, "sh", *command],
            cwd=directory,
            env=inherited | environment,
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=output,
            check=False,
        )
    return log.read_text(errors="replace")


def go_tests(module: Path, package: str, *flags: str) -> tuple[Path, list[str]]:
    """Compiles the tests of a dependency. Returns their program and their names."""
    clients.need("go")
    program = BUILD / f"{Path(package).name}.test"
    clients.fetch("the Go modules cannot be downloaded", ["go", "-C", module, "mod", "download"])
    clients.build(["go", "-C", module, "test", "-c", "-vet=off", "-ldflags=-s", *flags, "-o", program, package], GO)
    return program, re.findall(r"^Test\w+", clients.output([program, "-test.list=^Test"]), re.MULTILINE)


def go_test(program: Path, name: str, directory: Path, environment: dict[str, str], seconds: int) -> Results:
    """Runs one test. If only subtests fail, returns those instead of it."""
    command = [str(program), "-test.v", f"-test.timeout={seconds}s", f"-test.run=^{name}$"]
    output = isolated(command, directory, environment, seconds + 15)
    ended = {test: result.lower() for result, test in re.findall(r"^ *--- (PASS|FAIL|SKIP): (\S+)", output, re.MULTILINE)}
    leaves = {test: result for test, result in ended.items() if not any(it.startswith(f"{test}/") for it in ended)}
    if name not in ended or (re.search(r"^panic: | panicked at ", output, re.MULTILINE) and ended[name] == "fail"):
        return {name: "fail"}
    if ended[name] == "fail":
        return {test: result for test, result in leaves.items() if result == "fail"} or {name: "fail"}
    # Go also reports a pass if all subtests have skipped themselves.
    return {name: "pass" if "pass" in leaves.values() else "skip"}


def etcd_programs() -> Path:
    """The directory with etcd 3.7 and its tools."""
    clients.need("go")
    return Path(clients.output([clients.TREE / "ci/lib/go-programs"]))


def complaints(results: Results, expected: list[str], passes_min: int) -> list[str]:
    """Returns why a run fails. An expected failure also covers its subtests."""
    failed = (test for test, result in results.items() if result == "fail")
    found = [f"{test} has failed" for test in failed if not any(f"{test}/".startswith(f"{it}/") for it in expected)]
    passes = list(results.values()).count("pass")
    return found if passes >= passes_min else [*found, f"fewer than {passes_min} tests have passed"]
