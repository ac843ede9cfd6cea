"""Commands, waiting, and podman."""

import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

LIMIT_SECONDS = 240


class Failure(Exception):
    """A command has failed, or an expectation does not hold."""


def run(*command: object, text: str = "") -> str:
    """Returns the output of a command that gets this input."""
    parts = [str(part) for part in command]
    done = subprocess.run(parts, input=text, capture_output=True, text=True, timeout=2 * LIMIT_SECONDS, check=False)
    if done.returncode != 0:
        raise Failure(f"{' '.join(parts)}: {done.stdout}{done.stderr}".strip())
    return done.stdout


def expect(holds: object, problem: str) -> None:
    if not holds:
        raise Failure(problem)


def until(is_done: Callable[[], object], problem: str) -> None:
    """Waits for a condition. One that fails does not hold yet."""
    deadline, reason = time.monotonic() + LIMIT_SECONDS, ""
    while time.monotonic() < deadline:
        try:
            if is_done():
                return
        except Failure as failure:
            reason = f": {failure}"
        time.sleep(0.5)
    raise Failure(f"after {LIMIT_SECONDS} s, {problem}{reason}")


def refused(action: Callable[[], object], advice: str) -> None:
    """Expects a failure that contains this text."""
    try:
        action()
    except Failure as failure:
        expect(advice in str(failure), f"expected {advice!r}, but got: {failure}")
    else:
        raise Failure(f"no failure with {advice!r}")


class Podman:
    """A podman with its own images and containers."""

    def __init__(self, directory: Path):
        storage = [f"--root={directory}/root", f"--runroot={directory}/run", f"--tmpdir={directory}/tmp"]
        self.command = ["podman", *storage, "--storage-driver=vfs", "--runtime=runc", "--cgroup-manager=cgroupfs"]

    def __call__(self, *arguments: object) -> str:
        return run(*self.command, *arguments)

    @contextmanager
    def container(self, *arguments: object, network: str = "none") -> Iterator[str]:
        """Runs a container, by default without a network. Its limits are low enough for a machine that is a container itself."""
        limits = ["--ulimit=nofile=4096:4096", "--ulimit=nproc=4096:4096"]
        name = self("run", "--detach", f"--network={network}", "--pull=never", *limits, *arguments).strip()
        try:
            yield name
        finally:
            self("rm", "--force", "--time=10", name)
