"""Runs the first example of each guide as a reader would, and compares the output."""

from __future__ import annotations

import re
import shlex
import subprocess
import sys
from itertools import pairwise
from pathlib import Path

import pytest

from tests.cli.commands import environment, harness, need
from tests.support.doc_pages import BLOCK, PAGES

pytestmark = pytest.mark.soak

SAVED = re.compile(r"[Ss]ave this as `([\w.]+)`:\n\n```\w+\n(.*?)^```$", re.MULTILINE | re.DOTALL)
VERDICT = re.compile(r"([A-Z]+) +\(exit code")


def first_example(name: str, folder: Path) -> tuple[str, str]:
    """Writes the files of a page. Returns its first commands that have an output, and this."""
    page = PAGES[f"{name}.md"].read_text()
    for file, content in SAVED.findall(page):
        (folder / file).write_text(content)
    return next(
        (commands, shown)
        for (first, commands), (second, shown) in pairwise(BLOCK.findall(page))
        if (first, second) == ("sh", "text")
    )


@pytest.mark.parametrize(
    "name",
    ["nemeses", "workloads", "verdicts", "transactions", "debugging", "extending", "checking"],
)
def test_a_repeatable_example_prints_what_the_guide_shows(name: str, tmp_path: Path) -> None:
    commands, shown = first_example(name, tmp_path)
    *_, last = (harness(*shlex.split(line)[1:], cwd=tmp_path) for line in commands.splitlines())
    for part in shown.split("…"):
        assert " ".join(part.split()) in " ".join(last.stdout.split())


@pytest.mark.netns
@pytest.mark.timeout(300)
@pytest.mark.parametrize("name", ["clients", "embedded", "threads"])
def test_with_netns_an_example_gets_the_verdict_that_the_guide_shows(
    name: str, tmp_path: Path
) -> None:
    need("netns")
    commands, shown = first_example(name, tmp_path)
    variables = environment()
    variables["PATH"] = f"{Path(sys.executable).parent}:{variables['PATH']}"
    done = subprocess.run(
        ["bash", "-c", commands],
        cwd=tmp_path,
        env=variables,
        capture_output=True,
        text=True,
        check=False,
    )
    assert VERDICT.findall(done.stdout)[-1:] == VERDICT.findall(shown), done.stdout + done.stderr
