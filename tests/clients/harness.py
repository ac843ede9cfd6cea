"""Communication with the runner and helper functions, shared by the Python programs."""

import os
import sys
import time
import traceback

ENDPOINTS = os.environ["ENDPOINTS"].split(",")
# Directory with the client certificate.
TLS_ENDPOINTS = os.environ["TLS_ENDPOINTS"].split(",")
CERTS = os.environ["CERTS"]
# Maximum time to wait for a condition. It is usually met much earlier.
PATIENCE_SECONDS = 30
# For leases that expire in a test. A key can be attached in this time even on a busy machine.
SHORT_TTL_SECONDS = 4
# Number of events of the key `burst`: one of the program, and those of the runner.
BURST_EVENTS = 1202


class Skipped(Exception):
    """The client library does not support the feature."""


class Report:
    """Prints one line for each feature and keeps the exit code."""

    def __init__(self):
        self.exit_code = 0

    def __call__(self, feature, error=None):
        if error is None:
            print(f"{feature}: ok", flush=True)
        elif isinstance(error, Skipped):
            print(f"{feature}: skipped: {error}", flush=True)
        else:
            traceback.print_exception(type(error), error, error.__traceback__)
            print(f"{feature}: failed: {one_line(error)}", flush=True)
            self.exit_code = 1


def run(features):
    """Runs the function of each feature, given as a dict, and exits."""
    report = Report()
    for feature, function in features.items():
        try:
            function()
            report(feature)
        except Exception as error:
            report(feature, error)
    sys.stdout.flush()
    os._exit(report.exit_code)  # Does not wait for threads of the library.


def kill(member):
    """Kills a member, counted from 1. It restarts after a short time."""
    ask(f"kill {member}")


def settle():
    """Waits until all members are healthy."""
    ask("wait")


def ask(what):
    print(f"members: {what}", flush=True)
    if sys.stdin.readline() != "done\n":
        raise ConnectionError("the runner has exited")


def equal(is_, expected, what):
    """Fails unless both values are the same."""
    if is_ != expected:
        raise AssertionError(f"{what}: {is_!r}, expected {expected!r}")


def until(condition, what, seconds=PATIENCE_SECONDS):
    """Calls `condition` until it returns a true value, and returns this value."""
    deadline = time.monotonic() + seconds
    while not (value := condition()):
        if time.monotonic() > deadline:
            raise TimeoutError(f"{what}: timeout after {seconds} s")
        time.sleep(0.05)
    return value


def check_history(events, acknowledged):
    """Checks the events of a key, given as (revision, version, value). Their versions must be
    consecutive, and every acknowledged put must have an event."""
    equal([version for _, version, _ in events], list(range(1, len(events) + 1)), "versions of the key in the events")
    revisions = [revision for revision, _, _ in events]
    equal(revisions, sorted(set(revisions)), "revisions of the events")
    missing = set(acknowledged) - {(revision, value) for revision, _, value in events}
    equal(missing, set(), "acknowledged puts without an event")


def check_burst(events):
    """Checks the events of the key `burst`, given as (version, value)."""
    equal([version for version, _ in events], list(range(1, BURST_EVENTS + 1)), "versions of the key in the events")
    equal(len(events[1][1]), 200_000, "size of the large value")


def one_line(error):
    """Formats an error as a single line. The texts of some libraries contain a status and a stack
    trace."""
    if hasattr(error, "details") and callable(error.details):
        return f"{type(error).__name__}: {error.details()}"
    return " ".join(f"{type(error).__name__}: {error}".split())[:300]
