"""Tests that every example in docs/history-format.md gets the verdict that the page states."""

from __future__ import annotations

import re
import shlex
from pathlib import Path

import pytest

from harness.cli import main

PAGE = (Path(__file__).parents[3] / "docs" / "history-format.md").read_text()
EXAMPLES = re.findall(
    r"^`harness check ([^`]+)` reports (PASSED|BROKEN)\b.*:\n\n```\w+\n([^`]+)```",
    PAGE,
    re.MULTILINE,
)
"""The examples in ``docs/history-format.md``, with the verdict that the page states for each.

Each is a tuple: (arguments of ``harness check``, verdict, content of the file). The first argument
is the name of the file.
"""

CODES = {"PASSED": 0, "BROKEN": 1}


def test_every_example_is_found() -> None:
    assert len(EXAMPLES) == PAGE.count("\n`harness check ") > 0


@pytest.mark.parametrize(("arguments", "verdict", "content"), EXAMPLES)
def test_an_example_gets_its_verdict(
    arguments: str,
    verdict: str,
    content: str,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> None:
    monkeypatch.chdir(tmp_path)
    file, *options = shlex.split(arguments)
    Path(file).write_text(content)
    code = main(["check", file, *options])
    output = capsys.readouterr()
    assert code == CODES[verdict], output.out + output.err
    assert verdict in output.out and not output.err
