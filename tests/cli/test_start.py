"""Tests the start of the command line, which must import only what the given command needs."""

from __future__ import annotations

import json
import re
import subprocess
import sys
from pathlib import Path

import pytest

from harness.cli import COMMANDS, main
from tests.cli.commands import command, environment

LOADED = "from harness.cli import main; main(); import json, sys; print(json.dumps([*sys.modules]))"
SLOW = {"asyncio", "docker", "hypothesis", "importlib.metadata", "jinja2", "msgspec", "rich"}
OURS = ("harness.cli", "harness.core", "harness.privacy")
"""The only packages of this project that may be imported if no command is given."""


@pytest.mark.parametrize("arguments", [(), ("--version",), ("--help",)])
def test_without_a_command_no_slow_module_is_imported(arguments: tuple[str, ...]) -> None:
    done = subprocess.run(
        [sys.executable, "-c", LOADED, *arguments],
        env=environment(),
        capture_output=True,
        text=True,
        check=True,
    )
    *output, loaded = done.stdout.splitlines()
    assert output
    names = json.loads(loaded)
    assert SLOW.isdisjoint(names)
    assert [it for it in names if it.startswith("harness.") and not it.startswith(OURS)] == []


def test_the_help_groups_all_commands_and_begins_with_run(
    capsys: pytest.CaptureFixture[str],
) -> None:
    assert main(["--help"]) == 0
    sections = capsys.readouterr().out.split("\n\n")
    groups = [names for it in sections if (names := re.findall(r"(?m)^  ([a-z]+)  ", it))]
    assert len(groups) > 1 and groups[0][0] == "run"
    assert sorted(name for it in groups for name in it) == sorted(COMMANDS)


@pytest.mark.parametrize("name", COMMANDS)
def test_every_command_is_found(name: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert main([name, "--help"]) == 0
    assert capsys.readouterr().out.startswith(f"Usage: harness {name} ")


@pytest.mark.parametrize(
    ("words", "found"), [("harness repl", "plain,replay"), ("harness run --ra", "plain,--rate")]
)
def test_a_shell_completes_commands_and_their_options(
    words: str, found: str, tmp_path: Path
) -> None:
    number = str(len(words.split()) - 1)
    completion = {"_HARNESS_COMPLETE": "bash_complete", "COMP_WORDS": words, "COMP_CWORD": number}
    done = subprocess.run(
        command(),
        cwd=tmp_path,
        env=environment() | completion,
        capture_output=True,
        text=True,
        check=True,
    )
    assert done.stdout.splitlines() == [found]
