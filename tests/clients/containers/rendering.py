"""Renders charts without a cluster, and so without `lookup`."""

import json
import tempfile
from pathlib import Path

from .tools import expect, run

TREE = Path(__file__).resolve().parents[3]

# The commit of the previous release, 0.4.0.
PREVIOUS_COMMIT = "4f314b10"

# Python has no parser for YAML, so Helm converts it.
TO_JSON = '{"all": [{{ range splitList "\\n---\\n" (.Files.Get "input") }}{{ fromYaml . | toJson }},{{ end }}{}]}'


def render(helm: Path, chart: Path, values: dict, namespace: str = "default", version: str = "1.36") -> dict[str, dict]:
    """Returns the first object of each kind. Unless the values have their own `auth`, the store may be open."""
    values = {"auth": {"allowOpen": True}} | values
    with tempfile.TemporaryDirectory() as name:
        converter = Path(name)
        flags = [f"--namespace={namespace}", f"--kube-version={version}", "--values=-"]
        (converter / "input").write_text(run(helm, "template", "store", chart, *flags, text=json.dumps(values)))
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


def chart_as_on_1_37(chart: Path, directory: Path) -> Path:
    """Returns a copy of the chart that takes every Kubernetes for 1.37, because Helm cannot pretend that in an upgrade."""
    copy = Path(tempfile.mkdtemp(dir=directory))
    run("tar", "--extract", "--strip-components=1", "--file", chart, "--directory", copy)
    file, version = copy / "templates/_pod.tpl", ".Capabilities.KubeVersion.Version"
    expect(version in file.read_text(), f"{file.name} does not read the version of Kubernetes")
    file.write_text(file.read_text().replace(version, '"1.37.0"'))
    return copy
