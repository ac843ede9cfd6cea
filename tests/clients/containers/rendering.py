"""Renders charts without a cluster, and so without `lookup`."""

import json
import tempfile
from pathlib import Path

from .tools import run

TREE = Path(__file__).resolve().parents[3]

# A commit with each earlier version of the chart.
EARLIER_COMMITS = {"0.2.0": "6aed1524", "0.3.0": "37a762a"}

# Python has no parser for YAML, so Helm converts it.
TO_JSON = '{"all": [{{ range splitList "\\n---\\n" (.Files.Get "input") }}{{ fromYaml . | toJson }},{{ end }}{}]}'


def render(helm: Path, chart: Path, values: dict, namespace: str = "default") -> dict[str, dict]:
    """Returns the first object of each kind. Unless the values have their own `auth`, the store may be open."""
    values = {"auth": {"allowOpen": True}} | values
    with tempfile.TemporaryDirectory() as name:
        converter = Path(name)
        (converter / "input").write_text(run(helm, "template", "store", chart, f"--namespace={namespace}", "--values=-", text=json.dumps(values)))
        (converter / "Chart.yaml").write_text("{apiVersion: v2, name: converter, version: 1.0.0}")
        (converter / "templates").mkdir()
        (converter / "templates/all.json").write_text(TO_JSON)
        objects = json.loads(run(helm, "template", converter).splitlines()[-1])["all"]
    return {it["kind"]: it for it in reversed(objects) if it}


def earlier_chart(directory: Path, version: str = "0.2.0") -> Path:
    """Takes a chart from the history."""
    archive, commit = directory / f"chart-{version}.tgz", EARLIER_COMMITS[version]
    run("git", "-C", TREE, "archive", "--prefix=quorate/", f"--output={archive}", f"{commit}:server/packaging/chart")
    return archive
