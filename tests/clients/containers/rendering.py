"""Renders charts without a cluster, and so without `lookup`."""

import json
import tempfile
from pathlib import Path

from .tools import run

TREE = Path(__file__).resolve().parents[3]

# The last commit with version 0.2.0 of the chart.
EARLIER_COMMIT = "6aed1524"

# Python has no parser for YAML, so Helm converts it.
TO_JSON = '{"all": [{{ range splitList "\\n---\\n" (.Files.Get "input") }}{{ fromYaml . | toJson }},{{ end }}{}]}'


def render(helm: Path, chart: Path, values: dict) -> dict[str, dict]:
    """Returns the first object of each kind."""
    with tempfile.TemporaryDirectory() as name:
        converter = Path(name)
        (converter / "input").write_text(run(helm, "template", "store", chart, "--namespace=default", "--values=-", text=json.dumps(values)))
        (converter / "Chart.yaml").write_text("{apiVersion: v2, name: converter, version: 1.0.0}")
        (converter / "templates").mkdir()
        (converter / "templates/all.json").write_text(TO_JSON)
        objects = json.loads(run(helm, "template", converter).splitlines()[-1])["all"]
    return {it["kind"]: it for it in reversed(objects) if it}


def earlier_chart(directory: Path) -> Path:
    """Takes chart 0.2.0 from the history."""
    archive = directory / "earlier.tgz"
    run("git", "-C", TREE, "archive", "--prefix=quorate/", f"--output={archive}", f"{EARLIER_COMMIT}:server/packaging/chart")
    return archive
