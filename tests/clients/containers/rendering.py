"""Renders charts without a cluster, and so without `lookup`."""

import json
import tempfile
from pathlib import Path

from .tools import run

TREE = Path(__file__).resolve().parents[3]

# The commit of the previous release, 0.4.0.
PREVIOUS_COMMIT = "4f314b10"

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


def previous_chart(directory: Path) -> Path:
    """Takes the chart of the previous release from the history."""
    archive = directory / "previous-chart.tgz"
    run("git", "-C", TREE, "archive", "--prefix=quorate/", f"--output={archive}", f"{PREVIOUS_COMMIT}:server/packaging/chart")
    return archive
