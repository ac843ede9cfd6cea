"""Patroni's acceptance tests. Its package on PyPI lacks them, so they come from Debian's source package."""

import json
import os
import re
import shlex
import shutil
import tempfile
from concurrent.futures import ThreadPoolExecutor

from patroni import postgres
from runner import clients

from .tools import HERE, Results, Trial, isolated

FEATURE_SECONDS = 1200
# The tests start `etcd --enable-v2=true --data-dir …`, but use only the v3 API. etcd 3.7 lacks that flag, too.
STARTER = '#!/bin/sh\nshift\nexec {} "$@"\n'


def run(trial: Trial) -> Results:
    sources = next(clients.debian("trixie", "patroni-source", ["src:patroni"]).iterdir())
    python = clients.virtual_environment(HERE)
    programs, environment = postgres.programs()
    starter = trial.directory / "etcd"
    starter.write_text(STARTER.format(shlex.quote(str(trial.server))))
    starter.chmod(0o755)
    # With BUILD_NUMBER, the tests allow for a slow machine.
    environment |= {"DCS": "etcd3", "BUILD_NUMBER": "1"}
    environment["PATH"] = f"{trial.directory}:{programs}:{python}:{os.environ['PATH']}"

    def one(feature: str) -> Results:
        directory = trial.directory / feature
        shutil.copytree(sources, directory)
        command = ["python", "-m", "behave", "-f", "json", "-o", "results.json", f"features/{feature}.feature"]
        with tempfile.TemporaryDirectory() as scratch:
            isolated(command, directory, environment | {"TMPDIR": scratch}, FEATURE_SECONDS)
        try:
            [report] = json.loads((directory / "results.json").read_text())
        except (OSError, ValueError):
            return {feature: "fail"}
        statuses = {f"{feature}/{it['name']}": it["status"] for it in report.get("elements", [])}
        if report["status"] != "passed":
            statuses[feature] = report["status"]
        return {test: {"passed": "pass", "skipped": "skip"}.get(it, "fail") for test, it in statuses.items()}

    features = sorted(it.stem for it in sources.glob("features/*.feature") if re.search(trial.only, it.stem))
    with ThreadPoolExecutor(trial.jobs) as pool:
        return {test: result for results in pool.map(one, features) for test, result in results.items()}
