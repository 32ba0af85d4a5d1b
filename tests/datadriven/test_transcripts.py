"""Tests a cluster in memory with transcripts: scripts of commands and their expected output.

A transcript has blocks, with an empty line after each. A block has comments, commands, ``----`` and
the output of the commands. The test runs the commands and compares the output. The commands are
described in :mod:`tests.datadriven.interpreter`.
"""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.datadriven.transcripts import SCRIPTS, rewritten


@pytest.mark.parametrize("path", SCRIPTS, ids=lambda path: path.stem)
def test_transcript(path: Path, request: pytest.FixtureRequest) -> None:
    text = path.read_text()
    now = rewritten(text)
    if request.config.getoption("rewrite", default=False):
        path.write_text(now)
    else:
        assert now == text


def test_there_are_scripts() -> None:
    assert len(SCRIPTS) >= 8
