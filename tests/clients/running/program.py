"""Talks to a program that answers each line of its input with one line."""

import os
import select
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager

LIMIT_SECONDS = 60


class Program:
    def __init__(self, name: str, process: subprocess.Popen):
        self.name, self.process = name, process

    def ask(self) -> str:
        self.process.stdin.write(b"\n")
        if not select.select([self.process.stdout], [], [], LIMIT_SECONDS)[0]:
            raise RuntimeError(f"{self.name} does not answer")
        return self.process.stdout.readline().decode().strip()

    def says(self, expected: str, when: str) -> None:
        """Asks until the answer contains this text."""
        began = time.monotonic()
        while expected not in (answer := self.ask()):
            if time.monotonic() > began + LIMIT_SECONDS:
                raise RuntimeError(f"{when}, {self.name} says {answer!r} instead of {expected!r}")
            time.sleep(0.2)
        print(f"{when}, {self.name} says {expected!r} after {time.monotonic() - began:.1f} s", flush=True)


@contextmanager
def program(name: str, command: list, environment: dict[str, str] | None = None) -> Iterator[Program]:
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.DEVNULL, "bufsize": 0}
    with subprocess.Popen(command, env=os.environ | (environment or {}), **pipes) as process:
        try:
            yield Program(name, process)
        finally:
            process.kill()
