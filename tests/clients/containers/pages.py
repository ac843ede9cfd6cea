"""Reads the commands of a page of the manual, and compares their output with what the page shows.

A block of `sh` begins with the machines on which it runs, as in `# On db1 and db2`, and then with `; exits with 1` if it fails.
A block of `text` after it shows the output on the first of these machines. There, `…` stands for any text within a line, or on a
line of its own for any number of lines. Blocks that begin with `# With Helm`, and blocks of `bash`, are not run.
"""

import re
from dataclasses import dataclass
from pathlib import Path

from .tools import Failure

DOCS = Path(__file__).resolve().parents[3] / "docs"

PARTS = re.compile(r"^```(?P<language>\w*)\n(?P<text>.*?)^```$|^#+ (?P<heading>[^\n]*)", re.DOTALL | re.MULTILINE)
FIRST_LINE = re.compile(r"# On (?P<machines>[\w, ]+)(?:; exits with (?P<code>\d))?\n")

# What differs from run to run: times, durations, sizes, IDs and hashes, who leads, and positions in the history or in a file.
VARYING = re.compile(
    r"""\d{4}-\d\d-\d\d(?:[T ][\d:.]+Z?)? | @\[[\d.]+\]
    | \b[\d.]+\ ?(?:[µm]?s|[kKMG]i?B?|B|bytes|%)(?!\w)
    | \b[0-9a-f]{7,}\b | (?<=backup\ )\d+\.\d+
    | (?:leader|follower|(?<=\ )\d+)\ +\d+\ +\d+\b | (?<=revision\ is\ now\ )\d+
    | (?:(?<=revision)|(?<=revisions)|(?<=term)|(?<=index)|(?<=entry)|(?<=offset))[\ ":]+\d+""",
    re.VERBOSE,
)
# The program of a release names its commit after its version, as the pages show. A program that Cargo has built alone does not.
COMMIT = re.compile(r"(?<=\d\.\d) \([0-9a-f]{7,}\)")


@dataclass
class Block:
    """Commands, and what they must do."""

    place: str
    machines: list[str]
    script: str
    code: int
    # Whether the commands only look at the cluster, so that they can be repeated until their output is right.
    is_check: bool
    output: str | None = None

    def compare(self, code: int, output: str, shows_output: bool) -> None:
        if code != self.code:
            raise Failure(f"{self.place}: the commands exit with {code} instead of {self.code}:\n{self.script}\n{output}")
        if shows_output and self.output is not None and not matches(self.output, output):
            raise Failure(f"{self.place}: the page shows\n{self.output}\nbut the output is\n{output}")


def blocks(page: str) -> list[Block]:
    found: list[Block] = []
    heading = ""
    for part in PARTS.finditer((DOCS / page).read_text()):
        if part["heading"]:
            heading = part["heading"]
        elif part["language"] == "text":
            found[-1].output = part["text"]
        elif part["language"] == "sh" and not part["text"].startswith("# With Helm\n"):
            first = FIRST_LINE.match(part["text"])
            if not first:
                raise Failure(f"{page}, {heading}: begin the block with its machines, as in '# On db1'")
            machines = re.split(", | and ", first["machines"])
            is_check = heading.startswith(("Recognize", "Check"))
            found.append(Block(f"{page}, {heading}", machines, part["text"], int(first["code"] or 0), is_check))
    return found


def masked_lines(text: str) -> list[str]:
    """Drops empty lines and alignment, too, because the widths of columns depend on what is masked."""
    return [" ".join(VARYING.sub("#", line).split()) for line in COMMIT.sub("", text).splitlines() if line.strip()]


def matches(shown: str, output: str) -> bool:
    lines = (r"(?:.*\n)*" if line == "…" else ".*".join(map(re.escape, line.split("…"))) + "\n" for line in masked_lines(shown))
    return bool(re.fullmatch("".join(lines), "".join(f"{line}\n" for line in masked_lines(output))))
