"""Renders the table of results for the terminal and for docs/move/compatibility.md."""

import re
from pathlib import Path

from .program import FEATURES, Run

BEGIN = "<!-- ci/clients --update-docs writes what follows -->"
END = "<!-- up to here -->"


def table(runs: list[Run], versions: dict[str, str], skipped: dict[str, str]) -> str:
    """Returns a Markdown table with one row for each client."""
    columns = ["client", "version", "members", "result"]
    lines = [row(columns), row(["---"] * len(columns))]
    for client, version in versions.items():
        own = [run for run in runs if run.client == client]
        lines.append(row([f"`{client}`", version, sizes(own), summary(own)]))
    lines += [row([f"`{client}`", "", "", reason]) for client, reason in skipped.items()]
    return "\n".join(lines)


def summary(runs: list[Run]) -> str:
    """Lists the results of one client that are not "ok". Features with the same result are listed
    together, with the numbers of members unless all runs have that result."""
    exceptions: dict[str, list[str]] = {}
    for feature in FEATURES:
        for result in dict.fromkeys(run.results[feature] for run in runs):
            affected = [run for run in runs if run.results[feature] == result]
            if result != "ok":
                where = "" if len(affected) == len(runs) else f" (members: {sizes(affected)})"
                exceptions.setdefault(result, []).append(f"`{feature}`{where}")
    parts = [f"{', '.join(features)} {result}" for result, features in exceptions.items()]
    if any("ok" in run.results.values() for run in runs):
        parts.append("all others ok" if parts else "all ok")
    return "; ".join(parts)


def sizes(runs: list[Run]) -> str:
    return ", ".join(str(run.members) for run in runs)


def row(cells: list[str]) -> str:
    """The reasons of failures can contain bars and line breaks, which would end a cell."""
    return "| " + " | ".join(" ".join(cell.split()).replace("|", "\\|") for cell in cells) + " |"


def update(page: Path, text: str) -> None:
    """Replaces the text between the two comments."""
    old = page.read_text()
    new, count = re.subn(
        f"(?<={re.escape(BEGIN)}\n).*?(?={re.escape(END)})", lambda _: f"{text}\n", old, count=1, flags=re.DOTALL
    )
    if count != 1:
        raise RuntimeError(f"{page} has no line {BEGIN}")
    page.write_text(new)
